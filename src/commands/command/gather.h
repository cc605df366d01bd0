/* Commands of a session that run elsewhere: on another shard of this node (relay/shards.c), or at
 * the leaders of their partitions in a cluster (relay/relay.c).
 *
 * A session's remote commands of one turn are gathered and sent together. The session pauses until
 * all are answered. This keeps its commands on a key in order, and bounds the work in flight.
 * Replies of local commands in between are buffered, so all replies leave in command order.
 *
 *   dispatch.c    take() for each command ─▶ gather_add()
 *                 gather_send() at the end of the session's turn, which parks the session
 *   transport     gather_back() when answers arrive
 *   gather.c      reply() for each command in order, then end(), and the session resumes
 *
 * A command that can't run concurrently with the gathered ones sends them first (gather_first()),
 * and is then executed again from its start. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "command/admit.h"
#include "command/session_state.h"

struct gather_command {
    const struct command *command;
    uint64_t home_end; /* local command: where its reply ends in gather.home */
    uint32_t item;     /* remote command: its number in the transport */
    bool at_home, muted;
};

struct gather { /* embedded in the transport's own state */
    const struct gather_ops *ops;
    struct front *front;
    struct session *session; /* NULL: the client is gone */
    struct buffer commands;  /* struct gather_command; the transport frees it */
    size_t taken;            /* how many replies were passed to the session */
    struct reply home;
    uint64_t home_gate;    /* the turn whose commit the replies wait for; 0: none */
    uint64_t wanted_bytes; /* if not 0, resume() waits for room for such a reply */
    bool full;             /* to be sent before the next command */
    bool paused;           /* the remaining replies wait until output has been sent */
};

struct gather_ops {
    /* Decides whether the current command runs here, is gathered, or waits. */
    enum verdict (*take)(struct session *s, struct call *c);
    /* Returns true if the answers, or the first of them, came at once. Otherwise gather_back() is
     * called later. */
    bool (*send)(struct gather *g);
    /* Writes a command's reply to the session. Returns false if it has not arrived yet. */
    bool (*reply)(struct gather *g, const struct gather_command *command);
    /* Called when the output can take the remaining replies. NULL if replies always come
     * together. With wanted_bytes it is called from a timer. */
    void (*resume)(struct gather *g);
    /* Called when all is answered or the client is gone. Frees `g` once nothing is in flight. */
    void (*end)(struct gather *g);

    /* Per-shard hooks, which may be NULL. */
    void (*turn_end)(struct front *f);
    void (*tick)(struct front *f, uint64_t now_us); /* called when front.timer fires */
    void (*free)(struct front *f);
};

/* For transports: initializes `g` and attaches it to the session. Reuses the memory of
 * g->commands. */
void gather_begin(struct gather *g, const struct gather_ops *ops, struct session *s);
/* Adds the current command, which the transport will answer. Returns VERDICT_GATHERED. */
enum verdict gather_add(struct gather *g, const struct call *c, uint32_t item);
/* Call when answers arrive. Passes the replies to the session, which resumes once it has all. */
void gather_back(struct gather *g);

/* For dispatch.c: these buffer the replies of local commands while others are gathered. */
struct reply *gather_home_reply(struct gather *g);
void gather_home_done(struct gather *g, const struct call *c);

/* Sends the gathered commands. Returns true if all were answered at once; else parks the
 * session. */
bool gather_send(struct session *s);
/* Sends any gathered commands. Returns true if the current command must wait for their answers. */
static inline bool gather_first(struct session *s)
{
    return unlikely(s->gather != NULL) && !gather_send(s);
}
void gather_output_sent(struct session *s);
void gather_cancel(struct session *s); /* the client is gone */

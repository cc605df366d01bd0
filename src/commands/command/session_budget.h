/* How sessions use the node's budget (node/budget.h).
 *
 * A session counts its incomplete request or MULTI, the copies of a complete one, and its unsent
 * replies. If the budget has no room, it waits in its shard's queue:
 *
 *   a long request       before more of it is read, until it would fit with its copies. Once it is
 *                        complete, it waits for those at the front of the queue
 *   a read               if its reply turns out long. That is dropped, and the read runs again
 *   any other command    if its recent replies on this shard were long
 *   a gather             before it asks for its remaining replies (gather.h)
 *   a scan, or CHANGES   before each round, until it has claimed the most that the round can bring
 *
 * Any waiter that fits goes on. Only the first may overdraw, one session of the node at a time,
 * until its request is answered and the reply is sent. So long requests don't starve, and partial
 * ones don't deadlock. An overdraft that waits for its client takes no room from others. After a
 * second the next session may overdraw too, if a full budget would still be below the ceiling
 * (node/large.h). Otherwise slow_client.h limits the wait.
 *
 * The replies of a subscriber, or of a client that has stopped reading, leave the budget.
 * client-output-memory limits them. The rest of its pipeline waits in its backlog (backlog.h). */
#pragma once

#include <stdint.h>

#include "base/list.h"
#include "command/session.h"

struct call;
struct command;

struct session_budget {
    struct list_node link;           /* front->budget_waiters */
    uint64_t held, reserved, unread; /* as counted */
    uint64_t input_bytes;            /* of the current request, as admitted */
    uint64_t arrived_bytes;          /* of the same, at the last look */
    uint64_t wanted_bytes;           /* are reserved when its wait ends */
    uint64_t since_us;               /* it began to wait, or to overdraw */
    void (*resume)(struct call *c);  /* of the pending call, from its first claim on */
    bool active;                     /* session_budget_step() has something to do */
    bool granted;                    /* its wait has just ended */
    bool overdraws;
    bool stalled; /* session_stalled() */
    bool beyond;  /* what it holds is an overdraft, which may have lapsed */
    bool copied;  /* input_bytes includes the copies */
    bool brief;   /* wanted_bytes will not wait for the client, so they need not be spare */
};

/* Call when replies were added or sent. */
void session_budget_count(struct session *s);
/* Call after the session's commands have run. Returns its new state. */
enum session_state session_budget_step(struct session *s, enum session_state state);
/* Before the session's batch runs, if it is `active` or has more input than BUDGET_SMALL_BYTES_MIN.
 * true: the session is parked. */
bool session_budget_awaits_copies(struct session *s);
/* Call at least once a second. */
void session_budget_tick(struct session *s, uint64_t now_us);
void session_budget_end(struct session *s);

/* Whether the session goes on however full the budget is. */
bool session_budget_overdraws(const struct session *s);
/* Whether the session may take more than small_bytes now. */
bool session_budget_admits(const struct session *s);
/* Whether a session with unsent replies may add more. */
bool session_budget_has_room(const struct session *s);
/* Queues the session until a reply of `bytes` has room. Then a paused gather is resumed; otherwise
 * the session is parked, and its command is executed again. */
void session_budget_wait(struct session *s, uint64_t bytes);
/* Counts a reply that is yet to come, until the session has it. */
void session_budget_reserve(struct session *s, uint64_t bytes);
/* Before a command whose reply comes later and may have `bytes`. true: the session is parked. */
bool session_budget_delays_reply(struct session *s, uint64_t bytes);
/* The same for a guess at what the command needs while it runs. */
bool session_budget_delays(struct session *s, uint64_t bytes);
/* Reserves room for `bytes` of rows and their copies, in all, for the session's pending call.
 * false: the call must suspend. It keeps its earlier claim, and `resume` runs once it has this one.
 */
bool session_budget_claim(struct session *s, uint64_t bytes, void (*resume)(struct call *c));
void session_budget_unclaim(struct session *s); /* the call's end does this too */
/* From the front's timer: ends the waits for which there is room. */
void session_budget_wake(struct front *f);

/* dispatch_call() while the budget is tight. Unless it `overdraws`, a reply has to fit in
 * budget_room(), and a write with a long one has to be `admitted`. Returns 0 if the command ran,
 * else the bytes to wait for. */
uint64_t session_budget_call(struct call *c, bool admitted, bool overdraws);
/* Whether the command has to wait for the cache to evict. `fetched`: its rows have just come. */
bool session_budget_awaits_cache(const struct call *c, bool fetched);

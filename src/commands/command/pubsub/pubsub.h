/* Delivers published messages to the subscribers of a node.
 *
 * In a cluster each message also goes to the other nodes (route/nodes/pubsub_nodes.h), which
 * deliver it in the same way. A message passes these stages:
 *
 *   PUBLISH       finds the matching topics on all shards (channels.h), and counts the receivers
 *   outbox        it waits until the publisher's earlier writes are committed
 *   arrivals      it is queued at each other shard with subscribers, before PUBLISH is answered
 *   inbox         each shard delivers its messages to its subscribers, in order
 *
 * Guarantees: a subscription gets messages published after the reply to SUBSCRIBE, and none from
 * before it subscribed. One connection's messages arrive in order. No message follows the reply to
 * UNSUBSCRIBE. A subscribed publisher gets its own message before the reply, as in Redis 7.0.
 * With redis-version 7.4 it gets it afterwards, like any other subscriber.
 *
 * No step monopolizes a turn: pattern matching, delivery and a long SUBSCRIBE each get up to
 * PUBSUB_SLICE_US per turn. A subscriber that does not read is closed at its output limit.
 *
 * Each shard's queue is bounded (node/shares.h). Publishers wait above SHARE_PUBSUB_QUEUE. Events,
 * whose writers can't always wait, are dropped above SHARE_PUBSUB_EVENTS. Above half of that,
 * messages from other nodes wait in route/nodes/pubsub_backlog.h. One message may exceed a limit.
 */
#pragma once

#include "call/call.h"
#include "command/pubsub/channels.h"
#include "wire/reply.h"

#define PUBSUB_HERE       "subscribers here"
#define PUBSUB_NAME_BYTES 64 /* limit on a node's name in log lines */

#define PUBSUB_SLICE_US   2000

struct delivery;
struct publish;

/* The state of a connection that has subscribed, or waits to publish. */
struct pubsub_client {
    struct subscriber subscriber;
    struct session *session; /* NULL: gone; its subscriptions are being removed */
    struct list_node link;   /* pubsub->leaving */
    struct reply held;       /* messages that came while a reply was half written */
    struct publish *publish; /* its latest message that is still being matched, or NULL */
    int64_t receivers;       /* the result for a parked PUBLISH, once known; else -1 */
};

/* Continues a command with thousands of names in the next turn. It is a part of c->state. */
struct pubsub_rest {
    struct list_node link; /* pubsub->rests */
    struct call *call;
    void (*go_on)(struct call *c);
    void (*cancel)(struct call *c); /* called if the client disconnects; may be NULL */
};

struct pubsub { /* one per shard */
    struct front *front;
    struct channels channels;
    uint64_t kept_bytes;       /* of channels.bytes, what shares_keep() has counted */
    struct list_head matching; /* struct publish, still being matched against patterns */
    unsigned matching_taken;   /* how many in `matching` are `taken`; new ones queue behind them */
    struct list_head outbox;   /* struct publish, fully matched */
    uint64_t outbox_bytes;     /* total of `matching` and `outbox` */
    struct list_head rests;    /* struct pubsub_rest */
    struct delivery *inbox, *inbox_last;
    uint64_t inbox_bytes;      /* atomic; includes messages in flight to this shard */
    struct list_head waiting;  /* sessions that wait for queue space to publish */
    struct list_head leaving;  /* struct pubsub_client */
    struct subscription mark;  /* cursor in a topic's subscriptions, while a delivery is paused */
    struct buffer head;        /* RESP prefix of the messages for the current topic */
    struct delivery *arrivals; /* from other shards, the newest first; atomic */
    struct env_task bell;      /* wakes the shard to process `arrivals` */
    bool rung;                 /* `bell` is in its mailbox; atomic */
    struct env_timer timer;    /* forces another turn: pubsub_soon() */
    struct shard_hold hold;    /* holds all shards while unused topics are freed */
    bool holding;
    uint64_t dropped, dropped_us; /* drops since the last log line, and that line's time */
    char dropped_to[PUBSUB_NAME_BYTES];
    uint64_t slice_begin_us; /* when pattern matching began in this turn; 0: not yet */
    uint64_t work;           /* matching work since the last clock read */
};

void pubsub_create(struct front *f);
void pubsub_free(struct front *f);
/* Whether a setting exempts such subscriptions from SHARE_KEPT, and this shard's bytes of those. */
bool pubsub_exempt(const struct front *f, enum topic_kind kind);
uint64_t pubsub_exempt_bytes(const struct front *f);
void pubsub_turn_end(struct front *f, bool loading);

/* Sends the message. Returns false if the session was parked or an error was replied; the handler
 * must then return. Never parks inside EXEC or without a session. */
bool pubsub_publish(struct call *c, enum topic_kind kind, struct slice channel,
                    struct slice message, int64_t *ret_receivers);
/* How many would receive a message on this node. Omits patterns that this turn has no time for. */
uint64_t pubsub_audience(struct front *f, enum topic_kind kind, struct slice channel);
/* Whether a queue is over its limit. Publishers that can wait must then do so. */
bool pubsub_full(const struct front *f);
/* Parks the session and returns true if the command must wait for queue space before it
 * publishes. */
bool pubsub_waits(struct call *c);
/* Checks the argument lengths of PUBLISH and SPUBLISH. Returns false after refusing the call. */
bool pubsub_message_fits(struct call *c);
/* Publishes a server-generated message once the shard's `turn` has committed, or at once if that is
 * 0. If the queue is full, the message is dropped and counted. */
void pubsub_tell(struct front *f, enum topic_kind kind, struct slice channel, struct slice message,
                 uint64_t turn);
/* Accepts a message that was published on another node. Returns false if the queue is full. */
bool pubsub_take(struct front *f, enum topic_kind kind, struct slice channel, struct slice message);
/* Counts messages dropped because of a full queue, and logs them once a second. `to` is a node's
 * name, or PUBSUB_HERE. */
void pubsub_drop(struct front *f, uint64_t messages, const char *to);

/* Returns the session's pub/sub state, and creates it on first use. */
struct pubsub_client *pubsub_client(struct session *s);
void pubsub_subscribe(struct session *s, enum topic_kind kind, struct slice name);
void pubsub_unsubscribe(struct session *s, enum topic_kind kind, struct slice name);
/* Removes all of the session's subscriptions without replies, on RESET or disconnect. */
void pubsub_leave(struct session *s);
/* Sends the held messages. Call once the half-written reply is complete. */
void pubsub_release_held(struct session *s);
/* Whether the command may take longer than PUBSUB_SLICE_US. Such a command gets a c->pending. */
bool pubsub_takes_long(const struct session *s, const struct call *c);
/* Suspends the command; the handler must return. go_on() runs in the next turn in which the
 * client's output has space. The reply so far may be sent meanwhile. */
void pubsub_next_turn(struct call *c, struct pubsub_rest *rest, void (*go_on)(struct call *c),
                      void (*cancel)(struct call *c));
/* How many subscriptions of that kind the session has. */
uint32_t pubsub_count(const struct session *s, enum topic_kind kind);
struct slice pubsub_first(const struct session *s, enum topic_kind kind); /* one must exist */

/* Counts over all shards of the node. With many topics, pubsub_topics() is approximate: it counts a
 * topic once for each shard that has it. */
uint64_t pubsub_subscribers(const struct front *f, enum topic_kind kind, struct slice name);
uint64_t pubsub_topics(const struct front *f, enum topic_kind kind);
uint64_t pubsub_subscriptions(const struct front *f);
uint64_t pubsub_patterns(const struct front *f); /* counts a pattern once per shard that has it */
/* An iterator for pubsub_next(), which yields each topic once and returns false at the end. Zero it
 * to start. A walk may span turns; topics added or removed meanwhile may be missed. The name is
 * valid only in the current turn. */
struct pubsub_walk {
    unsigned shard;
    size_t at;
};
bool pubsub_next(const struct front *f, enum topic_kind kind, struct pubsub_walk *walk,
                 struct slice *ret_name);

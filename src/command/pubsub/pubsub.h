/* Messages from publishers to the subscribers of a node.
 *
 * In a cluster each message goes to the other nodes as well (route/pubsub_nodes.h), which do the
 * same with it.
 *
 *   PUBLISH       finds the topics on all shards (channels.h), and so how many get it
 *   outbox        the message waits until what its publisher wrote before is committed
 *   arrivals      of each other shard that has subscribers, before the publisher is answered
 *   inbox         of a shard: its subscribers get the messages one after the other
 *
 * Guarantees: a subscription gets what is published after the reply to it, and nothing that was
 * published before it; what one connection publishes comes in order; nothing comes behind the reply
 * to UNSUBSCRIBE. A client that publishes what it is itself subscribed to has the message before
 * the reply, as in Redis 7.0.
 *
 * Nothing here takes a turn for itself: patterns are compared, subscribers served, and the names of
 * a long SUBSCRIBE taken, for up to PUBSUB_SLICE_US a turn each. The messages that wait for a
 * shard's subscribers are limited: while there are more, publishers wait. A subscriber that does
 * not read is closed by its output limit. */
#pragma once

#include "call/call.h"
#include "command/pubsub/channels.h"
#include "wire/reply.h"

#define PUBSUB_HERE            "subscribers here"
#define PUBSUB_NAME_BYTES      64 /* of a node's name in the log */

#define PUBSUB_SLICE_US        2000
#define PUBSUB_QUEUE_BYTES_MAX (UINT64_C(16) << 20) /* a shard's; one message may be longer */
/* The same with messages of other nodes: more wait as they came (route/pubsub_backlog.h). */
#define PUBSUB_TAKEN_BYTES_MAX (UINT64_C(32) << 20)
/* The same with events, whose writers don't always wait. Beyond it they are dropped. */
#define PUBSUB_UNASKED_BYTES_MAX (UINT64_C(64) << 20)

struct delivery;
struct publish;

/* What a connection has that subscribed, or waits to publish. */
struct pubsub_client {
    struct subscriber subscriber;
    struct session *session; /* NULL: gone; its subscriptions are being removed */
    struct list_node link;   /* pubsub->leaving */
    struct reply held;       /* messages that came while a reply was half written */
    struct publish *publish; /* its last one whose patterns are being compared; NULL: none */
    int64_t receivers;       /* of that one, once it is known and waited for; -1: none is */
};

/* A command with thousands of names goes on in the next turn: begins its c->state. */
struct pubsub_rest {
    struct list_node link; /* pubsub->rests */
    struct call *call;
    void (*go_on)(struct call *c);
    void (*cancel)(struct call *c); /* the client is gone; NULL: nothing is to be freed */
};

struct pubsub { /* of one shard */
    struct front *front;
    struct channels channels;
    struct list_head matching; /* struct publish: patterns are being compared */
    unsigned matching_taken;   /* of them, from other nodes: those that come stay behind */
    struct list_head outbox;   /* struct publish: where it goes is known */
    uint64_t outbox_bytes;     /* of both */
    struct list_head rests;    /* struct pubsub_rest */
    struct delivery *inbox, *inbox_last;
    uint64_t inbox_bytes;      /* atomic: also of what is on its way here */
    struct list_head waiting;  /* sessions that publish when there is room */
    struct list_head leaving;  /* struct pubsub_client */
    struct subscription mark;  /* where the first of the inbox is in its topic */
    struct buffer head;        /* of the messages for that topic */
    struct delivery *arrivals; /* from other shards, the newest first; atomic */
    struct env_task bell;      /* gives the shard a turn for them */
    bool rung;                 /* `bell` is in its mailbox; atomic */
    struct env_timer timer;    /* the next turn comes at once */
    struct shard_hold hold;    /* no shard looks for topics: their waste is freed */
    bool holding;
    uint64_t dropped, dropped_us; /* since the last line of the log about that; when that was */
    char dropped_to[PUBSUB_NAME_BYTES];
    uint64_t slice_begin_us; /* since then patterns are compared in this turn; 0: none were */
    uint64_t work;           /* of that, since the clock was looked at */
};

void pubsub_create(struct front *f);
void pubsub_free(struct front *f);
void pubsub_turn_end(struct front *f, bool loading);

/* Sends the message. false: the session was parked, or an error replied: the handler returns. From
 * EXEC and where there is no session it never waits. */
bool pubsub_publish(struct call *c, enum topic_kind kind, struct slice channel,
                    struct slice message, int64_t *ret_receivers);
/* More wait for subscribers than may: whoever can wait does, before it makes more. */
bool pubsub_full(const struct front *f);
/* Whether a command has to wait before it makes messages: its session was parked. */
bool pubsub_waits(struct call *c);
/* Checks the lengths of PUBLISH and SPUBLISH. false: the call is refused. */
bool pubsub_message_fits(struct call *c);
/* A message that no client asked for: where there is no room it is dropped, and counted. It goes
 * once that turn of the shard is committed; 0: at once. */
void pubsub_tell(struct front *f, enum topic_kind kind, struct slice channel, struct slice message,
                 uint64_t turn);
/* One that was published on another node. false: more waits than may, and it was not taken. */
bool pubsub_take(struct front *f, enum topic_kind kind, struct slice channel, struct slice message);
/* So many messages were dropped, as too many wait: counts them, and logs that once a second. to: a
 * node's name, or PUBSUB_HERE. */
void pubsub_drop(struct front *f, uint64_t messages, const char *to);

/* Of the session; NULL: it never subscribed. */
struct pubsub_client *pubsub_client(struct session *s);
void pubsub_subscribe(struct session *s, enum topic_kind kind, struct slice name);
void pubsub_unsubscribe(struct session *s, enum topic_kind kind, struct slice name);
/* All that it has, without a word: RESET, or it goes. */
void pubsub_leave(struct session *s);
/* The reply that was half written is whole. */
void pubsub_release_held(struct session *s);
/* Whether the command may take longer than a slice; then it has a c->pending. */
bool pubsub_takes_long(const struct session *s, const struct call *c);
/* The handler returns, and go_on() is called in the next turn in which the client has room for
 * replies. What was replied so far may leave. */
void pubsub_next_turn(struct call *c, struct pubsub_rest *rest, void (*go_on)(struct call *c),
                      void (*cancel)(struct call *c));
/* Of one kind. */
uint32_t pubsub_count(const struct session *s, enum topic_kind kind);
struct slice pubsub_first(const struct session *s, enum topic_kind kind); /* there is one */

/* Subscribers, and topics that have any, over all shards of the node. Where there are many topics,
 * one of several shards counts for each. */
uint64_t pubsub_subscribers(const struct front *f, enum topic_kind kind, struct slice name);
uint64_t pubsub_topics(const struct front *f, enum topic_kind kind);
uint64_t pubsub_subscriptions(const struct front *f);
uint64_t pubsub_patterns(const struct front *f); /* one of several shards counts for each */
/* The next topic of a walk that begins with zeros, each of them once. Other turns may come between:
 * topics that come and go then are met or not. The name is valid in this turn. false: that was all.
 */
struct pubsub_walk {
    unsigned shard;
    size_t at;
};
bool pubsub_next(const struct front *f, enum topic_kind kind, struct pubsub_walk *walk,
                 struct slice *ret_name);

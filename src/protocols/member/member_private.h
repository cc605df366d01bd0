/* What the files of src/protocols/member share. Each part is one file:
 *
 *   member.c    create, step, the own events
 *   packet.c    what comes in: whom to believe, dispatch
 *   peers.c     the table and its order
 *   facts.c     alive, suspect, dead; suspicions
 *   rumour.c    which facts are told how often
 *   probe.c     pings and relays, local health
 *   roll.c      the roll call, when many members fail at once
 *   lost.c      pings of suspect and dead members
 *   sync.c      joins and full syncs
 *   out.c       what goes out, actions
 *   clock.c     offsets of clocks
 *   refuse.c    who is refused, and told so
 *
 * Peers are referred to by id across steps: a peer may be forgotten in any of them. */
#pragma once

#include "base/heap.h"
#include "base/list.h"
#include "base/map.h"
#include "base/prng.h"
#include "base/wall_judge.h"
#include "member/member.h"

#define CONFIRMATIONS_MAX 4  /* of a suspicion; the limits want suspicion_mult - 2 */
#define HELPERS_MAX       8  /* of one probe */
#define ROLL_MEMBERS_MIN  4  /* a roll call needs this node, one that answers, and two silent */
#define RELAYS_MAX        64 /* pings under way for others; more are answered by a nack */
#define TOLD_MAX          63 /* times a rumour is sent */
#define REFUSALS_MAX      16 /* remembered, not to repeat them */
#define REFUSAL_REPEAT_US (10 * UINT64_C(1000000))
#define CLOCK_FRESH_US    (60 * UINT64_C(1000000))
#define MEMBERS_LIMIT_MAX 100000
#define MS_US             UINT64_C(1000)

struct member_timer { /* zeroed but for fire: unarmed */
    struct heap_node node;
    void (*fire)(struct member_core *c, struct member_timer *timer);
};

struct peer {
    struct member m;
    uint64_t described;             /* incarnation that address, zone, metadata are of: below
                                       m.incarnation when a suspicion came before them */
    uint8_t *text;                  /* owned; m's slices point into it */
    struct datagram_window window;  /* of m.boot */
    uint64_t life_stamp, life_us;   /* our clocks when we learned of m.boot */
    uint64_t rival_nonce, rival_us; /* a later process that is not believed yet, and since when */
    bool knows_me;                  /* addressed us by our boot */
    bool displaced;     /* another cluster has answered at its address since it was last heard */
    int64_t clock_ms;   /* its wall clock less our monotonic one */
    uint64_t clock_us;  /* when that was measured */
    uint64_t warned_us; /* when we last told it that we hold it for suspect or dead */
    struct member_timer timer; /* SUSPECT: then dead; DEAD, LEFT: then forgotten */

    uint64_t suspected_us; /* SUSPECT: since when, and by whom */
    uint8_t confirmations, confirmations_wanted;
    bool last_word;                     /* was asked for */
    bool doubted;                       /* half of the members were suspect meanwhile */
    uint64_t by[CONFIRMATIONS_MAX + 1]; /* [0] began it */

    struct list_node rumour; /* in member_core.rumours[told] */
    uint8_t told;
    uint64_t told_packet; /* last packet that it went into */
    uint64_t rumour_by;   /* who suspects, or buried, it */

    size_t order; /* in member_core.order; the own node is not in it */
};

struct probe {
    bool active;
    uint64_t target, boot, sequence;
    uint64_t sent_us;
    bool indirect;
    unsigned nacks_wanted, nacks;
};

struct roll {
    struct member_timer timer;  /* armed while a call is under way */
    uint64_t sequence;          /* a member's pings have this XOR its id */
    uint64_t began_us, next_us; /* no other call begins before next_us */
    unsigned round, prompt;     /* prompt: members that answered the first ping in time */
};

struct relay { /* somebody asked us to ping another */
    struct member_timer timer;
    bool used, nacked;
    uint64_t origin, origin_boot, origin_sequence;
    uint64_t target, sequence, begun_us;
};

struct refusal_told {
    enum member_refusal reason;
    bool self;     /* this node is refused */
    unsigned seed; /* 1 + the index of the seed that it came from; 0: none */
    uint64_t node, at_us;
};

struct member_core {
    struct member_limits limits;
    const struct datagram_mac *mac;
    bool (*removed)(void *ctx, uint64_t node);
    bool (*runs)(void *ctx, uint64_t node, uint64_t nonce);
    bool (*answers)(void *ctx, uint64_t node, uint64_t nonce);
    void *ctx;
    struct prng prng;
    uint64_t cluster, counter;

    struct map64 *peers; /* struct peer, the own one too */
    struct peer *self;
    struct peer **order; /* all others; probed in this order, shuffled after each round */
    size_t order_len, order_cap, order_at;
    size_t lost_at; /* in `order`: the lost member that was pinged last */
    unsigned states[MEMBER_STATES];

    struct heap timers;
    struct member_timer probe_timer, probe_late_timer, gossip_timer, sync_timer, join_timer,
        leave_timer, lost_timer;
    struct probe probe;
    struct roll roll;
    struct relay relays[RELAYS_MAX];
    unsigned health;
    struct list_head rumours[TOLD_MAX + 1];
    unsigned rumours_count;
    uint64_t packets;

    uint8_t seeds[MEMBER_SEEDS_MAX][MEMBER_ADDRESS_BYTES_MAX];
    uint8_t seeds_len[MEMBER_SEEDS_MAX];
    unsigned seeds_count;
    uint64_t join_wait_us;
    bool joined, leaving, left, clock_bad;
    struct wall_judge clock;
    int64_t own_clock_ms; /* our wall clock less the monotonic one, when it was judged last */
    bool apart;           /* parted, and not met anybody since */

    struct refusal_told told[REFUSALS_MAX];
    unsigned told_next;
    struct member_status counts; /* only its counters */

    const struct member_event *event; /* of this step, and what it leads to */
    struct member_actions *actions;
};

static inline uint64_t member_now_us(const struct member_core *c)
{
    return c->event->now_us;
}

/* member.c */
void member_timer_arm(struct member_core *c, struct member_timer *timer, uint64_t after_us);
unsigned member_count_active(const struct member_core *c); /* alive or suspect, this node too */
/* log2(x) in units of 1/65536; x > 0. Rounded down, in integers: the same everywhere. */
uint32_t member_log2(uint64_t x);
#define MEMBER_LOG2_10 217706u /* member_log2(10) */

/* peers.c */
struct peer *member_peer_find(const struct member_core *c, uint64_t node);
struct peer *member_peer_add(struct member_core *c, const struct member_message_alive *a);
void member_peer_remove(struct member_core *c, struct peer *p);
void member_peer_describe(struct peer *p,
                          const struct member_message_alive *a); /* state, incarnation apart */
void member_peer_move(struct member_core *c, struct peer *p, enum member_state to);
bool member_peer_active(const struct peer *p); /* alive or suspect */
/* Up to k different ones that `fit`, drawn at random. */
unsigned member_peers_draw(struct member_core *c, unsigned k,
                           bool (*fit)(const struct member_core *c, const struct peer *p,
                                       uint64_t arg),
                           uint64_t arg, struct peer **ret_peers);
struct peer *member_peers_next(struct member_core *c); /* to probe; NULL: nobody */

/* facts.c */
int member_fact_alive(struct member_core *c, const struct member_message_alive *a);
/* Another process of that member than the one with this nonce seems to run. */
bool member_runs_otherwise(const struct member_core *c, const struct peer *p, uint64_t nonce);
/* After member_runs_otherwise(): whether that can't be a restart. */
bool member_rival_is_copy(const struct member_core *c, struct peer *p, uint64_t nonce);
void member_fact_suspect(struct member_core *c, const struct member_message_suspect *s);
/* synced: it came in a full sync, where the dead are only suspect. */
void member_fact_dead(struct member_core *c, const struct member_message_dead *d,
                      uint64_t synced_by);

/* rumour.c */
void member_rumour_add(struct member_core *c, struct peer *about, uint64_t by);
void member_rumour_drop(struct member_core *c, struct peer *about);
struct member_message member_rumour_message(const struct peer *about);
struct member_message member_rumour_alive(const struct peer *about);
void member_rumour_gossip(struct member_core *c, struct member_timer *timer);

/* out.c */
struct out { /* a packet being written; one at a time */
    struct datagram_head head;
    struct peer *peer; /* whom it goes to, when known */
    struct slice address;
    uint64_t link;
    bool stream;
    size_t start, end_max;
};
void member_out_begin(struct member_core *c, struct out *o, struct peer *to);
/* To whoever sent the packet of this event; p: who that is, when known. */
void member_out_reply(struct member_core *c, struct out *o, const struct datagram_head *head,
                      struct peer *p);
/* Streams: to `to`, or on a link, or to an address alone. */
void member_out_stream(struct member_core *c, struct out *o, struct peer *to, uint64_t link,
                       struct slice address);
bool member_out_fits(const struct member_core *c, const struct out *o,
                     const struct member_message *m);
void member_out_put(struct member_core *c, struct out *o, const struct member_message *m);
void member_out_rumours(struct member_core *c, struct out *o); /* as many as fit */
void member_out_send(struct member_core *c, struct out *o);
struct member_action *member_out_action(struct member_core *c, enum member_action_type type);
struct slice member_out_keep(struct member_core *c, struct slice bytes); /* for an action's slice */
void member_out_changed(struct member_core *c, const struct peer *p);
void member_out_finish(struct member_actions *actions); /* slices point into scratch from now on */

/* probe.c */
void member_probe_period(struct member_core *c, struct member_timer *timer);
void member_probe_late(struct member_core *c, struct member_timer *timer);
void member_probe_relay(struct member_core *c, struct peer *origin,
                        const struct member_message_ping_req *m);
void member_probe_ack(struct member_core *c, struct peer *from, const struct member_message_ack *m);
void member_probe_nack(struct member_core *c, const struct member_message_nack *m);
void member_health_change(struct member_core *c, int by);
/* Draws up to k members that `fit`. */
unsigned member_probe_helpers(struct member_core *c,
                              bool (*fit)(const struct member_core *c, const struct peer *p,
                                          uint64_t arg),
                              uint64_t arg, struct peer *ret_helpers[HELPERS_MAX]);

/* roll.c */
void member_roll_call(struct member_core *c); /* begins a call, unless there was one recently */
void member_roll_ack(struct member_core *c, uint64_t sequence); /* may be that of any ack */

/* lost.c */
void member_lost_begin(struct member_core *c); /* a member has become suspect or dead */
void member_lost_period(struct member_core *c, struct member_timer *timer);
/* A node of another cluster has this address. It would log each ping, so these end. */
void member_lost_displaced(struct member_core *c, struct slice address);
void member_lost_linked(struct member_core *c, uint64_t node);

/* sync.c */
void member_sync_period(struct member_core *c, struct member_timer *timer);
void member_sync_take(struct member_core *c, struct peer *from,
                      const struct member_message_sync *m);
void member_join_try(struct member_core *c, struct member_timer *timer);

/* part.c */
int member_part(struct member_core *c);
/* Whether a packet comes from one who missed the goodbye: he is told again. */
bool member_part_missed(struct member_core *c, const struct datagram *d);

/* packet.c */
bool member_packet_says(const struct datagram *d, uint8_t code);
void member_packet_take(struct member_core *c, bool stream);

/* clock.c */
void member_clock_measured(struct member_core *c, struct peer *p, int64_t ahead_ms);
void member_clock_look(struct member_core *c); /* our own may have been stepped */

/* refuse.c */
void member_refuse(struct member_core *c, enum member_refusal reason, bool self,
                   const struct datagram_head *head, struct slice address);
/* ... and tells the sender of this event's packet. */
void member_refuse_sender(struct member_core *c, enum member_refusal reason,
                          const struct datagram_head *head, struct peer *p);

/* Who is there, for real: the member core (src/protocols/member) on the peers' thread, with its
 * datagrams, streams and timers. What it sees goes to a handler, as a picture of all members: soon
 * after a change, and once a second.
 *
 * Addresses are texts, "10.0.0.3:7401", numbers only: names are looked up before (net/seeker.h). */
#pragma once

#include "cluster/driver/cluster.h"
#include "member/member.h"
#include "net/peers.h"

struct gossip;

/* One allocation; whoever has it frees it. */
struct gossip_picture {
    unsigned count;
    bool clock_ok;
    struct cluster_gossip all[];
};

struct gossip_counters {
    unsigned states[MEMBER_STATES]; /* members, this node too */
    unsigned health;                /* 0: well */
    uint64_t probes_failed, refutations, datagrams, datagram_bytes, stream_bytes;
    int64_t clock_ahead_ms; /* of the majority */
    bool clock_ok;
    struct wire_refusals refusals; /* of packets that came */
};

struct gossip_handlers {                                        /* on the peers' thread */
    void (*picture)(void *ctx, struct gossip_picture *picture); /* takes it over */
    void (*epoch)(void *ctx, uint64_t from, uint64_t epoch);    /* a later one was heard of */
    void (*left)(void *ctx);                                    /* the goodbye is told */
    void (*removed)(void *ctx, uint64_t by); /* that node says that this one was removed */
    uint64_t (*clock_ms)(void *ctx);         /* of the node's stamps; any thread */
    /* This node or another. MEMBER_REFUSED_REMOVED: somebody at an awaited address. May be NULL. */
    void (*refused)(void *ctx, enum member_refusal why, struct slice address);
    /* Once a second: brings up to date what gossip_set_meta() said last. Whoever calls that may
     * stand still. May be NULL. */
    void (*meta)(void *ctx, uint8_t *bytes, size_t len);
};

/* Why an address is tried. A try that invites reaches any node there, and an empty one then joins
 * this node's cluster. Any other try is a probe (peers_probe()). */
enum gossip_seed {
    GOSSIP_SEED_KEPT,    /* the setting `join`: for good. Invites while gossip_inviting() */
    GOSSIP_SEED_MEMBER,  /* a member's address at the start: for good. Never invites */
    GOSSIP_SEED_KNOWN,   /* a peer's address: until gossip_give_up(). Never invites */
    GOSSIP_SEED_AWAITED, /* JOIN: invites until gossip_give_up(), and refusals there are reported */
};

struct gossip_options {
    uint64_t cluster, node, boot, process;
    const char *zone;
    uint32_t skew_ms_max;
    uint64_t clock_kept; /* of struct member_start */
    struct gossip_handlers handlers;
    void *ctx;
};

struct gossip *gossip_create(const struct gossip_options *options);
void gossip_free(struct gossip *g); /* when the peers are freed; NULL is fine */
/* From now on this node has this address, and takes part. */
void gossip_begin(struct gossip *g, struct peers *peers, const char *address);

/* Of struct peers_handlers, on the peers' thread. Nothing before gossip_begin(). */
void gossip_datagram(struct gossip *g, const struct peer_address *from, struct slice bytes);
void gossip_stream(struct gossip *g, uint64_t link, const struct peer_address *from,
                   struct slice bytes);
void gossip_linked(struct gossip *g, uint64_t node); /* the link to it has come up */

/* From a handler. */
bool gossip_inviting(const struct gossip *g);
/* Whether a node that is alive now, perhaps this one, has that address or has answered there. */
bool gossip_answers(const struct gossip *g, const char *address);

/* From any thread, carried out in order. */
void gossip_join(struct gossip *g, const char *address, enum gossip_seed seed);
/* Nobody waits for the address any more; it is forgotten unless it is to be kept. */
void gossip_give_up(struct gossip *g, const char *address);
void gossip_part(struct gossip *g);                             /* MEMBER_PART */
void gossip_set_address(struct gossip *g, const char *address); /* this node's has changed */
void gossip_set_meta(struct gossip *g, struct slice meta);
void gossip_set_cluster(struct gossip *g, uint64_t cluster);
/* Whether the addresses of `join` invite. They do while this node has no cluster, and stop with
 * gossip_set_cluster(). */
void gossip_set_inviting(struct gossip *g, bool inviting);
void gossip_set_epoch(struct gossip *g, uint64_t epoch); /* of the map: what is told of it */
/* A suspect member gets this much more time to answer before it counts as dead. */
void gossip_set_slack(struct gossip *g, uint64_t slack_us);
void gossip_forget(struct gossip *g, uint64_t node); /* removed for good: not taken back */
void gossip_leave(struct gossip *g);
/* The node's name, for log lines; "?": not known. From a handler of the peers. */
const char *gossip_name(const struct gossip *g, uint64_t node, char to[CLUSTER_NAME_BYTES_MAX + 1]);

void gossip_counters(struct gossip *g, struct gossip_counters *ret_counters); /* any thread */

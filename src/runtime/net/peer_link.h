/* One TCP link to another node: the handshake, then sealed records both ways (wire/sealed.h). All
 * calls are on the thread of the loop.
 *
 * Which links there are. Each node dials each other one and sends its frames over the link that it
 * dialed: so between two nodes there are two links, one a direction, and over the accepted one only
 * answers go back (pongs, member packets). One link for both directions would save a socket a
 * pair, but needs a rule for who keeps which when both dial at once, and that rule has to be right
 * when each side sees another set of links; and a node whose own dialing fails would not notice.
 * With a link of its own each sender knows from its own socket whether it gets through, and its
 * queue, its backoff and its death are its alone. 50 nodes have 98 sockets each.
 *
 * - `up` comes when the other side has proved itself and, for a dialer, has taken our proof: so
 *   nothing is sent into a link that is then refused.
 * - Output waits in a queue of limited bytes; records are sealed when they leave. When much waits,
 *   heartbeats and votes go ahead of it.
 * - What is late has a queue of its own, and goes only when little else waits: no more than one
 *   frame of it is ever before what comes then.
 * - The dialer pings; a link on which a ping stays unanswered, or output stays untaken, is dead. So
 *   is an accepted one on which nothing comes, for the dialer's pings should.
 * - Pings grow with the square of the nodes. So while a node is heard over the link that it dialed,
 *   most pings to it are left out. Both still hear of each other about every `ping_ms`.
 * - `ended` is the last callback, never from inside a call; the link is freed behind it. */
#pragma once

#include "base/list.h"
#include "net/loop.h"
#include "net/peer_address.h"
#include "net/peer_mac.h"
#include "net/peer_out.h"
#include "node/busy.h"
#include "wire/handshake.h"
#include "wire/sealed.h"

#define PEER_LINK_PIECES     64 /* of one writev */
#define PEER_LINK_LONG_BYTES (3 * (uint64_t)SEALED_PAYLOAD_MAX)

#define PEER_LINK_END_TABLE(X)                            \
    X(CLOSED, "closed") /* by the other side */           \
    X(UNREACHABLE, "unreachable")                         \
    X(TIMEOUT, "timeout")   /* silent, or stuck */        \
    X(REFUSED, "refused")   /* ->handshake says why */    \
    X(GARBAGE, "garbage")   /* something that can't be */ \
    X(REPLACED, "replaced") /* by a newer one */          \
    X(STOPPED, "stopped")   /* not wanted any more */

enum peer_link_end {
#define X(NAME, name) PEER_LINK_##NAME,
    PEER_LINK_END_TABLE(X)
#undef X
};
const char *peer_link_end_name(enum peer_link_end end);

struct peer_link;

struct peer_link_limits {
    /* A record that finds the queue empty may be longer. Frames in parts are counted for
     * themselves, up to PEER_LINK_LONG_BYTES: small ones go on beside them. */
    uint64_t output_bytes_max;
    uint32_t handshake_ms_max; /* from the dialing on */
    uint32_t ping_ms, idle_ms_max;
    uint32_t keepalive_s; /* of TCP; 0: none */
};

struct peer_link_counters {
    uint64_t records_out, bytes_out, records_in, bytes_in;
    uint64_t unknown; /* records of a kind that this version does not know */
    struct wire_refusals refusals;
};

struct peer_link_ops {
    void (*up)(struct peer_link *link);
    /* A frame or its part, a member packet or a busy signal; borrowed. Negative: ends the link as
     * garbage. */
    int (*record)(struct peer_link *link, enum sealed_kind kind, struct slice payload);
    void (*ended)(struct peer_link *link, enum peer_link_end end);
};

/* What the links of one endpoint share; outlives them. */
struct peer_link_set {
    struct loop *loop;
    const struct peer_link_ops *ops;
    void *owner;
    struct handshake_id self;
    const struct datagram_mac *mac;                  /* of handshakes */
    struct tls_port *tls;                            /* NULL: all links are plain */
    struct tls_context *(*tls_context)(void *owner); /* with it: a reference for one link */
    bool same_account;                               /* there is no secret to know peers by */
    struct peer_link_limits limits;
    struct peer_link_counters counters;
    struct list_head all, output;
    unsigned count;
    uint64_t id_last;
};

struct peer_link {
    struct loop_socket socket;
    struct peer_link_set *set;
    struct list_node all_link, output_link;
    void *owner; /* the caller's */
    uint64_t id; /* of all links ever of this set; not 0 */
    struct peer_address address;
    bool dialed, up, paused, finishing, pong_queued, signal_queued;
    bool referred;           /* `address` is the client port that led to this link */
    bool held;               /* only heartbeats and votes leave */
    bool told_end;           /* the other side was told that nothing follows */
    uint64_t output_ends_us; /* since when it takes no more output, 0: it does */
    enum peer_link_end end;
    struct handshake handshake;
    struct peer_mac send_mac, receive_mac;
    struct sealed send, receive;
    struct buffer in, parts;           /* parts: where record() assembles a frame */
    uint8_t signal[BUSY_SIGNAL_BYTES]; /* the last busy signal that arrived... */
    uint64_t signal_until_us;          /* ... which a part renews until then */
    struct peer_out *head, *tail;      /* output; the first `head_sent` bytes of it are gone */
    size_t head_sent;
    /* Frames, with all their parts, behind the queue. Who sends them limits them. */
    struct peer_out *late, *late_tail;
    uint64_t queued_bytes, long_bytes; /* long_bytes: those of parts */
    uint64_t begun_us, heard_us, sent_us, pinged_us;
    uint64_t pong_us;  /* when the last pong arrived, 0: none has */
    uint64_t used_us;  /* the caller's */
    uint64_t waits_us; /* since when a ping is unanswered, 0: none is */
    struct iovec iov[PEER_LINK_PIECES];
};

void peer_link_set_init(struct peer_link_set *set);

/* to: the node, or 0 for whoever is there. A negative status: there is no link. */
int peer_link_dial(struct peer_link_set *set, const struct peer_address *address, uint64_t to,
                   bool tls, void *owner, struct peer_link **ret_link);
/* From `ended` of a link that got a referral: dials `address` in its place. The new link takes over
 * the output and the ->address of the old one, and accepts only the node that referred. */
int peer_link_follow(struct peer_link *old, const struct peer_address *address);
/* fd is the link's, also on failure. */
int peer_link_accept(struct peer_link_set *set, int fd, const struct peer_address *address,
                     struct peer_link **ret_link);

/* Takes `out` over. false: the queue is full, `out` is freed. */
bool peer_link_send(struct peer_link *link, struct peer_out *out);
void peer_link_drop_probes(struct peer_link *link); /* those that still wait in its queue */
/* Sends a busy signal ahead of all frames, unless the link is not up or one is still queued. */
void peer_link_signal(struct peer_link *link, struct slice signal);
void peer_link_pause(struct peer_link *link);  /* no more records come */
void peer_link_resume(struct peer_link *link); /* they do again */
/* While held it stands and takes output, but sends only heartbeats and votes: they may go before
 * what was sent earlier. */
void peer_link_hold(struct peer_link *link, bool held);
/* Sends what it has, then tells the other side that nothing follows. PEER_LINK_CLOSED comes when
 * that has read it all. */
void peer_link_end_output(struct peer_link *link);
void peer_link_close(struct peer_link *link, enum peer_link_end end);
void peer_link_refuse(struct peer_link *link, enum handshake_refusal why); /* tells, then closes */
/* Sends a ping, unless other output waits or the link takes no more. */
void peer_link_ping(struct peer_link *link);
bool peer_link_ending(const struct peer_link *link);
/* Whether TCP has retransmitted in vain so often that its next try may be seconds away. */
bool peer_link_backs_off(const struct peer_link *link);

/* Now and then: pings, and ends what is dead. back: the link from the same node, or NULL. */
void peer_link_tick(struct peer_link *link, const struct peer_link *back);
/* At a turn's end: submits what may leave, of all links. */
void peer_links_flush(struct peer_link_set *set);

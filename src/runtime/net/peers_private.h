/* The parts of struct peers, for peers*.c only. */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "base/map.h"
#include "base/prng.h"
#include "net/listener.h"
#include "net/mailbox.h"
#include "net/peers.h"
#include "net/tls_port.h"

#define STRANGER_LOG_US 1000000 /* about others than known nodes: a line so often */

struct peer {
    uint64_t node;
    struct peer_address address;                 /* len 0: not known */
    struct peer_link *out, *in;                  /* in: only one that stands */
    struct peer_link *next, *before, *in_before; /* see peers_renew.c; in_before: only beside in */
    struct peer_link *call; /* see peers_calls.c: an accepted one that stands */
    uint64_t boot, process; /* of the latest life seen, 0: none */
    uint64_t linked_us;     /* peers_linked_us(), as of the last tick */
    uint32_t retry_ms;
    uint64_t retry_us;           /* the next dialing, when out is NULL */
    enum handshake_refusal told; /* the last one that was logged */
    bool told_down, told_tls;    /* logged since a link last stood for a while */
    bool takes_tls, takes_none;  /* as it says; neither: it was not heard yet */
    enum env_tls fails;          /* since a link with TLS last stood; ENV_TLS_FINE: none has */
    enum env_tls tls;            /* peers_tls(), as of the last tick */
};

struct peers_udp {
    struct loop_socket socket;
    struct peers *peers;
    int family;
};

/* Whether the link to a node stands, for any thread: odd while it does, one more at each change.
 * Found by the node's id in an open table that only the peers' thread writes to. */
#define PEERS_UP_SLOTS (2 * PEERS_MAX)
struct peers_up {
    atomic_uint_least64_t node; /* 0: free */
    struct peer_backlog backlog;
    atomic_uint_least32_t changes;
    atomic_uint_least64_t boot;    /* peers_link_boot() */
    atomic_uint_least16_t version; /* peers_link_version() */
    atomic_uint_least8_t tls;      /* enum env_tls */
    atomic_uint_least64_t late;    /* bytes of late frames for it that wait; any thread */
};

struct peers {
    struct peers_options options;
    struct peers_up up[PEERS_UP_SLOTS];
    struct peer_mac handshake_mac, datagram_mac;
    struct loop *loop;
    struct peer_link_set links;
    struct tls_port tls;
    struct map64 *nodes;         /* struct peer */
    atomic_uint_least64_t plain; /* peers_plain(), as of the last tick */
    atomic_uint lack;            /* ... and why */
    unsigned pending;            /* accepted, not proved */
    bool paused;                 /* some link is */
    uint64_t stalled;            /* of the last busy_look() */
    struct prng prng;
    struct env_timer tick;
    uint64_t logged_us; /* the last line about someone that is no node of ours */
    struct loop_listener listeners[PEERS_ADDRESSES_MAX];
    struct peers_udp udp[PEERS_ADDRESSES_MAX];
    unsigned sockets, port;
    uint8_t referral[HANDSHAKE_BYTES]; /* constant after the start */
    uint8_t *datagrams;                /* where they are received */

    /* Of all but what any thread may touch. The peers' thread has it while it is awake; a shard's
     * may take it to send. */
    pthread_mutex_t lock;
    struct mailbox tasks;              /* struct peers_task */
    struct mailbox outs;               /* likewise, each a struct peer_out: frames to be sent */
    atomic_uint_least64_t posted;      /* bytes of frames in it */
    atomic_uint_least64_t posted_long; /* and of those in parts */
    atomic_uint_least64_t posted_late; /* and of late ones */
    atomic_uint_least64_t late_full;   /* late frames that found no room */
    atomic_uint_least64_t waiting;     /* bytes of frames that the shards have not freed */
    atomic_bool called;                /* something came while the lock was taken */
    atomic_bool stop;
    bool started, stopped;
    pthread_t thread;

    struct peers_counters counters;
    pthread_mutex_t published_lock;
    struct peers_counters published;
};

/* peers_links.c: which links there are. */
extern const struct peer_link_ops peers_link_ops;
struct tls_context *peers_tls_context(void *owner);
void peers_accepted(struct loop_listener *listener, int fd);
void peers_node_set(struct peers *p, uint64_t node, const struct peer_address *address);
void peers_node_forget(struct peers *p, uint64_t node);
/* NULL: there never was a link to it. */
struct peers_up *peers_up(const struct peers *p, uint64_t node);
struct peers_up *peers_up_make(struct peers *p, uint64_t node); /* NULL: there is no room */
void peers_out(struct peers *p, struct peer_out *out);          /* takes it over */
void peers_stream_out(struct peers *p, uint64_t link, const struct peer_address *address,
                      struct peer_out *out);
void peers_tick(struct peers *p);
void peers_close_all(struct peers *p);
void peers_node_link(struct peers *p, struct peer *peer, bool up); /* tells the shards */
void peers_drop_out(struct peers *p, struct peer *peer);
void peers_retry_later(struct peers *p, struct peer *peer);
/* Whether it may be dialed: without a secret only this machine is. */
bool peers_reachable(const struct peers *p, const struct peer_address *address);
/* What people call it. */
const char *peers_name(const struct peers *p, uint64_t node, char to[CLUSTER_NAME_BYTES_MAX + 1]);

/* peers_calls.c: links for member packets alone. */
/* To whoever is at the address. NULL: there can be none. */
struct peer_link *peers_call(struct peers *p, const struct peer_address *address);
bool peers_call_stranger(const struct peers *p, const struct peer_link *link);
bool peers_call_unused(const struct peers *p, const struct peer_link *link);
void peers_referral_make(struct peers *p);
/* The link has ended. true: with a referral, which is followed. */
bool peers_call_follow(struct peers *p, struct peer_link *link);
/* An accepted one stands. */
void peers_called(struct peer *peer, struct peer_link *link);

/* peers_renew.c: a link with TLS in place of a plain one. */
bool peers_is_plain(const struct peer_link *link);
/* The link stands. false: it is not one that replaces another. */
bool peers_renewed(struct peers *p, struct peer *peer, struct peer_link *link);
/* Whether the link that `link` replaces is read to its end. */
bool peers_keeps_in(struct peer *peer, const struct peer_link *link);
/* false: it is neither the old nor the new one. */
bool peers_renewal_ended(struct peers *p, struct peer *peer, const struct peer_link *link,
                         enum peer_link_end end);
void peers_renewal_drop(struct peer *peer);
bool peers_has_plain(const struct peer *peer);           /* some link */
void peers_tls_look(struct peers *p, struct peer *peer); /* at each tick */
/* The node has closed a link that had just come to stand. */
void peers_closed_early(struct peers *p, struct peer *peer);
tls_port_told peers_tls_told;

/* peers_frames.c: what came, to the shards. */
int peers_frame_in(struct peers *p, struct peer_link *link, struct slice bytes);
int peers_part_in(struct peers *p, struct peer_link *link, struct slice bytes, bool last);
bool peers_may_resume(const struct peers *p);
void peers_resume(struct peers *p);

/* peers_busy.c: busy shards. */
bool peers_busy_look(struct peers *p); /* at each tick. true: the next one is due sooner */
int peers_busy_in(struct peers *p, struct peer_link *link, struct slice signal);
/* Call for each part of a long frame. A long turn often ends with such a frame, whose bytes in the
 * sockets delay the next signals and heartbeats. So its parts count as the last signal again. */
void peers_busy_renew(struct peers *p, struct peer_link *link);
/* The shards whose appends and snapshot chunks in this frame are to be dropped, a bit each. Else
 * the input of one busy shard would pause the links for all. Raft sends such messages again. */
uint64_t peers_busy_shedding(const struct peers *p, size_t frame_bytes);

/* peers_udp.c: a socket beside each listener, on its address and port. ST_EXISTS: taken. */
int peers_udp_open(struct peers *p, int listener_fd);
void peers_udp_close(struct peers *p);

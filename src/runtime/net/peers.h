/* The other nodes as this one reaches them: links (net/peer_link.h) to those that are set, links
 * accepted from those that prove themselves, and a socket for the datagrams of members, all on a
 * thread of their own.
 *
 * Sending is fire and forget. A frame is dropped, and counted, when its node is not known, when no
 * link to it stands or is being made, and when its queue is full; Raft repeats. So a node that is
 * away costs no memory, and when it is back it gets nothing old.
 *
 * Receiving: a frame may hold messages for groups of several shards; each shard gets those of its
 * own (group g is shard g mod S's) as a frame, copied once. When more bytes than input_bytes_max
 * wait for the shards, no link is read until half of them are taken.
 *
 * One node has one accepted link, and one more for member packets alone, which it begins where it
 * does not know who is there. A newer one replaces the one of its kind, unless it is of an earlier
 * life of the node, or of another process in the same one, or of a later one while the process
 * before is heard (a copied data directory was started): these are refused.
 *
 * TLS: a node that is known to take it is dialed with it, and never without. Where it is required,
 * frames over a plain link are refused; member packets are taken, which a newcomer begins with.
 *
 * Without a secret only loopback addresses are listened on and dialed, and only processes of this
 * account are peers. */
#pragma once

#include "cluster/state/cluster_name.h"
#include "net/peer_address.h"
#include "net/peer_link.h"
#include "node/busy.h"
#include "node/config.h"

#define PEERS_MAX       1024 /* nodes */
#define PEERS_LINKS_MAX 4096
#define PEERS_PENDING_MAX                                                  \
    128 /* accepted links that have not proved themselves; the oldest goes \
         */
#define PEERS_ERROR_BYTES   512
#define PEERS_DATAGRAM_MAX  DATAGRAM_BYTES_MAX
#define PEERS_SHARDS_MAX    64
#define PEERS_ADDRESSES_MAX 16 /* listened on */

/* A frame for one shard; whoever has it frees it. */
struct peers_frame {
    struct peers_frame *next; /* of the receiver's mailbox */
    struct peers *peers;
    uint64_t arrived_us; /* monotonic */
    size_t len;
    uint8_t bytes[];
};
void peers_frame_free(struct peers_frame *frame); /* from any thread */

/* All run on the peers' thread, or in peers_visit(), never two at a time; each may be NULL. What is
 * borrowed is so until they return. */
struct peers_handlers {
    /* Takes it over. false: that shard is full; it is the peers' still, who drop and count it. */
    bool (*frame)(void *ctx, unsigned shard, struct peers_frame *frame);
    void (*datagram)(void *ctx, const struct peer_address *from, struct slice bytes);
    /* A member packet of a link whose handshake was right; answer with peers_stream(). */
    void (*stream)(void *ctx, uint64_t link, const struct peer_address *from, struct slice bytes);
    void (*link)(void *ctx, uint64_t node, bool up); /* our own to it */
    /* node: who is there as it says, 0: unknown. */
    void (*refused)(void *ctx, uint64_t node, const struct peer_address *address,
                    enum handshake_refusal why, bool by_peer, bool dialed);
    /* Who was dialed says that an earlier life of this very node runs (there): ours is that of a
     * copied data directory. Said without proof. */
    void (*copied)(void *ctx, bool there, const struct peer_address *address);
    /* Who was dialed takes nothing without TLS, which this node has none of. */
    void (*wants_tls)(void *ctx, const struct peer_address *address);
    void (*turn)(void *ctx);                  /* at each turn's end */
    struct busy_look (*busy_look)(void *ctx); /* at each tick; see node/busy.h */
    int (*busy_heard)(void *ctx, uint64_t node, struct slice signal); /* negative: it is garbage */
    void (*busy_unread)(void *ctx, uint64_t node); /* its link is paused, and a shard stalled */
    /* The certificate for one link, a reference; not NULL unless `tls` is off. */
    struct tls_context *(*tls_context)(void *ctx);
    /* What people call the node, for log lines; may be NULL. */
    const char *(*name)(void *ctx, uint64_t node, char to[CLUSTER_NAME_BYTES_MAX + 1]);
};

struct peers_options {
    struct handshake_id self;
    struct slice secret; /* empty, or at least CONFIG_CLUSTER_SECRET_BYTES_MIN */
    const char *addresses;
    unsigned port;           /* TCP and UDP; 0: one that is free */
    const char *port_option; /* what an error calls it */
    unsigned shards;
    bool accept_later; /* connections wait in the backlog until peers_accept() */
    enum config_tls tls;
    struct peer_link_limits limits;
    uint32_t retry_ms, retry_ms_max; /* of dialing, doubling, with jitter. After a dial that nobody
                                        answered, at most limits.ping_ms */
    uint64_t input_bytes_max;
    uint64_t behind_bytes_max; /* of peers_send_behind(), for each node; one frame may be longer */
    struct peers_handlers handlers;
    void *ctx;
};
/* All but self, addresses, shards and handlers. */
struct peers_options peers_options_default(void);
/* The same, with what the settings say. The secret may come out of a file, and then stands in
 * `secret`; wipe it when the peers are started. On ST_SETTING, or ST_IO for a file that
 * can't be read, `error` has the reason. */
int peers_options_from(const struct settings *s, struct buffer *secret,
                       struct peers_options *ret_options, char error[PEERS_ERROR_BYTES]);

/* On failure, what is wrong stands in error. Secret and addresses need not live on. */
int peers_start(const struct peers_options *options, struct peers **ret_peers,
                char error[PEERS_ERROR_BYTES]);
void peers_stop(struct peers *p); /* ends the thread; nothing is sent or handed over behind it */
void peers_free(struct peers *p); /* when it is stopped and all frames are freed; NULL is fine */

/* From any thread. */
void peers_accept(struct peers *p); /* once, and only with accept_later */
void peers_set(struct peers *p, uint64_t node, const struct peer_address *address);
void peers_forget(struct peers *p, uint64_t node);
void peers_set_cluster(struct peers *p, uint64_t cluster); /* of the handshakes from now on */
/* Copied. false: too much waits already. It leaves with peers_flush(). */
bool peers_send(struct peers *p, uint64_t node, struct slice frame);
/* The same, behind all that peers_send() is given, and with room of its own. */
bool peers_send_behind(struct peers *p, uint64_t node, struct slice frame);
/* Has what was given to them leave: from the calling thread when the links are free and it
 * is not much, else the peers' thread is woken for it. */
void peers_flush(struct peers *p);
/* For a node with one shard: what comes ends the sleep of that shard's loop, whose thread then
 * calls peers_visit(). So frames change no threads; the peers' own one has the timers, and stands
 * in when the shard is busy for long. Handlers run on either of the two, never on both. */
void peers_host(struct peers *p, struct loop *host);
void peers_visit(struct peers *p);
struct env_backlog peers_backlog(const struct peers *p, uint64_t node);
/* 0: no link to the node stands; else a number that changes when it breaks. */
uint32_t peers_link(const struct peers *p, uint64_t node);
uint64_t peers_link_boot(const struct peers *p, uint64_t node); /* of its other end; 0: no link */
uint16_t peers_link_version(const struct peers *p, uint64_t node); /* likewise */
/* A member packet: over that link; else, when 0, to that node; else to the address. */
void peers_stream(struct peers *p, uint64_t link, uint64_t node, const struct peer_address *address,
                  struct slice packet);
/* A member packet to the address, which must not draw a stranger into this cluster. It is dropped
 * if the node there has no cluster and was not given to peers_set(). */
void peers_probe(struct peers *p, const struct peer_address *address, struct slice packet);
/* May be lost. ST_AGAIN, or why it can't be. */
int peers_datagram(struct peers *p, const struct peer_address *to, struct slice packet);

const struct datagram_mac *peers_datagram_mac(const struct peers *p);
unsigned peers_port(const struct peers *p);
/* Whether who dials this address comes to these peers themselves. */
bool peers_at(const struct peers *p, const struct peer_address *address);
/* For client ports, on any thread. true: `first`, the first bytes from `fd`, were another node's
 * hello. It was referred to the peer port, and the caller closes the connection. p may be NULL. */
bool peers_refer(const struct peers *p, int fd, struct slice first);
void peers_first_address(const struct peers *p, struct peer_address *ret_address); /* listened on */
struct loop *peers_loop(struct peers *p); /* for timers, on its thread */
/* Whether this process of the node runs: its link stands, and something came over it lately. On the
 * peers' thread. Ask only when another process claims the node: each call may send a ping, which
 * ends the link of a killed process. One whose machine died is believed for some pings more. */
bool peers_hears(const struct peers *p, uint64_t node, uint64_t process);
/* Whether it has answered such a ping, which proves that both processes run. */
bool peers_answers(const struct peers *p, uint64_t node, uint64_t process);
/* Call when a lost node answers again, which shows that an outage may be over. Replaces all links
 * and dials that wait for TCP's next retransmission. On the peers' thread. */
void peers_redial(struct peers *p);
/* Whether the node says that it takes TLS. On the peers' thread. */
void peers_takes_tls(struct peers *p, uint64_t node, bool takes);
/* From any thread. From `optional` to `required` and back, which changes no link: whether one has
 * TLS is settled when it begins. */
void peers_set_tls(struct peers *p, enum config_tls tls);
enum peers_lack { /* what keeps TLS off a node's links; the worst comes last */
                  PEERS_LACK_NOTHING,
                  PEERS_LACK_LINK, /* it takes TLS, and a plain link is still to be replaced */
                  PEERS_LACK_WORD, /* it was not heard yet: it may take TLS */
                  PEERS_LACK_TLS,  /* it says that it takes none */
};
/* A node with the worst lack, as of a moment ago; 0: none has any. Any thread. */
uint64_t peers_plain(const struct peers *p);
enum peers_lack peers_lack(const struct peers *p); /* of that node */
/* What keeps TLS off the links with the node, as of a moment ago. Any thread. */
enum env_tls peers_tls(const struct peers *p, uint64_t node);
/* Until when the links to and from the node were seen to work; 0: it is not known. On the peers'
 * thread. While both stand something comes each second. */
uint64_t peers_linked_us(const struct peers *p, uint64_t node);
/* Runs task on the peers' thread, in the order of all that these calls ask for; of what comes when
 * that has ended, on the thread that stops or frees the peers. */
void peers_post(struct peers *p, struct peers_task *task);
bool peers_stopped(const struct peers *p); /* asked by a task */

#define PEERS_COUNTER_TABLE(X)                                               \
    X(nodes, "nodes known")                                                  \
    X(links_out, "established links to nodes")                               \
    X(links_in, "established links from nodes")                              \
    X(dials, "links begun")                                                  \
    X(dials_failed, "links that could not be established")                   \
    X(accepted, "links accepted")                                            \
    X(refused, "links refused here")                                         \
    X(refused_by_peers, "links refused there")                               \
    X(pushed_out, "accepted links closed for newer ones before they proved " \
                  "themselves")                                              \
    X(lost_timeout, "links closed because nothing came or went")             \
    X(lost_garbage, "links closed because what came can't be")               \
    X(frames_out, "frames given to links")                                   \
    X(frames_dropped_unknown, "frames to nodes that are not known")          \
    X(frames_dropped_down, "frames to nodes without a link")                 \
    X(frames_dropped_full, "frames to nodes whose queue was full")           \
    X(frames_dropped_late, "late ones of them")                              \
    X(frames_in, "frames received")                                          \
    X(frames_split, "frames received that were for several shards")          \
    X(frames_refused, "frames received that can't be")                       \
    X(frames_dropped_shard, "frames received for a shard that was full")     \
    X(pauses, "times a link was not read because shards lag behind")         \
    X(datagrams_in, "datagrams received")                                    \
    X(datagrams_refused, "datagrams received that were too long")

struct peers_counters {
#define X(name, text) uint64_t name;
    PEERS_COUNTER_TABLE(X)
#undef X
    uint64_t refusals[HANDSHAKE_REFUSALS]; /* of handshakes, here and there */
    struct peer_link_counters links;
};
/* As of the end of the last turn. */
void peers_counters(struct peers *p, struct peers_counters *ret_counters);

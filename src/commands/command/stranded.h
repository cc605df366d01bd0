/* A node closes the connections of clients that it can't serve, so that they move to another node.
 * Most libraries reconnect only after a close, and a subscriber would see no error at all.
 *
 * Clients are stranded at a member of a cluster of three or more that is cut off, or whose disk
 * hangs. It is cut off once cluster_lacks_members() has held for STRANDED_CUT_OFF_US, adjusted to
 * the election timeout. The node then closes:
 * - connections whose commands on data it has refused, or left uncertain;
 * - subscribers, blocked clients and tracking clients.
 * Others stay, since they may use only what the node still serves. So do those of the etcd port.
 *
 * A command that has begun gets its reply before the close, and no other begins. A client that
 * connects later has a grace period, since it may have no better node to go to.
 *
 * Each shard judges by its own view. For shards that wait for the disk, see run/shard/sever.h. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

#define STRANDED_MEMBERS_MIN  3 /* with fewer, the other node can't serve either */
#define STRANDED_CUT_OFF_US   UINT64_C(5000000)
#define STRANDED_GRACE_US     UINT64_C(10000000)
#define STRANDED_GRACE_US_MAX UINT64_C(60000000)

struct cluster_view;
struct command;
struct front;
struct node;
struct session;

struct stranded {        /* of a shard; monotonic times */
    uint64_t lacking_us; /* since when the node lacks members; 0: it does not */
    uint64_t since_us;   /* since when connections are closed; 0: they are not */
    bool cut_off;        /* whatever close-stranded-clients says */
};

/* Whether the setting and the cluster's size allow closing. `view` may be NULL. Any thread. */
bool stranded_may_close(const struct node *node, const struct cluster_view *view);
/* When a connection is due, if closing began at since_us. The grace period grows with the outage:
 * a client that reconnects at once is closed after 10, 20, 40 and then every 60 s. */
uint64_t stranded_due_us(uint64_t since_us, uint64_t connected_us);

void stranded_look(struct front *f); /* call several times a second */
/* Call for each error reply. `cmd` may be NULL. */
void stranded_note_error(struct session *s, const struct command *cmd, struct slice error);
/* Call each second. Returns false if the connection must be closed at once, because its replies
 * wait for the hung disk. */
bool stranded_tick(struct session *s);

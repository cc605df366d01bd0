/* Bonds: one stream of pulses between two shards replaces the heartbeats of all idle groups that
 * they share, much as store liveness does in CockroachDB. The caller sends the pulses
 * (group/groups_pulse.c) and keeps their times in a struct raft_bond, which the cores read.
 *
 * - A bound follower treats each pulse as a heartbeat of its leader, with the same promise to grant
 *   no vote (raft/read.c). It needs no ticks.
 * - A leader treats an acknowledged pulse as that promise of each bound follower. It needs no ticks
 *   while all followers are bound and know that the whole log is committed.
 * - Writes do not end a bond. A replica leaves it when its term, role or leader changes, when it is
 *   removed, and when it stops. That breaks the bond for all groups.
 *
 * The caller neither sends nor accepts a pulse on a broken bond. It releases all replicas from it,
 * which go back to heartbeats. It also breaks a bond when its limits change, and within a
 * follower's timeout of the last pulse. Pulses support leases only: a read without a lease waits
 * for heartbeats. */
#pragma once

#include "raft/raft.h"

struct raft_bond {
    uint64_t heard_us;    /* when the last pulse was handled */
    uint64_t answered_us; /* when a pulse last brought a new acknowledgement; for check-quorum */
    uint64_t lease_us;    /* until when the acknowledged pulses support a lease */
    uint32_t waited_ms;   /* the last pulse had arrived this long before heard_us */
    bool used;            /* a replica has joined it */
    bool broken;
};

/* How long a lease lasts on a promise of that length; 0 stands for election_ms. */
uint64_t raft_lease_us(const struct raft_limits *limits, uint32_t promise_ms);

/* Whether this leader has been quiet for a while, and must still bind that follower to become
 * idle. */
bool raft_bond_wanted(const struct raft *r, uint64_t follower);
/* The leader joins before it sends BIND, so it breaks the bond even if BOUND is lost. */
void raft_bond_offer(struct raft *r, uint64_t follower, struct raft_bond *bond);
/* Handles a BIND that arrived before now_us. Returns true if the follower has joined, so that BOUND
 * may be sent. */
bool raft_bond_accept(struct raft *r, const struct raft_message *bind, struct raft_bond *bond,
                      uint64_t now_us);
void raft_bond_confirm(struct raft *r, const struct raft_message *bound,
                       const struct raft_bond *bond);
/* Leaves that bond, or all bonds if NULL. Existing promises and leases stay valid. Returns true if
 * the replica had joined; raft_due_us() may then be earlier. */
bool raft_bond_release(struct raft *r, const struct raft_bond *bond);

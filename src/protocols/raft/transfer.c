/* Leadership transfer (3.10): the target is brought up to date while no proposals are taken, and is
 * then asked to stand at once. When that takes longer than transfer_ms it is given up, and
 * proposals are taken again; leases are not (read.c). */
#include <stdlib.h>

#include "base/mem.h"
#include "raft/raft_private.h"

static bool may_lead(const struct raft *r, uint64_t id)
{
    const struct raft_member *m = raft_config_find(r->config, id);
    return m != NULL && (m->role & RAFT_VOTER);
}

/* One that answers; of those the one that has most of the log. A dead one may have all of it. */
static const struct raft_peer *best_heir(const struct raft *r, uint64_t to)
{
    const struct raft_peer *best = NULL;
    bool best_heard = false;
    for (unsigned i = 0; i < r->peer_count; i++) {
        const struct raft_peer *p = &r->peers[i];
        bool heard = r->now_us - p->heard_us <= raft_ms(r->limits->election_ms);
        if (!may_lead(r, p->id) || (to != 0 && to != p->id))
            continue;
        if (best == NULL || (heard && !best_heard) ||
            (heard == best_heard && p->match > best->match)) {
            best = p;
            best_heard = heard;
        }
    }
    return best;
}

static void transfer_end(struct raft *r)
{
    free(r->transfer);
    r->transfer = NULL;
}

int raft_on_transfer(struct raft *r, uint64_t to)
{
    if (r->role != RAFT_LEADER)
        return ST_CLOSED;
    if (r->transfer != NULL)
        return ST_AGAIN;
    const struct raft_peer *best = best_heir(r, to);
    if (best == NULL)
        return ST_INVALID;
    r->transfer = mem_alloc(sizeof(*r->transfer));
    *r->transfer = (struct raft_transfer){.to = best->id,
                                          .end_us = r->now_us + raft_ms(r->limits->transfer_ms)};
    raft_transfer_advance(r);
    return ST_OK;
}

void raft_transfer_advance(struct raft *r)
{
    if (r->transfer == NULL)
        return;
    const struct raft_peer *p = raft_peer_find(r, r->transfer->to);
    if (p == NULL || !may_lead(r, p->id)) {
        transfer_end(r);
    } else if (p->match == r->log.last_index) {
        struct raft_message m = raft_message_to(r, p->id, MESSAGE_TIMEOUT_NOW);
        r->transfer_asked = true;
        raft_send_now(r, raft_node_of(r, p->id), &m);
    }
}

/* A leader that is out of the configuration asks the best of those who stay to stand at once. It
 * leads no more, so its lease is over. */
void raft_transfer_last(struct raft *r)
{
    const struct raft_peer *best = best_heir(r, 0);
    if (best == NULL)
        return;
    struct raft_message m = raft_message_to(r, best->id, MESSAGE_TIMEOUT_NOW);
    raft_send_now(r, raft_node_of(r, best->id), &m);
}

void raft_transfer_tick(struct raft *r)
{
    if (r->transfer != NULL && r->now_us >= r->transfer->end_us)
        transfer_end(r);
    else if (r->now_us >= r->heartbeat_us)
        raft_transfer_advance(r); /* the message may be lost */
}

bool raft_recv_timeout_now(struct raft *r, const struct raft_message *m)
{
    if (m->term < r->term)
        return true; /* late */
    if (m->term > r->term || r->role != RAFT_FOLLOWER || r->leader != m->from)
        return false;
    if (raft_stands(r)) {
        r->pinned = m->code == MESSAGE_TIMEOUT_NOW;
        raft_campaign(r, true);
    }
    return true;
}

/* Routes contended transactions at the client's node.
 *
 * A transaction that hits another one's lock does not wait. It goes to its keyspace's lane
 * (route/lane/lane_txn.h), where many requests share one transaction. So do its connection's next
 * transactions, for CONTENDED_US. Pipelined scripts go there too, since each would otherwise wait
 * for the previous one. A transaction stays here if it is numbered or audited, uses several
 * databases, or declares no key. */
#include "command/atomic/multi.h"
#include "relay/relay_private.h"
#include "route/lane/lane_request.h"
#include "route/lane/lane_txn.h"

#define CONTENDED_US         10000000
#define CROWD_TXNS           4
#define CROWD_PARTITIONS_MAX 64 /* among more, too few requests have a partition in common */

uint16_t relay_spread_partition(const struct session *s)
{
    return lane_txn_place(s->front->reach, s->db);
}

/* A single command stays here while a watched key is absent, since its reply may show that the key
 * now exists (watch_absent.c). */
bool relay_may_spread(const struct session *s, const struct call *c)
{
    bool exec = c->command->does == DO_exec;
    uint64_t dbs = exec ? multi_dbs(s, &s->front->reach->spaces) : relay_dbs(s, c);
    return s->request_number == 0 && dbs == UINT64_C(1) << s->db &&
           (exec || (c->key_count > 0 && s->versions_absent == 0)) && relay_lane_may_run(s, c);
}

void relay_set_contended(struct session *s)
{
    s->contended_until_us = s->shard->now_us + CONTENDED_US;
}

void relay_note_crowd(struct session *s)
{
    if (s->front->node->partitions <= CROWD_PARTITIONS_MAX && txn_is_crowded(s->front, CROWD_TXNS))
        relay_set_contended(s);
}

bool relay_is_contended(struct session *s, const struct call *c)
{
    bool waited = s->script_txn_reply_end > 0 && s->script_txn_reply_end == s->reply.written;
    if ((c->command->flags & CMD_SCRIPT) && waited)
        relay_set_contended(s);
    return s->shard->now_us < s->contended_until_us;
}

void relay_spread_add(struct relay *y, struct slice bytes, const struct caller *caller)
{
    const struct session *s = y->gather.session;
    BUFFER_AUTO struct buffer rights = {0};
    struct machine_opened o;
    struct buffer *out;
    CHECK(machine_bytes_open(bytes, &o)); /* this node encoded them */
    lane_request_write_caller(&rights, s->front, relay_limited_caller(caller));
    const struct machine_head head = {
        .op = o.op,
        .version = o.version,
        .value_bytes_max = o.value_bytes_max,
        .bulk_bytes_max = o.bulk_bytes_max,
        .dbs = UINT64_C(1) << s->db,
        .spaces = &o.spaces,
        .conditions = o.conditions,
        .commands = o.commands,
        .lane = true,
        .spread = true,
        .caller = buffer_slice(&rights),
    };
    route_queues(y->route);
    route_add(y->route, relay_spread_partition(s), true, &out);
    machine_write_head(out, &head);
    buffer_append_slice(out, o.rest.left);
    route_added(y->route);
}

/* Raft groups of real shards in simulated processes: counters that clients add to, with and without
 * sessions, while processes die, pause and lose each other. Afterwards nothing that was answered is
 * lost or was done twice, and all replicas hold the same rows. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/check.h"
#include "base/hash.h"
#include "base/logger.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "group/group_private.h"
#include "machine/machine_private.h"
#include "shard_rig.h"
#include "sim/world/clock.h"

#define PROCESSES_MAX        5
#define GROUPS               2
#define PARTITIONS           4
#define KEYS                 6 /* of each group: counters without a session */
#define CLIENTS              4 /* with a session and a counter of its own */
#define VALUES_MAX           20000
#define VALUE_BYTES_MAX_HERE 60000
#define INDEXES_MAX          30000
#define OP_TIMEOUT_US        3000000
#define KEY_FADING           50 /* a counter that is gone FADE_MS after it was written */
#define FADE_MS              1000

enum op_kind { OP_PLAIN, OP_SESSION, OP_READ };

struct rig;
struct host;

struct op {
    struct group_proposal proposal;
    struct group_read read;
    struct list_node link; /* in host.ops */
    struct host *host;
    enum op_kind kind;
    unsigned group, key, client;
    uint64_t floor, begin_us;
};

struct client { /* of a group: one command after the other, each until it is done */
    struct machine_request request; /* number 0: it has no session yet */
    uint64_t done;
    bool busy;
};

struct host { /* one life of a process */
    struct shard_rig on;
    struct rig *rig;
    struct list_head ops;
    uint64_t upkeep_us, flushes;
};

struct rig {
    struct world *world;
    struct net *net;
    struct process *p[PROCESSES_MAX + 1];
    unsigned count;                         /* of them, and of voters at the beginning */
    uint64_t id[PROCESSES_MAX + 1][GROUPS]; /* replicas; 0: none there yet */
    struct prng prng;
    struct world_event load;
    bool loading, often_flush, small_cache;
    uint64_t keep_bytes;
    uint64_t table_bytes, value_bytes, rewrite_bytes;
    unsigned damaged; /* a process whose replicas may have stopped; 0: none */
    uint64_t acked[GROUPS][KEYS], asked[GROUPS][KEYS];
    uint64_t highest[GROUPS][KEYS]; /* answered */
    bool seen[GROUPS][KEYS][VALUES_MAX];
    struct client clients[GROUPS][CLIENTS];
    uint64_t closed, uncertain; /* commands without a session that ended so */
    uint64_t reads, plain_done, session_done;
    const char *wrong;
    uint64_t did[GROUPS][INDEXES_MAX][4];
};

static struct rig rig;

static void wrong(struct rig *r, const char *why)
{
    if (r->wrong == NULL)
        r->wrong = why;
}

/* --- the machine: counters --- */

static struct key counter_key(const struct group *g, unsigned n, char name[24])
{
    snprintf(name, 24, "g%u-%u", (unsigned)(group_id(g) % 1000), n % 1000);
    return group_key(g, 0, slice_str(name));
}

/* A command is the number of its counter. In a session, born_ms, salt and number follow. */
#define NUMBERED_BYTES (1 + 3 * 8)

static bool numbered(struct slice command, struct machine_opened *ret_opened)
{
    if (command.len != NUMBERED_BYTES)
        return false;
    *ret_opened = (struct machine_opened){.request = {.born_ms = bytes_get_u64(command.data + 1),
                                                      .salt = bytes_get_u64(command.data + 9),
                                                      .number = bytes_get_u64(command.data + 17)}};
    return true;
}

static void counters_prepare(struct group_machine *machine, struct group_apply *apply,
                             struct slice command)
{
    char name[24];
    struct key key = counter_key(apply->group, command.data[0], name);
    struct machine_opened o;
    group_need(apply, &key);
    if (numbered(command, &o))
        machine_request_prepare(apply, &o.request);
}

static uint64_t counter_value(const struct record *record)
{
    return record->value.len >= 8 ? bytes_get_u64(record->value.data) : 0;
}

/* Whoever applies the entry, whenever, does the same command with the same result. */
static void check_same(const struct group_apply *apply, struct slice command, uint64_t result)
{
    struct rig *r = &rig;
    uint64_t mix = apply->stamp * 31 + command.data[0] * 7 + result * 1000003;
    if (apply->index >= INDEXES_MAX || apply->position >= 4)
        return;
    uint64_t *was = &r->did[group_id(apply->group)][apply->index][apply->position];
    if (*was != 0 && *was != mix) {
        wrong(r, "an entry was applied differently");
        if (getenv("TRACE"))
            print_message("group %u index %" PRIu64 " pos %u key %u result %" PRIu64 "\n",
                          group_id(apply->group), apply->index, apply->position, command.data[0],
                          result);
    }
    *was = mix;
}

static void counters_apply(struct group_machine *machine, struct group_apply *apply,
                           struct slice command, struct buffer *result)
{
    char name[24];
    static uint8_t value[VALUE_BYTES_MAX_HERE];
    struct record record;
    struct key key = counter_key(apply->group, command.data[0], name);
    uint64_t n = group_get(apply, &key, &record) == 0 ? counter_value(&record) : 0;
    struct machine_opened o;
    if (numbered(command, &o) &&
        machine_request_judge(apply, &o.request, 0, result) != MACHINE_FRESH)
        return;
    bytes_put_u64(value, n + 1);
    group_put(apply, &key, slice_make(value, rig.value_bytes),
              command.data[0] == KEY_FADING ? apply->now_ms + FADE_MS : 0);
    buffer_append_u64(result, n + 1);
    if (numbered(command, &o))
        machine_request_keep(apply, &o.request, 0, slice_make(value, 8), false);
    check_same(apply, command, n + 1);
}

static struct group_machine machine = {.prepare = counters_prepare, .apply = counters_apply};

/* --- a process --- */

static const struct raft_limits limits = {
    .election_ms = 300,
    .heartbeat_ms = 60,
    .clock_drift_percent = 12,
    .transfer_ms = 600,
    .appends_inflight_max = 8,
    .append_bytes_max = 64 << 10,
    .inflight_bytes_max = 1 << 20,
    .tail_bytes_max = 4 << 10,
    .uncommitted_bytes_max = 1 << 20,
    .reads_max = 1000,
    .snapshot_chunk_bytes = 1000,
    .leases = true,
};

static int host_start(struct process *p)
{
    struct host *h = mem_zalloc(sizeof(*h));
    h->rig = process_ctx(p);
    list_init(&h->ops);
    process_set_user(p, h);
    int st = shard_rig_start(&h->on, p, PARTITIONS, h->rig->table_bytes,
                             h->rig->small_cache ? 1 : 4 << 20);
    if (st != 0)
        return st;
    struct groups_options options = {
        .machine = &machine,
        .cluster = 77,
        .limits = limits,
        .log_keep_bytes = h->rig->keep_bytes,
    };
    return shard_rig_groups(&h->on, &options);
}

static int host_recovered(struct process *p, const struct log_recovery *report)
{
    struct host *h = process_user(p);
    struct rig *r = h->rig;
    node_recovered(h->on.node);
    int st = groups_recover(h->on.groups);
    for (unsigned g = 0; st == 0 && g < GROUPS; g++) {
        struct raft_config config = {0};
        if (groups_find(h->on.groups, g) != NULL || r->id[process_id(p)][g] == 0)
            continue;
        for (unsigned i = 1; i <= r->count; i++)
            raft_config_set(&config, i * 100 + g, i, RAFT_VOTER);
        if (r->id[process_id(p)][g] >= 1000) /* joins later */
            config.count = 0;
        st = groups_add(h->on.groups, g, r->id[process_id(p)][g], &config);
    }
    process_ready(p);
    return st;
}

static void host_stop(struct process *p)
{
    struct host *h = process_user(p);
    if (h == NULL)
        return;
    for (struct list_node *node; (node = list_pop_front(&h->ops)) != NULL;) {
        struct op *op = list_entry(node, struct op, link);
        if (op->kind == OP_SESSION)
            h->rig->clients[op->group][op->client].busy = false;
        list_remove(&op->proposal.link);
        list_remove(&op->read.link);
        free(op);
    }
    shard_rig_stop(&h->on);
    free(h);
}

/* --- load --- */

static void op_end(struct op *op)
{
    list_remove(&op->link);
    if (op->kind == OP_SESSION)
        op->host->rig->clients[op->group][op->client].busy = false;
    free(op);
}

static void session_done(struct rig *r, struct op *op, int st, struct slice result)
{
    struct client *c = &r->clients[op->group][op->client];
    if (st != 0)
        return; /* it is sent again */
    if (result.len != 8)
        wrong(r, "a session refuses a request");
    else if (bytes_get_u64(result.data) != c->done + 1)
        wrong(r, "a session's counter jumped");
    c->done++;
    c->request.number++;
    r->session_done++;
}

static void on_done(struct group_proposal *p, int st, struct slice result)
{
    struct op *op = container_of(p, struct op, proposal);
    struct rig *r = op->host->rig;
    r->closed += op->kind == OP_PLAIN && st == ST_CLOSED;
    r->uncertain += op->kind == OP_PLAIN && st == ST_UNCERTAIN;
    if (op->kind == OP_PLAIN && st == 0) {
        uint64_t value = bytes_get_u64(result.data);
        if (value >= VALUES_MAX || r->seen[op->group][op->key][value])
            wrong(r, "two clients got the same count");
        else
            r->seen[op->group][op->key][value] = true;
        r->acked[op->group][op->key]++;
        r->plain_done++;
        if (value > r->highest[op->group][op->key])
            r->highest[op->group][op->key] = value;
    } else if (op->kind == OP_PLAIN && st == ST_CLOSED) {
        r->asked[op->group][op->key]--; /* surely not done */
    } else if (op->kind == OP_SESSION) {
        session_done(r, op, st, result);
    }
    op_end(op);
}

static void on_read(struct group_read *read, int st)
{
    struct op *op = container_of(read, struct op, read);
    struct rig *r = op->host->rig;
    char name[24];
    struct record record;
    struct group *g = groups_find(op->host->on.groups, op->group);
    if (st == 0) {
        struct key key = counter_key(g, op->key, name);
        st = group_look(g, &key, &record);
        uint64_t value = st == 0 ? counter_value(&record) : 0;
        if (st == ST_COLD)
            value = op->floor; /* not looked at further */
        if (value < op->floor)
            wrong(r, "a read is stale");
        if (st != ST_COLD && value > r->asked[op->group][op->key])
            wrong(r, "a read is of the future");
        r->reads++;
    }
    op_end(op);
}

static struct op *op_new(struct host *h, enum op_kind kind, unsigned group)
{
    struct op *op = mem_zalloc(sizeof(*op));
    op->host = h;
    op->kind = kind;
    op->group = group;
    op->begin_us = h->on.shard->now_us;
    op->proposal.done = on_done;
    op->read.done = on_read;
    list_node_init(&op->proposal.link);
    list_node_init(&op->read.link);
    list_push_back(&h->ops, &op->link);
    return op;
}

static void begin_session_op(struct host *h, struct group *g, unsigned group)
{
    struct rig *r = h->rig;
    unsigned n = (unsigned)prng_below(&r->prng, CLIENTS);
    struct client *c = &r->clients[group][n];
    if (c->busy)
        return;
    if (c->request.number == 0)
        c->request = (struct machine_request){.born_ms = group_now_ms(g), .salt = n, .number = 1};
    struct op *op = op_new(h, OP_SESSION, group);
    uint8_t command[NUMBERED_BYTES] = {(uint8_t)(100 + n)};
    bytes_put_u64(command + 1, c->request.born_ms);
    bytes_put_u64(command + 9, c->request.salt);
    bytes_put_u64(command + 17, c->request.number);
    op->client = n;
    c->busy = true;
    if (group_propose(g, &op->proposal, slice_make(command, sizeof(command))) != 0)
        op_end(op);
}

static void begin_op(struct host *h, unsigned group)
{
    struct rig *r = h->rig;
    struct group *g = groups_find(h->on.groups, group);
    if (g == NULL || !group_leads(g))
        return;
    uint64_t what = prng_below(&r->prng, 4);
    if (what == 0) {
        begin_session_op(h, g, group);
        return;
    }
    unsigned key = (unsigned)prng_below(&r->prng, KEYS);
    struct op *op = op_new(h, what == 1 ? OP_READ : OP_PLAIN, group);
    uint8_t command = (uint8_t)key;
    op->key = key;
    op->floor = r->highest[group][key];
    int st = what == 1 ? group_read(g, &op->read)
                       : group_propose(g, &op->proposal, slice_make(&command, 1));
    if (st != 0)
        op_end(op);
    else if (what != 1)
        r->asked[group][key]++;
}

static void timeouts(struct host *h)
{
    list_foreach_safe (node, spare, &h->ops) {
        struct op *op = list_entry(node, struct op, link);
        if (h->on.shard->now_us - op->begin_us < OP_TIMEOUT_US)
            continue;
        group_cancel(&op->proposal);
        group_read_cancel(&op->read);
        op_end(op);
    }
}

static void load(struct world_event *event)
{
    struct rig *r = container_of(event, struct rig, load);
    for (unsigned i = 1; i <= r->count; i++)
        if (process_state(r->p[i]) == PROCESS_UP)
            process_ready(r->p[i]);
    world_after(r->world, event, 3000);
}

/* --- turns --- */

static void host_upkeep(struct host *h)
{
    struct env *env = process_env(h->on.p);
    if (h->on.shard->now_us < h->upkeep_us)
        return;
    h->upkeep_us = h->on.shard->now_us + (h->rig->often_flush ? 200000 : 1000000);
    timeouts(h);
    uint64_t end_lsn = env->ops->log_end_lsn(env);
    if (h->rig->often_flush || ++h->flushes % 4 == 0)
        engine_flush(h->on.engine, end_lsn);
    uint64_t keep = h->rig->rewrite_bytes;
    groups_rewrite(h->on.groups, end_lsn > keep ? end_lsn - keep : 0);
    uint64_t lsn = groups_retain_lsn(h->on.groups), flushed = engine_flushed_lsn(h->on.engine);
    process_truncate(h->on.p, flushed < lsn ? flushed : lsn);
}

static bool host_turn_end(struct process *p)
{
    struct host *h = process_user(p);
    for (uint64_t n = prng_below(&h->rig->prng, 4); h->rig->loading && n > 0; n--)
        begin_op(h, (unsigned)prng_below(&h->rig->prng, GROUPS));
    host_upkeep(h);
    groups_turn(h->on.groups);
    return shard_turn_end(h->on.shard);
}

static const struct process_app app = {
    .start = host_start,
    .replay = shard_rig_replay,
    .recovered = host_recovered,
    .turn_begin = shard_rig_turn_begin,
    .message = shard_rig_message,
    .turn_end = host_turn_end,
    .stop = host_stop,
};

/* --- the rig --- */

static uint64_t rig_work_us; /* of the next rig: how long a work takes; 0: not long */

static void rig_start(struct rig *r, uint64_t seed, unsigned processes)
{
    memset(r, 0, sizeof(*r));
    r->world = world_new(seed);
    r->count = processes;
    r->keep_bytes = 20000;
    r->table_bytes = 64 << 20;
    r->rewrite_bytes = 300000;
    r->value_bytes = 200;
    r->prng = world_prng(r->world, "test", 0);
    struct net_rates rates = {.delay_min_us = 200,
                              .delay_mean_us = 2000,
                              .loss_permille = 10,
                              .double_permille = 10,
                              .reorder_permille = 20};
    r->net = net_new(r->world, PROCESSES_MAX, &rates);
    for (unsigned i = 1; i <= processes; i++) {
        struct process_options options = {
            .id = i, .world = r->world, .net = r->net, .app = &app, .ctx = r};
        options.work_mean_us = rig_work_us;
        for (unsigned g = 0; g < GROUPS; g++)
            r->id[i][g] = i * 100 + g;
        r->p[i] = process_new(&options);
        assert_int_equal(process_start(r->p[i]), 0);
    }
    r->loading = true;
    r->load.fire = load;
    world_after(r->world, &r->load, 1000);
}

static void rig_run(struct rig *r, uint64_t us)
{
    world_run_until(r->world, world_now_us(r->world) + us);
}

static void rig_end(struct rig *r)
{
    world_cancel(r->world, &r->load);
    for (unsigned i = 1; i <= r->count; i++)
        process_free(r->p[i]);
    net_free(r->net);
    world_free(r->world);
}

static struct host *host_of(struct rig *r, unsigned i)
{
    return process_state(r->p[i]) == PROCESS_UP ? process_user(r->p[i]) : NULL;
}

static struct group *group_of(struct rig *r, unsigned i, unsigned group)
{
    struct host *h = host_of(r, i);
    return h != NULL ? groups_find(h->on.groups, group) : NULL;
}

static unsigned leader_of(struct rig *r, unsigned group)
{
    for (unsigned i = 1; i <= r->count; i++) {
        struct group *g = group_of(r, i, group);
        if (g != NULL && group_leads(g))
            return i;
    }
    return 0;
}

/* Value of a counter as a replica has it, its tier asked directly when the row is not in memory. */
static uint64_t value_at(struct rig *r, unsigned i, unsigned group, unsigned n)
{
    struct host *h = host_of(r, i);
    struct group *g = groups_find(h->on.groups, group);
    char name[24];
    struct record record;
    struct key key = counter_key(g, n, name);
    int st = engine_get(h->on.engine, &key, &record);
    if (st != ST_COLD)
        return st == 0 && record_live(&record, 0) ? counter_value(&record) : 0;
    BUFFER_AUTO struct buffer row = {0}, value = {0};
    struct tier *tier = process_tier(r->p[i]);
    row_key_encode(&row, (uint16_t)group,
                   engine_partition(h->on.engine, (uint16_t)group)->generation, 0, key.bytes);
    if (tier->ops->get(tier, buffer_slice(&row), false, &value) != 0 ||
        record_decode(buffer_slice(&value), &record) != 0)
        return 0;
    return record_live(&record, 0) ? counter_value(&record) : 0;
}

/* All alive and whole for a while; then everything must add up. */
static void rig_settle(struct rig *r)
{
    net_heal(r->net);
    for (unsigned round = 0; round < 2; round++) { /* some still have their death before them */
        for (unsigned i = 1; i <= r->count; i++)
            if (process_state(r->p[i]) == PROCESS_DOWN && process_start(r->p[i]) != 0 &&
                i != r->damaged)
                wrong(r, "a process does not start");
        rig_run(r, 4000000);
    }
    r->loading = false;
    rig_run(r, 8000000);
}

static void rig_check_rows(struct rig *r)
{
    for (unsigned g = 0; g < GROUPS && r->wrong == NULL; g++)
        for (unsigned i = 1, leader = leader_of(r, g); i <= r->count && leader != 0; i++)
            for (unsigned k = 0; k < 100 + CLIENTS && i != r->damaged; k++)
                if (value_at(r, i, g, k) != value_at(r, leader, g, k))
                    wrong(r, "replicas differ");
}

static void rig_check(struct rig *r)
{
    for (unsigned g = 0; g < GROUPS && r->wrong == NULL; g++) {
        unsigned leader = leader_of(r, g);
        if (leader == 0) {
            wrong(r, "no leader");
            return;
        }
        for (unsigned k = 0; k < KEYS; k++) {
            uint64_t value = value_at(r, leader, g, k);
            if (value < r->acked[g][k])
                wrong(r, "an answered command is lost");
            if (value > r->asked[g][k])
                wrong(r, "a command was done twice");
        }
        for (unsigned c = 0; c < CLIENTS; c++) {
            uint64_t value = value_at(r, leader, g, 100 + c);
            if (value < r->clients[g][c].done || value > r->clients[g][c].done + 1)
                wrong(r, "a session's command was lost or done twice");
        }
        struct group_status lead;
        group_status(group_of(r, leader, g), &lead);
        for (unsigned i = 1; i <= r->count; i++) {
            struct group_status status;
            if (i == r->damaged)
                continue;
            if (group_of(r, i, g) == NULL) {
                wrong(r, "a replica is missing");
                return;
            }
            group_status(group_of(r, i, g), &status);
            if (status.state != GROUP_RUNNING)
                wrong(r, "a replica stopped");
            if (status.raft.applied != lead.raft.applied)
                wrong(r, "a replica is behind");
        }
    }
    rig_check_rows(r);
}

static void print_state(struct rig *r)
{
    for (unsigned i = 1; i <= r->count; i++) {
        struct groups_counters c;
        if (host_of(r, i) == NULL)
            continue;
        groups_counters(host_of(r, i)->on.groups, &c);
        print_message("process %u messages out %" PRIu64 " in %" PRIu64 " dropped group %" PRIu64
                      " malformed %" PRIu64 " room %" PRIu64 " snapshots sent %" PRIu64
                      " installed %" PRIu64 "\n",
                      i, c.messages_out, c.messages_in, c.dropped_group, c.dropped_malformed,
                      c.dropped_room, c.snapshots_sent, c.snapshots_installed);
    }
    for (unsigned i = 1; i <= r->count; i++)
        for (unsigned g = 0; g < GROUPS; g++) {
            struct group_status s;
            if (group_of(r, i, g) == NULL)
                continue;
            group_status(group_of(r, i, g), &s);
            print_message("process %u group %u state %d role %d term %" PRIu64 " last %" PRIu64
                          " commit %" PRIu64 " applied %" PRIu64 " first %" PRIu64 "\n",
                          i, g, s.state, s.raft.role, s.raft.term, s.raft.last_index, s.raft.commit,
                          s.raft.applied, s.raft.first_index);
        }
}

static void verdict(struct rig *r, uint64_t seed)
{
    if (r->wrong == NULL)
        return;
    print_state(r);
    fail_msg("seed %" PRIu64 ": %s", seed, r->wrong);
}

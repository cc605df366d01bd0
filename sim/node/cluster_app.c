/* One node of a simulated cluster as a process: its start, its turns, its stop, and the hooks of
 * its driver. cluster_app_gossip.c and cluster_app_inspect.c have the rest of cluster_app.h. */
#include "sim/node/cluster_app.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "base/wall_judge.h"
#include "call/handlers.h"
#include "command/upkeep/sweep.h"
#include "grpc/grpc.h"
#include "node/busy.h"
#include "relay/relay.h"
#include "relay/shards.h"
#include "route/field_expiry.h"
#include "sim/node/cluster_conn.h"
#include "sim/node/cluster_parts.h"
#include "sim/node/cluster_upkeep.h"
#include "sim/node/cluster_watch.h"
#include "sim/node/reshard_watch.h"
#include "sim/world/tier.h"
#include "store/engine_limit.h"
#include "store/tier.h"
#include "wire/version.h"

/* --- hooks --- */

static void hook_set_peer(void *ctx, uint64_t node, struct slice host, uint16_t port)
{
    struct cluster_host *h = ctx;
    CHECK(node <= CLUSTER_SIM_NODES && port == 7000 + node);
    h->told[node] = true;
}

static void hook_forget_peer(void *ctx, uint64_t node)
{
    struct cluster_host *h = ctx;
    h->told[node] = false;
}

static void hook_set_meta(void *ctx, struct slice meta)
{
    struct cluster_host *h = ctx;
    struct buffer *b = &h->sim->meta[process_id(h->p)];
    CHECK(meta.len <= 128);
    buffer_clear(b);
    buffer_append_slice(b, meta);
}

static void hook_seek(void *ctx, const struct slice *addresses, unsigned count, bool asked)
{
    struct cluster_host *h = ctx;
    h->sim->in[process_id(h->p)] = true;
}

static void hook_part(void *ctx)
{
    struct cluster_host *h = ctx;
    h->sim->in[process_id(h->p)] = false;
}

static uint64_t soon(struct cluster_host *h)
{
    return process_mono_us(h->p) + 1 + prng_below(&h->sim->prng, 2 * (1 + h->sim->slow_us));
}

static void hook_identify(void *ctx, uint64_t cluster)
{
    struct cluster_host *h = ctx;
    h->identify = cluster;
    h->identify_us = soon(h);
}

static void hook_promise(void *ctx, struct slice bytes)
{
    struct cluster_host *h = ctx;
    buffer_clear(&h->promise);
    buffer_append_slice(&h->promise, bytes);
    h->promising = true;
    h->promise_us = soon(h);
}

static void hook_publish(void *ctx, struct cluster_view *view)
{
    struct cluster_host *h = ctx;
    for (unsigned i = 0; i < h->shards; i++) {
        cluster_view_unref(h->parts[i].view);
        h->parts[i].view = i == 0 ? view : cluster_view_ref(view);
    }
    if (h->log_open)
        retention_drops_note(&h->drops, view, h->ops->log_end_lsn(process_env(h->p)));
    cluster_watch_view(h->sim, view);
    reshard_watch_view(h->sim, view);
}

static void hook_event(void *ctx, const char *name, const char *text)
{
    struct cluster_host *h = ctx;
    world_note(h->sim->world, process_id(h->p), "%s: %s", name, text);
    if (h->sim->said != NULL)
        h->sim->said(h->sim, process_id(h->p), name, text);
}

/* --- a process --- */

static const struct raft_limits limits = {
    .election_ms = 300,
    .heartbeat_ms = 50,
    .clock_drift_percent = 12,
    .transfer_ms = 600,
    .appends_inflight_max = 8,
    .append_bytes_max = 64 << 10,
    .inflight_bytes_max = 1 << 20,
    .tail_bytes_max = 4 << 10,
    .uncommitted_bytes_max = 1 << 20,
    .reads_max = 1000,
    .snapshot_chunk_bytes = 4000,
    .leases = true,
};

static void on_message(void *ctx, uint64_t from, const struct raft_message *message)
{
    struct cluster_part *part = ctx;
    if (part->front == NULL || !front_message(part->front, from, message))
        cluster_message(part->host->cluster, from, message);
}

static void on_epoch(void *ctx, uint64_t from, uint64_t epoch)
{
    cluster_heard_epoch(((struct cluster_part *)ctx)->host->cluster, from, epoch);
}

static void tapped_send(struct env *env, uint64_t node, struct slice frame)
{
    struct cluster_host *h = process_user(process_of_env(env));
    if (node <= CLUSTER_SIM_NODES && h->told[node])
        h->ops->send(env, node, frame);
}

static int make_cluster(struct cluster_host *h)
{
    struct cluster_sim *s = h->sim;
    unsigned id = process_id(h->p);
    char name[16];
    snprintf(name, sizeof(name), "n%u", id);
    struct cluster_options options = {
        .shard = h->shard,
        .hooks = {.ctx = h,
                  .set_peer = hook_set_peer,
                  .forget_peer = hook_forget_peer,
                  .set_meta = hook_set_meta,
                  .seek = hook_seek,
                  .identify = hook_identify,
                  .promise = hook_promise,
                  .publish = hook_publish,
                  .event = hook_event,
                  .part = hook_part},
        .self = id,
        .cluster = s->cluster[id],
        .name = name,
        .host = "10.0.0.1",
        .zone = "",
        .client_port = (uint16_t)(6000 + id),
        .peer_port = (uint16_t)(7000 + id),
        .weight = 100,
        .version_min = 1,
        .version_max = 1,
        .features = wire_versions.features & ~s->unannounced[id],
        .expect = s->expect[id],
        .founding = s->founding[id],
        .may_be_copy = s->accepts_moved[id],
        .join = s->join[id],
        .probes = s->probes,
        .sizes_us = s->sizes_us,
        .promise = buffer_slice(&s->promised[id]),
    };
    if (world_reshards(s->world)) /* so that several founders begin with homes, too */
        options.features |= UINT64_C(1) << WIRE_FEATURE_ONE_REDIS;
    return cluster_create(&options, &h->cluster);
}

static int make_engine(struct cluster_host *h, unsigned i)
{
    struct engine_options engine = {
        .tier = process_tier(h->p),
        .work = process_work_queue(h->p),
        .shard = i,
        .shards = h->shards,
        .partitions = (uint16_t)h->node->places,
        .table_bytes = 64 << 20,
        .cache_bytes = h->sim->cache_bytes != 0 ? h->sim->cache_bytes : 4 << 20,
        .log_bytes = h->sim->log_bytes_max != 0 ? h->sim->log_bytes_max / 2 : 1 << 30,
        .ordered_idle_ms = 1000,
        .hash_seed = 5,
    };
    struct cluster_part *part = &h->parts[i];
    struct env *env = i == 0 ? process_env(h->p) : &part->env;
    int st = engine_create(&engine, &part->engine);
    if (st == 0 && process_id(h->p) % 3 != 0)
        engine_saturate(part->engine);
    return st != 0 ? st : shard_create(h->node, env, i, part->engine, &part->shard);
}

static int make_groups(struct cluster_host *h, struct cluster_part *part)
{
    int st = cluster_shard_create(h->cluster, part->shard, &part->cluster_shard);
    if (st == 0 && h->sim->commands)
        st = machine_create(part->shard, &part->commands);
    if (st != 0)
        return st;
    uint64_t birth = h->sim->birth[process_id(h->p)];
    struct groups_options options = {
        .of = &cluster_of_groups,
        .shard = part->shard,
        .machine = h->sim->commands ? machine_group(part->commands) : h->sim->machine,
        .log_machine = cluster_machine(h->cluster),
        .message = on_message,
        .epoch = on_epoch,
        .ctx = part,
        .cluster = h->sim->cluster[process_id(h->p)],
        .node = process_id(h->p),
        .birth = birth != 0 ? birth : process_birth(h->p),
        .limits = limits,
        .log_keep_bytes = h->sim->log_keep_bytes,
        .log_pool_bytes = h->sim->log_bytes_max / 4,
    };
    if (h->sim->uncommitted_bytes_max != 0)
        options.limits.uncommitted_bytes_max = h->sim->uncommitted_bytes_max;
    return groups_create(&options, &part->groups);
}

/* What a node knows of its clock outlives the process, as host/clock_kept.h has it. */
static int64_t clock_own_ms(const struct process *p)
{
    return (int64_t)process_wall_ms(p) - (int64_t)(process_mono_us(p) / 1000);
}

static void clock_keep(struct cluster_host *h)
{
    h->sim->clock[process_id(h->p)] =
        (struct cluster_sim_clock){h->node->clock_kept, clock_own_ms(h->p), process_boot(h->p)};
}

static uint64_t clock_kept_read(const struct cluster_host *h)
{
    const struct cluster_sim_clock *k = &h->sim->clock[process_id(h->p)];
    int64_t off_ms;
    if (process_boot(h->p) == k->boot)
        return k->kept;
    bool bad = wall_judge_kept_bad(k->kept, k->own_ms, &off_ms);
    return bad ? wall_judge_kept_anew(off_ms, clock_own_ms(h->p)) : CLOCK_KEPT_NONE;
}

static int keyspaces_load(struct cluster_host *h)
{
    BUFFER_AUTO struct buffer stored = {0};
    struct tier *tier = process_tier(h->p);
    int st = tier->ops->get_meta(tier, slice_str(CLUSTER_META_KEYSPACES), &stored);
    if (st == ST_NOTFOUND && world_reshards(h->sim->world))
        node_begin_with_homes(h->node);
    return st == ST_NOTFOUND ? 0 : st == 0 ? node_load_meta(h->node, buffer_slice(&stored)) : st;
}

/* Each link is full for 30 ms of every 240. */
static struct env_backlog tapped_backlog(struct env *env, uint64_t node)
{
    bool full = (env->ops->now_mono_us(env) / 30000 + node) % 8 == 0;
    return (struct env_backlog){.bytes = full ? UINT64_MAX : 0};
}

static int host_start(struct process *p)
{
    struct cluster_host *h = mem_zalloc(sizeof(*h));
    h->p = p;
    h->sim = process_ctx(p);
    list_init(&h->requests);
    list_init(&h->conns);
    process_set_user(p, h);
    h->ops = process_env(p)->ops;
    h->tapped = *h->ops;
    h->tapped.send = tapped_send;
    h->shards = h->sim->shards > 1 ? h->sim->shards : 1;
    CHECK(h->shards <= CLUSTER_SIM_SHARDS && h->sim->partitions % h->shards == 0);
    CHECK(h->sim->partitions <= CLUSTER_SIM_PARTITIONS);
    for (unsigned i = 0; i < h->shards; i++)
        h->parts[i].host = h;
    if (h->shards > 1)
        cluster_parts_tap(h);
    process_env(p)->ops = &h->tapped;
    h->settings = settings_new();
    h->settings->debug_tiny_nodes = h->sim->tiny_nodes;
    h->settings->pipeline_reorder = h->sim->reorders;
    h->settings->log_bytes_max = (int64_t)h->sim->log_bytes_max;
    if (h->sim->limits.value_bytes != 0) {
        h->settings->value_bytes_max = h->sim->limits.value_bytes;
        h->settings->cluster_command_bytes_max = h->sim->limits.command_bytes;
        h->settings->script_memory_max = h->sim->limits.script_bytes;
    }
    if (h->sim->limits.script_ms != 0)
        h->settings->script_time_max = h->sim->limits.script_ms;
    if (h->sim->etcd_keyspace != NULL) {
        char error[CONFIG_ERROR_BYTES];
        CHECK(config_set(h->settings, (unsigned)config_find(slice_str("etcd-keyspace")),
                         slice_str(h->sim->etcd_keyspace), FROM_FLAG, error) == 0);
    }
    struct node_options node = {
        .settings = h->settings,
        .shards = h->shards,
        .partitions = h->sim->partitions,
        .durable = true,
        .commit_on_sync = h->sim->sync_always,
        .actor = process_identity(p)->actor,
        .upgraded = process_identity(p)->upgraded,
        .unfinished = process_identity(p)->unfinished,
        .field_ttls = process_identity(p)->field_ttls,
        .hash_seed = 5,
        .hlc_floor = process_identity(p)->clock_max == 0 ? 1 : process_identity(p)->clock_max,
        .now_ms = identity_clock_resume_ms(process_identity(p), process_wall_ms(p)),
        .clock_kept = clock_kept_read(h),
    };
    int st = node_create(&node, &h->node);
    if (st != 0)
        return st;
    if (h->sim->heals)
        tier_model_heals(process_tier_model(p), h->sim->cluster[process_id(p)] != 0);
    h->node->damage = process_tier(p)->damage;
    h->node->large.machine_bytes = UINT64_C(1)
                                   << 30; /* writes are weighed, and none is too heavy */
    if (h->sim->limits.command_bytes != 0) {
        h->node->large.above_bytes = h->sim->limits.command_bytes / 8;
        h->tapped.backlog = tapped_backlog;
    }
    if (h->sim->budget_bytes != 0) {
        budget_resize(&h->node->large.budget, UINT64_C(4) * h->sim->budget_bytes);
        h->node->large.budget.small_bytes = 4;
    }
    if (!h->sim->clock_reserved)
        node_hlc_reserved(h->node, UINT64_MAX);
    for (unsigned i = 0; st == 0 && i < h->shards; i++)
        st = make_engine(h, i);
    if (st == 0)
        st = keyspaces_load(h);
    h->shard = h->parts[0].shard;
    if (st == 0)
        st = make_cluster(h);
    for (unsigned i = 0; st == 0 && i < h->shards; i++)
        st = make_groups(h, &h->parts[i]);
    h->groups = h->parts[0].groups;
    if (st == 0)
        cluster_upkeep_begin(h);
    return st;
}

static int host_replay(struct process *p, const struct log_record *record)
{
    struct cluster_host *h = process_user(p);
    return node_replay(h->node, record->lsn, record);
}

static int host_recovered(struct process *p, const struct log_recovery *report)
{
    struct cluster_host *h = process_user(p);
    if (process_log_lost(p, report))
        return ST_CORRUPT;
    h->log_open = true;
    node_recovered(h->node);
    h->node->log_past = process_log_past(p);
    if (h->sim->clock_reserved)
        node_hlc_reserved(h->node, process_identity(p)->clock_max);
    int st = 0;
    for (unsigned i = 0; st == 0 && i < h->shards; i++)
        st = groups_recover(h->parts[i].groups);
    if (st == 0)
        st = cluster_recovered(h->cluster);
    if (st == 0 && h->sim->commands) {
        h->node->loading = false;
        handlers_register();
        h->fronts = front_group_create(h->node);
        shards_install(h->fronts);
        relay_install(h->fronts);
        sweep_install(h->fronts);
        field_expiry_install(h->fronts);
        for (unsigned i = 0; i < h->shards; i++)
            h->parts[i].front = front_create(h->fronts, h->parts[i].shard);
        if (h->sim->etcd_keyspace != NULL)
            h->port = grpc_port_create(h->parts[0].front,
                                       &(struct grpc_port_options){.secret = slice_str("secret")});
    }
    h->recovered = st == 0;
    if (st == 0 && h->sim->members != NULL)
        member_world_start(h->sim->members, process_id(p));
    process_ready(p);
    return st;
}

static void host_stop(struct process *p)
{
    struct cluster_host *h = process_user(p);
    if (h == NULL)
        return;
    if (h->sim->stopping != NULL)
        h->sim->stopping(h);
    if (h->recovered && h->sim->members != NULL)
        member_world_stop(h->sim->members, process_id(p));
    cluster_conns_end(h);
    grpc_port_free(h->port);
    for (unsigned i = 0; i < h->shards; i++)
        front_free(h->parts[i].front);
    if (h->fronts != NULL)
        front_group_free(h->fronts);
    for (unsigned i = 0; i < h->shards; i++) {
        cluster_shard_free(h->parts[i].cluster_shard);
        groups_free(h->parts[i].groups);
    }
    cluster_free(h->cluster);
    for (unsigned i = 0; i < h->shards; i++) {
        cluster_view_unref(h->parts[i].view);
        machine_free(h->parts[i].commands);
        engine_free(h->parts[i].engine);
    }
    for (unsigned i = 0; i < h->shards; i++)
        shard_free(h->parts[i].shard);
    cluster_upkeep_end(h);
    node_free(h->node);
    settings_unref(h->settings);
    buffer_free(&h->promise);
    process_env(p)->ops = h->ops;
    process_set_user(p, NULL);
    free(h);
}

/* What keyspaces there are, as src/runtime/run/cluster/server_views does it. */
static void follow_keyspaces(struct cluster_host *h)
{
    const struct cluster_view *view = h->shard->view;
    struct node_keyspaces keyspaces;
    if (view != NULL && view->state != NULL && cluster_state_id(view->state) != 0 &&
        cluster_view_keyspaces(view, h->node, &keyspaces))
        node_keyspaces_follow(h->node, &keyspaces);
}

/* What was asked of the world, done. */
static void host_world(struct cluster_host *h)
{
    unsigned id = process_id(h->p);
    uint64_t now_us = process_mono_us(h->p);
    if (h->promising && now_us >= h->promise_us) {
        h->promising = false;
        buffer_clear(&h->sim->promised[id]);
        buffer_append_slice(&h->sim->promised[id], buffer_slice(&h->promise));
        if (h->promise.len > 0)
            cluster_promised(h->cluster);
    }
    if (h->identify != 0 && now_us >= h->identify_us) {
        h->sim->cluster[id] = h->identify;
        for (unsigned i = 0; i < h->shards; i++)
            groups_set_cluster(h->parts[i].groups, h->identify);
        h->identify = 0;
        cluster_identified(h->cluster);
    }
    for (unsigned i = 0; i < h->shards; i++) { /* the others now or a turn later */
        struct cluster_part *part = &h->parts[i];
        if (part->view == NULL || h->sim->views_held[id] ||
            (i > 0 && prng_below(&h->sim->prng, 2) == 0))
            continue;
        cluster_shard_view(part->cluster_shard, part->view);
        part->view = NULL;
        if (i == 0)
            follow_keyspaces(h);
    }
}

static void host_turn_begin(struct process *p)
{
    struct cluster_host *h = process_user(p);
    if (h->sim->clock_reserved)
        node_hlc_reserved(h->node, process_identity(p)->clock_max);
    for (unsigned i = 0; i < h->shards; i++)
        shard_turn_begin(h->parts[i].shard);
    if (h->sim->clock_reserved)
        process_clock_at(p, node_clock_ms(h->node), node_stamp_wanted(h->node));
    h->late = false;
    host_world(h);
}

static void host_message(struct process *p, unsigned from, struct slice bytes)
{
    struct cluster_host *h = process_user(p);
    if (h->shards == 1)
        groups_message(h->groups, bytes);
    else
        cluster_parts_frame(h, bytes);
}

static bool host_turn_end(struct process *p)
{
    struct cluster_host *h = process_user(p);
    bool more = cluster_parts_mail(h);
    more |= cluster_conns_run(h);
    if (h->port != NULL)
        grpc_port_run(h->port);
    for (unsigned i = 0; h->late && i < h->shards; i++)
        shard_turn_late(h->parts[i].shard);
    cluster_upkeep_turn(h);
    cluster_turn(h->cluster);
    clock_keep(h);
    for (unsigned i = 0; i < h->shards; i++) {
        struct cluster_part *part = &h->parts[i];
        cluster_shard_turn(part->cluster_shard);
        if (h->draining)
            cluster_shard_drain(part->cluster_shard);
        h->drained |= h->draining;
        cluster_upkeep_shard(part);
        groups_turn(part->groups);
        more |= shard_turn_end(part->shard);
        retention_cut(&part->retention);
        if (part->front != NULL)
            front_turn_end(part->front, false);
    }
    more |= cluster_parts_have_mail(h);
    cluster_watch_turn(h);
    cluster_holds_turn(h);
    reshard_watch_turn(h);
    if (h->port != NULL) {
        grpc_port_collect(h->port);
        h->sim->turned(h);
        more |= grpc_port_busy(h->port);
    }
    return cluster_conns_collect(h) || more;
}

static void host_synced(struct process *p, uint64_t lsn)
{
    struct cluster_host *h = process_user(p);
    for (unsigned i = 0; i < h->shards; i++)
        shard_synced(h->parts[i].shard, lsn); /* what may leave by that does at the turn's end */
}

/* All shards share the process's turn. */
static void host_look(struct process *p, uint64_t mono_us, uint64_t turn_us, bool works)
{
    struct cluster_host *h = process_user(p);
    struct busy_sample samples[CLUSTER_SIM_SHARDS];
    h->late = true;
    h->sampled_us += works ? BUSY_LOOK_US : 0;
    for (unsigned i = 0; i < h->shards; i++)
        samples[i] = (struct busy_sample){.turn_us = turn_us, .ran_us = h->sampled_us};
    struct busy_look look = busy_look(h->node, samples, mono_us);
    for (unsigned to = 1; look.signals && to <= CLUSTER_SIM_NODES; to++)
        if (h->told[to])
            net_send(h->sim->net, process_id(p), to, slice_make(look.signal, sizeof(look.signal)));
}

static bool host_signal(struct process *p, uint64_t mono_us, unsigned from, struct slice bytes)
{
    const struct cluster_host *h = process_user(p);
    /* Frames are longer. */
    return bytes.len == BUSY_SIGNAL_BYTES && busy_heard(h->node, from, bytes, mono_us) == 0;
}

const struct process_app cluster_app = {
    .start = host_start,
    .replay = host_replay,
    .recovered = host_recovered,
    .turn_begin = host_turn_begin,
    .message = host_message,
    .synced = host_synced,
    .turn_end = host_turn_end,
    .stop = host_stop,
    .look = host_look,
    .signal = host_signal,
};

struct cluster_host *cluster_sim_life(struct cluster_sim *s, unsigned i)
{
    if (s->p[i] == NULL || process_state(s->p[i]) == PROCESS_DOWN)
        return NULL;
    struct cluster_host *h = process_user(s->p[i]);
    return h != NULL && h->recovered ? h : NULL;
}

bool cluster_sim_runs(const struct cluster_sim *s, unsigned i)
{
    return s->p[i] != NULL && process_state(s->p[i]) == PROCESS_UP;
}

struct cluster_host *cluster_sim_host(struct cluster_sim *s, unsigned i)
{
    return cluster_sim_runs(s, i) && !process_waits(s->p[i]) ? cluster_sim_life(s, i) : NULL;
}

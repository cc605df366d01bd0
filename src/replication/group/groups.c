#include "group/groups.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "group/group_backlog.h"
#include "group/group_prefetch.h"
#include "group/group_private.h"
#include "node/busy.h"
#include "node/node.h"
#include "node/shares.h"
#include "node/timing.h"
#include "store/tier_damage.h"

#define PASSES_MAX       32      /* of a turn; what is left is for the next one */
#define PRESSED_US       10000   /* the table is full: a flush is waited for, looked at so often */
#define FLUSH_US         1000000 /* flushes that snapshots wait for */
#define NO_ROOM_US       100000  /* the disk is full: nothing goes on, looked at so often */
#define STATE_ROOM_BYTES (16u << 10) /* what one event writes beside entries */

/* --- life --- */

/* It only has a turn run. */
static void on_timer(struct env_timer *timer)
{
}

/* A leader that is no longer busy sends heartbeats instead of signals. If this shard is in a long
 * turn itself, it has not read them yet. So the time of that turn is added to the last signal's. */
static uint64_t busy_us(const struct raft_excuses *excuses, uint64_t node, uint32_t group,
                        uint64_t heard_us)
{
    const struct groups *gs = container_of(excuses, struct groups, excuses);
    const struct shard *s = gs->shard;
    uint64_t at_us = busy_excuse_us(s->node, node, group, heard_us);
    if (node == BUSY_SELF || at_us <= heard_us || at_us >= s->now_us)
        return at_us;
    return at_us < shard_turn_us(s) ? at_us + s->late_us : s->now_us;
}

static bool link_is_full(const struct raft_links *links, uint64_t node)
{
    const struct shard *s = container_of(links, struct groups, links)->shard;
    uint64_t bytes = env_backlog(s->env, node).bytes;
    return bytes != 0 && bytes > shares_limit(s->node, SHARE_LINK_BACKLOG);
}

static void link_rivals(const struct raft_links *links, uint32_t group,
                        struct raft_config *ret_rivals)
{
    const struct groups *gs = container_of(links, struct groups, links);
    gs->options.of->rivals(gs->shard, group, ret_rivals);
}

int groups_create(const struct groups_options *options, struct groups **ret_groups)
{
    struct shard *s = options->shard;
    if (options->node == 0 || !s->node->durable)
        return ST_INVALID;
    struct groups *gs = mem_zalloc(sizeof(*gs));
    gs->options = *options;
    gs->excuses.busy_us = busy_us;
    gs->options.limits.excuses = &gs->excuses;
    gs->links.is_full = link_is_full;
    gs->links.rivals = options->of != NULL ? link_rivals : NULL;
    gs->options.limits.own_bar_group = s->node->partitions;
    gs->options.limits.links = &gs->links;
    gs->shard = s;
    gs->heartbeat_ms = options->limits.heartbeat_ms;
    uint64_t kept = __atomic_load_n(&s->node->clock_kept, __ATOMIC_RELAXED);
    gs->clock = wall_judge_resume(kept, s->now_us);
    gs->written.written = groups_written;
    gs->log_owner = (struct group_log_owner){.env = s->env, .loaded = group_log_loaded};
    list_init(&gs->log_owner.waiting);
    gs->timer.fire = on_timer;
    gs->peers = map64_create(s->node->hash_seed);
    gs->gone = map64_create(s->node->hash_seed);
    list_init(&gs->busy);
    list_init(&gs->unsynced);
    list_init(&gs->doomed);
    list_init(&gs->finished);
    list_init(&gs->reads_finished);
    list_init(&gs->peers_full);
    list_init(&gs->paced);
    list_init(&gs->exports);
    list_init(&gs->installs);
    list_init(&gs->holds);
    list_init(&gs->scrub_marked);
    quorums_create(gs);
    s->written = &gs->written;
    s->node->groups[s->id] = gs;
    s->node->groups_replay = groups_replay; /* so that a node without groups needs none of it */
    s->node->quorums_replay = quorums_replay;
    *ret_groups = gs;
    return 0;
}

void groups_free(struct groups *gs)
{
    if (gs == NULL)
        return;
    struct shard *s = gs->shard;
    groups_catchup_end(gs);
    if (gs->timer.armed)
        s->env->ops->timer_cancel(s->env, &gs->timer);
    gs->in_turn = true; /* no other is asked for, though a walk that ends passes its turn on */
    for (unsigned i = 0; i < gs->count; i++)
        group_free(gs->sorted[i]);
    for (struct list_node *node; (node = list_first(&gs->doomed)) != NULL;)
        group_free(list_entry(node, struct group, link));
    quorums_free(gs);
    groups_clears_free(gs);
    groups_peers_free(gs);
    groups_pairs_free(gs);
    groups_ends_free(gs);
    free(gs->by_id);
    free(gs->sorted);
    heap_free(&gs->due);
    raft_actions_free(&gs->actions);
    buffer_free(&gs->result);
    s->written = NULL;
    s->node->groups[s->id] = NULL;
    free(gs);
}

static struct group *add(struct groups *gs, uint32_t id)
{
    struct group *g = group_new(gs, id);
    if (id >= gs->by_id_count) {
        uint32_t count = id + 1 > 2 * gs->by_id_count ? id + 1 : 2 * gs->by_id_count;
        gs->by_id = mem_realloc(gs->by_id, count * sizeof(*gs->by_id));
        memset(gs->by_id + gs->by_id_count, 0, (count - gs->by_id_count) * sizeof(*gs->by_id));
        gs->by_id_count = count;
    }
    gs->by_id[id] = g;
    gs->sorted = mem_realloc(gs->sorted, (gs->count + 1) * sizeof(struct group *));
    unsigned i = gs->count++;
    for (; i > 0 && gs->sorted[i - 1]->id > id; i--)
        gs->sorted[i] = gs->sorted[i - 1];
    gs->sorted[i] = g;
    return g;
}

static void take_out(struct groups *gs, struct group *g)
{
    unsigned i = 0;
    gs->by_id[g->id] = NULL;
    while (gs->sorted[i] != g)
        i++;
    for (gs->count--; i < gs->count; i++)
        gs->sorted[i] = gs->sorted[i + 1];
}

/* --- recovery --- */

int groups_replay(struct groups *gs, const struct log_record *record)
{
    struct group *g = groups_find(gs, record->group);
    if (record->group > UINT16_MAX)
        return ST_CORRUPT; /* a group's id is the number of its partition */
    if (g == NULL)
        g = add(gs, record->group);
    int st = group_log_replay(&g->log, record);
    return st == ST_CORRUPT ? 0 : st; /* that group will stop; the others go on */
}

uint64_t groups_birth(const struct groups *gs)
{
    return gs->options.birth;
}

void groups_set_birth(struct groups *gs, uint64_t birth)
{
    gs->options.birth = birth;
}

void groups_set_anew(struct groups *gs, uint64_t replicas)
{
    gs->anew = replicas;
}

/* A cluster that begins from this node has no other copy to heal from. */
static bool anew_lacks_rows(const struct groups *gs)
{
    const struct shard *s = gs->shard;
    const struct tier_damage *d = s->node->damage;
    for (unsigned p = s->id; gs->anew != 0 && d != NULL && p < s->node->places;
         p += s->node->shards)
        if (DAMAGE_GET(d->parts[p].below) != 0 && engine_partition(s->engine, (uint16_t)p)->unknown)
            return true;
    return false;
}

int groups_recover(struct groups *gs)
{
    if (anew_lacks_rows(gs))
        return ST_CORRUPT;
    quorums_recover(gs);
    for (unsigned i = gs->count; i-- > 0;) {
        struct group *g = gs->sorted[i];
        int st = 0;
        if (!g->log.found) {
            groups_note_gone(gs, g);
            groups_note_durable(gs, g);
            take_out(gs, g);
            group_free(g);
        } else {
            st = gs->anew == 0 || groups_room(gs, 0) ? group_open(g) : ST_NOSPACE;
        }
        if (st != 0)
            return st;
    }
    groups_catchup_begin(gs);
    return 0;
}

/* --- replicas come and go --- */

/* 0: a replica of the group may begin here. */
static int may_begin(struct groups *gs, uint32_t group, uint64_t id)
{
    struct node *node = gs->shard->node;
    bool known =
        group < node->places && (group != node->partitions || gs->options.log_machine != NULL);
    if (id == 0 || !known || node_shard_index(node, (uint16_t)group) != gs->shard->id)
        return ST_INVALID;
    if (groups_find(gs, group) != NULL)
        return ST_EXISTS;
    if (id == groups_gone(gs, group) && !PLANTED(driver_replica_again))
        return ST_DENIED;
    bool ends = groups_ending(gs, group) || groups_doomed(gs, group) != NULL;
    return ends || groups_clearing(gs, group) ? ST_AGAIN : 0;
}

static int begin(struct groups *gs, uint32_t group, uint64_t id, const struct raft_config *config,
                 int (*how)(struct group *g, uint64_t id, const struct raft_config *config))
{
    if (!groups_room(gs, 0))
        return ST_NOSPACE;
    struct group *g = add(gs, group);
    int st = how(g, id, config);
    if (st != 0) {
        take_out(gs, g);
        group_free(g);
    }
    return st;
}

int groups_add(struct groups *gs, uint32_t group, uint64_t id, const struct raft_config *config)
{
    int st = may_begin(gs, group, id);
    if (st == 0)
        st = groups_clear(gs, (uint16_t)group);
    return st != 0 ? st : begin(gs, group, id, config, group_found);
}

int groups_adopt(struct groups *gs, uint32_t group, uint64_t id, const struct raft_config *config)
{
    int st = may_begin(gs, group, id);
    if (st != 0)
        return st;
    const struct engine_partition *p = engine_partition(gs->shard->engine, (uint16_t)group);
    if (p->unknown)
        return ST_CORRUPT;
    return begin(gs, group, id, config, p->index == 0 ? group_found : group_adopt);
}

int groups_destroy(struct groups *gs, uint32_t group)
{
    struct group *g = groups_find(gs, group);
    if (g == NULL)
        return ST_NOTFOUND;
    if (!groups_room(gs, 0))
        return ST_NOSPACE;
    g->doomed = true;
    groups_show_replica(gs, group, 0);
    groups_note_gone(gs, g);
    group_end(g);
    group_log_write_end(&g->log, &gs->shard->batch);
    g->log.written_lsn = UINT64_MAX; /* until it is */
    take_out(gs, g);
    list_remove(&g->link);
    list_push_back(&gs->doomed, &g->link);
    gs->sync_wanted = true;
    return 0;
}

/* Until its end is synced it keeps the log as before: without a part of that it would come back
 * after a power cut, as one that forgot what it had acknowledged. */
static void doomed_free(struct groups *gs)
{
    uint64_t synced_lsn = gs->shard->env->ops->synced_lsn(gs->shard->env);
    list_foreach_safe (node, spare, &gs->doomed) {
        struct group *g = list_entry(node, struct group, link);
        group_snapshot_pass(g);
        if (group_log_busy(&g->log) || group_snapshot_busy(g) || g->log.written_lsn > synced_lsn)
            continue;
        groups_note_durable(gs, g);
        group_free(g);
    }
}

void groups_show_replica(struct groups *gs, uint32_t place, uint64_t id)
{
    if (place < gs->shard->node->places)
        __atomic_store_n(&gs->shard->node->parts[place].replica, id, __ATOMIC_RELAXED);
}

struct group *groups_doomed(struct groups *gs, uint32_t id)
{
    list_foreach (node, &gs->doomed) {
        struct group *g = list_entry(node, struct group, link);
        if (g->id == id)
            return g;
    }
    return NULL;
}

struct group *groups_find(const struct groups *gs, uint32_t group)
{
    return group < gs->by_id_count ? gs->by_id[group] : NULL;
}

struct group *groups_next(struct groups *gs, uint32_t *at)
{
    for (; *at < gs->by_id_count; ++*at)
        if (gs->by_id[*at] != NULL)
            return gs->by_id[(*at)++];
    return NULL;
}

bool groups_room(struct groups *gs, uint64_t bytes)
{
    struct shard *s = gs->shard;
    if (log_batch_bytes(&s->batch) + STATE_ROOM_BYTES > SHARD_BATCH_BYTES_MAX / 2)
        shard_settle(s);
    return shard_has_room(s, bytes + STATE_ROOM_BYTES);
}

/* --- the turn --- */

void groups_timer(struct groups *gs, uint64_t due_us)
{
    struct env *env = gs->shard->env;
    if (!gs->timer.armed || gs->timer.due_us != due_us)
        env->ops->timer(env, &gs->timer, due_us);
}

void groups_busy(struct groups *gs, struct group *g)
{
    if (!g->doomed && !list_linked(&g->link))
        list_push_back(&gs->busy, &g->link);
    if (!gs->in_turn)
        groups_timer(gs, gs->shard->now_us);
}

void groups_set_timeout(struct groups *gs, uint32_t election_ms)
{
    struct raft_limits *l = &gs->options.limits;
    uint32_t timeout_ms = election_ms > l->election_ms ? election_ms : 0;
    uint32_t promise_ms = timeout_ms < TIMING_PROMISE_MS_MAX ? timeout_ms : TIMING_PROMISE_MS_MAX;
    if (promise_ms <= l->election_ms)
        promise_ms = 0;
    if (timeout_ms == l->leader_timeout_ms && promise_ms == l->promise_ms)
        return;
    uint32_t beat_ms = gs->heartbeat_ms * election_ms / l->election_ms;
    l->heartbeat_ms = beat_ms < TIMING_HEARTBEAT_MS_MAX ? beat_ms : TIMING_HEARTBEAT_MS_MAX;
    l->leader_timeout_ms = timeout_ms;
    l->promise_ms = (uint16_t)promise_ms;
    gs->retime = true;
    groups_pairs_break(gs); /* bound followers have stored the former promise */
}

void groups_set_gate(struct groups *gs, unsigned gate)
{
    struct raft_limits *l = &gs->options.limits;
    gs->retime |= ((gs->gate ^ gate) & (GROUPS_GATE_PARTITIONS | GROUPS_GATE_SHUT)) != 0;
    gs->regate |= gs->gate != gate;
    gs->gate = (uint8_t)gate;
    l->bar = gate & (GROUPS_GATE_PARTITIONS | GROUPS_GATE_SHUT) ? RAFT_BAR_ALL
             : gate & GROUPS_GATE_SOLE                          ? RAFT_BAR_SOLE_VOTERS
                                                                : RAFT_BAR_NONE;
    l->own_bar = gate & GROUPS_GATE_SHUT       ? RAFT_BAR_ALL
                 : gate & GROUPS_GATE_SOLE_LOG ? RAFT_BAR_SOLE_VOTERS
                                               : RAFT_BAR_NONE;
}

/* A candidate may still win after the gate was shut, so each turn looks for leaders. */
static void regate(struct groups *gs)
{
    bool is_shut = gs->gate & GROUPS_GATE_SHUT;
    if (likely(!gs->regate))
        return;
    gs->regate = is_shut;
    for (unsigned i = 0; i < gs->count; i++) {
        struct group *g = gs->sorted[i];
        if (g->state == GROUP_RUNNING && g->leads && is_shut)
            group_step(g, &(struct raft_event){.type = RAFT_RESIGN});
        else if (g->state == GROUP_RUNNING)
            heap_update(&gs->due, &g->due, raft_due_us(g->raft));
    }
}

static void retime(struct groups *gs)
{
    if (likely(!gs->retime))
        return;
    gs->retime = false;
    for (unsigned i = 0; i < gs->count; i++)
        if (gs->sorted[i]->state == GROUP_RUNNING)
            group_step(gs->sorted[i], &(struct raft_event){.type = RAFT_LIMITS});
    quorums_retime(gs);
}

/* What became due during a long turn waits for the next one, which reads the messages first. */
static void ticks(struct groups *gs)
{
    uint64_t now_us = shard_turn_us(gs->shard);
    for (unsigned i = 0; i < gs->count; i++) { /* each once at most */
        struct heap_node *top = heap_top(&gs->due);
        if (top == NULL || top->key > now_us || !groups_room(gs, 0))
            return;
        struct group *g = container_of(top, struct group, due);
        uint64_t due_us = raft_due_us(g->raft);
        if (due_us > now_us)
            heap_update(&gs->due, top, due_us); /* put off since, see group_step() */
        else
            group_step(g, &(struct raft_event){.type = RAFT_TICK});
    }
}

static void synced(struct groups *gs)
{
    uint64_t lsn = gs->shard->env->ops->synced_lsn(gs->shard->env);
    if (lsn == gs->synced_lsn)
        return;
    gs->synced_lsn = lsn;
    for (struct list_node *node; (node = list_pop_front(&gs->unsynced)) != NULL;)
        groups_busy(gs, list_entry(node, struct group_work, sync_link)->group);
}

/* The table has room again, and every group may fetch rows. */
static void unpress(struct groups *gs)
{
    if (!gs->pressed || gs->keeper != NULL || shard_pressure_status(gs->shard) != 0)
        return;
    gs->pressed = false;
    for (unsigned i = 0; i < gs->count; i++) {
        if (gs->sorted[i]->pressed)
            groups_busy(gs, gs->sorted[i]);
        gs->sorted[i]->pressed = false;
    }
}

static void upkeep(struct groups *gs)
{
    if (gs->shard->now_us < gs->upkeep_us)
        return;
    groups_peer_forget(gs);
    groups_catchup_look(gs);
    gs->log_owner.window_bytes_max = shares_limit(gs->shard->node, SHARE_LOG_WINDOWS);
    gs->upkeep_us = timing_next_us(gs->shard->now_us, GROUP_UPKEEP_US);
    for (unsigned i = 0; i < gs->count; i++)
        if (groups_room(gs, 0))
            group_upkeep(gs->sorted[i]);
}

/* Callbacks of all that came to its end. */
static void deliver(struct groups *gs)
{
    group_deliver(gs);
    for (struct list_node *node; (node = list_pop_front(&gs->reads_finished)) != NULL;) {
        struct group_read *r = list_entry(node, struct group_read, link);
        r->done(r, ST_CLOSED);
    }
}

/* For the first groups of the list. */
static void prefetch(struct list_head *todo)
{
    struct group *groups[GROUP_PREFETCH_MAX];
    unsigned count = 0;
    list_foreach (node, todo) {
        groups[count++] = list_entry(node, struct group, link);
        if (count == GROUP_PREFETCH_MAX)
            break;
    }
    group_prefetch_state(groups, count);
    group_prefetch_rows(groups, count);
}

/* Once each group that has something to do. Those of a turn's later passes are in the cache. */
static void pass(struct groups *gs, bool first)
{
    struct list_head todo;
    list_init(&todo);
    list_splice_back(&todo, &gs->busy);
    gs->step_us = gs->shard->env->ops->now_mono_us(gs->shard->env);
    for (unsigned n = 0; !list_empty(&todo); n++) {
        if (first && n % GROUP_PREFETCH_MAX == 0)
            prefetch(&todo);
        struct group *g = list_entry(list_pop_front(&todo), struct group, link);
        group_pass(g);
        group_reads_serve(g); /* the group stays: it is freed in groups_turn() only */
    }
    gs->step_us = 0;
    deliver(gs);
}

/* When the first tick is due. Each message from a leader puts its followers' elections off: nobody
 * is woken for what was meant before. */
static uint64_t tick_due_us(struct groups *gs)
{
    struct heap_node *top;
    while ((top = heap_top(&gs->due)) != NULL) {
        uint64_t due_us = raft_due_us(container_of(top, struct group, due)->raft);
        if (due_us <= top->key)
            return top->key;
        heap_update(&gs->due, top, due_us);
    }
    return UINT64_MAX;
}

bool groups_idle(struct groups *gs)
{
    return tick_due_us(gs) == UINT64_MAX;
}

/* What is still due after its turn found no room; it delays nothing else. */
static uint64_t later_us(uint64_t due_us, uint64_t now_us)
{
    return due_us <= now_us ? now_us + NO_ROOM_US : due_us;
}

static void arm(struct groups *gs, bool more)
{
    uint64_t now_us = gs->shard->now_us, next_us = more ? now_us : UINT64_MAX;
    const uint64_t dues_us[] = {gs->upkeep_us,      groups_paced_us(gs), groups_scrub_due_us(gs),
                                quorums_due_us(gs), tick_due_us(gs),     groups_pulse_due_us(gs)};
    for (unsigned i = 0; i < ARRAY_SIZE(dues_us) && !more; i++) {
        uint64_t due_us = later_us(dues_us[i], now_us);
        next_us = due_us < next_us ? due_us : next_us;
    }
    if (gs->pressed && next_us > now_us + PRESSED_US)
        next_us = now_us + PRESSED_US;
    groups_timer(gs, next_us);
}

/* Without any replica, as on a node that stands alone, nothing is due before the timer but what was
 * asked for since the last turn. */
static bool rests(const struct groups *gs)
{
    return gs->timer.armed && gs->shard->now_us < gs->timer.due_us && !groups_any(gs) &&
           list_empty(&gs->peers_full) && list_empty(&gs->finished) &&
           list_empty(&gs->reads_finished) && list_empty(&gs->holds) && gs->clears.count == 0 &&
           gs->pair_count == 0 && !gs->sync_wanted && !gs->flush_wanted;
}

void groups_turn(struct groups *gs)
{
    struct shard *s = gs->shard;
    if (rests(gs)) {
        groups_clock_turn(gs);
        return;
    }
    gs->in_turn = true;
    retime(gs);
    regate(gs);
    quorums_turn(gs);
    doomed_free(gs);
    groups_clears_turn(gs);
    synced(gs);
    unpress(gs);
    groups_paced(gs);
    groups_pulse_turn(gs);
    ticks(gs);
    groups_clock_turn(gs);
    upkeep(gs);
    groups_scrub_turn(gs);
    unsigned passes = 0;
    do {
        groups_rewrite_next(gs);
        pass(gs, passes == 0);
        shard_settle(s);
    } while (++passes < PASSES_MAX && !list_empty(&gs->busy));
    groups_scrub_freeze(gs);
    if (unlikely(!list_empty(&gs->holds)))
        groups_holds_turn(gs);
    groups_flush(gs);
    if (gs->sync_wanted)
        s->env->ops->sync(s->env);
    gs->sync_wanted = false;
    if (gs->flush_wanted && s->now_us >= gs->flush_us) {
        gs->flush_wanted = false;
        gs->flush_us = s->now_us + FLUSH_US;
        shard_flush(s);
    }
    gs->in_turn = false;
    groups_backlog_turn_end(gs);
    bool room = groups_room(gs, 0);
    group_log_windows_go_on(&gs->log_owner);
    arm(gs, !list_empty(&gs->busy) || quorums_busy(gs) || !list_empty(&gs->finished) ||
                s->late_us != 0 || (room && groups_rewrite_idle(gs)));
}

/* --- the log's beginning --- */

bool groups_any(const struct groups *gs)
{
    return gs->count > 0 || quorums_any(gs) || !list_empty(&gs->doomed) ||
           map64_count(gs->gone) > 0;
}

void groups_counters(const struct groups *gs, struct groups_counters *ret_counters)
{
    struct groups_counters c = gs->counters;
    c.groups = gs->count;
    for (unsigned i = 0; i < gs->count; i++)
        c.leading += gs->sorted[i]->leads;
    *ret_counters = c;
}

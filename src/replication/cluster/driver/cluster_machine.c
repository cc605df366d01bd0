/* The cluster log's machine: what its commands mean is in cluster/state/cluster_state.h; here is
 * where the state is kept.
 *
 * The state is one row of the log's partition, keyspace ROW_KEYSPACE_CLUSTER, key "state":
 * cluster_state_encode(). Each command that changes something writes it anew, so it is flushed,
 * sent in snapshots and found at a start like any row. In memory is a copy, read from the row again
 * when the rows became others (a start, a snapshot).
 *
 * The log is told which of its commands are committed each time that the state has changed. A node
 * that starts while it hears nobody has the state by that: until the row is flushed it stands in
 * the log's entries alone.
 *
 * A node without a replica of the log keeps what it heard last as the same row, written plainly: so
 * it knows at a start whom to ask, and who owns what. It does so once after each start, too: what
 * was flushed during the replay may have cut off the log's record of that row, which comes into
 * memory behind the replay (node/node.c). When it gets a replica of the log, the row goes with all
 * of the partition.
 *
 * States of one cluster are ordered by their epochs: the newest counts, wherever it came from. */
#include "base/check.h"
#include "base/status.h"
#include "cluster/driver/cluster_inner.h"
#include "cluster/state/cluster_libraries.h"
#include "wire/version.h"

#define STATE_KEY    "state"
#define RECORD_SLACK 256 /* of the row's record, beside the state */

struct key cluster_row_key(const struct cluster *c)
{
    struct slice bytes = slice_str(STATE_KEY);
    return (struct key){
        .bytes = bytes,
        .hash = key_hash(c->shard->node->hash_seed, ROW_KEYSPACE_CLUSTER, bytes),
        .keyspace = ROW_KEYSPACE_CLUSTER,
        .partition = (uint16_t)c->group,
    };
}

void cluster_newest_take(struct cluster *c, struct slice bytes, uint64_t epoch)
{
    if (epoch <= c->newest_epoch)
        return;
    buffer_clear(&c->newest);
    buffer_append_slice(&c->newest, bytes);
    c->newest_epoch = epoch;
    c->pulls_unanswered = 0;
    c->state_news = true;
    cluster_wake(c);
}

void cluster_mark_directory(struct cluster *c, const struct cluster_state *s)
{
    if (cluster_state_has_trees(s))
        shard_upgrade_directory(c->shard);
    if (cluster_state_features(s) & WIRE_BIT(WIRE_FEATURE_RELEASE))
        shard_finish_upgrade(c->shard, true);
}

/* --- the machine --- */

static void machine_prepare(struct group_machine *machine, struct group_apply *apply,
                            struct slice command)
{
    struct key key = cluster_row_key(container_of(machine, struct cluster, machine));
    group_need(apply, &key);
}

static struct cluster_state *state_of_row(struct group_apply *apply, const struct key *key)
{
    struct record record;
    struct cluster_state *state = NULL;
    if (group_get(apply, key, &record) != 0)
        return cluster_state_create();
    return cluster_state_decode(record.value, &state) == 0 ? state : NULL;
}

static void machine_apply(struct group_machine *machine, struct group_apply *apply,
                          struct slice command, struct buffer *result)
{
    struct cluster *c = container_of(machine, struct cluster, machine);
    struct key key = cluster_row_key(c);
    struct cluster_result r = {.st = ST_CORRUPT};
    if (c->log == NULL)
        c->log = state_of_row(apply, &key);
    if (c->log == NULL) {
        c->damaged = true; /* the replica stops before anything else is applied */
        cluster_wake(c);
        cluster_result_encode(result, &r);
        return;
    }
    uint64_t before = cluster_state_epoch(c->log);
    cluster_state_apply(c->log, command, &r);
    cluster_result_encode(result, &r);
    if (cluster_state_epoch(c->log) == before)
        return;
    c->applied = true;
    c->log_epoch = cluster_state_epoch(c->log);
    BUFFER_AUTO struct buffer bytes = {0};
    cluster_state_encode(&bytes, c->log);
    cluster_mark_directory(c, c->log);
    cluster_libraries_note(c->shard->node, c->log);
    group_put(apply, &key, buffer_slice(&bytes), 0);
    cluster_newest_take(c, buffer_slice(&bytes), cluster_state_epoch(c->log));
}

static void machine_loaded(struct group_machine *machine, struct group *group)
{
    struct cluster *c = container_of(machine, struct cluster, machine);
    cluster_state_free(c->log);
    c->log = NULL;
    c->load_wanted = true;
    c->log_epoch = UINT64_MAX;
    c->stored_epoch = 0;
    cluster_wake(c);
}

/* --- the row --- */

static void load_done(struct engine_wait *wait, int st)
{
    struct cluster *c = container_of(wait, struct cluster, load);
    c->loading = false;
    if (st == ST_CORRUPT)
        c->load_wanted = false; /* whoever applies finds it too; the others have the state */
    cluster_wake(c);
}

static void load(struct cluster *c)
{
    struct key key = cluster_row_key(c);
    struct record record;
    struct cluster_state *state;
    int st = engine_get(c->shard->engine, &key, &record);
    if (st == ST_COLD) {
        c->loading = true;
        c->load.done = load_done;
        list_node_init(&c->load.link);
        engine_fetch(c->shard->engine, &key, &c->load);
        return;
    }
    c->load_wanted = false;
    if (st == ST_NOTFOUND || (st == 0 && !record_live(&record, 0)))
        c->log_epoch = 0;
    if (st != 0 || !record_live(&record, 0) || cluster_state_decode(record.value, &state) != 0)
        return;
    cluster_libraries_note(c->shard->node, state);
    c->log_epoch = cluster_state_epoch(state);
    cluster_newest_take(c, record.value, cluster_state_epoch(state));
    cluster_state_free(state);
}

/* Whether a replica of the log is to be here: its rows are not for others to write. */
static bool log_is_here(const struct cluster *c)
{
    uint64_t epoch;
    if (cluster_is_seed(cluster_newest(c))) /* the log begins from that row */
        return cluster_group(c) != NULL;
    return cluster_group(c) != NULL || c->founders.count > 0 ||
           ring_set_has_node(cluster_state_voters(cluster_newest(c), &epoch), c->options.self);
}

static void store(struct cluster *c)
{
    struct key key = cluster_row_key(c);
    if (c->newest_epoch <= c->stored_epoch || c->id == 0 || log_is_here(c) ||
        !shard_has_stamps(c->shard) || !shard_has_room(c->shard, c->newest.len + RECORD_SLACK))
        return;
    struct cluster_state *state = NULL;
    if (cluster_state_decode(buffer_slice(&c->newest), &state) == 0)
        cluster_mark_directory(c, state);
    cluster_state_free(state);
    shard_put(c->shard, &key, buffer_slice(&c->newest), 0);
    c->stored_epoch = c->newest_epoch;
    c->stored_index = engine_partition(c->shard->engine, (uint16_t)c->group)->index;
}

void cluster_machine_turn(struct cluster *c)
{
    if (c->damaged && cluster_group(c) != NULL)
        group_damaged(cluster_group(c), ST_CORRUPT);
    c->damaged = false;
    if (c->applied && cluster_group(c) != NULL)
        c->applied = !group_keep_commit(cluster_group(c));
    cluster_machine_load(c);
    store(c);
}

void cluster_machine_load(struct cluster *c)
{
    if (c->load_wanted && !c->loading)
        load(c);
}

void cluster_machine_init(struct cluster *c)
{
    c->machine = (struct group_machine){
        .prepare = machine_prepare,
        .apply = machine_apply,
        .loaded = machine_loaded,
    };
    c->load_wanted = true;
    c->log_epoch = UINT64_MAX;
}

void cluster_machine_free(struct cluster *c)
{
    if (c->loading)
        engine_fetch_cancel(c->shard->engine, &c->load);
    cluster_state_free(c->log);
    buffer_free(&c->newest);
}

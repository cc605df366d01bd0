/* Snapshots: the rows of a partition for a replica that needs entries which the log has let go.
 *
 * The leader sends them (group_export.c). The follower installs them as a whole
 * (store/engine_install.h), and then begins an empty log behind them.
 *
 * Each installation holds buffers until it is finished, and a shard finishes one at a time. So it
 * takes only as many streams as SHARE_INSTALLS has room for. The others wait in the order of their
 * arrival: their first chunk is dropped, and their leader repeats it.
 *
 * With the rows is stored what the log needs to begin there, for the case that the process dies
 * before the log says so:  u8 format 1 | u64 index | u64 term | configuration */
#include <stdlib.h>

#include "base/bytes.h"
#include "base/logger.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "group/group_repair.h"
#include "node/node.h"
#include "node/shares.h"

#define META_FORMAT     1
#define META_HEAD_BYTES (1 + 8 + 8)
#define PAUSE_TIMES     4 /* the duration of a copy that has failed */
#define PAUSE_US_MAX    120000000
#define INSTALL_BYTES   (1536u << 10) /* about: a chunk, and the tier's buffer for a file */
#define QUIET_US        10000000      /* without a chunk; then a stream holds up no other */

struct group_install {
    struct group *group;
    struct engine_install *rows;
    uint64_t from, stream, index, index_term;
    struct raft_config config;
    struct list_node link; /* in groups.installs */
    uint64_t began_us, heard_us;
    bool fed;
    uint64_t offset, feeding; /* taken so far; bytes of the chunk being fed */
    bool last, finishing;
    bool answer, over; /* tell the core; over: then forget it */
    enum snapshot_state state;
};

static void tell(struct group_install *x, enum snapshot_state state, bool over)
{
    x->answer = true;
    x->state = state;
    x->over = over;
    groups_busy(x->group->of, x->group);
}

void group_rows_feed(struct group *g, struct engine_install *rows, uint64_t offset,
                     struct slice data)
{
    if (offset == 0 && data.len > 0 && data.data[0] == EXPORT_FORMAT_UPGRADED)
        shard_upgrade_directory(g->shard);
    engine_install_feed(rows, data);
}

void group_rows_finish(struct group *g, struct engine_install *rows, uint64_t index,
                       uint64_t index_term, const struct raft_config *config)
{
    BUFFER_AUTO struct buffer meta = {0};
    buffer_append_u8(&meta, META_FORMAT);
    buffer_append_u64(&meta, index);
    buffer_append_u64(&meta, index_term);
    raft_config_encode(&meta, config);
    if (engine_install_has_field_ttls(rows))
        shard_upgrade_for_field_ttls(g->shard);
    engine_install_finish(rows, index, buffer_slice(&meta));
}

void group_rows_replaced(struct group *g, uint64_t index)
{
    struct engine_partition *p = group_engine_partition(g);
    g->applied = index;
    g->applied_stamp = p->stamp;
    group_time_moved(g, p->stamp);
    p->actor = NODE_ACTOR_GROUP;
    p->judge_ms = group_judge_ms(p->stamp);
    cold_rows_cancel(&g->work->rows, g->shard->engine);
    group_proposals_passed(g, index);
    group_scrub_end(g);
    group_repair_replaced(g);
    g->of->counters.snapshots_installed++;
    group_rows_loaded(g);
}

uint64_t group_rows_pause_us(const struct group *g, uint64_t began_us)
{
    uint64_t pause_us = PAUSE_TIMES * (g->shard->now_us - began_us);
    return pause_us < PAUSE_US_MAX ? pause_us : PAUSE_US_MAX;
}

/* The rows are those of the snapshot from now on, and so is the log. */
static void installed(struct group *g, struct group_install *x)
{
    g->commit = x->index;
    group_rows_replaced(g, x->index);
    group_log_set_base(&g->log, x->index, x->index_term, g->log_stamp, &x->config);
    group_log_write_state(&g->log, &g->shard->batch, true);
}

static void finish(struct group *g, struct group_install *x)
{
    if (g->commit >= x->index) { /* the log was quicker */
        tell(x, SNAPSHOT_REFUSED, true);
        return;
    }
    x->finishing = true;
    group_rows_finish(g, x->rows, x->index, x->index_term, &x->config);
}

static void install_step(struct engine_install *rows, int st)
{
    struct group_install *x = engine_install_ctx(rows);
    struct group *g = x->group;
    bool finished = x->finishing;
    x->finishing = false;
    if (g->rare == NULL || g->rare->install != x || g->state != GROUP_RUNNING || g->doomed) {
        tell(x, SNAPSHOT_REFUSED, true);
    } else if (st != 0) {
        log_event(LOG_WARNING, "install_failed", "partition=%u error=%s do=%s", g->partition,
                  status_text(st),
                  "check this node's disk: it needs space for a second copy of the partition. "
                  "The snapshot is tried again within two minutes");
        g->rare->install_from_us = g->shard->now_us + group_rows_pause_us(g, x->began_us);
        tell(x, SNAPSHOT_REFUSED, true);
    } else if (finished) {
        installed(g, x);
        tell(x, SNAPSHOT_INSTALLED, true);
    } else {
        x->offset += x->feeding;
        if (x->last)
            finish(g, x);
        else
            tell(x, SNAPSHOT_WANTED, false);
    }
}

static struct group_install *install_create(struct group *g, uint64_t from,
                                            const struct raft_snapshot_chunk *chunk)
{
    struct group_install *x = mem_zalloc(sizeof(*x));
    *x = (struct group_install){
        .group = g,
        .from = from,
        .stream = chunk->stream,
        .index = chunk->index,
        .index_term = chunk->index_term,
        .config = chunk->config,
        .began_us = g->shard->now_us,
    };
    const struct engine_install_options options = {
        .partition = g->partition,
        .keep_rows = PLANTED(install_keeps_old_rows),
        .has_field_ttls = shard_row_has_field_ttls,
        .done = install_step,
        .ctx = x,
    };
    x->rows = engine_install_create(g->shard->engine, &options);
    list_node_init(&x->link);
    list_push_back(&g->of->installs, &x->link);
    return x;
}

/* The cluster log never waits, since failovers need it. */
static bool install_has_turn(const struct group *g, const struct group_install *x)
{
    const struct node *node = g->shard->node;
    if (x->fed || g->partition == node->partitions)
        return true;
    uint64_t ahead = 0;
    bool earlier = true;
    list_foreach (link, &g->of->installs) {
        const struct group_install *other = list_entry(link, struct group_install, link);
        earlier &= other != x;
        if (earlier || other->fed)
            ahead +=
                engine_install_busy(other->rows) || g->shard->now_us < other->heard_us + QUIET_US;
    }
    return ahead == 0 || ahead < shares_limit(node, SHARE_INSTALLS) / INSTALL_BYTES;
}

static void install_free(struct group *g)
{
    struct group_install *x = g->rare->install;
    list_remove(&x->link);
    engine_install_free(x->rows);
    free(x);
    g->rare->install = NULL;
}

void group_snapshot_store(struct group *g, uint64_t from, const struct raft_snapshot_chunk *chunk)
{
    struct group_install *x = group_rare(g)->install;
    if (x != NULL && (x->stream != chunk->stream || x->index != chunk->index)) {
        if (engine_install_busy(x->rows)) { /* what it asked for comes first; then anew */
            x->from = from;
            tell(x, SNAPSHOT_REFUSED, !x->finishing);
            return;
        }
        install_free(g);
        x = NULL;
    }
    if (x == NULL)
        x = g->rare->install = install_create(g, from, chunk);
    x->from = from;
    x->heard_us = g->shard->now_us;
    if (engine_install_busy(x->rows))
        return; /* a chunk sent twice: the first one is answered */
    /* A repair would write the same generation. */
    if (g->shard->now_us < g->rare->install_from_us || !group_repair_yields(g)) {
        tell(x, SNAPSHOT_WANTED, true);
        return;
    }
    if (chunk->offset != x->offset || x->over || !install_has_turn(g, x)) {
        tell(x, SNAPSHOT_WANTED, false);
        return;
    }
    x->fed = true;
    x->feeding = chunk->data.len;
    x->last = chunk->done;
    group_rows_feed(g, x->rows, chunk->offset, chunk->data);
}

bool group_snapshot_installing(const struct group *g)
{
    const struct group_rare *r = g->rare;
    return r != NULL && ((r->install != NULL && r->install->finishing) || group_repair_swaps(g));
}

static void install_pass(struct group *g)
{
    struct group_install *x = g->rare->install;
    if (x == NULL || !x->answer || engine_install_busy(x->rows))
        return;
    struct raft_event event = {.type = RAFT_SNAPSHOT_STORED};
    struct raft_config config = x->config;
    event.stored.from = x->from;
    event.stored.index = x->index;
    event.stored.stream = x->stream;
    event.stored.state = x->state;
    event.stored.offset = x->offset;
    event.stored.index_term = x->index_term;
    event.stored.config = &config;
    x->answer = false;
    if (x->over)
        install_free(g);
    if (g->state == GROUP_RUNNING && !g->doomed)
        group_step(g, &event);
}

/* --- snapshots, exports and repairs together --- */

void group_snapshot_pass(struct group *g)
{
    if (g->rare == NULL)
        return;
    group_exports_pass(g);
    install_pass(g);
    group_repair_pass(g);
}

void group_snapshot_upkeep(struct group *g)
{
    const struct group_install *x = g->rare != NULL ? g->rare->install : NULL;
    group_exports_sweep(g, false);
    if (x != NULL && g->commit >= x->index && !x->answer && !engine_install_busy(x->rows))
        install_free(g); /* the log was quicker, so no further chunk comes */
    group_repair_upkeep(g);
}

bool group_snapshot_rests(const struct group *g)
{
    const struct group_rare *r = g->rare;
    for (unsigned i = 0; i < GROUP_EXPORTS_MAX; i++)
        if (r->exports[i] != NULL)
            return false;
    return r->install == NULL && r->repair == NULL && r->pins == NULL &&
           g->shard->now_us >= r->install_from_us;
}

bool group_snapshot_busy(const struct group *g)
{
    const struct group_rare *r = g->rare;
    return r != NULL && (group_exports_busy(g) || group_repair_busy(g) ||
                         (r->install != NULL && engine_install_busy(r->install->rows)));
}

void group_snapshot_end(struct group *g)
{
    group_exports_sweep(g, true);
    group_repair_free(g);
    if (g->rare != NULL && g->rare->install != NULL)
        install_free(g);
}

int group_snapshot_meta(struct group *g, struct group_log_state *inout_state,
                        struct raft_config *ret_config)
{
    BUFFER_AUTO struct buffer meta = {0};
    int st = engine_install_meta(g->shard->engine, g->partition, &meta);
    if (st != 0)
        return st;
    if (meta.len < META_HEAD_BYTES)
        return ST_CORRUPT;
    if (meta.data[0] != META_FORMAT)
        return ST_VERSION;
    st = raft_config_decode(slice_make(meta.data + META_HEAD_BYTES, meta.len - META_HEAD_BYTES),
                            ret_config);
    if (st != 0)
        return st;
    inout_state->base_index = bytes_get_u64(meta.data + 1);
    inout_state->base_term = bytes_get_u64(meta.data + 9);
    return 0;
}

#include "command/admit_size.h"

#include <stdio.h>
#include <string.h>

#include "base/number.h"
#include "call/db_number.h"
#include "command/atomic/multi.h"
#include "command/atomic/overlay_rows.h"
#include "command/gather.h"
#include "command/upkeep/weighed.h"
#include "node/sizes.h"
#include "node/timing.h"
#include "store/engine_page.h"

#define RESERVE_PART      4 /* of the limit: what moves may add to a full keyspace */
#define RESERVE_BYTES_MIN (64 << 20)
#define POLL_US           20000

/* in order of increasing severity */
enum obstacle { OBSTACLE_NONE, OBSTACLE_LAG, OBSTACLE_FULL, OBSTACLE_TOO_LARGE };

/* What keeps a write of so many bytes out of the keyspace. */
static enum obstacle obstacle_of(const struct node *node, unsigned db, uint64_t bytes)
{
    const struct size_limit limit = node->keyspaces.limit[db];
    if (limit.bytes == 0)
        return OBSTACLE_NONE;
    if (bytes > limit.bytes)
        return OBSTACLE_TOO_LARGE;
    const struct keyspace_size size = sizes_of(node, db);
    if (size_limit_is_full(limit, size.bytes, size.evictable_bytes))
        return OBSTACLE_FULL;
    uint64_t most = limit.bytes * SIZES_LAG_PERCENT / 100 + size.inherited_bytes;
    return size.fresh_bytes > most ? OBSTACLE_LAG : OBSTACLE_NONE;
}

static bool reserve_is_spent(const struct node *node, unsigned db)
{
    uint64_t bytes = sizes_of(node, db).grown_bytes;
    return bytes > RESERVE_BYTES_MIN && bytes > node->keyspaces.limit[db].bytes / RESERVE_PART;
}

/* Counts a refusal, and writes its error. */
static void note_refusal(struct shard *shard, unsigned db, enum obstacle obstacle,
                         char text[REFUSAL_TEXT_BYTES])
{
    struct node *node = shard->node;
    const struct size_limit limit = node->keyspaces.limit[db];
    char number[4], size[NUMBER_SIZE_TEXT_BYTES];
    const char *why = obstacle == OBSTACLE_TOO_LARGE ? "the write alone is larger. Write less"
                      : obstacle == OBSTACLE_LAG     ? "eviction does not keep up. Try again later"
                      : size_limit_evicts(limit)     ? "keys without a TTL fill it. Delete some"
                                                     : "it is full. Delete keys";
    snprintf(text, REFUSAL_TEXT_BYTES,
             "OOM keyspace %s is limited to %s, and %s, or raise MAXSIZE with KEYSPACE ALTER",
             node_space_name(node, db, number), number_format_size(size, limit.bytes), why);
    metrics_add(&node->metrics[shard->id].writes_refused_maxsize, 1);
    __atomic_add_fetch(&node->size_refusals[db], 1, __ATOMIC_RELAXED);
}

/* As at Redis' maxmemory, EXPIRE, RENAME and the like are no additions. etcd's store has no size.
 */
static bool is_addition(const struct node *node, unsigned db, const struct command *cmd)
{
    if (cmd->does == DO_xgroup_create || cmd->does == DO_xgroup_createconsumer)
        return reserve_is_spent(node, db);
    return (cmd->flags & (CMD_DENYOOM | CMD_OTHER_DB)) && !(cmd->flags & CMD_MOVES) &&
           cmd->first > 0 && cmd->group != GROUP_ETCD;
}

/* --- by the arguments --- */

struct finding {
    const struct shard *shard;
    enum obstacle obstacle; /* the worst one */
    unsigned db;
    bool exec;
    bool weighed; /* whether a full keyspace takes it is decided later */
};

static void judge_command(void *ctx, const struct command *cmd, const struct slice *argv, int argc,
                          unsigned db)
{
    struct finding *f = ctx;
    bool script = (cmd->flags & (CMD_SCRIPT | CMD_READONLY)) == CMD_SCRIPT;
    if (!script && !is_addition(f->shard->node, db, cmd))
        return;
    uint64_t bytes =
        refusal_extended_bytes(cmd, argv, argc) + (script ? 0 : ENGINE_KEY_WEIGHT_BYTES);
    for (int i = 1; i < argc && !script; i++)
        bytes += argv[i].len;
    uint64_t targets = db_targets(f->shard, cmd, argv, argc);
    for (uint64_t dbs = targets != 0 ? targets : UINT64_C(1) << db; dbs != 0; dbs &= dbs - 1) {
        unsigned to = (unsigned)__builtin_ctzll(dbs);
        enum obstacle obstacle = obstacle_of(f->shard->node, to, bytes);
        if (obstacle > f->obstacle && !(obstacle == OBSTACLE_FULL && (script || f->weighed))) {
            f->obstacle = obstacle;
            f->db = to;
        }
    }
}

static struct finding judge(const struct call *c, bool weighed)
{
    const struct session *s = c->session;
    const struct command *cmd = c->command;
    struct finding f = {.shard = c->shard, .weighed = weighed};
    /* In a cluster the command inside these two has not been taken out yet. */
    int from = cmd->does == DO_req ? 2 : cmd->does == DO_receipt;
    if (from > 0 && ((cmd = command_resolve(c->argv + from, c->argc - from)) == NULL ||
                     !command_arity_ok(cmd, c->argc - from)))
        return f;
    if (s->multi == NULL) {
        judge_command(&f, cmd, c->argv + from, c->argc - from, c->db);
    } else if (cmd->does == DO_exec && !multi_spoiled(s)) {
        f.exec = true;
        f.weighed |= multi_may_move(s) && multi_refusable(s, call_value_bytes_max(c));
        multi_each(s, judge_command, &f);
    }
    return f;
}

static bool is_numbered(const struct call *c)
{
    return c->command->does == DO_req || c->wrap == WRAP_REQUEST;
}

static void refuse(struct call *c, const struct finding *f)
{
    char text[REFUSAL_TEXT_BYTES];
    note_refusal(c->shard, f->db, f->obstacle, text);
    if (f->exec)
        multi_discard(c->session);
    if (f->obstacle == OBSTACLE_LAG && is_numbered(c)) /* an earlier copy may have run */
        reply_error(c, "TRYAGAIN %s", text + strlen("OOM "));
    else
        reply_error(c, "%s%s", f->exec ? REFUSAL_EXEC_TEXT "of: " : "", text);
    c->front->stats[c->command->id].rejected++;
}

/* Returns false once the command has waited for cluster-timeout. The writes behind it then fail at
 * once, or a pipeline would wait that long for each. */
static bool awaits_eviction(struct session *s)
{
    struct node *node = s->front->node;
    uint64_t now_us = front_now_us(s->front), timeout_us = timing_command_us(node);
    if (s->front->draining) /* a node that stops evicts nothing */
        return false;
    /* An older time is left over from an earlier wait. */
    if (s->eviction_since_us == 0 || now_us - s->eviction_since_us > 2 * timeout_us) {
        s->eviction_since_us = now_us;
        metrics_add(&node->metrics[s->shard->id].writes_slowed, 1);
    }
    if (now_us - s->eviction_since_us >= timeout_us) {
        s->eviction_since_us = now_us - timeout_us;
        return false;
    }
    if (!gather_first(s))
        session_delay(s, POLL_US);
    return true;
}

enum verdict admit_size(struct session *s, struct call *c)
{
    if (c->command->flags & CMD_READONLY)
        return VERDICT_RUN;
    const struct finding f = judge(c, is_numbered(c));
    if (f.obstacle == OBSTACLE_LAG && awaits_eviction(s))
        return VERDICT_PARKED;
    if (s->eviction_since_us != 0 && f.obstacle != OBSTACLE_LAG &&
        obstacle_of(c->node, c->db, 0) != OBSTACLE_LAG)
        s->eviction_since_us = 0;
    if (f.obstacle == OBSTACLE_NONE || s->overfills)
        return VERDICT_RUN;
    refuse(c, &f);
    return VERDICT_DONE;
}

bool admit_size_is_full(const struct call *c)
{
    return admit_size_applies(c) && judge(c, false).obstacle == OBSTACLE_FULL;
}

bool admit_size_numbered(struct call *c)
{
    const struct finding f = admit_size_applies(c) ? judge(c, false) : (struct finding){0};
    if (f.obstacle == OBSTACLE_FULL)
        refuse(c, &f);
    return f.obstacle != OBSTACLE_FULL;
}

/* --- by the rows --- */

/* Only a copy writes a whole collection. */
static uint64_t written_bytes(const struct call *c, const struct key *key, const struct record *r)
{
    if (!record_typed(r))
        return engine_key_weight(key->bytes, r->value.len);
    return c->command->flags & CMD_OTHER_DB ? weighed_head(key->bytes, r->value) : 0;
}

bool admit_size_copy(struct call *c)
{
    uint64_t dbs = db_targets(c->shard, c->command, c->argv, c->argc) & c->node->keyspaces.limited;
    struct record source;
    if (dbs == 0)
        return true;
    int st = call_look(c, call_key(c, 1), &source);
    if (st != 0)
        return st != ST_COLD;
    unsigned db = (unsigned)__builtin_ctzll(dbs);
    if (written_bytes(c, call_key(c, 1), &source) <= c->node->keyspaces.limit[db].bytes)
        return true;
    char text[REFUSAL_TEXT_BYTES];
    note_refusal(c->shard, db, OBSTACLE_TOO_LARGE, text);
    reply_error(c, "%s", text);
    return false;
}

/* Returns -1 for a key of a keyspace without a limit, and for a tree node. */
static int limited_db(const struct node *node, const struct key *key)
{
    for (uint64_t dbs = node->keyspaces.limited; dbs != 0; dbs &= dbs - 1)
        if (node_keyspace(node, (unsigned)__builtin_ctzll(dbs)) == key->keyspace)
            return __builtin_ctzll(dbs);
    return -1;
}

void admit_size_weigh(struct overlay_rows *rows, struct call *c, const struct key *key,
                      const struct record *after)
{
    struct size_weight *w = &rows->size;
    int db = limited_db(c->node, key);
    if (db < 0)
        return;
    bool adds = after != NULL && is_addition(c->node, (unsigned)db, c->command);
    enum obstacle obstacle =
        obstacle_of(c->node, (unsigned)db, adds ? written_bytes(c, key, after) : 0);
    /* A script has waited only for the keyspace that it began in. */
    if (obstacle == OBSTACLE_LAG && !(c->in_script && rows->outer->db != (unsigned)db))
        obstacle = OBSTACLE_NONE;
    /* A keyspace that fills during the run takes the request, or half a move would be weighed. */
    if (obstacle == OBSTACLE_NONE)
        w->admitted |= UINT64_C(1) << db;
    if (obstacle != OBSTACLE_TOO_LARGE && (w->admitted >> db & 1))
        return;
    if (adds && obstacle > w->obstacle) {
        w->obstacle = (uint8_t)obstacle;
        w->db = (uint8_t)db;
    }
    const struct key header = key_for_header(key);
    struct record before;
    bool existed = rows->place.ops->read(c, &header, &before) == 0;
    reserve_weigh(&w->weight, c->command, key, existed ? &before : NULL, after);
}

bool admit_size_refuses(struct overlay_rows *rows, struct shard *shard)
{
    struct size_weight *w = &rows->size;
    if (likely(w->obstacle == OBSTACLE_NONE) || rows->missed || overlay_rows_refused(rows))
        return false;
    w->weight.measures = true;
    w->weight.most = RESERVE_ADDS;
    if (w->obstacle != OBSTACLE_TOO_LARGE && reserve_need(&w->weight) != RESERVE_ADDS &&
        (w->weight.grown_bytes <= 0 || !reserve_is_spent(shard->node, w->db)))
        return false;
    char text[REFUSAL_TEXT_BYTES];
    note_refusal(shard, w->db, w->obstacle, text);
    overlay_rows_refuse(rows, REFUSAL_ADMISSION, slice_str(text));
    return true;
}

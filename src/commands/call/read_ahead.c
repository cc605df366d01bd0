#include "call/read_ahead.h"

#include "call/place.h"
#include "store/engine_ahead.h"

#define LATER_MAX         64
#define LOOKS_MAX         1024  /* rows, cold or not, of all commands together */
#define DRY_RUN_BYTES_MAX 16384 /* of a command's arguments */

struct dry_run {
    struct call_place place;
    struct read_ahead *ahead;
};

static int look(struct read_ahead *a, const struct key *key, struct record *ret_record)
{
    if (node_shard_index(a->shard->node, key->partition) != a->shard->id || ++a->looks > LOOKS_MAX)
        return ST_COLD;
    int st = engine_look_bounded(a->shard->engine, key, &a->tier_reads, ret_record);
    if (st == ST_COLD)
        cold_rows_ask_ahead(a->rows, a->shard->engine, key);
    return st == 0 && !record_live(ret_record, a->shard->now_ms) ? ST_NOTFOUND : st;
}

static int dry_read(struct call *c, const struct key *key, struct record *ret_record)
{
    return look(container_of(c->place, struct dry_run, place)->ahead, key, ret_record);
}

static void dry_put(struct call *c, const struct key *key, const struct record *record)
{
}

static void dry_delete(struct call *c, const struct key *key)
{
}

static const struct call_place_ops dry_ops = {
    .read = dry_read, .read_node = dry_read, .put = dry_put, .delete = dry_delete};

/* Generic commands, such as SORT and MOVE, may use keys that their arguments do not name. */
static bool may_run_dry(const struct call *c)
{
    const struct command *cmd = c->command;
    if (!(cmd->flags & CMD_NODES) || (cmd->flags & (CMD_OWN | CMD_BLOCKING)) ||
        cmd->group == GROUP_GENERIC || c->key_count != 1)
        return false;
    size_t bytes = 0;
    for (int i = 0; i < c->argc && bytes <= DRY_RUN_BYTES_MAX; i++)
        bytes += sizeof(c->argv[i]) + c->argv[i].len;
    return bytes <= DRY_RUN_BYTES_MAX;
}

static void run_dry(struct read_ahead *a, struct call c)
{
    BUFFER_AUTO struct buffer scratch = {0};
    struct reply reply = {.version = 2, .muted = true};
    struct prng random = a->shard->prng; /* a copy: a dry run must not change later samples */
    struct dry_run run = {
        .place = {.ops = &dry_ops,
                  .value_bytes_max = VALUE_BYTES_MAX,
                  .bulk_bytes_max = VALUE_BYTES_MAX,
                  .scratch = &scratch,
                  .random = &random,
                  .no_touch = true,
                  .spent_ns = INT64_MAX}, /* so a long run ends at its first check of the time */
        .ahead = a,
    };
    c.now_ms = a->shard->now_ms;
    c.node = a->shard->node;
    c.shard = a->shard;
    c.reply = &reply;
    c.place = &run.place;
    shard_write_out(a->shard); /* or the run would take over deferred saves, and drop them */
    struct call_counts counts = call_counts(&c);
    c.command->handler(&c);
    call_counts_undo(&c, counts);
}

bool read_ahead(struct read_ahead *a, const struct call *next)
{
    struct record record;
    if (a->rows->left == 0 || !engine_reads_ahead(a->shard->engine))
        return false;
    if (may_run_dry(next))
        run_dry(a, *next);
    else if (!(next->command->flags & CMD_BLIND) ||
             (a->shard->node->keyspaces.limited >> next->db & 1))
        for (int i = 0; i < next->key_count; i++) {
            const struct key key = call_key_needed(next, &next->keys[i].key);
            look(a, &key, &record);
        }
    return ++a->commands < LATER_MAX && a->looks < LOOKS_MAX;
}

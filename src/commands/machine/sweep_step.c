#include "machine/sweep_step.h"

#include "base/planted.h"
#include "base/status.h"
#include "call/deferred.h"
#include "machine/machine_private.h"
#include "types/draft_pool.h"

/* --- row access, standalone or in a group --- */

struct rows {
    struct shard *shard;
    struct group_apply *apply; /* NULL: standalone */
    uint64_t now_ms;
};

static struct key key_in(const struct shard *s, uint32_t keyspace, uint16_t partition,
                         struct slice bytes)
{
    return (struct key){
        .bytes = bytes,
        .hash = key_hash(s->node->hash_seed, keyspace, bytes),
        .keyspace = keyspace,
        .partition = partition,
    };
}

struct key sweep_node_key(const struct shard *s, const struct sweep_object *o, struct slice bytes)
{
    return key_in(s, o->incarnation + ROW_KEYSPACE_NODES, o->partition, bytes);
}

struct key sweep_owner_key(const struct shard *s, const struct sweep_object *o, struct slice bytes)
{
    return key_in(s, o->incarnation, o->partition, bytes);
}

static bool get_live(const struct rows *rows, const struct key *key, struct record *ret_record)
{
    int st = engine_look(rows->shard->engine, key, ret_record);
    CHECK(st != ST_COLD);
    return st == 0 && record_live(ret_record, rows->now_ms);
}

static void put(const struct rows *rows, const struct key *key, struct slice value)
{
    if (rows->apply != NULL)
        group_put(rows->apply, key, value, 0);
    else
        shard_put(rows->shard, key, value, 0);
}

static void erase(const struct rows *rows, const struct key *key)
{
    if (rows->apply != NULL)
        group_delete(rows->apply, key);
    else
        shard_delete(rows->shard, key);
}

static bool is_locked(const struct rows *rows, const struct key *key)
{
    uint8_t bytes[MACHINE_LOCK_NAME_BYTES];
    struct record row;
    if (rows->apply == NULL || PLANTED(sweep_ignores_lock))
        return false;
    const struct key lock = machine_lock_key(rows->apply->group, key, bytes);
    return get_live(rows, &lock, &row);
}

/* --- steps --- */

static bool is_mark(const struct sweep_step *step)
{
    return step->kind == SWEEP_MARK || step->kind == SWEEP_MARK_EXPIRED;
}

/* Whether the record may refer to the object. An undecodable head is assumed to. */
static bool may_name(const struct record *record, const struct sweep_object *o)
{
    struct head head;
    if (!record_typed(record) || PLANTED(sweep_takes_live))
        return false;
    return head_decode(record->value, &head) != 0 ||
           (!head.is_inline && memcmp(head.object, o->id, sizeof(o->id)) == 0);
}

bool sweep_is_garbage(const struct sweep_object *o, const struct nodes_owner *owner,
                      const struct record *head, uint64_t now_ms)
{
    bool recent = owner->written_ms > now_ms || now_ms - owner->written_ms < NODES_OPEN_MS;
    if (owner->state == NODES_OPEN && recent && !PLANTED(sweep_takes_open))
        return false;
    return head == NULL || !may_name(head, o);
}

static enum sweep_outcome mark(const struct rows *rows, const struct sweep_step *step,
                               const struct key *row, struct nodes_owner *owner)
{
    BUFFER_AUTO struct buffer value = {0};
    struct record head;
    if (owner->state == NODES_DEAD)
        return SWEEP_DONE;
    if (!slice_equal(owner->key, step->argument))
        return SWEEP_SPARED; /* the owner was renamed meanwhile */
    const struct key key = sweep_owner_key(rows->shard, &step->object, step->argument);
    if (is_locked(rows, &key))
        return SWEEP_LOCKED;
    bool live = get_live(rows, &key, &head);
    if (!sweep_is_garbage(&step->object, owner, live ? &head : NULL, rows->now_ms))
        return SWEEP_SPARED;
    owner->state = NODES_DEAD;
    nodes_owner_encode(&value, owner);
    /* Delete the expired key, or setting the clock back would revive it. */
    if (!live && step->kind == SWEEP_MARK_EXPIRED)
        erase(rows, &key);
    put(rows, row, buffer_slice(&value));
    return SWEEP_DONE;
}

static void erase_nodes(const struct rows *rows, const struct sweep_step *step)
{
    uint8_t bytes[NODES_KEY_BYTES];
    size_t count = step->argument.len / SWEEP_NUMBER_BYTES;
    struct draft_pool *pool = rows->shard->deferred != NULL ? deferred_pool(rows->shard) : NULL;
    for (size_t i = 0; i < count; i++) {
        uint64_t number = bytes_get_be64(step->argument.data + i * SWEEP_NUMBER_BYTES);
        const struct key key =
            sweep_node_key(rows->shard, &step->object, nodes_key(bytes, step->object.id, number));
        erase(rows, &key);
        draft_pool_forget(pool, bytes_get_u64(step->object.id) + number);
    }
    metrics_add(&rows->shard->node->metrics[rows->shard->id].sweep_nodes, count);
}

static enum sweep_outcome run(const struct rows *rows, const struct sweep_step *step)
{
    uint8_t bytes[NODES_OWNER_KEY_BYTES];
    const struct key row =
        sweep_node_key(rows->shard, &step->object, nodes_owner_key(bytes, step->object.id));
    struct record record;
    struct nodes_owner owner;
    if (!get_live(rows, &row, &record) || nodes_owner_decode(record.value, &owner) != 0)
        return SWEEP_SPARED;
    if (is_mark(step))
        return mark(rows, step, &row, &owner);
    if (owner.state != NODES_DEAD)
        return SWEEP_SPARED;
    erase_nodes(rows, step);
    if (step->kind == SWEEP_LAST_NODES || PLANTED(sweep_row_first)) {
        erase(rows, &row);
        metrics_add(&rows->shard->node->metrics[rows->shard->id].sweep_objects, 1);
    }
    return SWEEP_DONE;
}

enum sweep_outcome sweep_step_run(struct shard *s, const struct sweep_step *step)
{
    shard_atomic_begin(s);
    enum sweep_outcome outcome = run(&(struct rows){.shard = s, .now_ms = s->now_ms}, step);
    shard_atomic_end(s);
    return outcome;
}

/* --- in a group's log --- */

void sweep_step_encode(struct buffer *out, const struct sweep_step *step)
{
    const struct machine_head head = {
        .op = MACHINE_SWEEP,
        .version = 2,
        .value_bytes_max = MACHINE_VALUE_BYTES,
        .bulk_bytes_max = MACHINE_BULK_BYTES,
    };
    machine_write_head(out, &head);
    buffer_append_u8(out, (uint8_t)step->kind);
    buffer_append_u32(out, step->object.incarnation);
    buffer_append(out, step->object.id, sizeof(step->object.id));
    buffer_append_u32(out, (uint32_t)step->argument.len);
    buffer_append_slice(out, step->argument);
}

static bool decode(const struct group_apply *apply, const struct machine_opened *o,
                   struct sweep_step *step)
{
    struct reader r = o->rest;
    step->kind = reader_u8(&r);
    step->object.incarnation = reader_u32(&r);
    step->object.partition = (uint16_t)group_id(apply->group);
    struct slice id = reader_take(&r, sizeof(step->object.id));
    step->argument = reader_bytes(&r);
    if (r.failed || r.left.len != 0 || step->object.incarnation >= ROW_KEYSPACE_IDS)
        return false;
    memcpy(step->object.id, id.data, id.len);
    if (is_mark(step))
        return step->argument.len <= KEY_BYTES_MAX;
    return (step->kind == SWEEP_NODES || step->kind == SWEEP_LAST_NODES) &&
           step->argument.len % SWEEP_NUMBER_BYTES == 0 &&
           step->argument.len / SWEEP_NUMBER_BYTES <= SWEEP_STEP_NODES;
}

/* Nodes are deleted without being read. */
void sweep_step_prepare(struct shard *s, struct group_apply *apply, const struct machine_opened *o)
{
    uint8_t row_bytes[NODES_OWNER_KEY_BYTES], lock_bytes[MACHINE_LOCK_NAME_BYTES];
    struct sweep_step step;
    if (!decode(apply, o, &step))
        return;
    const struct key row =
        sweep_node_key(s, &step.object, nodes_owner_key(row_bytes, step.object.id));
    group_need(apply, &row);
    if (!is_mark(&step))
        return;
    const struct key key = sweep_owner_key(s, &step.object, step.argument);
    const struct key lock = machine_lock_key(apply->group, &key, lock_bytes);
    group_need(apply, &key);
    group_need(apply, &lock);
}

void sweep_step_apply(struct shard *s, struct group_apply *apply, const struct machine_opened *o,
                      struct buffer *out)
{
    struct sweep_step step;
    if (!decode(apply, o, &step)) {
        machine_result_bad(out);
        return;
    }
    const struct rows rows = {.shard = s, .apply = apply, .now_ms = apply->now_ms};
    buffer_append_u8(out, MACHINE_DONE);
    buffer_append_u8(out, (uint8_t)run(&rows, &step));
}

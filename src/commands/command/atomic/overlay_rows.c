#include "command/atomic/overlay_rows.h"

#include <stdio.h>

#include "call/call_collection.h"
#include "call/call_edit.h"
#include "call/field_due.h"
#include "call/history_notes.h"
#include "call/limits.h"
#include "command/admit_size.h"
#include "command/session_state.h"
#include "ring/slot.h"
#include "store/cold_keys.h"

static struct overlay_rows *rows_of(struct call *c)
{
    return container_of(c->place, struct overlay_rows, place);
}

/* The string below a patch. It was read in this turn, so it is absent only for a run that stops. */
static struct record base_of(struct overlay_rows *rows, const struct key *key)
{
    struct record base;
    if (rows->below->read(rows, key, &base) == 0)
        return base;
    CHECK(rows->missed);
    return (struct record){0};
}

/* --- what handlers call --- */

static int place_read(struct call *c, const struct key *key, struct record *ret_record)
{
    struct overlay_rows *rows = rows_of(c);
    struct record record;
    if (unlikely(rows->place.odd))
        return ST_COLD; /* the handler returns without having written */
    if (!overlay_get(rows->overlay, key, &record) && rows->below->read(rows, key, &record) != 0)
        return ST_NOTFOUND;
    if (!record_live(&record, c->now_ms))
        return ST_NOTFOUND;
    if (unlikely(record_is_header(&record)) && !key->header_only && !c->reads_parts) {
        const struct record base = base_of(rows, key);
        if (base.value.len == 0)
            return ST_NOTFOUND;
        record.value = overlay_patch_whole(rows->overlay, key, base.value);
    }
    *ret_record = record;
    return 0;
}

static void place_read_part(struct call *c, const struct key *key, uint64_t offset, size_t len,
                            uint8_t *to)
{
    struct overlay_rows *rows = rows_of(c);
    overlay_patch_read(rows->overlay, key, base_of(rows, key).value, offset, len, to);
}

static int place_read_node(struct call *c, const struct key *key, struct record *ret_record)
{
    struct overlay_rows *rows = rows_of(c);
    struct record record;
    if (!overlay_get(rows->overlay, key, &record) &&
        rows->below->read_node(rows, key, &record) != 0)
        return rows->missed ? ST_COLD : ST_NOTFOUND;
    if (record.flags & RECORD_TOMBSTONE)
        return ST_NOTFOUND;
    *ret_record = record;
    return 0;
}

static bool place_buffers(struct call *c, const struct key *key)
{
    struct record record;
    return overlay_get(rows_of(c)->overlay, key, &record);
}

static void weigh(struct call *c, const struct key *key, const struct record *after)
{
    struct reserve_weight *weight = &rows_of(c)->weight;
    struct record before;
    if (unlikely(c->node->keyspaces.limited != 0))
        admit_size_weigh(rows_of(c), c, key, after);
    if (likely(!weight->measures))
        return;
    const struct key header = key_for_header(key);
    if (key->keyspace < ROW_KEYSPACE_NODES)
        reserve_weigh(weight, c->command, key,
                      place_read(c, &header, &before) == 0 ? &before : NULL, after);
    else if (!(c->command->flags & CMD_NODES))
        weight->measures = false; /* a user's key with a keyspace id in the tree nodes' range */
}

static void place_delete(struct call *c, const struct key *key)
{
    weigh(c, key, NULL);
    overlay_put(rows_of(c)->overlay, key, &(struct record){.flags = RECORD_TOMBSTONE});
}

/* Of a head, or of a row among the tree nodes. */
static bool has_field_ttls(const struct key *key, const struct record *record)
{
    return (record_typed(record) ? head_due_ms(record->value) : field_due_ms(key->bytes)) != 0;
}

static void place_put(struct call *c, const struct key *key, const struct record *record)
{
    struct overlay_rows *rows = rows_of(c);
    if (record_typed(record) ||
        (c->key_count > 0 && key->keyspace == c->keys[0].key.keyspace + ROW_KEYSPACE_NODES)) {
        rows->typed = true;
        rows->field_ttls |= has_field_ttls(key, record);
    }
    if (!record_live(record, c->now_ms)) {
        place_delete(c, key);
        return;
    }
    rows->weight.most = reserve_most(rows->weight.most, reserve_need_of(c->command));
    weigh(c, key, record);
    overlay_put(rows->overlay, key, record);
}

static void place_edit(struct call *c, const struct key *key, const struct record *present,
                       const struct edit *edit)
{
    struct overlay_rows *rows = rows_of(c);
    struct record base = *present, after = *present;
    if (record_is_header(present))
        base.value = base_of(rows, key).value;
    if (base.value.len == 0)
        return;
    after.value = slice_make(NULL, edit_length(edit, present->value.len));
    rows->weight.most = reserve_most(rows->weight.most, reserve_need_of(c->command));
    weigh(c, key, &after);
    if (rows->patches && overlay_patch(rows->overlay, key, &base, edit)) {
        rows->patched_bytes += key->bytes.len + after.value.len;
        return;
    }
    if (record_is_header(present))
        base.value = overlay_patch_whole(rows->overlay, key, base.value);
    overlay_edit(rows->overlay, key, &base, edit);
}

/* Builds the target key of COPY and MOVE. */
static struct key place_key(struct call *c, unsigned db, struct slice bytes)
{
    struct overlay_rows *rows = rows_of(c);
    struct key key;
    if (rows->below->key(rows, db, bytes, &key) != NULL) {
        rows->place.odd = true;
        return (struct key){.bytes = bytes};
    }
    rows->below->reach(rows, db, &key);
    return key;
}

void overlay_rows_refuse(struct overlay_rows *rows, enum refusal_kind kind, struct slice text)
{
    if (overlay_rows_refused(rows) || (rows->missed && kind != REFUSAL_TIME))
        return;
    rows->refusal.kind = kind;
    snprintf(rows->refusal.text, sizeof(rows->refusal.text), "%.*s", (int)text.len,
             (const char *)text.data);
    rows->place.counts_errors = false; /* the client gets the error of the whole request */
}

static void place_refuse(struct call *c, enum refusal_kind kind, const char *text)
{
    overlay_rows_refuse(rows_of(c), kind, slice_str(text));
}

const struct call_place_ops overlay_place_ops = {
    .read = place_read,
    .read_node = place_read_node,
    .buffers = place_buffers,
    .put = place_put,
    .delete = place_delete,
    .edit = place_edit,
    .read_part = place_read_part,
    .key = place_key,
    .refuse = place_refuse,
};

/* --- on a standalone node --- */

static bool shard_reach(struct overlay_rows *rows, unsigned shard)
{
    struct call *c = rows->outer;
    if (likely(shard == c->shard->id) || call_holds(c, shard))
        return true;
    rows->found |= !(c->shards_wanted >> shard & 1);
    rows->missed = true;
    c->shards_wanted |= UINT64_C(1) << shard;
    return false;
}

static void alone_reach(struct overlay_rows *rows, unsigned db, const struct key *key)
{
    struct call *c = rows->outer;
    if (shard_reach(rows, node_shard_index(c->node, key->partition)) &&
        history_resident_needed(c->node) && !history_resident(c, key)) {
        rows->missed = true;
        rows->found |= c->found_more;
    }
}

static int alone_read(struct overlay_rows *rows, const struct key *key, struct record *ret_record)
{
    struct call *c = rows->outer;
    unsigned shard = node_shard_index(c->node, key->partition);
    if (!shard_reach(rows, shard))
        return ST_NOTFOUND;
    int st = engine_get(node_shard(c->node, shard)->engine, key, ret_record);
    if (unlikely(st == ST_COLD)) {
        rows->missed = true;
        rows->found |= cold_keys_add(c->cold, key);
        return ST_NOTFOUND;
    }
    uint64_t gate = shard_gate(c->shard, key->partition);
    if (gate > c->gate)
        c->gate = gate;
    return st;
}

static int alone_read_node(struct overlay_rows *rows, const struct key *key,
                           struct record *ret_record)
{
    struct call *c = rows->outer;
    unsigned shard = node_shard_index(c->node, key->partition);
    if (!shard_reach(rows, shard))
        return ST_COLD;
    unsigned none = 0;
    int st = call_node_look(node_shard(c->node, shard)->engine, key,
                            cold_keys_rereads(c->cold, key) ? &none : &rows->place.tier_reads,
                            ret_record);
    if (unlikely(st == ST_COLD)) {
        rows->missed = true;
        rows->found |= cold_keys_add(c->cold, key);
    }
    return st;
}

static const char *alone_key(struct overlay_rows *rows, unsigned db, struct slice bytes,
                             struct key *ret_key)
{
    const struct node *node = rows->outer->node;
    *ret_key = likely(rows->ids == NULL) ? node_key(node, db, bytes)
                                         : key_make_in(bytes, rows->ids[db], rows->homes[db],
                                                       node->partitions, node->hash_seed);
    return NULL;
}

static const struct overlay_below alone = {.read = alone_read,
                                           .read_node = alone_read_node,
                                           .reach = alone_reach,
                                           .key = alone_key,
                                           .read_listed = alone_read};

void overlay_rows_init(struct overlay_rows *rows, struct call *outer, struct overlay *overlay,
                       const uint32_t *ids, struct buffer *scratch)
{
    const struct settings *settings = call_settings(outer);
    struct prng *random = call_script_random(outer);
    *rows = (struct overlay_rows){
        .place = {.ops = &overlay_place_ops,
                  .value_bytes_max = (uint64_t)settings->value_bytes_max,
                  .bulk_bytes_max = (uint64_t)settings->proto_max_bulk_len,
                  .scratch = scratch,
                  .random = random,
                  .ahead = &rows->ahead},
        .ahead = {.bytes = &outer->script->ahead_bytes,
                  .bytes_max = engine_ahead_bytes_max(outer->shard->engine)},
        .below = &alone,
        .overlay = overlay,
        .outer = outer,
        .seed = outer->script->seed,
        .ids = ids,
        .patches = true,
        /* The scripts of an EXEC are weighed in its rehearsal. */
        .weight.measures = !outer->in_exec && reserve_is_near(outer),
    };
}

void overlay_rows_reach_all(struct overlay_rows *rows, bool sessions)
{
    struct session *s = rows->outer->session;
    if (sessions && s != NULL) {
        s->wants_node = true;
        rows->outer->held &= ~s->shard->loans; /* a borrowed shard still runs its sessions */
    }
    for (unsigned i = 0; i < rows->outer->node->shards; i++)
        shard_reach(rows, i);
}

int overlay_rows_again(struct overlay_rows *rows)
{
    struct call *c = rows->outer;
    c->found_more = rows->found;
    return c->status = c->shards_wanted != 0 ? ST_AGAIN : ST_COLD;
}

static struct call_string string_below(struct overlay_rows *rows, const struct key *key)
{
    const struct record base = base_of(rows, key);
    CHECK(base.value.len > 0);
    return (struct call_string){.key = key, .found = true, .len = base.value.len, .record = base};
}

static uint64_t patch_room(struct overlay_rows *rows, const struct key *key)
{
    BUFFER_AUTO struct buffer memory = {0};
    const struct call_string string = string_below(rows, key);
    const struct edit edit = overlay_patch_edit(rows->overlay, key, &memory);
    return call_string_room(rows->outer, &string, &edit);
}

uint64_t overlay_rows_bytes(struct overlay_rows *rows)
{
    struct record record;
    struct key key;
    uint64_t bytes = 0, saved = 0;
    for (size_t at = 0; overlay_next(rows->overlay, &at, &key, &record);) {
        bytes += key.bytes.len + record.value.len + SHARD_WRITE_BYTES;
        if (unlikely(record_is_header(&record)))
            saved += record.value.len - patch_room(rows, &key);
    }
    return saved > 0 && bytes <= call_write_bytes_max(rows->outer->node) ? bytes - saved : bytes;
}

static void settle_patch(struct overlay_rows *rows, const struct key *key)
{
    BUFFER_AUTO struct buffer memory = {0};
    const struct call_string string = string_below(rows, key);
    const struct edit edit = overlay_patch_edit(rows->overlay, key, &memory);
    call_string_edit(rows->outer, &string, &edit, EVENT_NONE);
}

void overlay_rows_settle(struct overlay_rows *rows)
{
    struct call *c = rows->outer;
    struct notices *notices = c->notices;
    struct record record;
    struct key key;
    c->notices = NULL; /* the commands have already emitted their events */
    /* Writing a head upgrades the directory, but a tree that was created and deleted leaves only
     * nodes. */
    if (unlikely(rows->typed))
        shard_upgrade_directory(c->shard);
    if (unlikely(rows->field_ttls))
        shard_upgrade_for_field_ttls(c->shard);
    shard_atomic_begin(c->shard);
    for (size_t at = 0; overlay_next(rows->overlay, &at, &key, &record);) {
        if (record.flags & RECORD_TOMBSTONE)
            call_delete(c, &key, EVENT_NONE);
        else if (unlikely(record_is_header(&record)))
            settle_patch(rows, &key);
        else
            call_write(c, &key, &record, EVENT_NONE);
    }
    shard_atomic_end(c->shard);
    c->notices = notices;
}

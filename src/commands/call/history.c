#include "call/history.h"

#include "base/codec.h"
#include "base/map.h"
#include "base/planted.h"
#include "base/reader.h"
#include "base/status.h"
#include "cluster/view/cluster_view.h"
#include "group/group.h"
#include "node/node.h"

#define PREFIX_BYTES     3
#define HEAD_BYTES       49
#define EVENT_HEAD_BYTES 38
#define ROW_BYTES        48 /* approximate overhead of a row in the cold tier */

struct history history_of(const struct shard *s, unsigned db)
{
    const struct node_keyspaces *map = &s->node->keyspaces;
    if (!cluster_view_clustered(s->view))
        return (struct history){db < NODE_DBS ? CLUSTER_KEYSPACE_ZERO + db : map->born[db],
                                map->history[db], map->history_seconds[db]};
    const struct cluster_keyspace *k = s->view->state != NULL ? cluster_view_db(s->view, db) : NULL;
    return k != NULL ? (struct history){k->id, k->history, k->history_seconds}
                     : (struct history){0};
}

/* --- row keys --- */

static struct key key_of(const struct shard *s, uint32_t keyspace, uint16_t place,
                         struct slice bytes)
{
    return (struct key){.bytes = bytes,
                        .hash = key_hash(s->node->hash_seed, keyspace, bytes),
                        .keyspace = keyspace,
                        .partition = place};
}

static struct slice name_of(uint8_t kind, uint16_t place, uint64_t number,
                            uint8_t name[HISTORY_NAME_BYTES])
{
    name[0] = kind;
    bytes_put_be16(name + 1, place);
    bytes_put_be64(name + PREFIX_BYTES, number);
    return slice_make(name, PREFIX_BYTES + 8);
}

struct key history_head_key(const struct shard *s, uint32_t id, uint16_t place,
                            uint8_t name[HISTORY_NAME_BYTES])
{
    name_of('H', place, 0, name);
    return key_of(s, id + ROW_KEYSPACE_NODES, place, slice_make(name, PREFIX_BYTES));
}

struct key history_event_key(const struct shard *s, uint32_t id, uint16_t place, uint64_t number,
                             uint8_t name[HISTORY_NAME_BYTES])
{
    return key_of(s, id + ROW_KEYSPACE_NODES, place, name_of('E', place, number, name));
}

struct slice history_due_from(uint16_t place, uint64_t ms, uint8_t name[HISTORY_NAME_BYTES])
{
    return name_of('D', place, ms, name);
}

struct key history_due_key(const struct shard *s, uint32_t id, const struct key *key,
                           uint64_t expire_ms, uint8_t name[HISTORY_NAME_BYTES])
{
    size_t at = history_due_from(key->partition, expire_ms, name).len;
    bytes_put_u64(name + at, hash_bytes(key->keyspace, key->bytes.data, key->bytes.len));
    return key_of(s, id + ROW_KEYSPACE_NODES, key->partition, slice_make(name, HISTORY_NAME_BYTES));
}

uint64_t history_event_number(struct slice name)
{
    bool event = name.len == PREFIX_BYTES + 8 && name.data[0] == 'E';
    return event ? bytes_get_be64(name.data + PREFIX_BYTES) : UINT64_MAX;
}

/* --- values --- */

bool history_head_decode(struct slice value, struct history_head *ret_head)
{
    struct reader r = {.left = value};
    if (value.len != HEAD_BYTES)
        return false;
    ret_head->next = reader_u64(&r);
    ret_head->crc = reader_u32(&r);
    ret_head->incarnation = reader_u32(&r);
    ret_head->start_ms = reader_u64(&r);
    ret_head->last_ms = reader_u64(&r);
    ret_head->bytes = reader_u64(&r);
    ret_head->bytes_before = reader_u64(&r);
    ret_head->has_due = reader_u8(&r) != 0;
    return true;
}

bool history_event_decode(struct slice value, struct history_event *ret_event)
{
    struct reader r = {.left = value};
    struct history_event e = {.crc_before = reader_u32(&r)};
    e.incarnation_before = reader_u32(&r);
    e.incarnation = reader_u32(&r);
    e.kind = reader_u8(&r);
    e.is_new = reader_u8(&r) != 0;
    e.position = reader_u32(&r);
    e.time_ms = reader_u64(&r);
    e.expire_ms = reader_u64(&r);
    e.key = reader_bytes(&r);
    e.value = r.left;
    if (r.failed || e.kind < HISTORY_SET || e.kind > HISTORY_EXPIRED)
        return false;
    *ret_event = e;
    return true;
}

static void event_encode(struct buffer *out, const struct history_event *e)
{
    buffer_reserve(out, EVENT_HEAD_BYTES + e->key.len + e->value.len);
    buffer_append_u32(out, e->crc_before);
    buffer_append_u32(out, e->incarnation_before);
    buffer_append_u32(out, e->incarnation);
    buffer_append_u8(out, (uint8_t)e->kind);
    buffer_append_u8(out, e->is_new);
    buffer_append_u32(out, e->position);
    buffer_append_u64(out, e->time_ms);
    buffer_append_u64(out, e->expire_ms);
    buffer_append_sized(out, e->key);
    buffer_append_slice(out, e->value);
}

bool history_due_decode(const struct shard *s, uint16_t place, struct slice name,
                        struct slice value, struct history_due *ret_due)
{
    uint32_t incarnation;
    if (name.len != HISTORY_NAME_BYTES || name.data[0] != 'D' || !take_u32(&value, &incarnation) ||
        incarnation >= ROW_KEYSPACE_IDS || value.len > KEY_BYTES_MAX)
        return false;
    ret_due->key = key_of(s, incarnation, place, value);
    ret_due->expire_ms = bytes_get_be64(name.data + PREFIX_BYTES);
    return true;
}

/* --- size --- */

/* Rows outlive the retention a little, so that a reader can begin at the oldest event. */
static uint64_t keep_ms(const struct history *h)
{
    return h->seconds * UINT64_C(1100) + 1000;
}

/* Time is divided into periods of keep_ms(). Rolls the head's two byte counts forward to the period
 * that contains now_ms. */
static void periods_follow(const struct history *h, struct history_head *head, uint64_t now_ms)
{
    uint64_t passed = now_ms / keep_ms(h) - head->last_ms / keep_ms(h);
    if (now_ms <= head->last_ms || passed == 0)
        return;
    head->bytes_before = passed == 1 ? head->bytes : 0;
    head->bytes = 0;
}

uint64_t history_bytes(const struct history *h, const struct history_head *head, uint64_t now_ms)
{
    struct history_head now = *head;
    if (now_ms >= head->last_ms + keep_ms(h))
        return 0;
    periods_follow(h, &now, now_ms);
    double left = 1 - (double)(now_ms % keep_ms(h)) / (double)keep_ms(h);
    return now.bytes + (uint64_t)((double)now.bytes_before * left);
}

/* --- rows --- */

static uint64_t now_ms_of(const struct history_writer *w)
{
    return w->apply != NULL ? w->apply->now_ms : w->shard->now_ms;
}

static struct engine *engine_of(const struct history_writer *w, uint16_t place)
{
    return node_shard(w->shard->node, node_shard_index(w->shard->node, place))->engine;
}

int history_get(const struct history_writer *w, const struct key *key, struct record *ret_record)
{
    if (w->apply != NULL)
        return group_get(w->apply, key, ret_record);
    int st = engine_load(engine_of(w, key->partition), key, ret_record);
    return st == 0 && !record_live(ret_record, now_ms_of(w)) ? ST_NOTFOUND : st;
}

static void row_put(const struct history_writer *w, const struct key *key, struct slice value,
                    uint64_t expire_ms)
{
    if (w->apply != NULL)
        group_put(w->apply, key, value, expire_ms);
    else
        shard_put(w->shard, key, value, expire_ms);
}

static void row_delete(const struct history_writer *w, const struct key *key)
{
    if (w->apply != NULL)
        group_delete(w->apply, key);
    else
        shard_delete(w->shard, key);
}

static struct history_head head_make(const struct history_writer *w, uint32_t incarnation)
{
    uint8_t seed[8];
    bytes_put_u64(seed, now_ms_of(w));
    return (struct history_head){.crc = crc32c(incarnation, seed, sizeof(seed)),
                                 .incarnation = incarnation,
                                 .start_ms = now_ms_of(w),
                                 .last_ms = now_ms_of(w)};
}

/* If the head is missing, the history restarts, and all existing cursors become invalid. */
static struct history_head head_get(const struct history_writer *w, const struct history *h,
                                    uint16_t place, uint32_t incarnation)
{
    uint8_t name[HISTORY_NAME_BYTES];
    struct key key = history_head_key(w->shard, h->id, place, name);
    struct history_head head;
    struct record row;
    bool found = history_get(w, &key, &row) == 0 && history_head_decode(row.value, &head);
    return found ? head : head_make(w, incarnation);
}

static void head_put(const struct history_writer *w, const struct history *h, uint16_t place,
                     const struct history_head *head)
{
    uint8_t name[HISTORY_NAME_BYTES], value[HEAD_BYTES];
    struct key key = history_head_key(w->shard, h->id, place, name);
    bytes_put_u64(value, head->next);
    bytes_put_u32(value + 8, head->crc);
    bytes_put_u32(value + 12, head->incarnation);
    bytes_put_u64(value + 16, head->start_ms);
    bytes_put_u64(value + 24, head->last_ms);
    bytes_put_u64(value + 32, head->bytes);
    bytes_put_u64(value + 40, head->bytes_before);
    value[48] = head->has_due;
    row_put(w, &key, slice_make(value, sizeof(value)), 0);
}

/* --- writing --- */

struct history_writer history_writer(struct shard *s, struct group_apply *apply)
{
    return (struct history_writer){.shard = s, .apply = apply, .values_left = HISTORY_VALUES_BYTES};
}

void history_writer_end(struct history_writer *w)
{
    map64_free(w->firsts);
    *w = history_writer(w->shard, w->apply);
}

/* The number of the command's first event in that partition; `next` if there is none yet. */
static uint64_t first_of(struct history_writer *w, uint32_t id, uint16_t place, uint64_t next)
{
    uint64_t name = (uint64_t)id << 16 | place;
    if (w->name == name)
        return w->first;
    uintptr_t known = 0; /* the event number plus one, since the map cannot store NULL */
    if (w->name != 0) {
        w->firsts = w->firsts != NULL ? w->firsts : map64_create(w->shard->node->hash_seed);
        /* NOLINTNEXTLINE(performance-no-int-to-ptr): never followed */
        map64_put(w->firsts, w->name, (void *)(uintptr_t)(w->first + 1));
        known = (uintptr_t)map64_get(w->firsts, name);
    }
    w->name = name;
    w->first = known != 0 ? known - 1 : next;
    return w->first;
}

static uint64_t time_of_next(const struct history_writer *w, const struct history_head *head)
{
    return now_ms_of(w) > head->last_ms ? now_ms_of(w) : head->last_ms;
}

/* The caller has set the event's kind, is_new, expiry and value. */
static void event_put(struct history_writer *w, const struct history *h, const struct key *key,
                      struct history_event e)
{
    BUFFER_AUTO struct buffer value = {0};
    uint8_t name[HISTORY_NAME_BYTES];
    struct history_head head = head_get(w, h, key->partition, key->keyspace);
    struct key row = history_event_key(w->shard, h->id, key->partition, head.next, name);
    if (key->keyspace < head.incarnation)
        return; /* the key's incarnation was flushed before the history began */
    e.crc_before = head.crc;
    e.incarnation_before = head.incarnation;
    e.incarnation = key->keyspace;
    e.position = (uint32_t)(head.next - first_of(w, h->id, key->partition, head.next));
    e.time_ms = time_of_next(w, &head);
    e.key = key->bytes;
    event_encode(&value, &e);
    row_put(w, &row, buffer_slice(&value), e.time_ms + keep_ms(h));
    periods_follow(h, &head, e.time_ms);
    head.next++;
    head.crc = crc32c(head.crc, value.data, value.len);
    head.incarnation = e.incarnation;
    head.last_ms = e.time_ms;
    head.bytes += value.len + ROW_BYTES;
    head.has_due |= e.expire_ms != 0;
    head_put(w, h, key->partition, &head);
    /* Prefetch the next event's index slot. Each event is a new row, and would miss the CPU
     * cache. */
    row = history_event_key(w->shard, h->id, key->partition, head.next, name);
    engine_prefetch(engine_of(w, key->partition), row.hash);
    metrics_add(&w->shard->node->metrics[w->shard->id].history_events, 1);
}

void history_start(struct history_writer *w, const struct history *h, uint16_t place,
                   uint32_t incarnation)
{
    const struct history_head head = head_make(w, incarnation);
    head_put(w, h, place, &head);
}

/* Stores the head with a new start time, so that readers can only begin after the last event. */
static void head_put_restarted(const struct history_writer *w, const struct history *h,
                               uint16_t place, struct history_head *head)
{
    head->bytes = history_bytes(h, head, now_ms_of(w));
    head->bytes_before = 0;
    head->start_ms = head->last_ms = time_of_next(w, head) + 1;
    head_put(w, h, place, head);
}

void history_lengthen(struct history_writer *w, const struct history *h, uint16_t place)
{
    struct history_head head = head_get(w, h, place, 0);
    head_put_restarted(w, h, place, &head);
}

static void due_follow(struct history_writer *w, const struct history *h,
                       const struct history_change *c, uint64_t expire_ms)
{
    BUFFER_AUTO struct buffer value = {0};
    uint8_t name[HISTORY_NAME_BYTES];
    if (c->existed && c->old_expire_ms != 0 && c->old_expire_ms != expire_ms &&
        !PLANTED(history_due_kept)) {
        struct key old = history_due_key(w->shard, h->id, &c->key, c->old_expire_ms, name);
        row_delete(w, &old);
    }
    if (expire_ms == 0)
        return;
    struct key due = history_due_key(w->shard, h->id, &c->key, expire_ms, name);
    struct node_part *part = &w->shard->node->parts[c->key.partition];
    buffer_append_u32(&value, c->key.keyspace);
    buffer_append_slice(&value, c->key.bytes);
    row_put(w, &due, buffer_slice(&value), 0);
    part->due_ms = expire_ms < part->due_ms ? expire_ms : part->due_ms;
}

void history_change_add(struct history_writer *w, const struct history *h,
                        const struct history_change *c)
{
    struct history_event e = {.kind = HISTORY_DEL};
    if (!(c->record.flags & RECORD_TOMBSTONE)) {
        bool whole = !record_typed(&c->record) && c->record.value.len <= w->values_left;
        e = (struct history_event){.kind = whole ? HISTORY_SET : HISTORY_CHANGED,
                                   .is_new = !c->existed,
                                   .expire_ms = record_expiry(&c->record),
                                   .value = whole ? c->record.value : slice_make(NULL, 0)};
        w->values_left -= e.value.len;
    } else if (!c->existed) {
        return;
    }
    event_put(w, h, &c->key, e);
    due_follow(w, h, c, e.expire_ms);
}

void history_break(struct history_writer *w, const struct history *h, const struct key *key)
{
    struct history_head head = head_get(w, h, key->partition, key->keyspace);
    if (first_of(w, h->id, key->partition, head.next) != head.next)
        return; /* this command has already written a gap in this partition */
    uint8_t name[HISTORY_NAME_BYTES];
    struct key row = history_event_key(w->shard, h->id, key->partition, head.next++, name);
    row_put(w, &row, slice_str(""), time_of_next(w, &head) + keep_ms(h));
    head_put_restarted(w, h, key->partition, &head);
}

void history_expire(struct history_writer *w, const struct history *h,
                    const struct history_due *due, bool silent)
{
    uint8_t name[HISTORY_NAME_BYTES];
    struct key key = history_due_key(w->shard, h->id, &due->key, due->expire_ms, name);
    struct record row;
    if (due->expire_ms > now_ms_of(w) || history_get(w, &key, &row) != 0)
        return;
    row_delete(w, &key);
    if (silent || history_get(w, &due->key, &row) != ST_NOTFOUND)
        return;
    event_put(w, h, &due->key,
              (struct history_event){.kind = HISTORY_EXPIRED, .expire_ms = due->expire_ms});
    history_writer_end(w); /* each expiry counts as a separate command */
}

#include "route/wait_bytes.h"

#include "base/mem.h"
#include "call/history.h"
#include "command/blocking/blocking.h"
#include "machine/machine_item.h"

void wait_bytes_write(struct buffer *out, const struct machine_spaces *spaces, unsigned db,
                      const struct wait *w, struct wait_terms terms)
{
    struct machine_head head = {
        .op = MACHINE_WAIT,
        .version = 2,
        .value_bytes_max = MACHINE_VALUE_BYTES,
        .bulk_bytes_max = MACHINE_BULK_BYTES,
        .dbs = UINT64_C(1) << db,
        .spaces = spaces,
        .conditions = w->count,
    };
    machine_write_head(out, &head);
    for (const struct wait_row *row = w->rows; row < w->rows + w->count; row++) {
        struct machine_condition condition = {
            .db = db, .key = row->key.bytes, .counter = row->after.ms, .stamp = row->after.seq};
        machine_write_condition(out, &condition);
    }
    buffer_append_u8(out, (uint8_t)w->kind);
    buffer_append_u64(out, w->since_us);
    buffer_append_u64(out, terms.client);
    buffer_append_u32(out, terms.limit_ms);
    buffer_append_u32(out, (uint32_t)w->group.len);
    buffer_append_slice(out, w->group);
}

struct wait *wait_bytes_open(const struct machine *m, const struct group *g, struct slice bytes,
                             struct wait_terms *ret_terms)
{
    struct machine_opened o;
    if (!machine_bytes_open(bytes, &o) || o.op != MACHINE_WAIT || o.commands != 0 ||
        o.conditions == 0 || o.conditions > BLOCKING_KEYS_MAX)
        return NULL;
    MEM_AUTO struct wait_row *rows = mem_zalloc(o.conditions * sizeof(*rows));
    struct reader r = o.rest;
    uint8_t head[HISTORY_NAME_BYTES];
    bool keys = true;
    for (unsigned i = 0; i < o.conditions; i++) {
        struct machine_condition condition;
        if (!machine_next_condition(&r, &condition))
            return NULL;
        keys = keys && machine_key_in(m, g, &o, condition.db, condition.key, &rows[i].key);
        rows[i].after = (struct stream_id){condition.counter, condition.stamp};
    }
    uint8_t kind = reader_u8(&r);
    uint64_t since_us = reader_u64(&r);
    struct wait_terms terms = {.client = reader_u64(&r)};
    terms.limit_ms = reader_u32(&r);
    struct slice group = reader_bytes(&r);
    if (kind == WAIT_FOR_EVENTS) {
        keys = o.conditions == 1 && rows[0].after.ms < ROW_KEYSPACE_IDS;
        rows[0].key =
            history_head_key(m->shard, (uint32_t)rows[0].after.ms, (uint16_t)group_id(g), head);
    }
    if (r.failed || r.left.len != 0 || !keys || kind < WAIT_FOR_LIST || kind > WAIT_FOR_ETCD)
        return NULL;
    *ret_terms = terms;
    return wait_create(kind, group, since_us, rows, o.conditions);
}

void wait_bytes_write_news(struct buffer *out, const struct wait *w)
{
    for (unsigned i = 0; i < w->count; i++)
        buffer_append_u8(out, (uint8_t)w->rows[i].news);
}

bool wait_bytes_take_news(struct slice result, struct wait *w)
{
    if (result.len != w->count)
        return false;
    for (unsigned i = 0; i < w->count; i++) {
        if (result.data[i] > WAIT_NO_GROUP)
            return false;
        w->rows[i].news = result.data[i];
    }
    return true;
}

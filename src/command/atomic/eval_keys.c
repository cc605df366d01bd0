/* KEYS and SCAN in scripts on a standalone node. Merges a key list (key_lists.h) with the script's
 * own writes. */
#include "call/key_lists.h"
#include "command/atomic/eval.h"
#include "command/atomic/overlay_rows.h"
#include "script/script.h"

struct names { /* the matching names, encoded as RESP */
    struct buffer *out;
    uint64_t count;
    int type; /* the type to match; -1: any */
};

static void add(struct names *n, struct slice name, uint8_t type)
{
    if (n->type >= 0 && n->type != type)
        return;
    buffer_printf(n->out, "$%zu\r\n", name.len);
    buffer_append_slice(n->out, name);
    buffer_append_str(n->out, "\r\n");
    n->count++;
}

/* Names that the script has written to are left to add_written(). */
static void add_found(struct call *c, struct overlay_rows *rows, const struct key_list *list,
                      struct names *n)
{
    struct key_list_place at = {0};
    struct key_list_row row;
    struct record record;
    bool wrote = overlay_puts(rows->overlay) > 0;
    while (n->out->len <= SCRIPT_REPLY_BYTES_MAX && key_list_next(list, &at, &row)) {
        bool live = row.expire_ms == 0 || row.expire_ms > c->now_ms;
        if (wrote || row.written) {
            struct key key = node_key(c->node, c->db, row.name);
            if (overlay_get(rows->overlay, &key, &record))
                continue;
            if (row.written)
                live =
                    rows->below->read(rows, &key, &record) == 0 && record_live(&record, c->now_ms);
        }
        if (live)
            add(n, row.name, row.written ? record_type(&record) : row.type);
    }
}

static void add_written(struct call *c, struct overlay_rows *rows, const struct key_list *list,
                        struct names *n)
{
    struct record record;
    struct key key;
    for (size_t at = 0; overlay_next(rows->overlay, &at, &key, &record);)
        if (key_list_matches(list, &key) && record_live(&record, c->now_ms))
            add(n, key.bytes, record_type(&record));
    if (n->out->len > SCRIPT_REPLY_BYTES_MAX)
        c->reply->exceeded = true; /* reply_raw() checks no limit; the script gets an error */
}

/* The reply waits for all writes that it may show. */
static void gate(struct call *c)
{
    for (unsigned p = 0; p < c->node->partitions; p++) {
        uint64_t turn = shard_gate(c->shard, (uint16_t)p);
        if (turn > c->gate)
            c->gate = turn;
    }
}

static void reply_head(struct call *c, bool scan, uint64_t count)
{
    if (scan) {
        reply_array(c, 2);
        reply_text(c, "0");
    }
    reply_array(c, count);
}

void eval_keys(struct call *c, struct slice pattern, int type, bool scan)
{
    struct overlay_rows *rows = container_of(c->place, struct overlay_rows, place);
    const struct key_list *list;
    int st = key_lists_get(&rows->outer->script->lists, c->shard, node_keyspace(c->node, c->db),
                           pattern, &list);
    if (st == ST_AGAIN) {
        rows->missed = rows->found = true; /* the script runs again once the list is collected */
        reply_head(c, scan, 0);
    } else if (st == ST_LIMIT) {
        call_refuse(c, REFUSAL_SCRIPT_KEY_LISTS,
                    "ERR too many keys for a script: use SCAN outside");
    } else if (st < 0) {
        call_refuse(c, REFUSAL_SCRIPT_KEY_LISTS, "ERR the keys could not be read: %s",
                    status_text(st));
    } else {
        struct names n = {.out = call_scratch(c), .type = type};
        add_found(c, rows, list, &n);
        add_written(c, rows, list, &n);
        gate(c);
        reply_head(c, scan, n.count);
        reply_raw(c->reply, n.out->data, n.out->len);
    }
}

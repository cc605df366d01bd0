/* KEYS and SCAN in scripts: on a standalone node, at the leader of a home, or in a transaction.
 * Merges a key list (key_lists.h) with the script's own writes. */
#include "base/glob.h"
#include "call/args.h"
#include "call/key_lists.h"
#include "command/atomic/eval.h"
#include "command/atomic/overlay_rows.h"
#include "command/scan/scan_cursors.h"
#include "ring/slot.h"
#include "script/script.h"

/* A smaller COUNT is raised to this, since a page may cost a rerun. Lua can unpack() 8,000. */
#define PAGE_NAMES_MIN 1000
#define NO_KEYS_TEXT   "ERR This command is not available in scripts of a cluster: use SCAN outside"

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

static struct key key_of(const struct call *c, struct overlay_rows *rows, struct slice name)
{
    struct key key;
    CHECK(rows->below->key(rows, c->db, name, &key) == NULL); /* the database has a list */
    return key;
}

/* Names that the script has written to are left to add_written(). */
static void add_found(struct call *c, struct overlay_rows *rows, struct key_page *page,
                      struct names *n)
{
    struct key_list_row row;
    struct record record;
    bool wrote = overlay_puts(rows->overlay) > 0;
    while (n->out->len <= SCRIPT_REPLY_BYTES_MAX && key_page_next(page, &row)) {
        bool live = row.expire_ms == 0 || row.expire_ms > c->now_ms;
        if (wrote || row.written || page->stale) {
            struct key key = key_of(c, rows, row.name);
            if (overlay_get(rows->overlay, &key, &record))
                continue;
            if (row.written) {
                live = rows->below->read_listed(rows, &key, &record) == 0 &&
                       record_live(&record, c->now_ms);
            } else if (page->stale && rows->below->read_listed(rows, &key, &record) == 0) {
                live = record_live(&record, c->now_ms);
                row.type = live ? record_type(&record) : row.type;
            }
        }
        if (live)
            add(n, row.name, row.written ? record_type(&record) : row.type);
    }
}

static void add_written(struct call *c, struct overlay_rows *rows, const struct key_page *page,
                        struct names *n)
{
    struct record record;
    struct key key;
    for (size_t at = 0; overlay_next(rows->overlay, &at, &key, &record);)
        if (record_live(&record, c->now_ms) && key_page_covers(page, &key))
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

static int page_of_node(struct call *c, struct overlay_rows *rows, struct key_query *q,
                        struct key_page *ret_page)
{
    q->keyspace = node_keyspace(c->node, c->db);
    q->partition = -1;
    q->count = KEY_QUERY_ALL;
    int st = key_lists_get(&rows->outer->script->lists, c->shard, q, ret_page);
    if (st == ST_AGAIN)
        rows->missed = rows->found = true;
    else if (st == 0)
        gate(c);
    return st;
}

/* In a home, listing counts as a use of the key with the empty name. That leads a script without
 * declared keys to the home's lane. ST_CLOSED: the call has been refused. */
static int page_of_cluster(struct call *c, struct overlay_rows *rows, struct key_query *q,
                           struct key_page *ret_page)
{
    bool home = rows->place.spaces->home[c->db] != SLOT_NO_HOME;
    struct key key;
    const char *why = NO_KEYS_TEXT ", or select a keyspace with PARTITIONS 1 before EVAL.";
    if (glob_prefix(q->pattern).len > 0 || (home && c->db == rows->outer->db))
        why = rows->below->key(rows, c->db, slice_str(""), &key);
    if (why != NULL) {
        call_refuse(c, REFUSAL_UNAVAILABLE, "%s", why);
        return ST_CLOSED;
    }
    if (home)
        rows->below->reach(rows, c->db, &key);
    else
        q->from = slice_str(""); /* a cursor of the keyspace's former home */
    q->keyspace = key.keyspace;
    q->partition = home ? key.partition : -1;
    int st = rows->below->list(rows, q, ret_page);
    if (st != 0 || !ret_page->more || ret_page->last.len <= SCAN_CURSORS_KEY_BYTES)
        return st;
    q->count = KEY_QUERY_ALL; /* no cursor can stand for that key */
    return rows->below->list(rows, q, ret_page);
}

static uint64_t cursor_behind(struct call *c, const struct key_page *page)
{
    if (!page->more)
        return 0;
    uint64_t cursor = scan_cursor_of_home(c->db, page->last);
    scan_cursors_keep_for_script(scan_cursors_of(c->front), cursor, page->last);
    return cursor;
}

static void refuse(struct call *c, int st)
{
    if (st == ST_DENIED)
        call_refuse(c, REFUSAL_UNAVAILABLE,
                    NO_KEYS_TEXT ", since this script runs as a transaction: it uses another "
                                 "database, is audited or numbered, is in a MULTI without "
                                 "declared keys, or writes too much.");
    else if (st == ST_LIMIT)
        call_refuse(c, REFUSAL_SCRIPT_KEY_LISTS,
                    "ERR too many keys for a script: use SCAN outside");
    else if (st != ST_CLOSED)
        call_refuse(c, REFUSAL_SCRIPT_KEY_LISTS, "ERR the keys could not be read: %s",
                    status_text(st));
}

/* With ST_AGAIN the reply is empty, and the script runs again once the list is collected. */
static void reply_page(struct call *c, struct key_query *q, int type)
{
    struct overlay_rows *rows = container_of(c->place, struct overlay_rows, place);
    struct names n = {.out = call_scratch(c), .type = type};
    struct key_page page;
    int st = (rows->outer->script != NULL ? page_of_node : page_of_cluster)(c, rows, q, &page);
    if (st < 0 && st != ST_AGAIN) {
        refuse(c, st);
        return;
    }
    if (st == 0) {
        add_found(c, rows, &page, &n);
        add_written(c, rows, &page, &n);
    }
    if (c->command->does == DO_scan)
        reply_cursor(c, st == 0 ? cursor_behind(c, &page) : 0);
    reply_array(c, n.count);
    reply_raw(c->reply, n.out->data, n.out->len);
}

void eval_keys(struct call *c, struct slice pattern)
{
    reply_page(c, &(struct key_query){.pattern = pattern, .count = KEY_QUERY_ALL}, -1);
}

/* An unknown cursor starts at the first key. Programs store their cursors, also those of the Redis
 * that their data came from, so an error would be there for good. */
void eval_scan(struct call *c, struct slice pattern, int type, uint64_t cursor, uint64_t count)
{
    BUFFER_AUTO struct buffer from = {0};
    if (cursor != 0 && scan_cursors_find(scan_cursors_of(c->front), cursor, &from))
        buffer_append_u8(&from, 0); /* the next possible name */
    struct key_query q = {.pattern = pattern,
                          .from = buffer_slice(&from),
                          .count = count > PAGE_NAMES_MIN ? count : PAGE_NAMES_MIN};
    reply_page(c, &q, type);
}

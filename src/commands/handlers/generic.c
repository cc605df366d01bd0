/* Commands on keys whatever they hold, as Redis 7.0 answers them. Times to live: expiry.c. */
#include "base/buffer.h"
#include "base/mem.h"
#include "base/number.h"
#include "base/shared.h"
#include "base/status.h"
#include "call/call_collection.h"
#include "call/db_number.h"
#include "call/handlers.h"
#include "call/limits.h"
#include "call/refusal.h"
#include "node/config.h"
#include "types/dump.h"

/* Redis' shared small integers, which OBJECT REFCOUNT shows as immortal. */
#define SHARED_INTEGERS  10000
#define SHARED_REFCOUNT  2147483647
#define EMBSTR_BYTES_MAX 44
#define INTEGER_TEXT_MAX 20

/* A second store would give the same revisions to other changes. */
static bool refuses_etcd(struct call *c, const struct record *source)
{
    if (!record_typed(source) || !head_is_etcd(source->value))
        return false;
    call_refuse(c, REFUSAL_ETCD_STORE,
                "ERR An etcd store can't be renamed, moved, copied or dumped, since its "
                "revisions must not repeat. Use torc backup");
    return true;
}

/* Puts the value and TTL of *source, the record of the command's first key, under `to`. moves: the
 * caller deletes that key next. false: the handler returns. */
static bool put_copy(struct call *c, const struct record *source, const struct key *to, bool moves)
{
    if (record_typed(source))
        return !refuses_etcd(c, source) && call_copy(c, call_key(c, 1), source, to, moves);
    if (!call_has_room(c, source->value.len))
        return false;
    call_put(c, to, source->value, record_expiry(source), EVENT_NONE);
    return true;
}

/* What takes the place of another key counts as new, as in Redis, which deletes that first. */
static void tell_put(struct call *c, const struct key *key, bool replaced, enum event event)
{
    if (replaced)
        call_event(c, EVENT_NEW, key);
    call_event(c, event, key);
}

void cmd_del(struct call *c)
{
    if (!call_resident(c))
        return;
    int64_t count = 0;
    for (int i = 1; i < c->argc; i++) {
        struct record r;
        if (call_read_header(c, call_key(c, i), &r) < 0)
            continue;
        call_delete(c, call_key(c, i), EVENT_DEL);
        count++;
    }
    reply_int(c, count);
}

void cmd_exists(struct call *c)
{
    if (!call_resident(c))
        return;
    int64_t count = 0;
    for (int i = 1; i < c->argc; i++) {
        struct record r;
        count += call_read_header(c, call_key(c, i), &r) == 0;
    }
    reply_int(c, count);
}

void cmd_touch(struct call *c)
{
    cmd_exists(c);
}

void cmd_type(struct call *c)
{
    struct record r;
    int st = call_read_header(c, call_key(c, 1), &r);
    struct head head;
    if (st == ST_COLD)
        return;
    if (st < 0 || !record_typed(&r))
        reply_status(c, st == 0 ? "string" : "none");
    else if (call_head(c, call_key(c, 1), &r, &head))
        reply_status(c, head_type_name(head.type));
}

/* --- RENAME, COPY, MOVE --- */

static void rename_generic(struct call *c, bool only_new)
{
    const struct key *from = call_key(c, 1), *to = call_key(c, 2);
    struct record source, target;
    int st = call_read(c, from, &source), target_st = call_read(c, to, &target);
    if (st == ST_COLD || target_st == ST_COLD)
        return;
    if (st < 0) {
        reply_error(c, "ERR no such key");
        return;
    }
    bool same = slice_equal(from->bytes, to->bytes);
    if (same || (only_new && target_st == 0)) {
        only_new ? reply_int(c, 0) : reply_ok(c);
        return;
    }
    if (!put_copy(c, &source, to, true))
        return;
    tell_put(c, to, target_st == 0, EVENT_NONE);
    call_delete(c, from, EVENT_RENAME_FROM);
    call_event(c, EVENT_RENAME_TO, to);
    only_new ? reply_int(c, 1) : reply_ok(c);
}

void cmd_rename(struct call *c)
{
    rename_generic(c, false);
}

void cmd_renamenx(struct call *c)
{
    rename_generic(c, true);
}

static bool parse_db(struct call *c, int arg, unsigned *ret_db)
{
    int64_t db;
    if (!call_arg_i64(c, arg, &db))
        return false;
    if (db < INT32_MIN || db > INT32_MAX) {
        reply_error(c, "ERR value is out of range, value must between -2147483648 and 2147483647");
        return false;
    }
    int place = db_of_call(c, db);
    if (place < 0) {
        reply_error(c, DB_RANGE_TEXT);
        return false;
    }
    *ret_db = (unsigned)place;
    return true;
}

void cmd_copy(struct call *c)
{
    unsigned db = c->db;
    bool replace = false;
    for (int i = 3; i < c->argc; i++) {
        if (call_arg_is(c, i, "REPLACE")) {
            replace = true;
        } else if (call_arg_is(c, i, "DB") && i + 1 < c->argc) {
            if (!parse_db(c, ++i, &db))
                return;
        } else {
            reply_syntax_error(c);
            return;
        }
    }
    if (db == c->db && slice_equal(call_arg(c, 1), call_arg(c, 2))) {
        reply_error(c, "ERR source and destination objects are the same");
        return;
    }
    struct key to = call_key_in(c, db, call_arg(c, 2));
    struct record source, target;
    int st = call_read(c, call_key(c, 1), &source), target_st = call_read(c, &to, &target);
    if (st == ST_COLD || target_st == ST_COLD)
        return;
    bool done = st == 0 && (target_st < 0 || replace);
    if (done && !put_copy(c, &source, &to, false))
        return;
    call_source_read(c, call_key(c, 1), st == 0);
    if (done)
        tell_put(c, &to, target_st == 0, EVENT_COPY_TO);
    reply_int(c, done);
}

void cmd_move(struct call *c)
{
    unsigned db;
    if (!parse_db(c, 2, &db))
        return;
    if (db == c->db) {
        reply_error(c, "ERR source and destination objects are the same");
        return;
    }
    struct key to = call_key_in(c, db, call_arg(c, 1));
    struct record source, target;
    int st = call_read(c, call_key(c, 1), &source), target_st = call_read(c, &to, &target);
    if (st == ST_COLD || target_st == ST_COLD)
        return;
    bool done = st == 0 && target_st < 0;
    if (done && !put_copy(c, &source, &to, true))
        return;
    if (done) {
        call_delete(c, call_key(c, 1), EVENT_MOVE_FROM);
        call_event(c, EVENT_MOVE_TO, &to);
    }
    reply_int(c, done);
}

/* --- DUMP, RESTORE --- */

#define DUMP_COPIED_BYTES_MAX (1u << 20)

/* The reply takes over the memory of a long payload, which leaves the buffer empty. A script gets a
 * copy, because it needs the reply in one piece. */
static void reply_payload(struct call *c, struct buffer *payload)
{
    size_t len = payload->len;
    if (len <= DUMP_COPIED_BYTES_MAX || c->in_script) {
        reply_bulk(c, buffer_slice(payload));
        return;
    }
    struct shared_bytes *block = mem_realloc(payload->data, sizeof(*block) + len);
    *payload = (struct buffer){0};
    memmove(block->data, block, len); /* makes room for the block's header */
    *block = (struct shared_bytes){.refs = 1, .len = len};
    reply_write_bulk_shared(c->reply, slice_make(block->data, len), block);
    shared_unref(block);
}

static void dump_collection(struct call *c, const struct record *record)
{
    OPEN_KEY_AUTO struct open_key k = {0};
    BUFFER_AUTO struct buffer out = {0};
    struct head head;
    if (refuses_etcd(c, record) || !call_head(c, call_key(c, 1), record, &head) ||
        !call_open_seen(c, call_key(c, 1), head.type, record, &k))
        return;
    uint64_t most = call_reply_bytes_max(c);
    if (dump_encode_collection(&out, &k.collection, most))
        reply_payload(c, &out);
    else
        call_refuse(
            c, REFUSAL_DUMP_BYTES, "ERR The payload would be longer than %u MiB%s. Use torc export",
            (unsigned)(most >> 20), most >> 20 < REPLY_MEBIBYTES_MAX ? CALL_MEMORY_NOTE : "");
}

void cmd_dump(struct call *c)
{
    struct record r;
    int st = call_read(c, call_key(c, 1), &r);
    if (st == ST_COLD)
        return;
    if (st < 0) {
        reply_null(c);
        return;
    }
    if (record_typed(&r)) {
        dump_collection(c, &r);
        return;
    }
    struct buffer *out = call_scratch(c);
    dump_encode(out, r.value);
    reply_bulk(c, buffer_slice(out));
}

struct restore_options {
    bool replace, absolute;
    bool has_idle, has_frequency;
};

static bool restore_options_parse(struct call *c, struct restore_options *o)
{
    *o = (struct restore_options){0};
    for (int i = 4; i < c->argc; i++) {
        bool more = i + 1 < c->argc;
        int64_t number;
        if (call_arg_is(c, i, "REPLACE")) {
            o->replace = true;
        } else if (call_arg_is(c, i, "ABSTTL")) {
            o->absolute = true;
        } else if (call_arg_is(c, i, "IDLETIME") && more && !o->has_frequency) {
            if (!call_arg_i64(c, ++i, &number))
                return false;
            if (number < 0)
                return reply_error(c, "ERR Invalid IDLETIME value, must be >= 0"), false;
            o->has_idle = true;
        } else if (call_arg_is(c, i, "FREQ") && more && !o->has_idle) {
            if (!call_arg_i64(c, ++i, &number))
                return false;
            if (number < 0 || number > 255)
                return reply_error(c, "ERR Invalid FREQ value, must be >= 0 and <= 255"), false;
            o->has_frequency = true;
        } else {
            return reply_syntax_error(c), false;
        }
    }
    return true;
}

static bool restore_going(void *ctx)
{
    return call_going(ctx);
}

/* Decodes the payload into *string, or into *k if it is a collection. An entry is answered as in
 * releases without collections: replicas keep its reply, and replay the logs of those. */
static bool restore_value(struct call *c, struct buffer *string, struct open_key *k)
{
    struct slice payload = call_arg(c, 3);
    enum head_type type = call_in_entry(c) ? 0 : dump_type(payload);
    struct dump_target to = {.as_before_types = call_in_entry(c),
                             .string_bytes_max = call_value_bytes_max(c),
                             .string = string,
                             .collection = &k->collection,
                             .going = restore_going,
                             .ctx = c};
    if (type != 0 && !call_open_anew(c, call_key(c, 1), type, k))
        return false;
    switch (dump_decode(payload, &to)) {
    case 0:
        return true;
    case ST_AGAIN:
        return false;
    case ST_PROTOCOL:
        reply_error(c, "ERR DUMP payload version or checksum are wrong");
        return false;
    case ST_UNSUPPORTED:
        if (to.as_before_types)
            reply_error(c, "ERR Bad data format: Torc stores strings");
        else
            call_refuse(c, REFUSAL_RESTORE_TYPE, "ERR Bad data format: Torc can't store %s",
                        to.refusal);
        return false;
    case ST_LIMIT:
        if (type == 0)
            call_refuse_string(c);
        else
            call_refuse(c, REFUSAL_RESTORE_BYTES,
                        "ERR The payload is too long once unpacked. Use torc import");
        return false;
    default:
        reply_error(c, "ERR Bad data format");
        return false;
    }
}

void cmd_restore(struct call *c)
{
    struct restore_options o;
    if (!restore_options_parse(c, &o))
        return;
    struct record old;
    int st = call_read(c, call_key(c, 1), &old);
    if (st == ST_COLD)
        return;
    if (st == 0 && !o.replace) {
        reply_error(c, "BUSYKEY Target key name already exists.");
        return;
    }
    int64_t ttl;
    if (!call_arg_i64(c, 2, &ttl))
        return;
    if (ttl < 0) {
        reply_error(c, "ERR Invalid TTL value, must be >= 0");
        return;
    }
    OPEN_KEY_AUTO struct open_key k = {0};
    struct buffer *value = call_scratch(c);
    if (!restore_value(c, value, &k))
        return;
    if (ttl > 0 && !o.absolute && __builtin_add_overflow(ttl, (int64_t)c->now_ms, &ttl))
        ttl = INT64_MAX;
    if (!call_has_room(c, value->len))
        return;
    bool expired = ttl > 0 && ttl <= (int64_t)c->now_ms;
    if (!expired) {
        k.expire_ms = ttl > 0 ? (uint64_t)ttl : call_expiry(c);
        if (k.key == NULL)
            call_put(c, call_key(c, 1), buffer_slice(value), k.expire_ms, EVENT_NONE);
        else if (!call_save(c, &k, EVENT_NONE))
            return;
        tell_put(c, call_key(c, 1), st == 0, EVENT_RESTORE);
    } else if (st == 0) {
        call_delete(c, call_key(c, 1), EVENT_DEL);
    }
    reply_ok(c);
}

/* --- OBJECT --- */

static const char *encoding_name(struct slice value)
{
    int64_t number;
    if (value.len <= INTEGER_TEXT_MAX && number_parse_i64(value, &number) == 0)
        return "int";
    return value.len <= EMBSTR_BYTES_MAX ? "embstr" : "raw";
}

static bool all_integers(struct slice leaf)
{
    struct leaf_entry entry;
    int64_t number;
    while (leaf_take(&leaf, &entry))
        if (number_parse_i64(entry.key, &number) != 0)
            return false;
    return true;
}

/* Redis' name for its compact form while the collection is inline, else for its large form. */
static const char *collection_encoding_name(const struct head *head, bool redis_74)
{
    switch (head->type) {
    case TYPE_HASH:
        if (head->is_inline && head_has_ttls(head))
            return "listpackex";
        return head->is_inline ? "listpack" : "hashtable";
    case TYPE_SET:
        if (head->is_inline && all_integers(head->leaves[TREE_FIRST]))
            return "intset";
        return head->is_inline && redis_74 ? "listpack" : "hashtable";
    case TYPE_ZSET:
        return head->is_inline ? "listpack" : "skiplist";
    case TYPE_LIST:
        return head->is_inline && redis_74 ? "listpack" : "quicklist";
    default:
        return head_type_name(head->type);
    }
}

/* Reads the key of argv[2] for an OBJECT subcommand; answers nil when there is none. */
static bool object_read(struct call *c, struct record *ret_record)
{
    c->notices = NULL; /* as in Redis, no miss is told */
    int st = call_read(c, call_key(c, 2), ret_record);
    if (st < 0 && st != ST_COLD)
        reply_null(c);
    return st == 0;
}

void cmd_object_encoding(struct call *c)
{
    struct record r;
    struct head head;
    if (!object_read(c, &r))
        return;
    if (!record_typed(&r))
        reply_text(c, encoding_name(r.value));
    else if (call_head(c, call_key(c, 2), &r, &head))
        reply_text(c, collection_encoding_name(&head, call_redis_74(c)));
}

void cmd_object_refcount(struct call *c)
{
    struct record r;
    if (!object_read(c, &r))
        return;
    int64_t number;
    bool shared =
        number_parse_i64(r.value, &number) == 0 && number >= 0 && number < SHARED_INTEGERS;
    reply_int(c, shared ? SHARED_REFCOUNT : 1);
}

void cmd_object_idletime(struct call *c)
{
    struct record r;
    if (object_read(c, &r))
        reply_int(c, 0); /* when a key was last read is not kept */
}

static const char *frequency_error(const struct call *c)
{
    int policy = call_settings(c)->maxmemory_policy;
    if (policy == POLICY_ALLKEYS_LFU || policy == POLICY_VOLATILE_LFU)
        return "ERR Torc's LFU policies keep no access frequency that could be shown";
    return "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note "
           "that when switching between policies at runtime LRU and LFU data will take some time "
           "to adjust.";
}

void cmd_object_freq(struct call *c)
{
    struct record r;
    if (object_read(c, &r))
        reply_error(c, "%s", frequency_error(c));
}

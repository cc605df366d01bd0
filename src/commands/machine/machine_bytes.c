/* The bytes of machine.h, written and opened. */
#include "base/number.h"
#include "base/planted.h"
#include "call/handlers.h"
#include "machine/machine_private.h"

#define SPACE_BYTES   (1 + 4 + 4)
#define TTL_BYTES     8
#define HOME_BYTES    2
#define REQUEST_BYTES (8 + 8 + 8 + 8 + 4)
#define RESULT_LONG   UINT32_MAX /* in place of a length */

_Static_assert(NODE_SPACES <= 64, "a bit each");

static bool take_request(struct reader *r, struct machine_request *q)
{
    q->born_ms = reader_u64(r);
    q->salt = reader_u64(r);
    q->number = reader_u64(r);
    q->hash = reader_u64(r);
    struct reader peek = *r;
    q->result_long = reader_u32(&peek) == RESULT_LONG;
    if (q->result_long)
        *r = peek;
    else
        q->result = reader_bytes(r);
    return !r->failed && q->number > 0 && q->number <= MACHINE_REQUEST_NUMBER_MAX;
}

/* *o is zero. */
static bool take_head(struct slice bytes, struct machine_opened *o)
{
    struct reader r = {.left = bytes};
    o->value_bytes_max = MACHINE_VALUE_BYTES;
    o->bulk_bytes_max = MACHINE_BULK_BYTES;
    if (reader_u8(&r) != MACHINE_FORMAT)
        return false;
    o->op = reader_u8(&r);
    o->version = reader_u8(&r);
    uint8_t flags = reader_u8(&r);
    if (flags & MACHINE_LIMITS) {
        o->value_bytes_max = reader_u64(&r);
        o->bulk_bytes_max = reader_u64(&r);
    }
    if ((flags & MACHINE_REQUEST) && !take_request(&r, &o->request))
        return false;
    for (unsigned n = reader_u8(&r); n > 0 && !r.failed; n--) {
        unsigned db = reader_u8(&r);
        if (db >= NODE_SPACES)
            return false;
        o->dbs |= UINT64_C(1) << db;
        o->spaces.keyspace[db] = reader_u32(&r);
        o->spaces.incarnation[db] = reader_u32(&r);
        if (o->spaces.incarnation[db] >= ROW_KEYSPACE_OWN_FIRST)
            return false;
        if (flags & MACHINE_TTLS)
            o->spaces.ttl_ms[db] = reader_u64(&r);
        if (flags & MACHINE_HOMES)
            o->spaces.home[db] = reader_u16(&r);
    }
    o->conditions = unlikely(flags & MACHINE_LARGE) ? reader_u32(&r) : reader_u16(&r);
    if (unlikely(flags & MACHINE_LARGE) && o->conditions > r.left.len)
        return false; /* some loops over them do not stop at the end of the bytes */
    o->commands = reader_u32(&r);
    o->lane = flags & MACHINE_LANE;
    o->spread = flags & MACHINE_SPREAD;
    o->first_try = o->op == MACHINE_FIRST_TRY;
    if (unlikely(o->first_try))
        o->op = MACHINE_RUN;
    if (unlikely(flags & MACHINE_CALLER))
        o->caller = reader_bytes(&r);
    o->rest = r;
    return !r.failed && (o->version == 2 || o->version == 3) &&
           o->value_bytes_max <= VALUE_BYTES_MAX && o->op >= MACHINE_RUN && o->op <= MACHINE_UNSEAL;
}

bool machine_bytes_open(struct slice bytes, struct machine_opened *o)
{
    *o = (struct machine_opened){0};
    return take_head(bytes, o);
}

bool machine_bytes_reopen(struct slice bytes, struct machine_opened *o)
{
    static const struct machine_opened zero;
    for (uint64_t left = o->dbs; left != 0; left &= left - 1) {
        unsigned db = (unsigned)__builtin_ctzll(left);
        o->spaces.keyspace[db] = o->spaces.incarnation[db] = 0;
        o->spaces.ttl_ms[db] = 0;
        o->spaces.home[db] = 0;
    }
    memcpy(o, &zero, offsetof(struct machine_opened, spaces));
    return take_head(bytes, o);
}

bool machine_next_condition(struct reader *r, struct machine_condition *ret_condition)
{
    *ret_condition = (struct machine_condition){.db = reader_u8(r)};
    ret_condition->counter = reader_u64(r);
    ret_condition->stamp = reader_u64(r);
    ret_condition->key = reader_bytes(r);
    return !r->failed;
}

bool machine_scan_open(struct slice command, struct machine_scan *ret_scan, enum machine_op *ret_op,
                       uint32_t *ret_keyspace, uint32_t *ret_incarnation)
{
    struct machine_opened o;
    if (!machine_bytes_open(command, &o) || (o.op != MACHINE_SCAN && o.op != MACHINE_COUNT) ||
        __builtin_popcountll(o.dbs) != 1 || o.conditions != 0 || o.commands != 0)
        return false;
    struct reader r = o.rest;
    struct machine_scan scan = {0};
    if (o.op == MACHINE_SCAN) {
        uint8_t flags = reader_u8(&r);
        scan.has_start = flags & SCAN_START;
        scan.has_end = flags & SCAN_END;
        scan.start_exclusive = flags & SCAN_EXCLUSIVE;
        scan.reverse = flags & SCAN_REVERSE;
        scan.keys_only = flags & SCAN_KEYS;
        scan.strings_only = flags & SCAN_STRINGS;
        scan.lost = flags & SCAN_LOST;
        scan.limit_rows = reader_u64(&r);
        scan.limit_bytes = reader_u64(&r);
        scan.start = reader_bytes(&r);
        scan.end = reader_bytes(&r);
        scan.has_cursor = flags & SCAN_CURSOR;
        scan.cursor = scan.has_cursor ? reader_u64(&r) : 0;
        if (scan.limit_rows == 0)
            return false;
    }
    if (r.failed || r.left.len != 0)
        return false;
    unsigned db = (unsigned)__builtin_ctzll(o.dbs);
    scan.db = db;
    *ret_scan = scan;
    *ret_op = o.op;
    *ret_keyspace = o.spaces.keyspace[db];
    *ret_incarnation = o.spaces.incarnation[db];
    return true;
}

/* --- writing --- */

/* These go to each partition of a layer and name no key: a home means nothing to them. */
static bool is_for_all_partitions(enum machine_op op)
{
    return op == MACHINE_CLOSE || op == MACHINE_SCAN || op == MACHINE_COUNT ||
           (op >= MACHINE_HISTORY && op <= MACHINE_CHANGES);
}

void machine_write_head(struct buffer *out, const struct machine_head *head)
{
    bool limits =
        head->value_bytes_max != MACHINE_VALUE_BYTES || head->bulk_bytes_max != MACHINE_BULK_BYTES;
    buffer_append_u8(out, MACHINE_FORMAT);
    buffer_append_u8(out, (uint8_t)(head->first_try ? MACHINE_FIRST_TRY : head->op));
    buffer_append_u8(out, head->version);
    const struct machine_request *q = &head->request;
    bool ttls = false, homes = false;
    for (uint64_t left = head->dbs; left != 0; left &= left - 1) {
        ttls |= head->spaces->ttl_ms[__builtin_ctzll(left)] != 0;
        homes |= head->spaces->home[__builtin_ctzll(left)] != SLOT_NO_HOME;
    }
    homes = homes && !is_for_all_partitions(head->op);
    buffer_append_u8(
        out, (uint8_t)((limits ? MACHINE_LIMITS : 0) | (ttls ? MACHINE_TTLS : 0) |
                       (q->number > 0 ? MACHINE_REQUEST : 0) | (head->lane ? MACHINE_LANE : 0) |
                       (head->spread ? MACHINE_SPREAD : 0) | (head->large ? MACHINE_LARGE : 0) |
                       (head->caller.len > 0 ? MACHINE_CALLER : 0) | (homes ? MACHINE_HOMES : 0)));
    if (limits) {
        buffer_append_u64(out, head->value_bytes_max);
        buffer_append_u64(out, head->bulk_bytes_max);
    }
    if (q->number > 0) {
        buffer_append_u64(out, q->born_ms);
        buffer_append_u64(out, q->salt);
        buffer_append_u64(out, q->number);
        buffer_append_u64(out, q->hash);
        buffer_append_u32(out, q->result_long ? RESULT_LONG : (uint32_t)q->result.len);
        if (!q->result_long)
            buffer_append_slice(out, q->result);
    }
    buffer_append_u8(out, (uint8_t)__builtin_popcountll(head->dbs));
    for (uint64_t left = head->dbs; left != 0; left &= left - 1) {
        unsigned db = (unsigned)__builtin_ctzll(left);
        buffer_append_u8(out, (uint8_t)db);
        buffer_append_u32(out, head->spaces->keyspace[db]);
        buffer_append_u32(out, head->spaces->incarnation[db]);
        if (ttls)
            buffer_append_u64(out, head->spaces->ttl_ms[db]);
        if (homes)
            buffer_append_u16(out, head->spaces->home[db]);
    }
    CHECK(head->conditions <= MACHINE_CONDITIONS_MAX || head->large);
    if (unlikely(head->large))
        buffer_append_u32(out, head->conditions);
    else
        buffer_append_u16(out, (uint16_t)head->conditions);
    buffer_append_u32(out, head->commands);
    if (unlikely(head->caller.len > 0)) {
        buffer_append_u32(out, (uint32_t)head->caller.len);
        buffer_append_slice(out, head->caller);
    }
}

void machine_write_condition(struct buffer *out, const struct machine_condition *condition)
{
    buffer_append_u8(out, (uint8_t)condition->db);
    buffer_append_u64(out, condition->counter);
    buffer_append_u64(out, condition->stamp);
    buffer_append_u32(out, (uint32_t)condition->key.len);
    buffer_append_slice(out, condition->key);
}

void machine_write_command(struct buffer *out, unsigned db, const struct slice *argv, int argc)
{
    buffer_append_u8(out, (uint8_t)db);
    buffer_append_u32(out, (uint32_t)argc);
    for (int i = 0; i < argc; i++) {
        buffer_append_u32(out, (uint32_t)argv[i].len);
        buffer_append_slice(out, argv[i]);
    }
}

uint64_t machine_dbs_of(const struct machine_spaces *spaces, unsigned db, uint64_t targets)
{
    uint64_t dbs = UINT64_C(1) << db;
    for (; unlikely(targets != 0); targets &= targets - 1)
        if (spaces->keyspace[__builtin_ctzll(targets)] != 0)
            dbs |= UINT64_C(1) << __builtin_ctzll(targets);
    return dbs;
}

void machine_write_scan(struct buffer *out, const struct machine_scan *scan)
{
    unsigned flags = (scan->has_start ? SCAN_START : 0) | (scan->has_end ? SCAN_END : 0) |
                     (scan->start_exclusive ? SCAN_EXCLUSIVE : 0) |
                     (scan->reverse ? SCAN_REVERSE : 0) | (scan->keys_only ? SCAN_KEYS : 0) |
                     (scan->lost ? SCAN_LOST : 0) | (scan->strings_only ? SCAN_STRINGS : 0) |
                     (scan->has_cursor ? SCAN_CURSOR : 0);
    buffer_append_u8(out, (uint8_t)flags);
    buffer_append_u64(out, scan->limit_rows);
    buffer_append_u64(out, scan->limit_bytes);
    buffer_append_u32(out, (uint32_t)scan->start.len);
    buffer_append_slice(out, scan->start);
    buffer_append_u32(out, (uint32_t)scan->end.len);
    buffer_append_slice(out, scan->end);
    if (scan->has_cursor)
        buffer_append_u64(out, scan->cursor);
}

void machine_write_close(struct buffer *out, struct slice command)
{
    struct machine_opened o;
    CHECK(machine_bytes_open(command, &o)); /* it was answered MACHINE_NEW */
    struct machine_head head = {
        .op = MACHINE_CLOSE,
        .version = 2,
        .value_bytes_max = MACHINE_VALUE_BYTES,
        .bulk_bytes_max = MACHINE_BULK_BYTES,
        .dbs = o.dbs,
        .spaces = &o.spaces,
    };
    machine_write_head(out, &head);
}

int machine_renew(uint8_t *bytes, size_t len, const struct machine_spaces *spaces,
                  bool *ret_changed)
{
    size_t at = 4 + (bytes[3] & MACHINE_LIMITS ? 16 : 0);
    bool homes = bytes[3] & MACHINE_HOMES;
    size_t each =
        SPACE_BYTES + (bytes[3] & MACHINE_TTLS ? TTL_BYTES : 0) + (homes ? HOME_BYTES : 0);
    if (bytes[3] & MACHINE_REQUEST) {
        uint32_t result_len = bytes_get_u32(bytes + at + REQUEST_BYTES - 4);
        at += REQUEST_BYTES + (result_len == RESULT_LONG ? 0 : result_len);
    }
    unsigned n = bytes[at++];
    CHECK(at + n * each <= len); /* made here */
    *ret_changed = false;
    for (; n > 0; n--, at += each) {
        uint32_t keyspace = bytes_get_u32(bytes + at + 1);
        unsigned db = 0;
        while (db < NODE_SPACES && spaces->keyspace[db] != keyspace)
            db++;
        if (db == NODE_SPACES)
            return ST_NOTFOUND;
        uint16_t home = homes ? bytes_get_u16(bytes + at + each - HOME_BYTES) : SLOT_NO_HOME;
        if (unlikely(home != spaces->home[db]) && !is_for_all_partitions(bytes[1]) &&
            !PLANTED(home_change_ignored))
            return ST_AGAIN;
        *ret_changed |= bytes_get_u32(bytes + at + 5) != spaces->incarnation[db];
        bytes_put_u32(bytes + at + 5, spaces->incarnation[db]);
    }
    return 0;
}

int machine_result(struct slice *result, enum machine_outcome *ret_outcome)
{
    if (result->len == 0 || result->data[0] > MACHINE_TYPED)
        return ST_PROTOCOL;
    *ret_outcome = result->data[0];
    *result = slice_make(result->data + 1, result->len - 1);
    return 0;
}

#include "transfer/scan_collections.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/check.h"
#include "base/mem.h"
#include "client/interrupt.h"
#include "client/now.h"
#include "types/hash_ttl.h"
#include "types/rdb_bytes.h"

#define WINDOW_KEYS      32 /* keys whose first pages are requested in one pipeline */
#define SAME_TREE_READS  2  /* later attempts go on in a new tree, if its order is the same */
#define PAGE_BYTES       ((uint64_t)4 << 20)  /* target size of later pages */
#define WHOLE_LIST_BYTES ((uint64_t)32 << 20) /* memory limit for reading a list at once */
#define REPLY_ITEM_BYTES 96                   /* memory overhead per reply item */
#define OVERLAP_ROWS     16                   /* rows shared by consecutive pages of a list */
#define LIST_SAMPLES     8                    /* evenly spaced, to estimate a list's size */
#define SAMPLE_ROWS      10
#define TORC_FIGURE      "field_ttls_used:"

/* The pages of a key's elements or entries, or of a group's pending entries. */
struct pages {
    struct slice key, group;
    enum part_kind kind;
    char cursor[STREAM_ID_TEXT_MAX + 1]; /* scan cursor, or next stream id; lists use `rows` */
    uint64_t rows;                       /* rows read so far */
    uint64_t count;                      /* rows to request in the next page */
    bool done;
    const char *refusal; /* NULL: none */
    uint64_t bytes;      /* read so far */
    bool lost;           /* the key was deleted or replaced */
    bool doubtful;       /* a reply was as for a missing key, but may have another cause */

    /* Scans only: */
    bool with_tree;
    int64_t order, tree; /* from the previous page; -1: none */

    /* Hashes only: */
    bool persistent;  /* the page was requested PERSISTENT, so its fields have no TTLs */
    bool needs_times; /* the server has refused that */
    struct resp_reply *first_times; /* of the first page, if they were read ahead; not owned */

    struct stream_id top; /* streams only: of the last row */

    /* Lists only: */
    uint64_t last[OVERLAP_ROWS]; /* checksums of the latest rows, by position modulo the size */
    bool repetitive;             /* an overlap would also have matched after a shift */
};

static const char list_shifted[] = "the list changed while it was read, and is too large to be "
                                   "read at once: stop its writers, or use a snapshot or a backup";

static const char key_lost[] = "it was deleted or replaced while it was read: try again, stop its "
                               "writers, or use a snapshot or a backup";

static const char *const page_commands[PART_REFUSED] = {
    [PART_HASH] = "HSCAN", [PART_SET] = "SSCAN",      [PART_LIST] = "LRANGE",
    [PART_ZSET] = "ZSCAN", [PART_ENTRIES] = "XRANGE", [PART_PENDING] = "XPENDING",
};

bool scan_collections_was_changing(struct slice refusal)
{
    return slice_equal(refusal, slice_str(list_shifted)) ||
           slice_equal(refusal, slice_str(key_lost));
}

static int receive(struct scan_collections *s, struct resp_reply *ret_reply)
{
    return scan_next(s->from, s->maker.failure, ret_reply);
}

static int call(struct scan_collections *s, size_t argc, const struct slice *argv,
                struct resp_reply *ret_reply)
{
    scan_queue(s->from, argc, argv);
    return receive(s, ret_reply);
}

/* The key or the group was deleted or replaced since it was seen. */
static bool is_gone(const struct resp_reply *reply)
{
    return client_error_is(reply, "WRONGTYPE") || client_error_is(reply, "NOGROUP") ||
           (reply->type == RESP_REPLY_ERROR &&
            slice_is_word(resp_reply_text(reply), "ERR no such key"));
}

static uint64_t bytes_of(const struct resp_reply *reply)
{
    uint64_t bytes = reply->len;
    for (size_t i = 0; i < reply->count; i++)
        bytes += bytes_of(&reply->items[i]);
    return bytes;
}

/* --- field TTLs, which HSCAN does not show --- */

/* Redis, Valkey and Torc each have their own figure in INFO. Without one, nothing is learnt. Torc's
 * says only that there may be such TTLs. */
static int learn_field_ttls(struct scan_collections *s)
{
    static const char *const names[] = {"subexpiry=", "keys_with_volatile_items=", TORC_FIGURE};
    REPLY_AUTO struct resp_reply info = {0};
    const struct slice argv[] = {slice_str("INFO"), slice_str("keyspace"), slice_str("torc")};
    int st = call(s, ARRAY_SIZE(argv), argv, &info);
    for (size_t i = 0; info.data != NULL && i < ARRAY_SIZE(names); i++) {
        const char *at = (const char *)info.data;
        while (s->field_ttls != FIELD_TTLS_SOME && (at = strstr(at, names[i])) != NULL) {
            at += strlen(names[i]);
            s->field_ttls = *at == '0' ? FIELD_TTLS_NONE : FIELD_TTLS_SOME;
        }
    }
    if (s->field_ttls == FIELD_TTLS_SOME && strstr((const char *)info.data, TORC_FIGURE) != NULL)
        s->field_ttls = FIELD_TTLS_UNSEEN;
    return st;
}

static void ask_expiries(struct scan_collections *s, struct slice key,
                         const struct resp_reply *pairs)
{
    size_t count = pairs->count / 2;
    char number[NUMBER_TEXT_MAX];
    MEM_AUTO struct slice *argv = mem_alloc((4 + count) * sizeof(*argv));
    argv[0] = slice_str("HPEXPIRETIME");
    argv[1] = key;
    argv[2] = slice_str("FIELDS");
    argv[3] = slice_make(number, number_format_u64(number, count));
    for (size_t i = 0; i < count; i++)
        argv[4 + i] = resp_reply_text(&pairs->items[2 * i]);
    scan_queue(s->from, 4 + count, argv);
}

/* Reads the expiries for the first pages of a window's hashes in one pipeline. */
static int read_first_expiries(struct scan_collections *s, struct pages *pages,
                               const struct resp_reply *replies, size_t count,
                               struct resp_reply *times)
{
    int st = 0;
    for (size_t i = 0; s->field_ttls == FIELD_TTLS_SOME && i < count; i++) {
        if (pages[i].kind != PART_HASH || replies[i].count < 2 || replies[i].items[1].count < 2)
            continue;
        ask_expiries(s, pages[i].key, &replies[i].items[1]);
        pages[i].first_times = &times[i];
    }
    for (size_t i = 0; st == 0 && i < count; i++)
        st = pages[i].first_times != NULL ? receive(s, &times[i]) : 0;
    return st;
}

/* Gets the expiry of each field of a page. *times stays empty if there are no field TTLs. If it is
 * NOPERM, the page must be requested again. */
static int read_expiries(struct scan_collections *s, struct pages *p,
                         const struct resp_reply *pairs, struct resp_reply *times)
{
    int st = s->field_ttls == FIELD_TTLS_UNKNOWN ? learn_field_ttls(s) : 0;
    if (st < 0 || s->field_ttls == FIELD_TTLS_NONE || p->persistent)
        return st;
    if (p->first_times != NULL) {
        *times = *p->first_times;
        *p->first_times = (struct resp_reply){0};
        p->first_times = NULL;
    } else {
        ask_expiries(s, p->key, pairs);
        st = receive(s, times);
    }
    if (st < 0)
        return st;
    if (is_gone(times) || times->count == pairs->count / 2)
        s->field_ttls = s->field_ttls == FIELD_TTLS_UNSEEN && !p->needs_times ? FIELD_TTLS_UNSEEN
                                                                              : FIELD_TTLS_SOME;
    else if (client_error_is(times, "NOPERM") && !p->needs_times)
        s->field_ttls = FIELD_TTLS_DENIED;
    else if (client_error_is(times, "ERR") && s->field_ttls == FIELD_TTLS_UNKNOWN)
        s->field_ttls = FIELD_TTLS_NONE; /* the server lacks the command */
    else
        return scan_unexpected(s->from, "HPEXPIRETIME", times, s->maker.failure);
    return 0;
}

/* --- the overlap of a list's pages --- */

/* How many rows the next page repeats. */
static uint64_t overlap_of(const struct pages *p)
{
    uint64_t rows = p->rows < p->count ? p->rows : p->count;
    return p->kind != PART_LIST ? 0 : rows < OVERLAP_ROWS ? rows : OVERLAP_ROWS;
}

static uint64_t checksum_of(const struct resp_reply *row)
{
    return rdb_crc(row->len, resp_reply_text(row));
}

static void check_overlap(struct pages *p, const struct resp_reply *page)
{
    uint64_t overlap = overlap_of(p), first = p->rows - overlap, sums[OVERLAP_ROWS];
    for (size_t i = 0; i < overlap; i++) {
        sums[i] = p->last[(first + i) % OVERLAP_ROWS];
        if (i >= page->count || checksum_of(&page->items[i]) != sums[i])
            p->refusal = list_shifted;
    }
    for (size_t shift = 1; shift <= overlap / 2; shift++)
        p->repetitive |= memcmp(sums, sums + shift, (overlap - shift) * sizeof(sums[0])) == 0;
    for (size_t i = page->count; !p->done && i > overlap && page->count - i < OVERLAP_ROWS; i--)
        p->last[(first + i - 1) % OVERLAP_ROWS] = checksum_of(&page->items[i - 1]);
}

/* --- keys that are deleted or replaced --- */

/* Returns true if the visitor has nothing of the current key any more, and it may be read again. */
static bool retract(struct scan_collections *s)
{
    return s->rereads < SCAN_REREADS_MAX &&
           (s->maker.entry.part.number == 1 ||
            (s->from->retract != NULL && s->from->retract(s->maker.ctx)));
}

/* Checks that a page of a scan continues the previous one. */
static void check_tree(struct scan_collections *s, struct pages *p, const struct resp_reply *reply)
{
    const struct resp_reply *rows = &reply->items[1];
    int64_t order = reply->count == 4 ? reply->items[2].integer : -1;
    int64_t tree = reply->count == 4 ? reply->items[3].integer : -1;
    if (strcmp(p->cursor, "0") != 0)
        p->lost =
            order != p->order || (tree != p->tree && s->rereads < SAME_TREE_READS && retract(s));
    else if (slice_is_word(resp_reply_text(&reply->items[0]), "0"))
        return; /* the only page */
    p->order = order;
    p->tree = tree;
    for (size_t i = 0; s->lacks_withtree && i < rows->count; i += part_forms[p->kind].words)
        p->lost |= seen_add(&s->members, p->key, resp_reply_text(&rows->items[i]), 1) != 0;
}

static int check_type(struct scan_collections *s, struct pages *p)
{
    REPLY_AUTO struct resp_reply type = {0};
    scan_queue(s->from, 2, (struct slice[]){slice_str("TYPE"), p->key});
    int st = scan_receive(s->from, "TYPE", RESP_REPLY_STATUS, s->maker.failure, &type);
    p->lost =
        st == 0 && !slice_is_word(resp_reply_text(&type), head_type_name(part_forms[p->kind].type));
    return st;
}

/* --- pages --- */

static struct pages pages_make(struct slice key, enum part_kind kind)
{
    return (struct pages){.key = key, .kind = kind, .cursor = "0", .count = SCAN_FIRST_ROWS};
}

static void ask_page(struct scan_collections *s, struct pages *p)
{
    char digits[2][NUMBER_TEXT_MAX];
    struct slice command = slice_str(page_commands[p->kind]), cursor = slice_str(p->cursor);
    struct slice count = slice_make(digits[0], number_format_u64(digits[0], p->count));
    struct slice word = slice_str("COUNT"), end = slice_str("+");
    if (p->kind == PART_LIST) {
        cursor = slice_make(digits[0], number_format_u64(digits[0], p->rows - overlap_of(p)));
        end = slice_make(digits[1], number_format_u64(digits[1], p->rows + p->count - 1));
        scan_queue(s->from, 4, (struct slice[]){command, p->key, cursor, end});
    } else if (p->kind == PART_ENTRIES) {
        scan_queue(s->from, 6, (struct slice[]){command, p->key, cursor, end, word, count});
    } else if (p->kind == PART_PENDING) {
        scan_queue(s->from, 6, (struct slice[]){command, p->key, p->group, cursor, end, count});
    } else {
        struct slice argv[7] = {command, p->key, cursor, word, count};
        size_t argc = 5;
        p->persistent = p->kind == PART_HASH && !p->needs_times &&
                        (s->field_ttls == FIELD_TTLS_UNSEEN || s->field_ttls == FIELD_TTLS_DENIED);
        p->with_tree = s->from->is_torc && !s->lacks_withtree;
        if (p->persistent)
            argv[argc++] = slice_str("PERSISTENT");
        if (p->with_tree)
            argv[argc++] = slice_str("WITHTREE");
        scan_queue(s->from, argc, argv);
    }
}

static void set_cursor(struct pages *p, struct slice text)
{
    snprintf(p->cursor, sizeof(p->cursor), "%.*s", (int)text.len, (const char *)text.data);
}

/* Adds a row of XRANGE or XPENDING, which begins with its id. Returns false if it is malformed. */
static bool add_stream_row(struct part_maker *m, struct pages *p, const struct resp_reply *row)
{
    char text[STREAM_ID_TEXT_MAX];
    struct stream_id id;
    if (row->count != (p->kind == PART_ENTRIES ? 2 : 4) ||
        !stream_id_parse(resp_reply_text(&row->items[0]), 0, &id))
        return false;
    if (p->kind == PART_PENDING)
        part_add_word(m, p->group);
    part_add_id(m, id);
    if (p->kind == PART_PENDING) {
        part_add_word(m, resp_reply_text(&row->items[1]));
        part_add_number(m, (int64_t)(wall_ms() - (uint64_t)row->items[2].integer));
        part_add_number(m, row->items[3].integer);
    }
    for (size_t i = 0; i < row->items[1].count; i++)
        part_add_word(m, resp_reply_text(&row->items[1].items[i]));
    p->top = id;
    p->done |= !stream_id_next(&id);
    set_cursor(p, stream_id_format(text, id));
    return true;
}

/* After an ERR. Returns false if there is no simpler request for the page. */
static bool ask_for_less(struct scan_collections *s, struct pages *p,
                         const struct resp_reply *error)
{
    if (p->with_tree && client_error_is(error, "ERR syntax"))
        s->lacks_withtree = true;
    else if (p->count > 1 && !client_error_is(error, "ERR fields")) /* it may have been too long */
        p->count = 1;
    else if (p->persistent)
        p->needs_times = true;
    else
        return false;
    return true;
}

static int take_page(struct scan_collections *s, struct pages *p, const struct resp_reply *reply)
{
    struct part_maker *m = &s->maker;
    bool of_stream = part_forms[p->kind].type == TYPE_STREAM;
    bool scans = !of_stream && p->kind != PART_LIST;
    size_t width = of_stream ? 1 : part_forms[p->kind].words;
    const struct resp_reply *rows = scans && reply->count >= 2 ? &reply->items[1] : reply;
    if ((p->lost = is_gone(reply)))
        return 0;
    if (client_error_is(reply, "ERR") && ask_for_less(s, p, reply))
        return 0;
    if (rows->type != RESP_REPLY_ARRAY || rows->count % width != 0 ||
        (scans && (rows == reply || reply->items[0].len == 0)))
        return scan_unexpected(s->from, page_commands[p->kind], reply, m->failure);
    REPLY_AUTO struct resp_reply times = {0};
    int st = p->kind == PART_HASH && rows->count > 0 ? read_expiries(s, p, rows, &times) : 0;
    if (st < 0 || client_error_is(&times, "NOPERM"))
        return st;
    if (scans)
        check_tree(s, p, reply);
    if (p->lost)
        return 0;
    p->doubtful |= rows->count == 0 && p->rows > 0;
    if (scans)
        set_cursor(p, resp_reply_text(&reply->items[0]));
    p->done = scans ? strcmp(p->cursor, "0") == 0 : rows->count < overlap_of(p) + p->count;
    if (p->kind == PART_LIST)
        check_overlap(p, rows);
    for (size_t i = overlap_of(p); st == 0 && i < rows->count; i += width, p->rows++) {
        int64_t ms = times.count > 0 ? times.items[i / width].integer : -1;
        if (ms == -2 || is_gone(&times)) { /* the field has expired or was deleted meanwhile */
            p->doubtful = true;
            continue;
        }
        if (of_stream && !add_stream_row(m, p, &rows->items[i]))
            return scan_unexpected(s->from, page_commands[p->kind], reply, m->failure);
        for (size_t k = 0; !of_stream && k < width; k++)
            part_add_word(m, resp_reply_text(&rows->items[i + k]));
        if (ms >= 0)
            part_add_number(m, ms < (int64_t)HASH_TTL_MS_MAX ? ms : (int64_t)HASH_TTL_MS_MAX);
        st = part_end_row(m, p->kind);
    }
    uint64_t bytes = bytes_of(rows), fit = 1 + p->count * PAGE_BYTES / (bytes + 1);
    p->bytes += bytes;
    p->count = fit < PART_ROWS_MAX ? fit : PART_ROWS_MAX;
    return st;
}

static int read_pages(struct scan_collections *s, struct pages *p)
{
    int st = 0;
    while (st == 0 && !p->done && !p->lost && p->refusal == NULL) {
        REPLY_AUTO struct resp_reply reply = {0};
        if (interrupt_pending())
            return failure_set(s->maker.failure, ST_AGAIN, "interrupted.");
        ask_page(s, p);
        st = receive(s, &reply);
        if (st == 0)
            st = take_page(s, p, &reply);
    }
    return st;
}

/* Raises *row_bytes to the mean length of the rows that end at index `last`. */
static int sample_list(struct scan_collections *s, struct slice key, int64_t last,
                       uint64_t *row_bytes)
{
    REPLY_AUTO struct resp_reply rows = {0};
    char from[NUMBER_TEXT_MAX], to[NUMBER_TEXT_MAX];
    const struct slice lrange[] = {
        slice_str("LRANGE"), key, slice_make(from, number_format_i64(from, last - SAMPLE_ROWS + 1)),
        slice_make(to, number_format_i64(to, last))};
    int st = call(s, ARRAY_SIZE(lrange), lrange, &rows);
    if (rows.count > 0 && bytes_of(&rows) / rows.count > *row_bytes)
        *row_bytes = bytes_of(&rows) / rows.count;
    return st;
}

/* Reads a list that is longer than its first page, which serves only as a sample of its rows. */
static int read_long_list(struct scan_collections *s, struct pages *p,
                          const struct resp_reply *head)
{
    REPLY_AUTO struct resp_reply before = {0}, after = {0};
    const struct slice llen[] = {slice_str("LLEN"), p->key};
    uint64_t row_bytes = bytes_of(head) / head->count;
    int st = call(s, ARRAY_SIZE(llen), llen, &before);
    for (int i = 0; st == 0 && before.integer > PART_ROWS_MAX && i < LIST_SAMPLES; i++)
        st = sample_list(s, p->key, -1 - before.integer / LIST_SAMPLES * i, &row_bytes);
    uint64_t fit = WHOLE_LIST_BYTES / (REPLY_ITEM_BYTES + row_bytes);
    if ((uint64_t)before.integer < fit)
        p->count = fit;
    if (st == 0)
        st = read_pages(s, p);
    if (st < 0 || !p->repetitive)
        return st;
    st = call(s, ARRAY_SIZE(llen), llen, &after);
    if (after.integer != before.integer)
        p->refusal = list_shifted;
    return st;
}

/* --- stream metadata --- */

/* Returns a nil reply if there is no such field. */
static const struct resp_reply *field(const struct resp_reply *pairs, const char *name)
{
    static const struct resp_reply nil;
    for (size_t i = 0; i + 1 < pairs->count; i += 2)
        if (slice_is_word(resp_reply_text(&pairs->items[i]), name))
            return &pairs->items[i + 1];
    return &nil;
}

/* Redis 6 lacks some fields. */
static int64_t number_or(const struct resp_reply *reply, int64_t otherwise)
{
    return reply->type == RESP_REPLY_INTEGER ? reply->integer : otherwise;
}

/* If the key or group no longer exists, the reply has no items. */
static int xinfo(struct scan_collections *s, const char *what, const struct slice *group,
                 struct resp_reply *ret_reply)
{
    const struct slice argv[] = {slice_str("XINFO"), slice_str(what), s->maker.entry.key,
                                 group != NULL ? *group : (struct slice){0}};
    int st = call(s, group != NULL ? 4 : 3, argv, ret_reply);
    if (st == 0 && ret_reply->type == RESP_REPLY_ERROR && !is_gone(ret_reply))
        st = scan_unexpected(s->from, "XINFO", ret_reply, s->maker.failure);
    return st;
}

static int read_group(struct scan_collections *s, struct pages *entries,
                      const struct resp_reply *group)
{
    REPLY_AUTO struct resp_reply consumers = {0};
    struct part_maker *m = &s->maker;
    struct pages pending = pages_make(m->entry.key, PART_PENDING);
    pending.group = resp_reply_text(field(group, "name"));
    part_add_word(m, pending.group);
    part_add_word(m, resp_reply_text(field(group, "last-delivered-id")));
    part_add_number(m, number_or(field(group, "entries-read"), -1));
    int st = part_end_row(m, PART_GROUPS);
    if (st == 0)
        st = xinfo(s, "CONSUMERS", &pending.group, &consumers);
    for (size_t i = 0; st == 0 && i < consumers.count; i++) {
        part_add_word(m, pending.group);
        part_add_word(m, resp_reply_text(field(&consumers.items[i], "name")));
        st = part_end_row(m, PART_CONSUMERS);
    }
    if (st == 0)
        st = read_pages(s, &pending);
    entries->doubtful |= pending.lost; /* the stream, or only the group */
    return st;
}

/* The metadata is read after the entries, so that the last id is not below any of them. */
static int read_stream_rest(struct scan_collections *s, struct pages *p)
{
    REPLY_AUTO struct resp_reply info = {0}, groups = {0};
    struct part_maker *m = &s->maker;
    int st = xinfo(s, "STREAM", NULL, &info);
    struct stream_id last;
    int64_t added = number_or(field(&info, "entries-added"), (int64_t)p->rows);
    p->lost = !stream_id_parse(resp_reply_text(field(&info, "last-generated-id")), 0, &last) ||
              stream_id_less(last, p->top) || (uint64_t)added < p->rows;
    if (st < 0 || p->lost)
        return st;
    const struct resp_reply *deleted = field(&info, "max-deleted-entry-id");
    part_add_word(m, resp_reply_text(field(&info, "last-generated-id")));
    part_add_number(m, added);
    part_add_word(m, deleted->len > 0 ? resp_reply_text(deleted) : slice_str("0-0"));
    st = part_end_row(m, PART_COUNTERS);
    if (st == 0)
        st = xinfo(s, "GROUPS", NULL, &groups);
    p->lost = is_gone(&groups);
    for (size_t i = 0; st == 0 && i < groups.count; i++)
        st = read_group(s, p, &groups.items[i]);
    return st;
}

/* --- keys --- */

static int read_key(struct scan_collections *s, struct scan_key *key, struct pages *p,
                    const struct resp_reply *first_page)
{
    struct part_maker *m = &s->maker;
    part_begin(m, key->entry);
    s->members.keys_max = SEEN_KEYS_MAX;
    bool is_long_list = p->kind == PART_LIST && first_page->count >= SCAN_FIRST_ROWS;
    int st = (is_long_list ? read_long_list : take_page)(s, p, first_page);
    if (st == 0)
        st = read_pages(s, p);
    seen_done(&s->members);
    if (st == 0 && !p->lost && key->type == TYPE_STREAM)
        st = read_stream_rest(s, p);
    if (st == 0 && !p->lost && p->doubtful)
        st = check_type(s, p);
    if (st < 0)
        return st;
    if (p->lost && retract(s)) { /* most keys fit into one large page, which is of one moment */
        key->reread_rows = p->rows == 0 ? SCAN_FIRST_ROWS
                                        : 1 + PAGE_BYTES / (REPLY_ITEM_BYTES + p->bytes / p->rows);
        return 0;
    }
    if (p->lost && p->refusal == NULL && m->row_count > 0)
        p->refusal = key_lost;
    s->counts->collections += m->row_count > 0 && p->refusal == NULL && !m->too_long;
    s->counts->vanished += m->row_count == 0 && !m->too_long;
    return p->refusal != NULL ? part_refuse(m, "%s", p->refusal) : part_end(m);
}

int scan_collections_read(struct scan_collections *s, struct scan_key *keys, size_t count)
{
    int st = 0;
    for (size_t at = 0; st == 0 && at < count; at += WINDOW_KEYS) {
        size_t window = count - at < WINDOW_KEYS ? count - at : WINDOW_KEYS;
        struct pages pages[WINDOW_KEYS];
        struct resp_reply replies[WINDOW_KEYS] = {0}, times[WINDOW_KEYS] = {0};
        for (size_t i = 0; i < window; i++) {
            pages[i] = pages_make(keys[at + i].entry.key, part_kind_of(keys[at + i].type));
            if (s->rereads > 0 && pages[i].kind != PART_LIST)
                pages[i].count = s->reread_rows;
            ask_page(s, &pages[i]);
        }
        for (size_t i = 0; st == 0 && i < window; i++)
            st = receive(s, &replies[i]);
        if (st == 0)
            st = read_first_expiries(s, pages, replies, window, times);
        for (size_t i = 0; i < window; i++) {
            if (st == 0)
                st = read_key(s, &keys[at + i], &pages[i], &replies[i]);
            resp_reply_free(&replies[i]);
            resp_reply_free(&times[i]);
        }
    }
    return st;
}

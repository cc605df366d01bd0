/* The entries of streams: XADD, XTRIM, XDEL, XSETID, XLEN, XRANGE and XREVRANGE. */
#include "call/handlers.h"
#include "handlers/elements.h"
#include "handlers/stream_refs.h"

#define TRIM_LIMIT_DEFAULT 10000 /* entries that one trim with ~ removes at most */

static uint64_t min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* --- trimming --- */

struct trim {
    enum { TRIM_NONE, TRIM_MAXLEN, TRIM_MINID } by;
    enum stream_refs refs;
    bool roughly, has_limit;
    int64_t length, limit;
    struct stream_id lowest;
};

static bool arg_not_negative(struct call *c, int i, const char *error, int64_t *ret_value)
{
    return call_arg_i64(c, i, ret_value) && call_arg_range(c, i, 0, INT64_MAX, error, ret_value);
}

static bool is_trim_option(const struct call *c, int i)
{
    return i + 1 < c->argc && (call_arg_is(c, i, "maxlen") || call_arg_is(c, i, "minid") ||
                               call_arg_is(c, i, "limit"));
}

/* Moves *i to the option's last argument. */
static bool trim_parse(struct call *c, int *i, struct trim *trim)
{
    if (call_arg_is(c, *i, "limit")) {
        trim->has_limit = true;
        return arg_not_negative(c, ++*i, "ERR The LIMIT argument must be >= 0.", &trim->limit);
    }
    if (trim->by != TRIM_NONE) {
        reply_error(
            c, "ERR syntax error, MAXLEN and MINID options at the same time are not compatible");
        return false;
    }
    trim->by = call_arg_is(c, (*i)++, "maxlen") ? TRIM_MAXLEN : TRIM_MINID;
    if (*i + 1 < c->argc && (stream_arg_is(c, *i, "~") || stream_arg_is(c, *i, "=")))
        trim->roughly = stream_arg_is(c, (*i)++, "~");
    if (trim->by == TRIM_MINID)
        return stream_arg_id(c, *i, &trim->lowest);
    return arg_not_negative(c, *i, "ERR The MAXLEN argument must be >= 0.", &trim->length);
}

static bool trim_check(struct call *c, const struct trim *trim, bool required)
{
    const char *error = NULL;
    if (trim->by == TRIM_NONE && trim->limit > 0)
        error = "LIMIT cannot be used without specifying a trimming strategy";
    else if (trim->by == TRIM_NONE && required)
        error = "XTRIM must be called with a trimming strategy";
    else if (trim->has_limit && !trim->roughly)
        error = "LIMIT cannot be used without the special ~ option";
    if (error != NULL)
        reply_error(c, "ERR syntax error, %s", error);
    return error == NULL;
}

/* Returns how many entries it removed. */
static uint64_t trim_apply(struct call *c, struct collection *stream, const struct trim *trim)
{
    uint64_t all = collection_count(stream), count = 0;
    struct stream_range below = {STREAM_ID_MIN, trim->lowest};
    if (trim->by == TRIM_MAXLEN)
        count = all - min(all, (uint64_t)trim->length);
    else if (trim->by == TRIM_MINID && stream_id_previous(&below.end))
        count = type_stream_span(stream, below).count;
    if (trim->roughly && !trim->has_limit)
        count = min(count, TRIM_LIMIT_DEFAULT);
    else if (trim->limit > 0)
        count = min(count, (uint64_t)trim->limit);
    if (trim->refs == REFS_ACKED)
        return stream_trim_acked(c, stream, count,
                                 trim->by == TRIM_MINID ? below.end : STREAM_ID_MAX);
    if (trim->refs == REFS_DELETE)
        return stream_trim_with_refs(c, stream, count);
    return type_stream_trim(stream, count, trim->roughly);
}

void cmd_xtrim(struct call *c)
{
    OPEN_KEY_AUTO struct open_key stream = {0};
    struct trim trim = {0};
    for (int i = 2; i < c->argc; i++) {
        if (stream_refs_parse(c, i, &trim.refs))
            continue;
        if (!is_trim_option(c, i)) {
            reply_syntax_error(c);
            return;
        }
        if (!trim_parse(c, &i, &trim))
            return;
    }
    if (!trim_check(c, &trim, true) || !call_open(c, call_key(c, 1), TYPE_STREAM, &stream))
        return;
    reply_int(c, (int64_t)trim_apply(c, &stream.collection, &trim));
    call_save(c, &stream, EVENT_XTRIM);
}

/* --- XADD --- */

struct add {
    struct trim trim;
    bool must_exist;
    enum { ID_AUTO, ID_AUTO_SEQ, ID_GIVEN } form; /* "*", "ms-*", "ms-seq" */
    struct stream_id id;
    int first_word;
};

static bool add_parse_id(struct call *c, int i, struct add *add)
{
    struct slice text = c->argv[i];
    if (stream_arg_is(c, i, "*"))
        return true;
    bool any_seq = text.len > 2 && memchr(text.data, '-', text.len) == text.data + text.len - 2 &&
                   text.data[text.len - 1] == '*';
    add->form = any_seq ? ID_AUTO_SEQ : ID_GIVEN;
    if (stream_id_parse(slice_make(text.data, any_seq ? text.len - 2 : text.len), 0, &add->id))
        return true;
    if (call_arg_is(c, i, "idmp") || call_arg_is(c, i, "idmpauto"))
        reply_error(c, STREAM_BAD_ID
                    " (Torc lacks IDMP and IDMPAUTO: REQ makes a write safe to retry)");
    else
        reply_error(c, STREAM_BAD_ID);
    return false;
}

static bool add_parse(struct call *c, struct add *add)
{
    int i = 2;
    for (; i < c->argc; i++) {
        if (is_trim_option(c, i)) {
            if (!trim_parse(c, &i, &add->trim))
                return false;
        } else if (call_arg_is(c, i, "nomkstream")) {
            add->must_exist = true;
        } else if (!stream_refs_parse(c, i, &add->trim.refs)) {
            break;
        }
    }
    if ((i < c->argc && !add_parse_id(c, i, add)) || !trim_check(c, &add->trim, false))
        return false;
    add->first_word = i + 1;
    if (c->argc - add->first_word < 2 || (c->argc - add->first_word) % 2 != 0) {
        reply_arity_error(c);
        return false;
    }
    if (add->form == ID_GIVEN && stream_id_equal(add->id, STREAM_ID_MIN)) {
        reply_error(c, "ERR The ID specified in XADD must be greater than 0-0");
        return false;
    }
    return true;
}

/* Completes add->id, which has to be above `last`. */
static bool add_choose_id(struct call *c, struct add *add, struct stream_id last)
{
    struct stream_id next = last;
    if (!stream_id_next(&next)) {
        reply_error(c,
                    "ERR The stream has exhausted the last possible ID, unable to add more items");
        return false;
    }
    if (add->form == ID_AUTO)
        add->id = stream_id_max(next, (struct stream_id){c->now_ms, 0});
    else if (add->form == ID_AUTO_SEQ && add->id.ms == next.ms)
        add->id = next;
    if (stream_id_less(last, add->id))
        return true;
    reply_error(c,
                "ERR The ID specified in XADD is equal or smaller than the target stream top item");
    return false;
}

void cmd_xadd(struct call *c)
{
    OPEN_KEY_AUTO struct open_key stream = {0};
    struct add add = {0};
    if (!add_parse(c, &add) || !call_open(c, call_key(c, 1), TYPE_STREAM, &stream))
        return;
    if (add.must_exist && !stream.found) {
        reply_null(c);
        return;
    }
    if (!add_choose_id(c, &add, type_stream_counters(&stream.collection).last))
        return;
    type_stream_append(&stream.collection, add.id, c->argv + add.first_word,
                       (size_t)(c->argc - add.first_word));
    bool trimmed = trim_apply(c, &stream.collection, &add.trim) > 0;
    stream_reply_id(c, add.id);
    if (call_save(c, &stream, EVENT_XADD) && trimmed)
        call_event(c, EVENT_XTRIM, stream.key);
}

/* --- XDEL and XSETID --- */

void cmd_xdel(struct call *c)
{
    OPEN_KEY_AUTO struct open_key stream;
    int64_t deleted = 0;
    if (!call_open(c, call_key(c, 1), TYPE_STREAM, &stream) ||
        (stream.found && !stream_arg_ids(c, 2)))
        return;
    for (int i = 2; i < c->argc && stream.found; i++)
        deleted += type_stream_delete(&stream.collection, stream_checked_id(c, i));
    reply_int(c, deleted);
    call_save(c, &stream, EVENT_XDEL);
}

struct setid {
    struct stream_id last, max_deleted; /* max_deleted 0-0: leave unchanged */
    int64_t added;                      /* -1: leave unchanged */
};

static bool setid_parse(struct call *c, struct setid *set)
{
    if (!stream_arg_id(c, 2, &set->last))
        return false;
    for (int i = 3; i < c->argc; i += 2) {
        bool has_value = i + 1 < c->argc;
        if (has_value && call_arg_is(c, i, "entriesadded")) {
            if (!arg_not_negative(c, i + 1, "ERR entries_added must be positive", &set->added))
                return false;
        } else if (!has_value || !call_arg_is(c, i, "maxdeletedid")) {
            reply_syntax_error(c);
            return false;
        } else if (!stream_arg_id(c, i + 1, &set->max_deleted)) {
            return false;
        } else if (stream_id_less(set->last, set->max_deleted)) {
            reply_error(c, "ERR The ID specified in XSETID is smaller than the provided "
                           "max_deleted_entry_id");
            return false;
        }
    }
    return true;
}

void cmd_xsetid(struct call *c)
{
    OPEN_KEY_AUTO struct open_key stream = {0};
    struct setid set = {.added = -1};
    if (!setid_parse(c, &set) || !call_open(c, call_key(c, 1), TYPE_STREAM, &stream))
        return;
    struct collection *entries = &stream.collection;
    struct stream_counters counters = type_stream_counters(entries);
    if (!stream.found) {
        reply_error(c, "ERR no such key");
    } else if (stream_id_less(set.last, counters.max_deleted) && call_redis_74(c)) {
        reply_error(c,
                    "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id");
    } else if (type_stream_span(entries, stream_range_after(set.last)).count > 0) {
        reply_error(c, "ERR The ID specified in XSETID is smaller than the target stream top item");
    } else if (set.added >= 0 && (uint64_t)set.added < collection_count(entries)) {
        reply_error(
            c,
            "ERR The entries_added specified in XSETID is smaller than the target stream length");
    } else {
        counters.last = set.last;
        if (set.added >= 0)
            counters.added = (uint64_t)set.added;
        if (!stream_id_equal(set.max_deleted, STREAM_ID_MIN))
            counters.max_deleted = set.max_deleted;
        type_stream_set_counters(entries, counters);
        reply_ok(c);
        call_save(c, &stream, EVENT_XSETID);
    }
}

/* --- reading --- */

void cmd_xlen(struct call *c)
{
    elements_count(c, TYPE_STREAM);
}

static void range(struct call *c, bool reverse)
{
    OPEN_KEY_AUTO struct open_key stream = {0};
    struct stream_range ids;
    int64_t count = INT64_MAX;
    if (!stream_arg_bound(c, reverse ? 3 : 2, false, &ids.start) ||
        !stream_arg_bound(c, reverse ? 2 : 3, true, &ids.end))
        return;
    for (int i = 4; i < c->argc; i += 2) {
        if (i + 1 == c->argc || !call_arg_is(c, i, "count")) {
            reply_syntax_error(c);
            return;
        }
        if (!call_arg_i64(c, i + 1, &count))
            return;
    }
    if (!call_open(c, call_key(c, 1), TYPE_STREAM, &stream))
        return;
    if (stream.found && count <= 0) {
        reply_null_array(c);
        return;
    }
    struct stream_span span = type_stream_span(&stream.collection, ids);
    uint64_t left_out = span.count - min(span.count, (uint64_t)count);
    span.first += reverse ? left_out : 0;
    span.count -= left_out;
    stream_reply_span(c, &stream.collection, span, reverse);
}

void cmd_xrange(struct call *c)
{
    range(c, false);
}

void cmd_xrevrange(struct call *c)
{
    range(c, true);
}

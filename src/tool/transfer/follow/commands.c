#include "transfer/follow/commands.h"

#include "base/check.h"
#include "base/codec.h"
#include "base/number.h"

#define SPARE_WORDS 2 /* that adapting may add */

/* --- parsing --- */

/* Takes a line such as "*3\r\n". */
static int take_count(struct slice *in, uint8_t kind, size_t max, size_t *ret_count)
{
    size_t count = 0, at = 1;
    if (in->len > 0 && in->data[0] != kind)
        return ST_PROTOCOL;
    for (; at < in->len && at < NUMBER_TEXT_MAX && isdigit(in->data[at]); at++) {
        count = 10 * count + (size_t)(in->data[at] - '0');
        if (count > max)
            return ST_LIMIT;
    }
    struct slice line;
    if (!take_bytes(in, at + 2, &line))
        return ST_AGAIN;
    if (at == 1 || memcmp(line.data + at, "\r\n", 2) != 0)
        return ST_PROTOCOL;
    *ret_count = count;
    return 0;
}

static void finish_words(struct command_words *w)
{
    buffer_reserve(&w->memory, SPARE_WORDS * sizeof(struct slice));
    w->stream_may_differ = false;
    w->argv = (void *)w->memory.data;
    w->argc = w->memory.len / sizeof(struct slice);
}

void commands_set(struct command_words *w, size_t argc, const struct slice *argv)
{
    buffer_clear(&w->memory);
    buffer_append(&w->memory, argv, argc * sizeof(*argv));
    finish_words(w);
}

int commands_take(struct slice *in, struct command_words *w)
{
    struct slice rest = *in, word, end;
    size_t argc, len;
    int st = take_count(&rest, '*', COMMANDS_WORDS_MAX, &argc);
    if (st < 0 || argc == 0)
        return st < 0 ? st : ST_PROTOCOL;
    buffer_clear(&w->memory);
    while (argc-- > 0) {
        st = take_count(&rest, '$', COMMANDS_UNIT_BYTES_MAX, &len);
        if (st < 0)
            return st;
        if (!take_bytes(&rest, len, &word) || !take_bytes(&rest, 2, &end))
            return ST_AGAIN;
        if (memcmp(end.data, "\r\n", 2) != 0)
            return ST_PROTOCOL;
        buffer_append(&w->memory, &word, sizeof(word));
    }
    finish_words(w);
    *in = rest;
    return 0;
}

int commands_take_unit(struct slice *in, struct command_words *scratch, struct slice *ret_unit)
{
    struct slice rest = *in;
    bool is_open = false;
    do {
        int st = commands_take(&rest, scratch);
        if (st < 0)
            return st == ST_AGAIN && in->len > COMMANDS_UNIT_BYTES_MAX ? ST_LIMIT : st;
        if (slice_is_word(scratch->argv[0], is_open ? "multi" : "exec"))
            return ST_PROTOCOL;
        is_open ^= slice_is_word(scratch->argv[0], is_open ? "exec" : "multi");
    } while (is_open);
    take_bytes(in, in->len - rest.len, ret_unit);
    return 0;
}

/* --- adapting --- */

static const struct time_form {
    const char *option, *command, *field_command;
    int64_t unit_ms;
    bool is_relative;
} forms[] = {
    {"PXAT", "PEXPIREAT", "HPEXPIREAT", 1, false},
    {"PX", "PEXPIRE", "HPEXPIRE", 1, true},
    {"EXAT", "EXPIREAT", "HEXPIREAT", 1000, false},
    {"EX", "EXPIRE", "HEXPIRE", 1000, true},
};

/* Where a command has its time. The function that finds it gives the command the form of PXAT. */
struct time_place {
    size_t at; /* 0: it has none */
    const struct time_form *form;
};

static bool is(const struct command_words *w, size_t at, const char *word)
{
    return at < w->argc && slice_is_word(w->argv[at], word);
}

static void remove_words(struct command_words *w, size_t at, size_t count)
{
    w->argc -= count;
    memmove(w->argv + at, w->argv + at + count, (w->argc - at) * sizeof(*w->argv));
}

/* The command's key becomes KEYS[1], and its further arguments become ARGV. */
static void turn_into_script(struct command_words *w, const char *script)
{
    memmove(w->argv + 2, w->argv, w->argc * sizeof(*w->argv));
    w->argc += 2;
    w->argv[0] = slice_str("EVAL");
    w->argv[1] = slice_str(script);
    w->argv[2] = slice_str("1");
}

/* HPEXPIREAT by the order of true times. A source may also send the fields for which the condition
 * failed. ARGV: time GT|LT FIELDS count field ..., or with the condition last. */
static const char expire_fields_script[] =
    "local function true_time(at) "
    "  return at == -1 and math.huge or at >= 2^45 and at < 2^45 + 2^44 and at - 2^45 or at "
    "end "
    "local new, first = true_time(tonumber(ARGV[1])), ARGV[2]:upper() == 'FIELDS' and 4 or 5 "
    "local is_gt = ARGV[first == 4 and #ARGV or 2]:upper() == 'GT' "
    "for i = first, first + ARGV[first - 1] - 1 do "
    "  local old = true_time(redis.call('HPEXPIRETIME', KEYS[1], 'FIELDS', 1, ARGV[i])[1]) "
    "  if new ~= old and (new > old) == is_gt then "
    "    redis.call('HPEXPIREAT', KEYS[1], ARGV[1], 'FIELDS', 1, ARGV[i]) "
    "  end "
    "end";

/* XREADGROUP is replicated as an XCLAIM for each entry, and Redis 7.0 sends nothing that advances
 * the group's entries-read. So a claim that moves the group reads the entry first, if the user has
 * the rights. */
static const char deliver_script[] =
    "local read = {'XREADGROUP', 'GROUP', ARGV[1], ARGV[2], 'COUNT', '1', 'NOACK', "
    "              'STREAMS', KEYS[1], '>'} "
    "local may = redis.acl_check_cmd('XINFO', 'GROUPS', KEYS[1]) and "
    "            redis.acl_check_cmd(unpack(read)) "
    "for _, g in ipairs(may and redis.call('XINFO', 'GROUPS', KEYS[1]) or {}) do "
    "  if g[2] == ARGV[1] and g[8] ~= ARGV[4] then redis.call(unpack(read)) end "
    "end "
    "redis.call('XCLAIM', KEYS[1], unpack(ARGV))";

/* XCLAIM key group consumer 0 id TIME ms RETRYCOUNT 1 FORCE JUSTID LASTID id. A claim of the latest
 * delivery with JUSTID looks the same. */
static bool may_be_delivery(const struct command_words *w)
{
    return w->argc == 14 && is(w, 0, "xclaim") && is(w, 9, "1") && is(w, 12, "lastid") &&
           slice_equal(w->argv[5], w->argv[13]);
}

/* Returns the index behind a count at `at` and that many pairs. */
static size_t behind_pairs(const struct command_words *w, size_t at)
{
    uint64_t count;
    return number_parse_u64(w->argv[at], &count) == 0 && count < w->argc ? at + 1 + 2 * count
                                                                         : w->argc;
}

static struct time_place adapt_options(struct command_words *w, size_t at)
{
    struct time_place place = {0};
    while (at + 1 < w->argc) {
        for (size_t i = 0; i < ARRAY_SIZE(forms); i++)
            if (is(w, at, forms[i].option))
                place = (struct time_place){at + 1, &forms[i]};
        if (place.at == at + 1) {
            w->argv[at] = slice_str("PXAT");
            at += 2;
        } else if (is(w, at, "ifeq") || is(w, at, "ifne") || is(w, at, "ifdeq") ||
                   is(w, at, "ifdne")) {
            remove_words(w, at, 2); /* the condition held, or the write would not have come */
        } else {
            at = is(w, at, "fields") ? behind_pairs(w, at + 1) : at + 1;
        }
    }
    return place;
}

/* The source replaces ~ by the exact result, but leaves LIMIT, which is only valid with ~. */
static void adapt_trimming(struct command_words *w)
{
    bool by_exact_id = false, by_length = false, acked = false, delref = false;
    for (size_t at = 2; at < w->argc;) {
        by_exact_id |= is(w, at, "minid") && is(w, at + 1, "=");
        by_length |= is(w, at, "maxlen");
        acked |= is(w, at, "acked");
        delref |= is(w, at, "delref");
        if (is(w, at, "limit") && at + 1 < w->argc)
            remove_words(w, at, 2);
        else if (is(w, at, "keepref"))
            remove_words(w, at, 1);
        else if (is(w, at, "maxlen") || is(w, at, "minid"))
            at += is(w, at + 1, "=") ? 3 : 2;
        else if (is(w, at, "nomkstream") || is(w, at, "delref") || is(w, at, "acked"))
            at++;
        else
            break;
    }
    w->stream_may_differ = (by_exact_id && (acked || delref)) || (by_length && acked);
}

static struct time_place adapt_restore(struct command_words *w)
{
    if (w->argc < 4 || is(w, 2, "0"))
        return (struct time_place){0};
    for (size_t at = 4; at < w->argc; at++)
        if (is(w, at, "absttl"))
            return (struct time_place){2, &forms[0]};
    w->argv[w->argc++] = slice_str("ABSTTL");
    return (struct time_place){2, &forms[1]};
}

static struct time_place adapt(struct command_words *w)
{
    if (w->argc == 4 && (is(w, 0, "setex") || is(w, 0, "psetex"))) {
        const struct slice set[] = {slice_str("SET"), w->argv[1], w->argv[3],
                                    slice_str(is(w, 0, "setex") ? "EX" : "PX"), w->argv[2]};
        commands_set(w, ARRAY_SIZE(set), set);
    }
    if (is(w, 0, "set"))
        return adapt_options(w, 3);
    if (is(w, 0, "hsetex"))
        return adapt_options(w, 2);
    if (is(w, 0, "msetex"))
        return adapt_options(w, behind_pairs(w, 1));
    if (is(w, 0, "restore"))
        return adapt_restore(w);
    if (is(w, 0, "xadd") || is(w, 0, "xtrim"))
        adapt_trimming(w);
    w->stream_may_differ |= is(w, 0, "xdelex");
    if (may_be_delivery(w))
        turn_into_script(w, deliver_script);
    for (size_t i = 0; i < ARRAY_SIZE(forms); i++) {
        bool of_key = is(w, 0, forms[i].command);
        if (of_key)
            w->argc = 3; /* its condition held, and GT or LT could fail against a held time */
        if (of_key || is(w, 0, forms[i].field_command)) {
            w->argv[0] = slice_str(of_key ? "PEXPIREAT" : "HPEXPIREAT");
            return (struct time_place){2, &forms[i]};
        }
    }
    return (struct time_place){0};
}

bool commands_may_differ(const struct command_words *w)
{
    bool sorts = is(w, 0, "sort");
    if (!sorts && !is(w, 0, "geosearchstore") && !is(w, 0, "georadius") &&
        !is(w, 0, "georadiusbymember"))
        return false;
    for (size_t at = 2; at < w->argc; at++)
        if (sorts ? is(w, at, "by") || is(w, at, "alpha") : is(w, at, "count"))
            return true;
    return false;
}

static bool compares_field_times(const struct command_words *w)
{
    uint64_t count = 0;
    if (!is(w, 0, "hpexpireat") || w->argc < 7 ||
        (is(w, 3, "fields") && number_parse_u64(w->argv[4], &count) < 0))
        return false;
    size_t at = count > 0 ? 5 + count : 3;
    return is(w, at, "gt") || is(w, at, "lt");
}

int commands_adapt(struct command_words *w, int64_t now_ms, struct held *held)
{
    struct time_place place = w->argc > 2 ? adapt(w) : (struct time_place){0};
    int64_t at_ms;
    if (place.at == 0)
        return 0;
    if (number_parse_i64(w->argv[place.at], &at_ms) < 0 ||
        __builtin_mul_overflow(at_ms, place.form->unit_ms, &at_ms) ||
        __builtin_add_overflow(at_ms, place.form->is_relative ? now_ms : 0, &at_ms) ||
        held_is(at_ms))
        return ST_RANGE;
    bool of_fields = is(w, 0, "hsetex") || is(w, 0, "hpexpireat");
    held->has_far_fields |= of_fields && at_ms >= HELD_SPAN_MS && at_ms < HELD_SHIFT_MS;
    if (at_ms >= 0 && at_ms < HELD_SPAN_MS) {
        held->has_fields |= of_fields;
        held->has_keys |= !of_fields;
        at_ms += HELD_SHIFT_MS;
    }
    w->argv[place.at] = slice_make(w->time, number_format_i64(w->time, at_ms));
    if (held->has_far_fields && compares_field_times(w))
        turn_into_script(w, expire_fields_script);
    return 0;
}

/* Bit commands, as Redis 7.0 answers them. The arithmetic is in handlers/bits.h. */
#include <stdlib.h>

#include "base/buffer.h"
#include "base/number.h"
#include "base/status.h"
#include "call/call.h"
#include "call/call_edit.h"
#include "call/handlers.h"
#include "call/refusal.h"
#include "call/weight.h"
#include "handlers/bits.h"
#include "node/config.h"

/* Reads the key of argv[arg] as bytes, none when it does not exist. false: the handler
 * returns. */
static bool read_bytes(struct call *c, int arg, struct record *ret_record, bool *ret_found)
{
    *ret_record = (struct record){0};
    int st = call_read_string(c, call_key(c, arg), ret_record);
    if (ret_found != NULL)
        *ret_found = st == 0;
    return !call_ends(st);
}

/* A copy of the value, zero-filled to at least `len`, in the call's scratch buffer. */
static struct buffer *copy_grown(struct call *c, struct slice value, uint64_t len)
{
    struct buffer *out = call_scratch(c);
    buffer_append_slice(out, value);
    if (len > value.len) {
        memset(buffer_reserve(out, len - value.len), 0, len - value.len);
        out->len = len;
    }
    return out;
}

/* Reading beyond the longest value is reading zeros, as far as the protocol reaches. */
static uint64_t read_bytes_max(const struct call *c)
{
    return call_bulk_bytes_max(c);
}

/* argv[arg] as the offset of a bit, or of a field of field_bits bits, that ends within bytes_max;
 * with field_bits > 0 "#n" counts fields of that size. */
static bool parse_offset(struct call *c, int arg, unsigned field_bits, uint64_t bytes_max,
                         uint64_t *ret_offset)
{
    struct slice text = call_arg(c, arg);
    bool counted = field_bits > 0 && text.len > 0 && text.data[0] == '#';
    if (counted)
        text = slice_make(text.data + 1, text.len - 1);
    int64_t offset;
    if (number_parse_i64(text, &offset) < 0 ||
        (counted && __builtin_mul_overflow(offset, (int64_t)field_bits, &offset)) || offset < 0 ||
        (uint64_t)offset >> 3 >= read_bytes_max(c)) {
        reply_error(c, "ERR bit offset is not an integer or out of range");
        return false;
    }
    uint64_t last = (uint64_t)offset + (field_bits > 0 ? field_bits - 1 : 0);
    if (last >> 3 >= bytes_max) {
        call_refuse_string(c);
        return false;
    }
    *ret_offset = (uint64_t)offset;
    return true;
}

void cmd_setbit(struct call *c)
{
    uint64_t offset;
    if (!parse_offset(c, 2, 0, call_value_bytes_max(c), &offset))
        return;
    int64_t bit;
    if (number_parse_i64(call_arg(c, 3), &bit) < 0 || bit < 0 || bit > 1) {
        reply_error(c, "ERR bit is not an integer or out of range");
        return;
    }
    struct call_string s;
    if (!call_string_open(c, call_key(c, 1), &s))
        return;
    uint8_t byte = 0;
    const struct edit_run run = {offset >> 3, slice_make(&byte, 1)};
    const struct edit edit = {&run, 1};
    call_string_read(c, &s, run.offset, 1, &byte);
    bool before = bits_get(run.bytes, offset & 7);
    if (before == (bit == 1) && run.offset < s.len) {
        reply_int(c, before); /* nothing to write, and WATCH sees nothing */
        return;
    }
    if (!call_has_room(c, call_string_room(c, &s, &edit)))
        return;
    bits_set(&byte, offset & 7, bit);
    call_string_edit(c, &s, &edit, EVENT_SETBIT);
    reply_int(c, before);
}

void cmd_getbit(struct call *c)
{
    uint64_t offset;
    if (!parse_offset(c, 2, 0, read_bytes_max(c), &offset))
        return;
    struct call_string s;
    if (!call_string_open(c, call_key(c, 1), &s))
        return;
    uint8_t byte;
    call_string_read(c, &s, offset >> 3, 1, &byte);
    reply_int(c, bits_get(slice_make(&byte, 1), offset & 7));
}

/* argv[arg] is BYTE or BIT. */
static bool parse_unit(struct call *c, int arg, bool *ret_bits)
{
    if (call_arg_is(c, arg, "BIT"))
        *ret_bits = true;
    else if (call_arg_is(c, arg, "BYTE"))
        *ret_bits = false;
    else
        return reply_syntax_error(c), false;
    return true;
}

/* Makes Redis' start and end, of bytes or bits, inclusive and possibly negative, a range of bits
 * within len bytes. false: it is empty. */
static bool bit_range(int64_t start, int64_t end, bool in_bits, size_t len, uint64_t *ret_first,
                      uint64_t *ret_last)
{
    int64_t total = (int64_t)(in_bits ? len << 3 : len);
    if (start < 0)
        start = start + total < 0 ? 0 : start + total;
    if (end < 0)
        end = end + total < 0 ? 0 : end + total;
    if (end >= total)
        end = total - 1;
    if (start > end)
        return false;
    *ret_first = in_bits ? (uint64_t)start : (uint64_t)start << 3;
    *ret_last = in_bits ? (uint64_t)end : ((uint64_t)end << 3) + 7;
    return true;
}

/* Redis 7.4 checks the range at argv[from] before it looks at the key. false: replied. */
static bool range_checked(struct call *c, int from, bool needs_end)
{
    int64_t number;
    bool in_bits;
    int count = c->argc - from;
    if (count == 0 || !call_redis_74(c))
        return true;
    if (count > 3 || (count == 1 && needs_end))
        return reply_syntax_error(c), false;
    return call_arg_i64(c, from, &number) && (!needs_end || call_arg_i64(c, from + 1, &number)) &&
           (count < 3 || parse_unit(c, from + 2, &in_bits)) &&
           (count < 2 || call_arg_i64(c, from + 1, &number));
}

void cmd_bitcount(struct call *c)
{
    struct record r;
    bool found;
    if (!range_checked(c, 2, true) || !read_bytes(c, 1, &r, &found))
        return;
    if (!found) { /* Redis 7.0 looks at the other arguments only if there is something to count */
        reply_int(c, 0);
        return;
    }
    int64_t start = 0, end = -1;
    bool in_bits = false;
    if (c->argc == 4 || c->argc == 5) {
        if (!call_arg_i64(c, 2, &start) || !call_arg_i64(c, 3, &end))
            return;
        if (start < 0 && end < 0 && start > end) {
            reply_int(c, 0);
            return;
        }
        if (c->argc == 5 && !parse_unit(c, 4, &in_bits))
            return;
    } else if (c->argc != 2) {
        reply_syntax_error(c);
        return;
    }
    uint64_t first, last;
    bool some = bit_range(start, end, in_bits, r.value.len, &first, &last);
    reply_int(c, some ? (int64_t)bits_count(r.value, first, last) : 0);
}

void cmd_bitpos(struct call *c)
{
    int64_t bit, start = 0, end = -1;
    if (!call_arg_i64(c, 2, &bit))
        return;
    if (bit != 0 && bit != 1) {
        reply_error(c, "ERR The bit argument must be 1 or 0.");
        return;
    }
    struct record r;
    bool found, in_bits = false, end_given = c->argc >= 5;
    if (!range_checked(c, 3, false) || !read_bytes(c, 1, &r, &found))
        return;
    if (!found) { /* an endless row of zeros */
        reply_int(c, bit ? -1 : 0);
        return;
    }
    if (c->argc > 6) {
        reply_syntax_error(c);
        return;
    }
    if (c->argc >= 4 && !call_arg_i64(c, 3, &start))
        return;
    if (c->argc == 6 && !parse_unit(c, 5, &in_bits))
        return;
    if (end_given && !call_arg_i64(c, 4, &end))
        return;
    uint64_t first, last;
    if (!bit_range(start, end, in_bits, r.value.len, &first, &last)) {
        reply_int(c, -1);
        return;
    }
    uint64_t at = bits_find(r.value, bit, first, last);
    if (at != BITS_NONE)
        reply_int(c, (int64_t)at);
    else /* without an end given, the string is followed by zeros */
        reply_int(c, bit == 0 && !end_given ? (int64_t)(r.value.len << 3) : -1);
}

static bool parse_op(struct call *c, enum bits_op *ret_op)
{
    static const char *const names[] = {
        [BITS_AND] = "AND", [BITS_OR] = "OR", [BITS_XOR] = "XOR", [BITS_NOT] = "NOT"};
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        if (call_arg_is(c, 1, names[i])) {
            *ret_op = (enum bits_op)i;
            return true;
        }
    }
    reply_syntax_error(c);
    return false;
}

void cmd_bitop(struct call *c)
{
    enum bits_op op;
    if (!parse_op(c, &op))
        return;
    if (op == BITS_NOT && c->argc != 4) {
        reply_error(c, "ERR BITOP NOT must be called with a single source key.");
        return;
    }
    if (c->argc > 4 && !weight_admits(c))
        return;
    size_t len = 0;
    for (int i = 3; i < c->argc; i++) {
        struct record r;
        bool found;
        if (!read_bytes(c, i, &r, &found))
            return;
        call_source_read(c, call_key(c, i), found);
        if (r.value.len > len)
            len = r.value.len;
    }
    struct record target;
    int st = call_read(c, call_key(c, 2), &target);
    if (st == ST_COLD)
        return;
    if (len == 0) {
        if (st == 0)
            call_delete(c, call_key(c, 2), EVENT_DEL);
        reply_int(c, 0);
        return;
    }
    if (!call_has_room(c, len))
        return;
    struct buffer *out = NULL;
    for (int i = 3; i < c->argc; i++) {
        struct record r;
        if (!read_bytes(c, i, &r, NULL))
            return;
        if (i == 3)
            out = copy_grown(c, r.value, len);
        if (i > 3 || op == BITS_NOT)
            bits_combine(out->data, len, op, r.value);
    }
    CHECK(out != NULL); /* there is a source */
    call_put(c, call_key(c, 2), buffer_slice(out), call_expiry(c), EVENT_SET);
    reply_int(c, (int64_t)len);
}

/* --- BITFIELD --- */

#define FIELD_BYTES_MAX 9 /* that one field touches */

enum field_op { FIELD_GET, FIELD_SET, FIELD_INCRBY };

struct field_step {
    enum field_op op;
    enum bits_overflow overflow;
    struct bits_type type;
    uint64_t offset;
    int64_t value;
    uint8_t *bytes; /* a copy of the bytes that the field touches; overlapping fields share it */
};

static bool parse_type(struct call *c, int arg, struct bits_type *ret_type)
{
    struct slice text = call_arg(c, arg);
    int64_t bits;
    bool is_signed = text.len > 0 && text.data[0] == 'i';
    if (text.len < 2 || (!is_signed && text.data[0] != 'u') ||
        number_parse_i64(slice_make(text.data + 1, text.len - 1), &bits) < 0 || bits < 1 ||
        bits > (is_signed ? 64 : 63)) {
        reply_error(c, "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is "
                       "not supported but i64 is.");
        return false;
    }
    *ret_type = (struct bits_type){.is_signed = is_signed, .bits = (unsigned)bits};
    return true;
}

static bool parse_overflow(struct call *c, int arg, enum bits_overflow *ret_overflow)
{
    if (call_arg_is(c, arg, "WRAP"))
        *ret_overflow = BITS_WRAP;
    else if (call_arg_is(c, arg, "SAT"))
        *ret_overflow = BITS_SATURATE;
    else if (call_arg_is(c, arg, "FAIL"))
        *ret_overflow = BITS_FAIL;
    else {
        reply_error(c, "ERR Invalid OVERFLOW type specified");
        return false;
    }
    return true;
}

/* The operation that begins at argv[*at], which is then moved behind it. */
static bool parse_step(struct call *c, int *at, struct field_step *step)
{
    int left = c->argc - *at - 1; /* arguments after the word */
    if (left >= 2 && call_arg_is(c, *at, "GET"))
        step->op = FIELD_GET;
    else if (left >= 3 && call_arg_is(c, *at, "SET"))
        step->op = FIELD_SET;
    else if (left >= 3 && call_arg_is(c, *at, "INCRBY"))
        step->op = FIELD_INCRBY;
    else
        return reply_syntax_error(c), false;
    uint64_t bytes_max = step->op == FIELD_GET ? UINT64_MAX : call_value_bytes_max(c);
    if (!parse_type(c, *at + 1, &step->type) ||
        !parse_offset(c, *at + 2, step->type.bits, bytes_max, &step->offset))
        return false;
    if (step->op != FIELD_GET && !call_arg_i64(c, *at + 3, &step->value))
        return false;
    *at += step->op == FIELD_GET ? 3 : 4;
    return true;
}

/* All steps into *out (an array of struct field_step). */
static bool parse_steps(struct call *c, bool read_only, struct buffer *out, uint64_t *ret_write_end)
{
    enum bits_overflow overflow = BITS_WRAP;
    uint64_t write_end = 0; /* bits */
    for (int at = 2; at < c->argc;) {
        if (at + 1 < c->argc && call_arg_is(c, at, "OVERFLOW")) {
            if (!parse_overflow(c, at + 1, &overflow))
                return false;
            at += 2;
            continue;
        }
        struct field_step step = {.overflow = overflow};
        if (!parse_step(c, &at, &step))
            return false;
        if (step.op != FIELD_GET && step.offset + step.type.bits > write_end)
            write_end = step.offset + step.type.bits;
        buffer_append(out, &step, sizeof(step));
    }
    if (read_only && write_end > 0) {
        reply_error(c, "ERR BITFIELD_RO only supports the GET subcommand");
        return false;
    }
    *ret_write_end = write_end;
    return true;
}

/* Whether something is different now. */
static bool run_step(struct call *c, const struct field_step *step)
{
    int64_t old =
        bits_field_get(slice_make(step->bytes, FIELD_BYTES_MAX), step->offset & 7, step->type);
    if (step->op == FIELD_GET) {
        reply_int(c, old);
        return false;
    }
    bool adds = step->op == FIELD_INCRBY;
    int64_t value;
    if (!bits_field_add(step->type, step->overflow, adds ? old : step->value,
                        adds ? step->value : 0, &value)) {
        reply_null(c);
        return false;
    }
    bits_field_put(step->bytes, step->offset & 7, step->type, value);
    reply_int(c, adds ? value : old);
    return value != old;
}

static int by_offset(const void *a, const void *b)
{
    const struct field_step *x = *(struct field_step *const *)a,
                            *y = *(struct field_step *const *)b;
    return (x->offset > y->offset) - (x->offset < y->offset);
}

/* Copies the bytes that the steps touch into `memory`, each once. Returns the edit that writes back
 * those of SET and INCRBY; it has no run if there are none. */
static struct edit steps_load(struct call *c, const struct call_string *s, struct field_step *steps,
                              size_t count, struct buffer *memory)
{
    const size_t pointer_bytes = sizeof(struct field_step *);
    struct edit_run *runs =
        (void *)buffer_reserve(memory, count * (sizeof(*runs) + pointer_bytes + FIELD_BYTES_MAX));
    struct field_step **sorted = (void *)(runs + count);
    uint8_t *next = (uint8_t *)(sorted + count); /* for the string's byte at `loaded` */
    uint64_t loaded = 0;
    size_t n = 0;
    for (size_t i = 0; i < count; i++)
        sorted[i] = &steps[i];
    qsort(sorted, count, pointer_bytes, by_offset);
    for (size_t i = 0; i < count; i++) {
        struct field_step *step = sorted[i];
        uint64_t begin = step->offset >> 3, end = (step->offset + step->type.bits + 7) >> 3;
        loaded = begin > loaded ? begin : loaded;
        step->bytes = next - (loaded - begin);
        if (end > loaded) {
            call_string_read(c, s, loaded, end - loaded, next);
            next += end - loaded;
            loaded = end;
        }
        if (step->op == FIELD_GET)
            continue;
        if (n == 0 || begin > edit_run_end(&runs[n - 1]))
            runs[n++] = (struct edit_run){begin, slice_make(step->bytes, end - begin)};
        else if (end > edit_run_end(&runs[n - 1]))
            runs[n - 1].bytes.len = end - runs[n - 1].offset;
    }
    return (struct edit){runs, n};
}

static void bitfield_generic(struct call *c, bool read_only)
{
    BUFFER_AUTO struct buffer parsed = {0};
    uint64_t write_end;
    if (!parse_steps(c, read_only, &parsed, &write_end))
        return;
    struct call_string s;
    if (!call_string_open(c, call_key(c, 1), &s))
        return;
    struct field_step *steps = (struct field_step *)parsed.data;
    size_t count = parsed.len / sizeof(steps[0]);
    uint64_t len = (write_end + 7) >> 3;
    BUFFER_AUTO struct buffer memory = {0};
    const struct edit edit =
        count > 0 ? steps_load(c, &s, steps, count, &memory) : (struct edit){0};
    if (edit.count > 0 && !call_has_room(c, call_string_room(c, &s, &edit)))
        return;
    reply_array(c, count);
    if (write_end == 0)
        call_source_read(c, s.key, s.found);
    bool changed = len > s.len; /* as Redis: the rest counts if it differs */
    for (size_t i = 0; i < count; i++)
        changed |= run_step(c, &steps[i]);
    if (changed)
        call_string_edit(c, &s, &edit, EVENT_SETBIT);
}

void cmd_bitfield(struct call *c)
{
    bitfield_generic(c, false);
}

void cmd_bitfield_ro(struct call *c)
{
    bitfield_generic(c, true);
}

/* LCS: the longest common subsequence of two strings, as Redis 7.0 answers it.
 *
 * Wagner and Fischer's table of lengths (1974), (a+1) x (b+1) numbers of 32 bits, row major; walked
 * back from its end. Its size is bounded: SHARE_LCS_TABLE. */
#include <stdlib.h>

#include "base/buffer.h"
#include "base/mem.h"
#include "base/status.h"
#include "call/call.h"
#include "call/handlers.h"
#include "call/refusal.h"
#include "handlers/keywords.h"
#include "node/shares.h"

#define LCS_TABLE_BYTES_MAX (256u << 20) /* in an entry, where all replicas must agree */

struct lcs_options {
    bool length, indexes, with_match_length;
    int64_t match_length_min;
};

/* A run of equal bytes: where it is in a and in b, inclusive. */
struct lcs_match {
    uint32_t a_first, a_last, b_first, b_last;
};

static bool take_integer(struct call *c, int i, void *to)
{
    return call_arg_i64(c, i, to);
}

static bool options_parse(struct call *c, struct lcs_options *o)
{
    enum { LEN, IDX, MINMATCHLEN, WITHMATCHLEN, KEYWORDS };
    static const struct keyword keywords[KEYWORDS + 1] = {
        [LEN] = {.name = "len"},
        [IDX] = {.name = "idx"},
        [MINMATCHLEN] = {.name = "minmatchlen", .values = 1, .take = take_integer},
        [WITHMATCHLEN] = {.name = "withmatchlen"},
    };
    int at[KEYWORDS] = {0};
    int64_t shortest = 0;
    if (!keywords_parse(c, 3, keywords, 0, &shortest, at))
        return false;
    *o = (struct lcs_options){at[LEN] != 0, at[IDX] != 0, at[WITHMATCHLEN] != 0, shortest};
    if (o->length && o->indexes) {
        reply_error(c, "ERR If you want both the length and indexes, please just use IDX.");
        return false;
    }
    return true;
}

/* Fills the table; the caller frees it. NULL: too large. */
static uint32_t *table_fill(struct slice a, struct slice b, uint64_t bytes_max)
{
    size_t width = b.len + 1;
    if (a.len + 1 > bytes_max / sizeof(uint32_t) / width)
        return NULL;
    uint32_t *table = mem_alloc((a.len + 1) * width * sizeof(uint32_t));
    memset(table, 0, width * sizeof(uint32_t));
    for (size_t i = 1; i <= a.len; i++) {
        uint32_t *row = table + i * width, *above = row - width;
        row[0] = 0;
        for (size_t j = 1; j <= b.len; j++) {
            if (a.data[i - 1] == b.data[j - 1])
                row[j] = above[j - 1] + 1;
            else
                row[j] = above[j] > row[j - 1] ? above[j] : row[j - 1];
        }
    }
    return table;
}

/* Walks back from the end: the subsequence into `text` (of the full length) and its runs, last
 * first, into *matches. A run is the whole common suffix of what is left of a and b. Without one,
 * b is shortened if that loses nothing, else a. */
static void table_walk(const uint32_t *table, struct slice a, struct slice b, uint8_t *text,
                       struct buffer *matches)
{
    const size_t width = b.len + 1;
    for (size_t left; (left = table[a.len * width + b.len]) > 0;) {
        size_t run = 0;
        while (run < left && a.data[a.len - 1 - run] == b.data[b.len - 1 - run])
            run++;
        if (run > 0) {
            a.len -= run;
            b.len -= run;
            const struct lcs_match match = {(uint32_t)a.len, (uint32_t)(a.len + run - 1),
                                            (uint32_t)b.len, (uint32_t)(b.len + run - 1)};
            buffer_append(matches, &match, sizeof(match));
            memcpy(text + left - run, a.data + a.len, run);
        } else if (table[a.len * width + b.len - 1] == left) {
            b.len--;
        } else {
            a.len--;
        }
    }
}

static void reply_match(struct call *c, const struct lcs_options *o, const struct lcs_match *m)
{
    reply_array(c, o->with_match_length ? 3 : 2);
    reply_array(c, 2);
    reply_int(c, m->a_first);
    reply_int(c, m->a_last);
    reply_array(c, 2);
    reply_int(c, m->b_first);
    reply_int(c, m->b_last);
    if (o->with_match_length)
        reply_int(c, m->a_last - m->a_first + 1);
}

static bool long_enough(const struct lcs_options *o, const struct lcs_match *m)
{
    return m->a_last - m->a_first + 1 >= o->match_length_min;
}

static void reply_indexes(struct call *c, const struct lcs_options *o, struct slice runs,
                          size_t len)
{
    const struct lcs_match *matches = (const struct lcs_match *)runs.data;
    size_t all = runs.len / sizeof(matches[0]), count = 0;
    for (size_t i = 0; i < all; i++)
        count += long_enough(o, &matches[i]);
    reply_map(c, 2);
    reply_bulk(c, slice_str("matches"));
    reply_array(c, count);
    for (size_t i = 0; i < all; i++)
        if (long_enough(o, &matches[i]))
            reply_match(c, o, &matches[i]);
    reply_bulk(c, slice_str("len"));
    reply_int(c, (int64_t)len);
}

void cmd_lcs(struct call *c)
{
    struct record ra = {0}, rb = {0};
    if (call_read(c, call_key(c, 1), &ra) == ST_COLD ||
        call_read(c, call_key(c, 2), &rb) == ST_COLD)
        return;
    if (record_typed(&ra) || record_typed(&rb)) {
        reply_error(c, "ERR The specified keys must contain string values");
        return;
    }
    struct lcs_options o;
    if (!options_parse(c, &o))
        return;
    uint64_t bytes_max =
        call_in_entry(c) ? LCS_TABLE_BYTES_MAX : shares_limit(c->node, SHARE_LCS_TABLE);
    MEM_AUTO uint32_t *table = table_fill(ra.value, rb.value, bytes_max);
    if (table == NULL) {
        call_refuse(c, REFUSAL_LCS_BYTES,
                    "ERR Insufficient memory, failed allocating transient memory for LCS");
        return;
    }
    size_t len = table[(ra.value.len + 1) * (rb.value.len + 1) - 1];
    if (o.length) {
        reply_int(c, (int64_t)len);
        return;
    }
    struct buffer *text = call_scratch(c);
    BUFFER_AUTO struct buffer runs = {0};
    table_walk(table, ra.value, rb.value, buffer_reserve(text, len), &runs);
    text->len = len;
    if (o.indexes)
        reply_indexes(c, &o, buffer_slice(&runs), len);
    else
        reply_bulk(c, buffer_slice(text));
}

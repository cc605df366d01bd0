#include "transfer/part.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "types/element.h"

#define ROW_EXTRA_BYTES 128 /* a row's overhead: lengths, and a score or an id */
#define ROW_WORDS_MAX   5   /* for row kinds with a fixed number of words */
/* Rows per command for a large collection, where each element changes a few KiB of tree nodes. This
 * keeps a command far below a cluster's limits. */
#define SCATTERED_ROWS_MAX 100
/* rows of one command, unless a single row is longer */
#define COMMAND_BYTES_MAX ((size_t)256 << 10)

const struct part_form part_forms[PART_REFUSED] = {
    [PART_HASH] = {TYPE_HASH, "elements", 2},     [PART_SET] = {TYPE_SET, "elements", 1},
    [PART_LIST] = {TYPE_LIST, "elements", 1},     [PART_ZSET] = {TYPE_ZSET, "elements", 2},
    [PART_ENTRIES] = {TYPE_STREAM, "entries", 0}, [PART_COUNTERS] = {TYPE_STREAM, "counters", 3},
    [PART_GROUPS] = {TYPE_STREAM, "groups", 3},   [PART_CONSUMERS] = {TYPE_STREAM, "consumers", 2},
    [PART_PENDING] = {TYPE_STREAM, "pending", 5},
};

enum part_kind part_kind_of(enum head_type type)
{
    enum part_kind kind = PART_STRING;
    while (part_forms[kind].type != type)
        CHECK(++kind < PART_REFUSED);
    return kind;
}

struct slice part_take_word(struct slice *row)
{
    struct slice word;
    return leaf_take_word(row, &word) ? word : slice_str("");
}

int64_t part_take_number(struct slice *row)
{
    int64_t number;
    return number_parse_i64(part_take_word(row), &number) == 0 ? number : 0;
}

uint64_t part_take_score(struct slice *row)
{
    struct slice word = part_take_word(row);
    char text[64];
    uint64_t bits;
    snprintf(text, sizeof(text), "%.*s", (int)word.len, (const char *)word.data);
    double score = strtod(text, NULL) + 0.0;
    memcpy(&bits, &score, sizeof(bits));
    return bits;
}

/* --- making parts --- */

void part_begin(struct part_maker *m, struct entry_view entry)
{
    m->entry = entry;
    m->entry.part = (struct entry_part){.number = 1};
    m->row_count = 0;
    m->too_long = false;
    buffer_clear(&m->rows);
    buffer_clear(&m->row);
}

void part_add_word(struct part_maker *m, struct slice word)
{
    leaf_append_word(&m->row, word);
}

void part_add_number(struct part_maker *m, int64_t number)
{
    char text[NUMBER_TEXT_MAX];
    part_add_word(m, slice_make(text, number_format_i64(text, number)));
}

void part_add_id(struct part_maker *m, struct stream_id id)
{
    char text[STREAM_ID_TEXT_MAX];
    part_add_word(m, stream_id_format(text, id));
}

static int deliver(struct part_maker *m, struct slice value, bool more)
{
    m->entry.value = value;
    m->entry.part.more = more;
    if (m->status == 0)
        m->status = m->visit(m->ctx, &m->entry, m->failure);
    m->entry.part.number++;
    m->row_count = 0;
    buffer_clear(&m->rows);
    return m->status;
}

int part_end_row(struct part_maker *m, enum part_kind kind)
{
    m->too_long |= m->row.len > ELEMENT_BYTES_MAX + ROW_EXTRA_BYTES;
    if (m->too_long) {
        buffer_clear(&m->row);
        return m->status;
    }
    if (m->row_count > 0 && (kind != m->entry.part.kind || m->row_count == PART_ROWS_MAX ||
                             m->rows.len + m->row.len > PART_BYTES_MAX))
        deliver(m, buffer_slice(&m->rows), true);
    m->entry.part.kind = kind;
    m->row_count++;
    leaf_append_word(&m->rows, buffer_slice(&m->row));
    buffer_clear(&m->row);
    return m->status;
}

int part_end(struct part_maker *m)
{
    if (m->too_long)
        return part_refuse(m, "Torc can't store an element of more than %zu MiB",
                           ELEMENT_BYTES_MAX >> 20);
    return m->row_count > 0 ? deliver(m, buffer_slice(&m->rows), false) : m->status;
}

int part_refuse(struct part_maker *m, const char *format, ...)
{
    char reason[200];
    va_list args;
    va_start(args, format);
    vsnprintf(reason, sizeof(reason), format, args);
    va_end(args);
    m->entry.part.kind = PART_REFUSED;
    return deliver(m, slice_str(reason), false);
}

void part_maker_free(struct part_maker *m)
{
    buffer_free(&m->rows);
    buffer_free(&m->row);
}

/* --- storing parts --- */

struct store {
    struct sink *sink;
    struct witness *witness;
    struct slice key;
    struct failure *failure;
    int status;
    struct buffer argv;  /* struct slice */
    size_t row_commands; /* commands sent for this part's rows */
};

static void add(struct store *s, struct slice word)
{
    buffer_append(&s->argv, &word, sizeof(word));
}

static void send_added(struct store *s)
{
    if (s->status == 0)
        s->status = sink_step(s->sink, s->argv.len / sizeof(struct slice),
                              (const void *)s->argv.data, s->failure);
    buffer_clear(&s->argv);
}

/* In the pattern, K stands for the key, and $N for word N of the row. */
static void add_pattern(struct store *s, const char *pattern, struct slice row)
{
    struct slice words[ROW_WORDS_MAX] = {0}, rest = slice_str(pattern);
    for (size_t i = 0; i < ROW_WORDS_MAX && leaf_take_word(&row, &words[i]);)
        i++;
    while (rest.len > 0) {
        struct slice word = slice_word(&rest);
        add(s, slice_is_word(word, "K") ? s->key
               : word.data[0] == '$'    ? words[word.data[1] - '0']
                                        : word);
    }
}

static void send_pattern(struct store *s, const char *pattern, struct slice row)
{
    add_pattern(s, pattern, row);
    send_added(s);
}

static bool has_expiry(enum part_kind kind, struct slice row)
{
    struct slice field, value;
    return kind == PART_HASH && leaf_take_word(&row, &field) && leaf_take_word(&row, &value) &&
           row.len > 0;
}

/* Whether the first row of `rest` fits into a command that has `count` rows of `bytes` in all. */
static bool takes_next(const struct store *s, struct entry_part part, size_t count, size_t bytes,
                       struct slice rest)
{
    struct slice next;
    bool scatters = part.kind != PART_LIST && (part.number > 1 || s->row_commands > 0);
    return count < (scatters ? SCATTERED_ROWS_MAX : PART_ROWS_MAX) &&
           leaf_take_word(&rest, &next) && bytes + next.len <= COMMAND_BYTES_MAX &&
           !has_expiry(part.kind, next);
}

static void send_rows(struct store *s, const struct entry_view *entry)
{
    static const struct {
        const char *head; /* start of a multi-row command; NULL: one command per row */
        const char *row;
    } commands[PART_REFUSED] = {
        [PART_HASH] = {"HSET K", "$0 $1"},
        [PART_SET] = {"SADD K", "$0"},
        [PART_LIST] = {"RPUSH K", "$0"},
        [PART_ZSET] = {"ZADD K", "$1 $0"},
        [PART_ENTRIES] = {NULL, "XADD K"},
        [PART_COUNTERS] = {NULL, "XSETID K $0 ENTRIESADDED $1 MAXDELETEDID $2"},
        [PART_GROUPS] = {NULL, "XGROUP CREATE K $0 $1 ENTRIESREAD $2"},
        [PART_CONSUMERS] = {NULL, "XGROUP CREATECONSUMER K $0 $1"},
        [PART_PENDING] = {NULL, "XCLAIM K $0 $2 0 $1 TIME $3 RETRYCOUNT $4 FORCE JUSTID"},
    };
    enum part_kind kind = entry->part.kind;
    struct slice rows = entry->value, row = {0}, word;
    CHECK(commands[kind].row != NULL);
    if (kind == PART_COUNTERS && entry->part.number == 1) { /* this makes an empty stream */
        send_pattern(s, "XGROUP CREATE K import 0 MKSTREAM", row);
        send_pattern(s, "XGROUP DESTROY K import", row);
    }
    for (size_t count = 0, bytes = 0; leaf_take_word(&rows, &row);) {
        if (has_expiry(kind, row)) {
            send_pattern(s, "HSETEX K PXAT $2 FIELDS 1 $0 $1", row);
            s->row_commands++;
            continue;
        }
        bytes += row.len;
        if (count++ == 0 && commands[kind].head != NULL)
            add_pattern(s, commands[kind].head, row);
        add_pattern(s, commands[kind].row, row);
        while (kind == PART_ENTRIES && leaf_take_word(&row, &word))
            add(s, word);
        if (commands[kind].head != NULL && takes_next(s, entry->part, count, bytes, rows))
            continue;
        send_added(s);
        s->row_commands++;
        count = bytes = 0;
    }
}

static void finish_key(struct store *s, const struct entry_view *entry)
{
    char number[NUMBER_TEXT_MAX];
    int64_t expiry = entry->expires_at_ms != 0 ? entry->expires_at_ms : entry->ttl_ms;
    if (expiry != 0 && entry->part.kind != PART_REFUSED) {
        add_pattern(s, entry->expires_at_ms != 0 ? "PEXPIREAT K" : "PEXPIRE K", (struct slice){0});
        add(s, slice_make(number, number_format_i64(number, expiry)));
        send_added(s);
    }
    if (entry->part.number == 1 && entry->part.kind < PART_ENTRIES && s->row_commands == 1)
        return; /* a single command is atomic, so a failure leaves nothing to delete */
    if (s->status == 0)
        s->status = sink_finish(s->sink, s->failure);
    if (entry->part.kind == PART_REFUSED)
        sink_spoil(s->sink, entry->value);
    if (s->status == 0 && s->witness != NULL && !sink_is_spoiled(s->sink))
        s->status = witness_check(s->witness, s->sink, s->key, s->failure);
    if (sink_is_spoiled(s->sink) && (entry->part.number > 1 || entry->part.kind != PART_REFUSED))
        send_pattern(s, "DEL K", (struct slice){0});
}

int part_store(struct sink *sink, struct witness *witness, struct slice key,
               const struct entry_view *entry, const struct sink_mark *mark,
               struct failure *failure)
{
    struct store s = {.sink = sink, .witness = witness, .key = key, .failure = failure};
    if (entry->part.kind == PART_STRING) {
        const struct sink_write write = {.key = key,
                                         .value = entry->value,
                                         .ttl_ms = entry->ttl_ms,
                                         .expires_at_ms = entry->expires_at_ms};
        return sink_put(sink, &write, mark, failure);
    }
    if (entry->part.kind != PART_REFUSED) {
        if (entry->part.number == 1)
            send_pattern(&s, "DEL K", (struct slice){0});
        send_rows(&s, entry);
        if (witness != NULL)
            witness_note(witness, entry);
    }
    if (!entry->part.more)
        finish_key(&s, entry);
    if (!entry->part.more && s.status == 0)
        sink_end_steps(sink, mark);
    buffer_free(&s.argv);
    return s.status;
}

void part_append_unclaimed(struct buffer *text, const struct sink *sink)
{
    if (sink_empty_replies(sink) > 0) /* empty replies come from XCLAIM */
        buffer_printf(
            text, "left out, because their stream no longer has the entry: %" PRIu64 " pending\n",
            sink_empty_replies(sink));
}

/* The log as the core sees it: base | behind the tail, at the reader's | tail, in memory.
 *
 *      base_index        tail_first          applied  commit   last_index
 *   ───────┼──────────────────┼──────────────────┼───────┼──────────┤
 *          │ terms: reader    │ rows, at most tail_bytes_max below applied
 *
 * Rows leave the tail only when they are applied, or committed and spilled. So what was appended in
 * this life and can be cut off (above commit) is always here. After a restart the tail is empty.
 *
 * The configuration in force is the last one in the log (4.1). Those before it are kept down to the
 * one in force at base, for when the log is cut, and for snapshots. */
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/mem.h"
#include "base/planted.h"
#include "raft/raft_private.h"

static struct raft_tail_row *row_at(const struct raft_log *log, uint64_t index)
{
    struct raft_tail *tail = log->tail;
    return &tail->rows[(tail->head + (uint32_t)(index - tail->first)) & (tail->cap - 1)];
}

const struct raft_tail_row *raft_log_row(const struct raft *r, uint64_t index)
{
    const struct raft_log *log = &r->log;
    return index >= raft_tail_first(log) && index <= log->last_index ? row_at(log, index) : NULL;
}

uint64_t raft_log_term(const struct raft *r, uint64_t index)
{
    const struct raft_log *log = &r->log;
    CHECK(index >= log->base_index);
    CHECK(index <= log->last_index);
    if (index == log->last_index)
        return log->last_term;
    if (index == log->base_index)
        return log->base_term;
    if (index >= raft_tail_first(log))
        return row_at(log, index)->term;
    return r->reader->term(r->reader, index);
}

static void rows_grow(struct raft_log *log)
{
    uint32_t cap = log->tail ? log->tail->cap * 2 : 4;
    uint64_t first = raft_tail_first(log);
    uint32_t count = (uint32_t)(log->last_index + 1 - first);
    CHECK(cap > count);
    struct raft_tail *tail = mem_alloc(sizeof(*tail) + cap * sizeof(tail->rows[0]));
    *tail = (struct raft_tail){.first = first, .cap = cap};
    for (uint32_t i = 0; i < count; i++)
        tail->rows[i] = *row_at(log, first + i);
    if (log->tail != NULL) {
        tail->bytes = log->tail->bytes;
        tail->unapplied_bytes = log->tail->unapplied_bytes;
        tail->shed_bytes = log->tail->shed_bytes;
        tail->shed_count = log->tail->shed_count;
    }
    free(log->tail);
    log->tail = tail;
}

void raft_log_append(struct raft *r, uint64_t term, uint8_t type, struct slice data)
{
    struct raft_log *log = &r->log;
    CHECK(term >= log->last_term);
    CHECK(data.len <= RAFT_ENTRY_BYTES_MAX);
    if (log->tail == NULL || log->last_index + 1 - log->tail->first == log->tail->cap)
        rows_grow(log);
    log->last_index++;
    log->last_term = term;
    *row_at(log, log->last_index) = (struct raft_tail_row){
        .term = term,
        .data = data.len ? mem_dup(data.data, data.len) : NULL,
        .len = (uint32_t)data.len,
        .type = type,
    };
    log->tail->bytes += data.len + RAFT_ENTRY_EXTRA;
    log->tail->unapplied_bytes += data.len + RAFT_ENTRY_EXTRA;
    r->quiet_us = r->now_us;
}

static void row_drop(struct raft_log *log, struct raft_tail_row *row)
{
    log->tail->bytes -= row->len + RAFT_ENTRY_EXTRA;
    free(row->data);
    row->data = NULL;
}

static void past_pop(struct raft *r)
{
    struct raft_past_config *past = &r->past[--r->past_count];
    free(r->config);
    r->config = past->config;
    r->config_index = past->index;
    r->config_dirty = true;
}

void raft_log_cut(struct raft *r, uint64_t first)
{
    struct raft_log *log = &r->log;
    CHECK(first > r->commit);
    CHECK(first <= log->last_index);
    uint64_t last_term = raft_log_term(r, first - 1);
    while (log->last_index >= first && log->last_index >= raft_tail_first(log)) {
        struct raft_tail_row *row = row_at(log, log->last_index--);
        log->tail->unapplied_bytes -= row->len + RAFT_ENTRY_EXTRA;
        row_drop(log, row);
    }
    log->last_index = first - 1;
    log->last_term = last_term;
    if (log->tail != NULL && log->tail->first > first)
        log->tail->first = first;

    /* Entries written again under the same indexes are durable when those writes are. */
    if (r->durable >= first)
        r->durable = first - 1;
    if (r->matched >= first)
        r->matched = first - 1;
    for (unsigned i = 0; i < r->unsynced_count; i++)
        if (r->unsynced[i].last >= first)
            r->unsynced[i].last = first - 1;
    /* "a server always uses the latest configuration in its log" (4.1): also after a cut */
    while (r->config_index >= first && r->past_count != 0 && !PLANTED(config_not_rolled_back))
        past_pop(r);
}

static void rows_free(struct raft_log *log)
{
    for (uint64_t i = raft_tail_first(log); i <= log->last_index; i++)
        free(row_at(log, i)->data);
    free(log->tail);
    log->tail = NULL;
}

static void past_free(struct raft *r)
{
    while (r->past_count != 0)
        free(r->past[--r->past_count].config);
    free(r->past);
    r->past = NULL;
    r->past_cap = 0;
}

void raft_log_reset(struct raft *r, uint64_t index, uint64_t term, const struct raft_config *c)
{
    rows_free(&r->log);
    past_free(r);
    r->log.base_index = r->log.last_index = index;
    r->log.base_term = r->log.last_term = term;
    r->unsynced_count = 0;
    r->durable = index;
    free(r->config);
    r->config = raft_config_dup(c);
    r->config_index = index;
    r->config_dirty = true;
}

void raft_log_free(struct raft *r)
{
    rows_free(&r->log);
    past_free(r);
    free(r->config);
}

uint64_t raft_log_find(const struct raft *r, uint64_t index, uint64_t term)
{
    uint64_t low = r->log.base_index, high = index; /* term(low) <= term, or low is base */
    CHECK(high >= low);
    while (low < high) {
        uint64_t middle = high - (high - low) / 2;
        if (raft_log_term(r, middle) <= term)
            low = middle;
        else
            high = middle - 1;
    }
    return low;
}

static void rows_drop_to(struct raft_log *log, uint64_t index) /* index and all before it */
{
    struct raft_tail *tail = log->tail;
    while (tail != NULL && tail->first <= index && tail->first <= log->last_index) {
        row_drop(log, &tail->rows[tail->head]);
        tail->first++;
        tail->head = (tail->head + 1) & (tail->cap - 1);
    }
}

void raft_log_applied(struct raft *r, uint64_t index)
{
    struct raft_log *log = &r->log;
    for (uint64_t i = r->applied + 1; i <= index; i++) {
        const struct raft_tail_row *row = raft_log_row(r, i);
        if (row != NULL)
            log->tail->unapplied_bytes -= row->len + RAFT_ENTRY_EXTRA;
        else if (log->tail != NULL && log->tail->shed_count != 0) /* taken to be of average size */
            log->tail->shed_bytes -= log->tail->shed_bytes / log->tail->shed_count--;
    }
    r->applied = index;
    const struct raft_tail *tail = log->tail;
    while (tail != NULL && tail->bytes > r->limits->tail_bytes_max && tail->first <= r->applied &&
           tail->first <= log->last_index)
        rows_drop_to(log, tail->first);
}

static void rows_shed_to(struct raft *r, uint64_t index)
{
    struct raft_log *log = &r->log;
    index = index < r->commit ? index : r->commit;
    index = index < r->durable ? index : r->durable;
    for (uint64_t i = raft_tail_first(log); i <= index; i++) {
        if (i <= r->applied)
            continue;
        uint64_t bytes = row_at(log, i)->len + RAFT_ENTRY_EXTRA;
        log->tail->unapplied_bytes -= bytes;
        log->tail->shed_bytes += bytes;
        log->tail->shed_count++;
    }
    rows_drop_to(log, index);
}

void raft_log_shed(struct raft *r, uint64_t bytes_max)
{
    const struct raft_tail_row *next = raft_log_row(r, r->applied + 1);
    if (next == NULL || next->len <= bytes_max)
        rows_shed_to(r, r->commit);
}

void raft_log_spill(struct raft *r, uint64_t index)
{
    rows_shed_to(r, index);
    if (r->log.tail != NULL)
        r->log.tail->shed_bytes = r->log.tail->shed_count = 0;
}

void raft_log_rest(struct raft *r)
{
    if (r->applied != r->log.last_index ||
        r->now_us - r->quiet_us < raft_ms(r->limits->election_ms))
        return;
    for (unsigned i = 0; i < r->peer_count; i++)
        if (r->peers[i].match != r->log.last_index && r->peers[i].state != PEER_SNAPSHOT &&
            r->now_us - r->peers[i].heard_us <= raft_ms(r->limits->election_ms))
            return;
    rows_free(&r->log);
    raft_unsynced_rest(r);
    raft_peers_rest(r);
}

void raft_on_compacted(struct raft *r, uint64_t index)
{
    CHECK(index <= r->applied);
    struct raft_log *log = &r->log;
    if (index <= log->base_index)
        return;
    log->base_term = raft_log_term(r, index);
    log->base_index = index;
    rows_drop_to(log, index);

    /* The last configuration at or below base stays. */
    unsigned gone = 0;
    while (gone < r->past_count &&
           (gone + 1u < r->past_count ? r->past[gone + 1].index : r->config_index) <= index)
        free(r->past[gone++].config);
    r->past_count -= gone;
    if (r->past_count == 0)
        past_free(r);
    else
        memmove(r->past, r->past + gone, r->past_count * sizeof(*r->past));
}

void raft_config_push(struct raft *r, uint64_t index, const struct raft_config *config)
{
    if (raft_config_equal(config, r->config))
        return; /* the one that the group was born with, as its log's first entry */
    if (r->past_count == r->past_cap) {
        r->past_cap = r->past_cap ? r->past_cap * 2 : 2;
        r->past = mem_realloc(r->past, r->past_cap * sizeof(*r->past));
    }
    r->past[r->past_count++] =
        (struct raft_past_config){.index = r->config_index, .config = r->config};
    r->config = raft_config_dup(config);
    r->config_index = index;
    r->config_dirty = true;
}

void raft_config_at(const struct raft *r, uint64_t index, struct raft_config *ret_config)
{
    CHECK(index >= r->log.base_index);
    CHECK(index <= r->log.last_index);
    if (index >= r->config_index) {
        *ret_config = raft_config_copy(r->config);
        return;
    }
    const struct raft_past_config *found = NULL;
    for (unsigned i = 0; i < r->past_count && r->past[i].index <= index; i++)
        found = &r->past[i];
    CHECK(found != NULL);
    *ret_config = raft_config_copy(found->config);
}

int raft_entry(const struct raft *r, uint64_t index, struct raft_entry *ret_entry)
{
    const struct raft_tail_row *row = raft_log_row(r, index);
    if (row == NULL)
        return ST_NOTFOUND;
    *ret_entry = (struct raft_entry){.index = index,
                                     .term = row->term,
                                     .type = row->type,
                                     .data = slice_make(row->data, row->len)};
    return ST_OK;
}

/* Up to RAFT_READ_ENTRIES entries, or append_bytes_max, one at least. */
static int entries_gather(struct raft *r, uint64_t first, struct raft_entry *list,
                          unsigned *ret_count)
{
    uint64_t bytes_max = r->limits->append_bytes_max, bytes = 0;
    uint64_t tail_first = raft_tail_first(&r->log);
    if (first < tail_first)
        return r->reader->entries(r->reader, first, tail_first - 1, bytes_max, list,
                                  RAFT_READ_ENTRIES, ret_count);
    unsigned count = 0;
    while (count < RAFT_READ_ENTRIES && raft_entry(r, first + count, &list[count]) == ST_OK) {
        bytes += list[count].data.len;
        if (count != 0 && bytes > bytes_max)
            break;
        count++;
    }
    *ret_count = count;
    return ST_OK;
}

int raft_log_encode(struct raft *r, uint64_t first, struct message_entries *ret_entries)
{
    struct raft_entry list[RAFT_READ_ENTRIES];
    unsigned count = 0;
    int st = entries_gather(r, first, list, &count);
    if (st != ST_OK)
        return st;
    CHECK(count >= 1);
    CHECK(count <= RAFT_READ_ENTRIES);
    size_t len = 0;
    for (unsigned i = 0; i < count; i++)
        len += MESSAGE_ENTRY_HEAD_BYTES + list[i].data.len;
    uint8_t *place = raft_scratch(r, len), *at = place;
    for (unsigned i = 0; i < count; i++) {
        CHECK(list[i].index == first + i);
        at = message_entry_put(at, &list[i]);
    }
    *ret_entries = (struct message_entries){.count = count, .bytes = slice_make(place, len)};
    return ST_OK;
}

#include "call/history_read.h"

#include "base/codec.h"
#include "base/planted.h"
#include "base/status.h"
#include "node/node.h"

#define ANSWER_HEAD_BYTES (1 + 8 + 4 + 4)
#define FETCHES_MAX       256 /* a search needs at most 64, unless rows keep being evicted */
#define SCAN_ROWS_MIN     16
#define SCAN_ROWS_MAX     2048

/* --- encoding --- */

void history_ask_encode(struct buffer *out, const struct history_ask *ask)
{
    buffer_append_u32(out, ask->id);
    buffer_append_u8(out, (uint8_t)ask->mode);
    buffer_append_u8(out, (uint8_t)ask->filter);
    buffer_append_u8(out, ask->alone);
    buffer_append_u8(out, ask->skips);
    buffer_append_u64(out, ask->from.number);
    buffer_append_u32(out, ask->from.crc);
    buffer_append_u32(out, ask->incarnation);
    buffer_append_u32(out, ask->count);
    buffer_append_u32(out, ask->bytes);
    buffer_append_sized(out, ask->text);
}

bool history_ask_decode(struct slice bytes, struct history_ask *ret_ask)
{
    struct reader r = {.left = bytes};
    struct history_ask ask = {.id = reader_u32(&r)};
    ask.mode = reader_u8(&r);
    ask.filter = reader_u8(&r);
    ask.alone = reader_u8(&r) != 0;
    ask.skips = reader_u8(&r) != 0;
    ask.from.number = reader_u64(&r);
    ask.from.crc = reader_u32(&r);
    ask.incarnation = reader_u32(&r);
    ask.count = reader_u32(&r);
    ask.bytes = reader_u32(&r);
    ask.text = reader_bytes(&r);
    if (r.failed || r.left.len != 0 || ask.mode > HISTORY_FROM_TIME ||
        ask.filter > HISTORY_PREFIX || ask.bytes > HISTORY_ALONE_BYTES)
        return false;
    *ret_ask = ask;
    return true;
}

bool history_answer_decode(struct slice bytes, struct history_answer *ret_answer)
{
    struct reader r = {.left = bytes};
    struct history_answer a = {.state = reader_u8(&r)};
    a.to.number = reader_u64(&r);
    a.to.crc = reader_u32(&r);
    a.incarnation = reader_u32(&r);
    a.events = r;
    while (r.left.len > 0 && !r.failed) {
        struct history_event e;
        reader_u64(&r);
        r.failed |= !history_event_decode(reader_bytes(&r), &e);
    }
    if (r.failed || a.state > HISTORY_SILENT)
        return false;
    *ret_answer = a;
    return true;
}

/* --- finishing the answer --- */

static void end(struct history_read *r, enum history_state state)
{
    uint8_t *head = r->answer.data;
    if (state >= HISTORY_GONE)
        r->answer.len = ANSWER_HEAD_BYTES;
    head[0] = (uint8_t)state;
    bytes_put_u64(head + 1, r->at.number);
    bytes_put_u32(head + 9, r->at.crc);
    bytes_put_u32(head + 13, r->found_incarnation);
    r->ended = true;
}

static void end_at_head(struct history_read *r)
{
    bool fits = r->at.number == r->head.next && r->at.crc == r->head.crc;
    r->found_incarnation = r->incarnation;
    if ((!fits && !PLANTED(history_crc_ignored)) || r->incarnation < r->ask.incarnation)
        end(r, HISTORY_FOREIGN);
    else
        end(r,
            r->incarnation > r->ask.incarnation && !r->drains ? HISTORY_FLUSHED : HISTORY_AT_HEAD);
}

static void end_in_gap(struct history_read *r)
{
    if (PLANTED(history_gap_skipped))
        r->at = (struct history_position){r->head.next, r->head.crc};
    end(r, PLANTED(history_gap_skipped) ? HISTORY_AT_HEAD : HISTORY_GONE);
}

/* --- rows --- */

static void go_on(struct history_read *r, int st);

static void on_fetched(struct cold_rows *rows, int st)
{
    go_on(container_of(rows, struct history_read, rows), st);
}

/* Gets the row's value, empty if absent or expired. Returns false while the row is being
 * fetched. */
static bool look(struct history_read *r, const struct key *key, struct slice *ret_value)
{
    struct record row;
    if (cold_rows_ask(&r->rows, r->shard->engine, key)) {
        r->fetches++;
        return false;
    }
    bool live = engine_peek(r->shard->engine, key, &row) == 0 && record_live(&row, r->now_ms);
    *ret_value = live ? row.value : slice_make(NULL, 0);
    return true;
}

static void take_head(struct history_read *r)
{
    uint8_t name[HISTORY_NAME_BYTES];
    const struct key key = history_head_key(r->shard, r->ask.id, r->place, name);
    struct slice value;
    if (!look(r, &key, &value))
        return;
    r->has_head = history_head_decode(value, &r->head);
    if (!r->has_head) {
        end(r, HISTORY_SILENT);
    } else if (r->ask.mode == HISTORY_EVENTS) {
        r->at = r->mark = r->ask.from;
    } else {
        r->at = (struct history_position){r->head.next, r->head.crc};
        r->found_incarnation = r->head.incarnation;
    }
}

/* --- finding the start position --- */

/* One step of a binary search between `low` and `at` for the first event at or after from_ms. */
static void search(struct history_read *r)
{
    uint64_t retained_ms = r->history.seconds * UINT64_C(1000);
    uint64_t oldest_ms =
        r->head.start_ms + retained_ms < r->now_ms ? r->now_ms - retained_ms : r->head.start_ms;
    uint64_t from_ms = r->ask.mode == HISTORY_FROM_TIME ? r->ask.from.number : oldest_ms;
    uint64_t middle = r->low + (r->at.number - r->low) / 2;
    uint8_t name[HISTORY_NAME_BYTES];
    const struct key key = history_event_key(r->shard, r->ask.id, r->place, middle, name);
    struct history_event e;
    struct slice value;
    if (from_ms < oldest_ms || r->low == r->at.number) {
        end(r, from_ms < oldest_ms ? HISTORY_GONE : HISTORY_AT_HEAD);
    } else if (!look(r, &key, &value)) {
        return;
    } else if (history_event_decode(value, &e) && e.time_ms >= from_ms) {
        r->at = (struct history_position){middle, e.crc_before};
        r->found_incarnation = e.incarnation_before;
    } else {
        r->low = middle + 1;
    }
}

/* --- events --- */

static bool is_wanted(const struct history_ask *ask, const struct history_event *e)
{
    struct slice key = e->key;
    if (ask->filter == HISTORY_PREFIX && key.len > ask->text.len)
        key.len = ask->text.len;
    return e->incarnation == ask->incarnation &&
           (ask->filter == HISTORY_ALL || slice_equal(key, ask->text));
}

/* Ends the answer before this event if a limit is reached. Returns true if it has ended. */
static bool is_full(struct history_read *r, const struct history_event *e)
{
    bool first = r->mark.number == r->ask.from.number; /* still in the first command */
    if (e->position == 0 && r->count >= r->ask.count && !first) {
        end(r, HISTORY_MORE);
    } else if (r->looked_bytes > r->ask.bytes && !(first && r->ask.alone)) {
        r->at = r->mark;
        r->answer.len = r->mark_len;
        end(r, first ? HISTORY_LARGE : HISTORY_MORE);
    } else if (r->looked_bytes > HISTORY_ALONE_BYTES) {
        end(r, HISTORY_SPLIT);
    }
    return r->ended;
}

/* Processes `row`, which holds the event at r->at. */
static void take_event(struct history_read *r, struct slice row)
{
    struct history_event e;
    if (row.len == 0) {
        end(r, HISTORY_BROKEN);
        return;
    }
    if (!history_event_decode(row, &e)) {
        end_in_gap(r);
        return;
    }
    if ((e.crc_before != r->at.crc && !PLANTED(history_crc_ignored)) ||
        (e.incarnation < r->ask.incarnation && !r->ask.skips)) {
        end(r, HISTORY_FOREIGN);
        return;
    }
    if (e.incarnation > r->ask.incarnation) {
        r->found_incarnation = e.incarnation;
        end(r, HISTORY_FLUSHED);
        return;
    }
    if (e.position == 0) {
        r->mark = r->at;
        r->mark_len = r->answer.len;
    }
    r->looked_bytes += row.len;
    if (is_full(r, &e))
        return;
    if (is_wanted(&r->ask, &e)) {
        buffer_append_u64(&r->answer, r->at.number);
        buffer_append_sized(&r->answer, row);
        r->count++;
    }
    r->at = (struct history_position){r->at.number + 1, crc32c(e.crc_before, row.data, row.len)};
}

static uint64_t scan_now_ms(struct engine_scan *scan)
{
    return container_of(scan, struct history_read, scan)->now_ms;
}

static void on_scanned(struct engine_scan *scan, int st)
{
    struct history_read *r = container_of(scan, struct history_read, scan);
    st = st == ST_LIMIT ? 0 : st;
    if (st == 0 && scan->row_count == 0)
        end_in_gap(r);
    for (uint64_t i = 0; st == 0 && i < scan->row_count && !r->ended; i++) {
        if (history_event_number(scan->rows[i].key) == r->at.number)
            take_event(r, scan->rows[i].value);
        else
            end_in_gap(r);
    }
    engine_scan_free(scan);
    r->scanning = false;
    go_on(r, st);
}

static void scan_events(struct history_read *r, struct slice start)
{
    uint8_t name[HISTORY_NAME_BYTES];
    const struct history_ask *ask = &r->ask;
    /* Scan one row more than requested. Adding the rows already read doubles each further scan. */
    uint64_t rows = ask->filter == HISTORY_ALL ? ask->count + UINT64_C(1) : SCAN_ROWS_MAX;
    rows += r->at.number - ask->from.number;
    uint64_t bytes = r->looked_bytes < ask->bytes ? ask->bytes - r->looked_bytes : r->looked_bytes;
    r->scan = (struct engine_scan){
        .keyspace = ask->id + ROW_KEYSPACE_NODES,
        .partition = r->place,
        .start = start,
        .end = history_event_key(r->shard, ask->id, r->place, r->head.next, name).bytes,
        .has_start = true,
        .has_end = true,
        .upkeep = true,
        .limit_rows = rows < SCAN_ROWS_MIN   ? SCAN_ROWS_MIN
                      : rows > SCAN_ROWS_MAX ? SCAN_ROWS_MAX
                                             : rows,
        .limit_bytes = 2 * bytes, /* the scan's limit counts more than the values */
        .judge_ms = scan_now_ms,
        .done = on_scanned,
    };
    r->scanning = true;
    engine_scan(r->shard->engine, &r->scan);
}

static void fetch_event(struct history_read *r, const struct key *key)
{
    cold_rows_ask(&r->rows, r->shard->engine, key);
    r->fetches++;
}

static void next_event(struct history_read *r)
{
    uint8_t name[HISTORY_NAME_BYTES];
    struct record row;
    if (r->at.number >= r->head.next) {
        end_at_head(r);
        return;
    }
    const struct key key = history_event_key(r->shard, r->ask.id, r->place, r->at.number, name);
    int st = engine_peek(r->shard->engine, &key, &row);
    /* A scan holds its first row however long that is, while the engine limits its fetches. */
    if (st == ST_COLD && r->looked_bytes == 0 && !r->ask.alone && r->fetches < FETCHES_MAX / 2)
        fetch_event(r, &key);
    else if (st == ST_COLD)
        scan_events(r, key.bytes);
    else if (st == 0 && record_live(&row, r->now_ms))
        take_event(r, row.value);
    else
        end_in_gap(r);
}

/* --- main loop and public functions --- */

static bool run(struct history_read *r)
{
    r->running = true;
    while (!r->ended && !r->scanning && r->rows.left == 0) {
        if (r->st != 0 || r->fetches > FETCHES_MAX) {
            end(r, HISTORY_SILENT);
        } else if (!r->has_head) {
            take_head(r);
        } else if (r->ask.mode == HISTORY_EVENTS) {
            next_event(r);
        } else if (r->ask.mode == HISTORY_FROM_NOW) {
            r->found_incarnation = r->incarnation;
            end(r, r->drains ? HISTORY_MORE : HISTORY_AT_HEAD);
        } else {
            search(r);
        }
    }
    r->running = false;
    return r->ended;
}

static void go_on(struct history_read *r, int st)
{
    r->st = st;
    if (!r->running && run(r))
        r->done(r);
}

bool history_read_go(struct history_read *r)
{
    buffer_reserve(&r->answer, ANSWER_HEAD_BYTES);
    r->answer.len = r->mark_len = ANSWER_HEAD_BYTES;
    r->rows.done = on_fetched;
    if (r->ask.id == 0 || r->history.id != r->ask.id)
        end(r, HISTORY_SILENT);
    return run(r);
}

void history_read_cancel(struct history_read *r)
{
    cold_rows_cancel(&r->rows, r->shard->engine);
    engine_scan_free(&r->scan);
    buffer_free(&r->answer);
}

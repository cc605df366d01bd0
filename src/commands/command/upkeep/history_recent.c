#include "command/upkeep/history_recent.h"

#include "base/map.h"
#include "base/status.h"
#include "node/node.h"

/* Events read backwards per call. Forward reads need no limit, as they cover only new writes. */
#define BACK_EVENTS_MAX 4096
#define SCAN_ROWS_MIN   16
#define SCAN_ROWS_MAX   2048
#define SCAN_BYTES_MAX  (1u << 20)

static void restart(struct history_recent *r, uint32_t id, const struct history_head *head)
{
    map64_free(r->expiries);
    r->expiries = map64_create(r->shard->node->hash_seed);
    r->id = id;
    r->low = r->high = head->next;
    r->low_ms = head->last_ms;
}

static bool goes_back(const struct history_recent *r, uint64_t from_ms)
{
    return r->low > 0 && r->low_ms >= from_ms;
}

static uint64_t next_number(const struct history_recent *r, bool back)
{
    return back ? r->low - 1 : r->high;
}

/* A write without a TTL needs no note: the key is live until its next event. */
static void note(struct history_recent *r, bool back, const struct history_event *e)
{
    if (e->kind == HISTORY_EXPIRED || (e->kind != HISTORY_DEL && e->expire_ms == 0))
        return;
    uint64_t hash = key_hash(r->shard->node->hash_seed, e->incarnation, e->key);
    bool known = map64_get(r->expiries, hash) != NULL;
    if (known ? back : map64_count(r->expiries) == HISTORY_RECENT_KEYS_MAX)
        return;
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): never followed */
    map64_put(r->expiries, hash, (void *)(uintptr_t)(e->expire_ms + 1));
}

/* Processes the next event's row. Returns false if it is missing or a gap, which makes earlier
 * events unreliable. */
static bool take(struct history_recent *r, bool back, struct slice row)
{
    struct history_event e;
    if (!history_event_decode(row, &e)) {
        r->low = 0;
        r->id = back ? r->id : 0;
        return false;
    }
    note(r, back, &e);
    if (back) {
        r->low--;
        r->low_ms = e.time_ms;
        r->read_back++;
    } else {
        r->high++;
    }
    return true;
}

/* Gets the row's value, empty if there is no row. Returns false if the row is cold. */
static bool peek(const struct history_recent *r, struct key key, struct slice *ret_value)
{
    struct record row;
    int st = engine_peek(r->shard->engine, &key, &row);
    *ret_value = st == 0 ? row.value : slice_make(NULL, 0);
    return st != ST_COLD;
}

int history_recent_read(struct history_recent *r, uint32_t id, uint64_t from_ms)
{
    uint8_t name[HISTORY_NAME_BYTES];
    struct history_head head = {0};
    struct slice row;
    if (!peek(r, history_head_key(r->shard, id, r->place, name), &row))
        return ST_AGAIN;
    history_head_decode(row, &head); /* without a head there are no events */
    for (uint64_t limit = r->read_back + BACK_EVENTS_MAX; r->read_back < limit;) {
        if (r->id != id || r->high > head.next)
            restart(r, id, &head);
        bool back = goes_back(r, from_ms);
        if (!back && r->high == head.next)
            return 0;
        if (!peek(r, history_event_key(r->shard, id, r->place, next_number(r, back), name), &row))
            return ST_COLD;
        take(r, back, row);
    }
    return ST_AGAIN;
}

static void on_scanned(struct engine_scan *scan, int st)
{
    struct history_recent *r = container_of(scan, struct history_recent, scan);
    bool back = scan->reverse;
    st = st == ST_LIMIT ? 0 : st;
    if (st == 0 && scan->row_count == 0)
        take(r, back, slice_make(NULL, 0));
    for (uint64_t i = 0; st == 0 && i < scan->row_count; i++) {
        bool is_next = history_event_number(scan->rows[i].key) == next_number(r, back);
        if (!take(r, back, is_next ? scan->rows[i].value : slice_make(NULL, 0)))
            break;
    }
    engine_scan_free(scan);
    r->fetched(r, st);
}

void history_recent_fetch(struct history_recent *r, uint64_t from_ms)
{
    uint8_t start[HISTORY_NAME_BYTES], end[HISTORY_NAME_BYTES];
    bool back = goes_back(r, from_ms);
    uint64_t rows = SCAN_ROWS_MIN + r->high - r->low; /* doubles with each scan */
    rows = rows < SCAN_ROWS_MAX ? rows : SCAN_ROWS_MAX;
    rows = back && r->low < rows ? r->low : rows;
    uint64_t first = back ? r->low - rows : r->high;
    r->scan = (struct engine_scan){
        .keyspace = r->id + ROW_KEYSPACE_NODES,
        .partition = r->place,
        .start = history_event_key(r->shard, r->id, r->place, first, start).bytes,
        .end = history_event_key(r->shard, r->id, r->place, first + rows, end).bytes,
        .has_start = true,
        .has_end = true,
        .reverse = back,
        .upkeep = true,
        .limit_rows = rows,
        .limit_bytes = SCAN_BYTES_MAX,
        .now_ms = r->shard->now_ms,
        .done = on_scanned,
    };
    engine_scan(r->shard->engine, &r->scan);
}

bool history_recent_is_stale(const struct history_recent *r, const struct history_due *due)
{
    uintptr_t noted = (uintptr_t)map64_get(r->expiries, due->key.hash);
    return noted != 0 && noted - 1 != due->expire_ms;
}

void history_recent_free(struct history_recent *r)
{
    engine_scan_free(&r->scan);
    map64_free(r->expiries);
    r->expiries = NULL;
    r->id = 0;
}

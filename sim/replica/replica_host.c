#include "sim/replica/replica_host.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "replica/replay.h"
#include "sim/replica/replica_floor.h"
#include "sim/replica/replica_rig.h"
#include "sim/replica/replica_rot.h"
#include "sim/world/workload.h"
#include "store/tier.h"

#define LENT_BYTES      65536
#define DISK_STEPS_MAX  12
#define BEGIN_PERMILLE  300 /* chance per step that a sync requested by the core happens */
#define INLINE_PERMILLE 200 /* a cold row is read at once with this chance */
#define ERRORS_PERMILLE 50
#define FULL_PERMILLE   250 /* chance that the replica's state is not saved after a freeze */
#define WRONG_PERMILLE  100
#define SLOW_PERMILLE   50       /* chance that a page waits behind those of other partitions */
#define SLOW_US_MAX     20000000 /* longest page delay; outlasts the requester's retries */
#define LOOKS_MAX       12
#define PAGE_ROWS       1
#define LATEST_BLOCK    60                      /* block size in bytes; holds two keys */
#define LATEST_BLOCKS   50                      /* most blocks in the pool of latest keys */
#define LOST_KEEP_MS    UINT64_C(1000000000000) /* ledger retention: far longer than a run */

static const char *const key_names[REPLICA_KEYS] = {"a", "b", "n"};

struct host_walk {
    struct host_walk *next;
    struct replica_host *host;
    struct replica_walk *walk;
    bool begun, waits; /* waits: the next page was requested */
    uint64_t at;       /* earliest step for the next page */
    uint64_t slow_us;  /* earliest time for the next page; ignored after healing */
    unsigned key, end; /* the remaining rows are [key, end) */
    int rows[REPLICA_ROWS_MAX];
};

struct key host_key(unsigned key)
{
    return (struct key){
        .bytes = slice_str(key_names[key]),
        .hash = key + 1,
        .keyspace = REPLICA_KEYSPACE,
        .partition = REPLICA_PLACE,
    };
}

static unsigned rows_count(const struct replica_host *h)
{
    return REPLICA_KEYS + h->rig->lost_count;
}

static bool is_listed(const struct replica_rig *rig, struct slice key, unsigned *ret_i)
{
    unsigned i = 0;
    while (i < rig->lost_count && !slice_equal(key, slice_make(rig->lost[i], LOST_KEY_BYTES)))
        i++;
    *ret_i = i;
    return i < rig->lost_count;
}

/* Returns the row number of a ledger key, and assigns one on first use. */
static unsigned lost_number(struct replica_rig *rig, struct slice key)
{
    unsigned i;
    if (!is_listed(rig, key, &i)) {
        CHECK(i < REPLICA_LOST_MAX && key.len == LOST_KEY_BYTES);
        memcpy(rig->lost[rig->lost_count++], key.data, key.len);
    }
    return REPLICA_KEYS + i;
}

static struct key row_key(const struct replica_host *h, unsigned row)
{
    if (row < REPLICA_KEYS)
        return host_key(row);
    return (struct key){
        .bytes = slice_make(h->rig->lost[row - REPLICA_KEYS], LOST_KEY_BYTES),
        .hash = row + 1,
        .keyspace = ROW_KEYSPACE_LOST,
        .partition = REPLICA_PLACE,
    };
}

static unsigned key_number(struct replica_host *h, const struct key *key)
{
    if (key->keyspace == ROW_KEYSPACE_LOST)
        return lost_number(h->rig, key->bytes);
    for (unsigned i = 0; i < REPLICA_KEYS; i++) {
        if (slice_equal(key->bytes, slice_str(key_names[i])) && key->keyspace == REPLICA_KEYSPACE &&
            key->partition == REPLICA_PLACE)
            return i;
    }
    world_fail(h->rig->world, "key", "a replica asks for a key that nobody wrote");
    return 0;
}

static bool chance(struct replica_host *h, unsigned permille)
{
    return prng_below(&h->random, 1000) < permille;
}

/* --- rows --- */

/* Poisons the bytes that get() has returned, which are now invalid. */
static void lent_over(struct replica_host *h)
{
    memset(h->lent.data, 0xdd, h->lent.len);
    h->lent.len = 0;
}

static struct slice lend(struct replica_host *h, struct slice bytes)
{
    uint8_t *at = h->lent.data + h->lent.len;
    buffer_append_slice(&h->lent, bytes);
    return slice_make(at, bytes.len);
}

static int on_get(void *ctx, const struct key *key, enum replica_access how,
                  struct record *ret_record)
{
    struct replica_host *h = ctx;
    unsigned k;
    if (key->keyspace == ROW_KEYSPACE_LOST && !is_listed(h->rig, key->bytes, &k))
        return ST_NOTFOUND;
    k = key_number(h, key);
    if (!h->in_memory[k]) {
        if (how == REPLICA_PEEKS || !chance(h, INLINE_PERMILLE))
            return ST_COLD;
        h->in_memory[k] = true;
    }
    if (h->newest[k] < 0)
        return ST_NOTFOUND;
    *ret_record = h->log[h->newest[k]].record;
    if (h->lent.cap - h->lent.len < ret_record->value.len + ret_record->versions.len)
        lent_over(h); /* safe: no single call into the core reads enough to fill the buffer */
    ret_record->value = lend(h, ret_record->value);
    ret_record->versions = lend(h, ret_record->versions);
    return ST_OK;
}

static struct host_entry *entry_add(struct replica_host *h, enum host_entry_kind kind)
{
    if (h->count == h->cap) {
        h->cap = h->cap > 0 ? 2 * h->cap : 256;
        h->log = mem_realloc(h->log, (size_t)h->cap * sizeof(*h->log));
    }
    struct host_entry *e = &h->log[h->count++];
    *e = (struct host_entry){.kind = kind, .before = -1, .puts = h->puts};
    return e;
}

static uint64_t purge_before_ms(void *ctx)
{
    return ((const struct host_entry *)ctx)->wall_ms;
}

static bool purge_tombstones(void *ctx)
{
    return true;
}

/* Drops the key's row if the purge selects it and the cold tier's policy allows that. */
static void purge_row(struct replica_host *h, unsigned key, struct host_entry *e)
{
    BUFFER_AUTO struct buffer row = {0}, value = {0};
    const struct tier_policy policy = {
        .purge_before_ms = purge_before_ms, .purge_tombstones = purge_tombstones, .ctx = e};
    if (h->newest[key] < 0 || h->newest[key] > e->before || !(e->keys >> key & 1))
        return;
    row_key_encode(&row, REPLICA_PLACE, 0, REPLICA_KEYSPACE, slice_str(key_names[key]));
    record_encode(&value, &h->log[h->newest[key]].record);
    tier_keep_set(&h->keep, REPLICA_PLACE, e->stamp);
    if (!tier_may_forget(&h->keep, &policy, buffer_slice(&row), buffer_slice(&value)))
        return;
    h->newest[key] = -1;
    world_mark(h->rig->world, WORKLOAD_FORGOT);
    h->purged = e->stamp > h->purged ? e->stamp : h->purged;
}

static void entry_apply(struct replica_host *h, int at)
{
    struct host_entry *e = &h->log[at];
    if (e->kind == HOST_PUT) {
        e->before = h->newest[e->key];
        h->newest[e->key] = at;
        h->in_memory[e->key] = h->unflushed[e->key] = true;
    } else if (e->kind == HOST_FLUSH) {
        h->frozen = e->stamp;
        h->freezes++;
        memset(h->in_memory, 0, sizeof(h->in_memory));
        for (unsigned k = 0; k < REPLICA_ROWS_MAX; k++)
            h->flushed[k] = h->unflushed[k] ? e->stamp : h->flushed[k];
        memset(h->unflushed, 0, sizeof(h->unflushed));
    } else if (e->kind == HOST_PURGE) {
        for (unsigned k = 0; k < REPLICA_KEYS; k++)
            purge_row(h, k, e);
    }
}

static void trace_put(struct replica_host *h, const struct host_entry *e)
{
    const struct record *r = &e->record;
    world_trace(h->rig->world, h->i + 1, "put", {"key", e->key}, {"stamp", r->stamp},
                {"actor", r->actor % MEANING_ACTORS}, {"counter", r->counter});
    if (world_prints(h->rig->world) && e->meaning != NULL) {
        BUFFER_AUTO struct buffer text = {0};
        meaning_print(&text, e->meaning);
        world_note(h->rig->world, h->i + 1, "  %s: %.*s", key_names[e->key], (int)text.len,
                   (const char *)text.data);
    }
}

/* Encodes and decodes the record, as the real log and cold tier do. */
static void on_put(void *ctx, const struct key *key, const struct record *record)
{
    struct replica_host *h = ctx;
    struct replica_rig *rig = h->rig;
    BUFFER_AUTO struct buffer bytes = {0};
    record_encode(&bytes, record);
    h->puts++;
    struct host_entry *e = entry_add(h, HOST_PUT);
    e->key = key_number(h, key);
    CHECK(record_decode(slice_make(arena_dup(&rig->arena, bytes.data, bytes.len), bytes.len),
                        &e->record) == 0);
    const char *why;
    if (rig->judge != NULL) {
        rig->judge(rig->judge_ctx, h, e->key, &e->record);
    } else if (e->key < REPLICA_KEYS) {
        e->meaning = meaning_read(&rig->arena, &e->record, &why);
        if (e->meaning == NULL)
            world_fail(rig->world, "record", "replica %u puts %s", h->i + 1, why);
    }
    entry_apply(h, h->count - 1);
    trace_put(h, e);
    if (e->meaning != NULL)
        host_hears(h, e->meaning);
    lent_over(h);
}

static void on_keep(void *ctx, struct slice state)
{
    struct replica_host *h = ctx;
    h->puts++;
    struct host_entry *e = entry_add(h, HOST_KEEP);
    e->state = slice_make(arena_dup(&h->rig->arena, state.data, state.len), state.len);
    world_trace(h->rig->world, h->i + 1, "keep", {"bytes", state.len});
}

static bool on_later(void *ctx, const struct key *key, uint64_t stamp)
{
    struct replica_host *h = ctx;
    return stamp <= h->flushed[key_number(h, key)];
}

static uint64_t on_freezes(void *ctx)
{
    return ((struct replica_host *)ctx)->freezes;
}

static void on_purge(void *ctx, uint64_t stamp)
{
    struct replica_host *h = ctx;
    struct host_entry *e = entry_add(h, HOST_PURGE);
    e->stamp = stamp;
    e->before = h->count - 1;
    e->wall_ms = host_wall_ms(h);
    e->keys = (unsigned)prng_below(&h->random, 1u << REPLICA_KEYS);
    entry_apply(h, h->count - 1);
    world_mark(h->rig->world, "purge");
    world_trace(h->rig->world, h->i + 1, "purge", {"stamp", stamp}, {"keys", e->keys});
}

/* --- asynchronous disk reads --- */

static void on_fetch(void *ctx, const struct key *key, struct replica_fetch *fetch)
{
    struct replica_host *h = ctx;
    CHECK(h->fetches_count < ARRAY_SIZE(h->fetches));
    h->fetches[h->fetches_count++] = (struct host_fetch){
        .fetch = fetch,
        .key = key_number(h, key),
        .at = h->rig->step + prng_below(&h->random, DISK_STEPS_MAX),
    };
}

static void fetch_remove(struct replica_host *h, unsigned at)
{
    h->fetches_count--;
    memmove(h->fetches + at, h->fetches + at + 1, (h->fetches_count - at) * sizeof(h->fetches[0]));
}

static void on_fetch_cancel(void *ctx, struct replica_fetch *fetch)
{
    struct replica_host *h = ctx;
    for (unsigned i = 0; i < h->fetches_count; i++) {
        if (h->fetches[i].fetch == fetch) {
            fetch_remove(h, i);
            return;
        }
    }
}

/* Completes one fetch that is due. Returns false if there is none. */
static bool fetch_answer(struct replica_host *h)
{
    for (unsigned i = 0; i < h->fetches_count; i++) {
        struct host_fetch f = h->fetches[i];
        if (f.at > h->rig->step)
            continue;
        fetch_remove(h, i);
        bool fails = h->rig->disk_errors && chance(h, ERRORS_PERMILLE);
        h->in_memory[f.key] |= !fails;
        world_trace(h->rig->world, h->i + 1, "fetched", {"key", f.key}, {"fails", fails});
        f.fetch->done(f.fetch, fails ? ST_IO : 0);
        return true;
    }
    return false;
}

/* Returns the time at which the simulated rate limit releases a page. */
static uint64_t slow_us(struct replica_host *h)
{
    uint64_t now_us = world_now_us(h->rig->world);
    if (h->rig->healed || prng_below(&h->turns, 1000) >= SLOW_PERMILLE)
        return now_us;
    world_mark(h->rig->world, "page_slow");
    return now_us + prng_below(&h->turns, SLOW_US_MAX);
}

static bool is_time(const struct replica_host *h, uint64_t slow_us)
{
    return h->rig->healed || world_now_us(h->rig->world) >= slow_us;
}

static void on_gives(void *ctx)
{
    struct replica_host *h = ctx;
    h->gives = true;
    h->give_us = slow_us(h);
}

static bool give_answer(struct replica_host *h)
{
    if (!h->gives || !is_time(h, h->give_us))
        return false;
    h->gives = false;
    replica_give(h->core, 1 + (unsigned)prng_below(&h->turns, LOOKS_MAX));
    return true;
}

static void on_walk(void *ctx, struct replica_walk *walk)
{
    struct replica_host *h = ctx;
    struct host_walk *w = walk->impl;
    if (w == NULL) {
        w = arena_alloc(&h->rig->arena, sizeof(*w));
        *w = (struct host_walk){.next = h->walks, .host = h, .walk = walk};
        h->walks = w;
        walk->impl = w;
    }
    w->waits = true;
    w->at = h->rig->step + prng_below(&h->random, DISK_STEPS_MAX);
    w->slow_us = walk->compares ? 0 : slow_us(h);
}

static void on_walk_end(void *ctx, struct replica_walk *walk)
{
    struct replica_host *h = ctx;
    struct host_walk **at = &h->walks;
    while (*at != NULL && (*at)->walk != walk)
        at = &(*at)->next;
    if (*at != NULL)
        *at = (*at)->next;
    walk->impl = NULL;
}

static bool is_before(const struct key *key, struct slice from)
{
    BUFFER_AUTO struct buffer name = {0};
    uint8_t keyspace[4];
    bytes_put_be32(keyspace, key->keyspace);
    buffer_append(&name, keyspace, sizeof(keyspace));
    buffer_append_slice(&name, key->bytes);
    return slice_compare(buffer_slice(&name), from) < 0;
}

/* Takes the walk's snapshot, which may be from any time between its start and its first page. */
static void walk_look(struct host_walk *w)
{
    struct replica_host *h = w->host;
    w->begun = true;
    while (w->key < REPLICA_KEYS && is_before(&(struct key){.bytes = slice_str(key_names[w->key]),
                                                            .keyspace = REPLICA_KEYSPACE},
                                              w->walk->from))
        w->key++;
    w->end = rows_count(h);
    for (unsigned k = 0; k < rows_count(h); k++) {
        int at = h->newest[k];
        bool wanted = at >= 0 && !version_known(&h->log[at].record, w->walk->lacks_beyond);
        w->rows[k] = wanted ? at : -1;
    }
}

static void walk_page(struct host_walk *w)
{
    struct replica_host *h = w->host;
    unsigned rows = 0;
    if (!w->begun)
        walk_look(w);
    w->waits = false;
    for (; w->key < w->end && rows < PAGE_ROWS; w->key++) {
        if (w->rows[w->key] < 0)
            continue;
        struct record_op op = {.key = row_key(h, w->key), .record = h->log[w->rows[w->key]].record};
        record_op_encode(w->walk->out, &op);
        rows++;
    }
    bool more = w->key < w->end;
    world_trace(h->rig->world, h->i + 1, "page", {"rows", rows}, {"more", more});
    w->walk->page(w->walk, 0, more);
}

static bool walk_answer(struct replica_host *h)
{
    for (struct host_walk *w = h->walks; w != NULL; w = w->next) {
        if (w->waits && w->at <= h->rig->step && is_time(h, w->slow_us)) {
            walk_page(w);
            return true;
        }
    }
    return false;
}

/* --- time --- */

uint64_t host_wall_ms(const struct replica_host *h)
{
    return REPLICA_WALL_MS + world_now_us(h->rig->world) / 1000 + (uint64_t)h->skew_ms;
}

/* Reserves stamps ahead, durably at once. After a power cut the clock resumes at the
 * reservation. */
static void reserve(struct replica_host *h)
{
    uint64_t bound = hlc_stamp(host_wall_ms(h) + h->rig->ahead_ms, UINT16_MAX);
    if (bound <= h->clock.last + 1)
        bound = h->clock.last + UINT16_MAX;
    if (bound > h->clock.reserved)
        hlc_reserved(&h->clock, bound);
}

static void reserve_beyond(struct replica_host *h, uint64_t stamp)
{
    if (stamp >= h->clock.reserved)
        hlc_reserved(&h->clock, stamp + UINT16_MAX);
}

static uint64_t on_stamp(void *ctx)
{
    struct replica_host *h = ctx;
    if (hlc_reserve_due(&h->clock, host_wall_ms(h), h->rig->ahead_ms))
        reserve(h);
    return hlc_now(&h->clock, host_wall_ms(h));
}

static int on_merge(void *ctx, uint64_t stamp)
{
    struct replica_host *h = ctx;
    uint64_t skew_ms_max = h->rig->skew_ms + 2 * h->rig->ahead_ms + 1;
    if (stamp > h->clock.last && !h->reserves_late)
        reserve_beyond(h, stamp);
    int st = hlc_merge(&h->clock, stamp, host_wall_ms(h), skew_ms_max);
    if (st == ST_RANGE)
        world_fail(h->rig->world, "stamp", "a stamp is too far ahead, and all clocks are fit");
    if (st == ST_AGAIN) {
        world_mark(h->rig->world, "stamp_not_merged_yet");
        h->reserve_to = stamp > h->reserve_to ? stamp : h->reserve_to;
    }
    return st;
}

static uint64_t on_now_ms(void *ctx)
{
    return host_wall_ms(ctx);
}

static uint64_t on_now_us(void *ctx)
{
    return world_now_us(((struct replica_host *)ctx)->rig->world);
}

static uint64_t on_random(void *ctx)
{
    return prng_u64(&((struct replica_host *)ctx)->random);
}

/* --- messages --- */

static void on_send(void *ctx, const struct raft_message *m)
{
    struct replica_host *h = ctx;
    struct replica_rig *rig = h->rig;
    BUFFER_AUTO struct buffer bytes = {0};
    unsigned to = (unsigned)((m->to - 1) % REPLICA_IDS);
    if (m->to == 0 || to >= rig->count || m->from != h->id) {
        world_fail(rig->world, "message", "from %" PRIu64 " to %" PRIu64, m->from, m->to);
        return;
    }
    message_encode(&bytes, m);
    replica_net_send(&rig->net, rig->step, h->i, to, buffer_slice(&bytes));
}

/* Returns whether the replica is reachable. Until healing, the answer is sometimes wrong. */
static bool on_there(void *ctx, uint64_t replica)
{
    struct replica_host *h = ctx;
    uint64_t apart = h->rig->net.apart;
    bool there = (apart >> h->i & 1) == (apart >> (replica - 1) % REPLICA_IDS & 1);
    return !h->rig->healed && chance(h, WRONG_PERMILLE) ? !there : there;
}

/* --- the conflict ledger --- */

static uint64_t on_lost(void *ctx, uint32_t keyspace, uint64_t bytes)
{
    struct replica_host *h = ctx;
    world_mark(h->rig->world, "lost");
    if (h->rig->lost_count == REPLICA_LOST_MAX) {
        world_mark(h->rig->world, "lost_unlisted");
        return 0;
    }
    return LOST_KEEP_MS;
}

bool host_lists(const struct replica_host *h, unsigned key, const struct record *record)
{
    uint8_t bytes[LOST_KEY_BYTES];
    unsigned i;
    lost_key(bytes, REPLICA_KEYSPACE, host_key(key).bytes, record);
    return is_listed(h->rig, slice_make(bytes, sizeof(bytes)), &i) &&
           h->newest[REPLICA_KEYS + i] >= 0;
}

bool host_lists_as(const struct replica_host *a, const struct replica_host *b)
{
    for (unsigned k = REPLICA_KEYS; k < rows_count(a); k++)
        if ((a->newest[k] >= 0) != (b->newest[k] >= 0))
            return false;
    return true;
}

/* --- starts and crashes --- */

static const struct replica_ops ops = {
    .get = on_get,
    .put = on_put,
    .fetch = on_fetch,
    .fetch_cancel = on_fetch_cancel,
    .later = on_later,
    .freezes = on_freezes,
    .keep = on_keep,
    .stamp = on_stamp,
    .now_ms = on_now_ms,
    .now_us = on_now_us,
    .random = on_random,
    .merge = on_merge,
    .send = on_send,
    .there = on_there,
    .lost = on_lost,
    .purge = on_purge,
    .gives = on_gives,
    .walk = on_walk,
    .walk_end = on_walk_end,
    .compared = host_compared,
};

void host_init(struct replica_host *h, struct replica_rig *rig, unsigned i)
{
    *h = (struct replica_host){.rig = rig, .i = i, .past = REPLICA_NEW};
    h->random = world_prng(rig->world, "host", i);
    h->turns = world_prng(rig->world, "turns", i);
    h->lent = (struct buffer){.data = mem_alloc(LENT_BYTES), .cap = LENT_BYTES};
    h->clock = hlc_resume(0);
    for (unsigned k = 0; k < REPLICA_ROWS_MAX; k++)
        h->newest[k] = -1;
    latest_pool_init(&h->latest, prng_below(&h->random, LATEST_BLOCKS) * LATEST_BLOCK,
                     LATEST_BLOCK);
}

void host_free(struct replica_host *h)
{
    replica_free(h->core);
    free(h->log);
    tier_keep_done(&h->keep);
    buffer_free(&h->lent);
}

/* Rebuilds the rows from the log, and returns the last saved state. The log may be truncated at
 * flushes. *ret_forgets is set if that hides dots that were put between the last state and a
 * flush. */
static struct slice replay(struct replica_host *h, struct replay *found, bool *ret_forgets)
{
    struct slice state = {0};
    bool cut = prng_below(&h->random, 2) == 0, puts = false;
    *ret_forgets = false;
    h->frozen = h->purged = 0;
    for (unsigned k = 0; k < REPLICA_ROWS_MAX; k++) {
        h->newest[k] = -1;
        h->in_memory[k] = true;
        h->unflushed[k] = false;
        h->flushed[k] = 0;
    }
    for (int i = 0; i < h->count; i++) {
        entry_apply(h, i);
        if (h->log[i].kind == HOST_PUT) {
            struct key key = row_key(h, h->log[i].key);
            replay_record(found, &key, &h->log[i].record);
            puts = true;
        } else if (h->log[i].kind == HOST_KEEP) {
            state = h->log[i].state;
            replay_state(found, state);
            *ret_forgets = puts = false;
        } else if (h->log[i].kind == HOST_FLUSH && cut) {
            replay_done(found);
            replay_init(found, &h->latest);
            *ret_forgets |= puts;
        }
    }
    return state;
}

/* Marks the whole log as written. Other replicas may now see its records, so the checker gets
 * them. */
static void written(struct replica_host *h)
{
    for (; h->written < h->count; h->written++) {
        const struct host_entry *e = &h->log[h->written];
        if (e->kind == HOST_PUT && e->meaning != NULL)
            check_record(h->rig->check, e->key, e->meaning);
    }
}

void host_start(struct replica_host *h)
{
    struct replica_rig *rig = h->rig;
    struct replay found;
    bool forgets;
    replay_init(&found, &h->latest);
    struct slice state = replay(h, &found, &forgets);
    struct replica_start start = {
        .ops = &ops,
        .ctx = h,
        .place = REPLICA_PLACE,
        .id = h->id,
        .epoch = h->row.epoch,
        .owners = h->row.owners,
        .other = h->row.other,
        .stage = h->row.stage,
        .past = h->past,
        .reserved = h->clock.reserved,
        .forgets = forgets,
        .state = state,
        .replay = &found,
        .timeout_us = rig->timeout_us,
        .round_gap_us = rig->round_gap_us,
        .latest = &h->latest,
    };
    /* no saved state: treated as a new replica */
    if (start.state.len == 0 && h->past != REPLICA_NEW) {
        start.past = REPLICA_LOST;
        start.reserved = h->newcomer ? 0 : start.reserved;
    }
    if (h->past == REPLICA_CUT || h->past == REPLICA_LOST)
        h->clock = hlc_resume(h->clock.reserved);
    reserve(h);
    written(h);
    if (rig->always || h->past == REPLICA_CUT || h->past == REPLICA_LOST)
        h->synced = h->count; /* a start syncs the log before it serves from it */
    h->puts = h->durable = 0;
    world_trace(rig->world, h->i + 1, "start", {"past", h->past}, {"log", (uint64_t)h->count});
    if (forgets)
        world_mark(rig->world, "start_forgets");
    int st = replica_create(&start, &h->core);
    if (st != 0)
        world_fail(rig->world, "refused", "replica %u does not start: %s", h->i + 1,
                   status_name(st));
    replay_done(&found);
    struct replica_status status = {0};
    if (st == 0)
        replica_status(h->core, &status);
    if (status.purge < h->purged)
        world_fail(rig->world, "purged",
                   "replica %u has forgotten the floor by which rows have left its disk", h->i + 1);
}

/* Restores the purges from the log's lost tail: rows that were purged on disk stay gone. */
static void purges_stay(struct replica_host *h, int end)
{
    int flushed = -1;
    for (int i = 0; i < h->count; i++)
        flushed = h->log[i].kind == HOST_FLUSH ? i : flushed;
    for (int i = h->count; i < end; i++) {
        struct host_entry e = h->log[i];
        e.before = e.before < flushed ? e.before : flushed;
        if (e.kind == HOST_PURGE)
            h->log[h->count++] = e;
    }
}

/* Frees the core, and truncates the log at a random point between `safe` and its end. */
static void die(struct replica_host *h, int safe)
{
    replica_free(h->core);
    h->core = NULL;
    CHECK(h->fetches_count == 0);
    CHECK(h->walks == NULL);
    int end = h->count;
    h->count = safe + (int)prng_below(&h->random, (uint64_t)(h->count - safe) + 1);
    h->written = h->written < h->count ? h->written : h->count;
    purges_stay(h, end);
    lent_over(h);
}

void host_end(struct replica_host *h)
{
    die(h, 0);
    h->count = h->written = h->synced = 0;
    for (unsigned k = 0; k < REPLICA_ROWS_MAX; k++)
        h->newest[k] = -1;
}

void host_lose_disk(struct replica_host *h)
{
    host_end(h);
    h->past = REPLICA_LOST;
    h->newcomer = false;
    host_start(h);
}

void host_kill(struct replica_host *h)
{
    die(h, h->written);
    host_start(h);
}

void host_power_cut(struct replica_host *h)
{
    die(h, h->synced);
    if (h->past != REPLICA_NEW)
        h->past = h->rig->always ? REPLICA_CUT : REPLICA_LOST;
}

/* --- turns --- */

void host_turn(struct replica_host *h)
{
    uint64_t puts = h->puts;
    if (h->core == NULL)
        return;
    reserve_beyond(h, h->reserve_to);
    CHECK(replica_puts(h->core) == puts);
    written(h);
    lent_over(h);
    replica_written(h->core, puts);
    if (!h->rig->always)
        h->durable = puts;
    replica_durable(h->core, h->durable);
}

void host_sync(struct replica_host *h)
{
    if (h->core == NULL)
        return;
    bool silent = replica_silent(h->core);
    uint64_t puts = h->puts;
    host_turn(h);
    h->synced = h->written;
    h->durable = puts;
    replica_durable(h->core, puts);
    replica_synced(h->core, puts);
    if (silent && h->puts == puts) {
        replica_begin(h->core);
        h->past = REPLICA_SAFE;
    }
}

void host_flush(struct replica_host *h)
{
    if (h->core == NULL)
        return;
    host_turn(h);
    if (h->written < h->count)
        return; /* a table is frozen only when all its rows are in the written log */
    uint64_t stamp = h->frozen;
    for (unsigned k = 0; k < rows_count(h); k++) {
        if (h->newest[k] >= 0 && h->log[h->newest[k]].record.stamp > stamp)
            stamp = h->log[h->newest[k]].record.stamp;
    }
    entry_add(h, HOST_FLUSH)->stamp = stamp;
    entry_apply(h, h->count - 1);
    lent_over(h);
    world_trace(h->rig->world, h->i + 1, "flush", {"stamp", stamp});
    if (!chance(h, FULL_PERMILLE))
        replica_keep(h->core);
}

void host_step(struct replica_host *h)
{
    if (h->core == NULL)
        return;
    while (fetch_answer(h) || walk_answer(h) || give_answer(h))
        ;
    if (replica_due_us(h->core) <= world_now_us(h->rig->world))
        replica_tick(h->core);
    bool waits = replica_silent(h->core) || replica_sync_wanted(h->core) > 0;
    if (waits && chance(h, BEGIN_PERMILLE))
        host_sync(h);
}

/* --- inspection --- */

const struct meaning *host_row(const struct replica_host *h, unsigned key, bool durable)
{
    int at = h->newest[key], safe = h->rig->always ? h->synced : h->written;
    while (durable && at >= safe)
        at = h->log[at].before;
    return at < 0 ? NULL : h->log[at].meaning;
}

const struct record *host_record(const struct replica_host *h, unsigned key)
{
    return h->newest[key] < 0 ? NULL : &h->log[h->newest[key]].record;
}

const struct meaning *host_written(const struct replica_host *h, unsigned key,
                                   const struct version_base *dot)
{
    const struct meaning *found = NULL;
    for (int at = h->newest[key]; at >= 0; at = h->log[at].before) {
        const struct meaning *m = h->log[at].meaning;
        if (m != NULL && m->last.actor == dot->actor && m->last.counter == dot->counter)
            found = m;
        else if (found != NULL)
            break;
    }
    return found;
}

bool host_sure(const struct replica_host *h)
{
    struct replica_status status = {.sure = true};
    if (h->core != NULL)
        replica_status(h->core, &status);
    return status.sure;
}

#include "node/sizes.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "base/reader.h"
#include "node/spin.h"
#include "wire/sizes_formats.h"

#define ROW_BYTES 34
#define LATE_US   200000
/* For each report: clocks drift, and a lasting delay becomes the usual one. */
#define DRIFT_US       10000
#define EXCESS_PARTS   5
#define LAG_ROUNDS     (SIZES_FRESH_US / SIZES_ROUND_US) /* what a dead member costs */
#define HELP_PERCENT   112
#define PART_BYTES_MAX (UINT64_C(1) << 48) /* so that no sum overflows */

struct part {
    uint64_t bytes, expiring_bytes;
    uint64_t granted_bytes; /* above its lowest size, or to be evicted by the rounds since */
    uint64_t fresh_until_us;
    uint64_t term;
    uint64_t offset_us; /* this clock less the leader's, by its quickest report; wraps around */
    uint64_t sent_us;   /* by the leader's clock */
    uint64_t age_ms;
};

struct space {
    /* Atomics, which are read without the lock. */
    uint64_t incarnation, evictions, evictions_here, known;
    uint64_t kept_bytes, evictable_bytes; /* together the size */
    uint64_t fresh_bytes, grown_bytes, inherited_bytes;
    uint64_t wanted_until_us, asks_until_us; /* by any node; by this one */

    struct part *parts;    /* one for a home, else by partition; NULL: it is not measured */
    uint64_t lowest_bytes; /* known since it became full; 0: none */
    uint64_t found_bytes;  /* to be inherited, as far as they are an excess */
    unsigned count;
    unsigned lag_rounds; /* in a row, in which writers waited; stays at LAG_ROUNDS until it fits */
    bool has_ages;       /* all shards have known theirs at one time */
    uint64_t round;      /* this and `limit`: what `pace` is for */
    struct size_limit limit;
    struct sizes_pace pace;
};

struct sizes {
    bool locked; /* a spin lock */
    struct space spaces[NODE_SPACES];
};

static uint64_t get(const uint64_t *at)
{
    return __atomic_load_n(at, __ATOMIC_ACQUIRE);
}

static void set(uint64_t *at, uint64_t value) /* NOLINT(readability-non-const-parameter): stored */
{
    __atomic_store_n(at, value, __ATOMIC_RELEASE);
}

static struct space *lock(struct node *node, unsigned db)
{
    spin_lock(&node->sizes->locked);
    return &node->sizes->spaces[db];
}

static void unlock(struct node *node)
{
    spin_unlock(&node->sizes->locked);
}

struct sizes *sizes_create(void)
{
    return mem_zalloc(sizeof(struct sizes));
}

void sizes_free(struct sizes *s)
{
    for (unsigned db = 0; s != NULL && db < NODE_SPACES; db++)
        free(s->spaces[db].parts);
    free(s);
}

struct keyspace_size sizes_of(const struct node *node, unsigned db)
{
    const struct space *s = &node->sizes->spaces[db];
    struct keyspace_size size = {.evictions = get(&s->evictions),
                                 .evictions_here = get(&s->evictions_here)};
    if (get(&s->incarnation) != node_keyspace(node, db))
        return size;
    size.known = get(&s->known);
    size.fresh_bytes = get(&s->fresh_bytes);
    size.inherited_bytes = get(&s->inherited_bytes);
    size.grown_bytes = get(&s->grown_bytes);
    size.evictable_bytes = get(&s->evictable_bytes);
    size.bytes = size.evictable_bytes + get(&s->kept_bytes);
    return size;
}

static void want(struct node *node, unsigned db, uint64_t until_us)
{
    set(&node->sizes->spaces[db].wanted_until_us, until_us);
    set(&node->sizes_wanted_us, until_us);
}

void sizes_want(struct node *node, unsigned db, uint64_t now_us)
{
    set(&node->sizes->spaces[db].asks_until_us, now_us + SIZES_FRESH_US);
    want(node, db, now_us + SIZES_WANT_US);
}

uint64_t sizes_wanted(const struct node *node, uint64_t now_us)
{
    uint64_t dbs = 0;
    for (unsigned db = 0; db < NODE_SPACES; db++)
        dbs |= (uint64_t)(now_us < get(&node->sizes->spaces[db].wanted_until_us)) << db;
    return dbs;
}

static void clear(struct space *s)
{
    set(&s->known, false);
    set(&s->kept_bytes, 0);
    set(&s->fresh_bytes, 0);
    set(&s->grown_bytes, 0);
    set(&s->inherited_bytes, 0);
    s->lowest_bytes = s->found_bytes = 0;
    set(&s->evictable_bytes, 0);
    free(s->parts);
    s->parts = NULL;
    s->lag_rounds = 0;
    s->has_ages = false;
    s->pace = (struct sizes_pace){0};
}

void sizes_forget(struct node *node, unsigned db)
{
    struct space *s = lock(node, db);
    clear(s);
    set(&node->sizes_measured, node->sizes_measured & ~(UINT64_C(1) << db));
    set(&s->evictions, 0);
    set(&s->evictions_here, 0);
    unlock(node);
}

/* Starts from nothing after a flush. */
static void follow_incarnation(const struct node *node, unsigned db, struct space *s)
{
    uint32_t incarnation = node_keyspace(node, db);
    unsigned count = node_home(node, db) != SLOT_NO_HOME ? 1 : node->partitions;
    if (s->parts != NULL && s->incarnation == incarnation && s->count == count)
        return;
    clear(s);
    set(&s->incarnation, incarnation);
    s->count = count;
    s->parts = mem_zalloc(count * sizeof(*s->parts));
}

/* --- reports --- */

void sizes_report_begin(struct buffer *out, const struct node *node, unsigned db,
                        uint64_t evictions, uint64_t age_ms, uint64_t now_us)
{
    buffer_append_u8(out, SIZES_FORMAT_KEYSPACE);
    buffer_append_u8(out, (uint8_t)db);
    buffer_append_u32(out, node_keyspace(node, db));
    buffer_append_u8(out, now_us < get(&node->sizes->spaces[db].asks_until_us));
    buffer_append_u64(out, evictions);
    buffer_append_u64(out, age_ms);
    buffer_append_u64(out, now_us);
}

void sizes_report_add(struct buffer *out, unsigned partition, uint64_t term, uint64_t bytes,
                      uint64_t expiring_bytes, uint64_t lowest_bytes)
{
    buffer_append_u16(out, (uint16_t)partition);
    buffer_append_u64(out, term);
    buffer_append_u64(out, bytes);
    buffer_append_u64(out, expiring_bytes);
    buffer_append_u64(out, lowest_bytes);
}

bool sizes_report_copy(struct buffer *out, struct slice report)
{
    if (report.len == 0 || report.data[0] != SIZES_FORMAT_KEYSPACE)
        return false;
    buffer_append_u8(out, SIZES_FORMAT_KEYSPACE_COPY);
    buffer_append(out, report.data + 1, report.len - 1);
    return true;
}

enum source { SOURCE_OWN, SOURCE_LEADER, SOURCE_COPY };
enum row_fate { ROW_IGNORED = 0, ROW_TAKEN = 1, ROW_REPEATED = 2 };

/* `heard` has what the report's head says. */
static enum row_fate hear_part(struct space *s, struct reader *r, struct part heard,
                               enum source source, uint64_t now_us)
{
    unsigned partition = reader_u16(r);
    heard.term = reader_u64(r);
    heard.bytes = reader_u64(r);
    heard.expiring_bytes = reader_u64(r);
    uint64_t lowest_bytes = reader_u64(r);
    if (s->count > 1 && partition >= s->count)
        return ROW_IGNORED;
    struct part *p = &s->parts[s->count > 1 ? partition : 0];
    if (now_us < p->fresh_until_us && PLANTED(evict_by_stale_report))
        return ROW_IGNORED;
    /* Terms may start again, as after a forced recovery. Only a leader's own word shows that. */
    bool must_be_newer = now_us < p->fresh_until_us || source == SOURCE_COPY;
    if (must_be_newer && heard.term < p->term)
        return ROW_IGNORED;
    if (must_be_newer && source != SOURCE_OWN && heard.term == p->term &&
        heard.sent_us <= p->sent_us)
        return ROW_REPEATED;
    if (heard.bytes > PART_BYTES_MAX || heard.expiring_bytes > heard.bytes ||
        lowest_bytes > heard.bytes) {
        p->fresh_until_us = 0;
        return ROW_IGNORED;
    }
    if (PLANTED(sizes_copies_add_up) && source == SOURCE_COPY)
        lowest_bytes = heard.bytes += p->bytes;
    int64_t late_us = heard.term == p->term ? (int64_t)(heard.offset_us - p->offset_us) : 0;
    uint64_t sure_bytes = p->bytes - p->granted_bytes;
    if (late_us > DRIFT_US)
        heard.offset_us = p->offset_us + DRIFT_US;
    if (late_us > LATE_US && lowest_bytes > sure_bytes)
        lowest_bytes = sure_bytes;
    heard.granted_bytes = heard.bytes - lowest_bytes;
    s->found_bytes += p->term == 0 ? heard.bytes : 0;
    *p = heard;
    return ROW_TAKEN;
}

void sizes_hear(struct node *node, struct slice report, bool own, uint64_t now_us)
{
    struct reader r = {.left = report};
    unsigned format = reader_u8(&r), db = reader_u8(&r);
    uint32_t incarnation = reader_u32(&r);
    bool asks = reader_u8(&r);
    uint64_t evictions = reader_u64(&r), age_ms = reader_u64(&r), sent_us = reader_u64(&r);
    const struct part heard = {.fresh_until_us = now_us + SIZES_FRESH_US,
                               .offset_us = now_us - sent_us,
                               .sent_us = sent_us,
                               .age_ms = age_ms};
    enum source source = own                               ? SOURCE_OWN
                         : format == SIZES_FORMAT_KEYSPACE ? SOURCE_LEADER
                                                           : SOURCE_COPY;
    if (r.failed || (format != SIZES_FORMAT_KEYSPACE && format != SIZES_FORMAT_KEYSPACE_COPY) ||
        db >= NODE_SPACES || r.left.len % ROW_BYTES != 0)
        return;
    struct space *s = lock(node, db);
    follow_incarnation(node, db, s);
    if (incarnation == s->incarnation) {
        if (asks && !own)
            want(node, db, now_us + SIZES_WANT_US);
        unsigned fates = 0;
        while (r.left.len > 0)
            fates |= hear_part(s, &r, heard, source, now_us);
        if (fates == ROW_TAKEN || (fates == ROW_IGNORED && source != SOURCE_COPY))
            set(&s->evictions, s->evictions + evictions);
        set(&s->evictions_here, s->evictions_here + (own ? evictions : 0));
    }
    unlock(node);
}

/* --- rounds --- */

static uint64_t evictable(const struct space *s, const struct part *p)
{
    if (!size_limit_evicts(s->limit))
        return 0;
    return size_limit_is_volatile(s->limit) ? p->expiring_bytes : p->bytes;
}

static uint64_t ungranted(const struct space *s, const struct part *p)
{
    return evictable(s, p) > p->granted_bytes ? evictable(s, p) - p->granted_bytes : 0;
}

static uint64_t less(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

static void inherit(struct space *s, uint64_t bytes)
{
    uint64_t fall = less(s->kept_bytes + s->evictable_bytes, bytes);
    uint64_t left = less(s->inherited_bytes + s->found_bytes, fall / 2);
    uint64_t excess = less(bytes, s->limit.bytes);
    set(&s->inherited_bytes, excess < left ? excess : left);
    s->found_bytes = 0;
}

static void publish(struct space *s, uint64_t now_us)
{
    uint64_t bytes = 0, evictable_bytes = 0, fresh_bytes = 0;
    bool known = true;
    for (const struct part *p = s->parts; p < s->parts + s->count; p++) {
        bytes += p->bytes;
        evictable_bytes += evictable(s, p);
        fresh_bytes += now_us < p->fresh_until_us ? p->bytes : 0;
        known &= now_us < p->fresh_until_us;
    }
    if (s->limit.bytes == 0 || !size_limit_is_full(s->limit, bytes, evictable_bytes))
        s->lowest_bytes = 0;
    else if (s->lowest_bytes == 0 ? known : bytes < s->lowest_bytes)
        s->lowest_bytes = bytes;
    set(&s->grown_bytes, s->lowest_bytes != 0 ? bytes - s->lowest_bytes : 0);
    inherit(s, bytes);
    set(&s->fresh_bytes, fresh_bytes);
    set(&s->kept_bytes, bytes - evictable_bytes);
    set(&s->evictable_bytes, evictable_bytes);
    set(&s->known, known);
}

static uint64_t age_min_ms(struct space *s, uint64_t now_us)
{
    uint64_t oldest_ms = 0;
    for (const struct part *p = s->parts; p < s->parts + s->count; p++) {
        if (now_us >= p->fresh_until_us || ungranted(s, p) == 0)
            continue;
        if (p->age_ms == 0 && !s->has_ages)
            return 0;
        oldest_ms = p->age_ms > oldest_ms ? p->age_ms : oldest_ms;
    }
    s->has_ages = oldest_ms > 1;
    return oldest_ms - oldest_ms / 4;
}

static bool is_above(const struct space *s, unsigned percent)
{
    return s->fresh_bytes > s->limit.bytes * percent / 100 + s->inherited_bytes;
}

static void count_lag(struct space *s)
{
    if (!size_limit_evicts(s->limit) || s->fresh_bytes <= s->limit.bytes)
        s->lag_rounds = 0;
    else if (s->lag_rounds < LAG_ROUNDS)
        s->lag_rounds = is_above(s, SIZES_LAG_PERCENT) ? s->lag_rounds + 1 : 0;
}

static struct sizes_pace grant(struct space *s, uint64_t now_us)
{
    uint64_t bytes = 0, evictable_bytes = 0, min_ms = age_min_ms(s, now_us);
    /* Also shards without an age help: they learn it only by evicting. */
    bool all_help = s->lag_rounds == LAG_ROUNDS && is_above(s, HELP_PERCENT);
    if (all_help)
        min_ms = 0;
    for (const struct part *p = s->parts; p < s->parts + s->count; p++) {
        if (now_us >= p->fresh_until_us)
            continue;
        bytes += p->bytes - p->granted_bytes;
        evictable_bytes += p->age_ms >= min_ms ? ungranted(s, p) : 0;
    }
    if (bytes <= s->limit.bytes || evictable_bytes == 0)
        return (struct sizes_pace){0};
    uint64_t due_bytes = (bytes - s->limit.bytes + EXCESS_PARTS - 1) / EXCESS_PARTS;
    due_bytes = due_bytes < evictable_bytes ? due_bytes : evictable_bytes;
    for (struct part *p = s->parts; p < s->parts + s->count; p++) {
        unsigned __int128 share = (unsigned __int128)ungranted(s, p) * due_bytes;
        if (p->age_ms >= min_ms && !PLANTED(evict_by_stale_report))
            p->granted_bytes += (uint64_t)((share + evictable_bytes - 1) / evictable_bytes);
    }
    return (struct sizes_pace){due_bytes, evictable_bytes, all_help ? 1 : min_ms};
}

struct sizes_pace sizes_round(struct node *node, unsigned db, uint64_t now_us)
{
    const struct size_limit limit = node->keyspaces.limit[db];
    struct space *s = lock(node, db);
    follow_incarnation(node, db, s);
    if (!size_limit_evicts(s->limit) || limit.bytes < s->limit.bytes)
        s->found_bytes += s->kept_bytes + s->evictable_bytes;
    if (now_us / SIZES_ROUND_US > s->round || !size_limit_equal(limit, s->limit)) {
        s->round = now_us / SIZES_ROUND_US;
        s->limit = limit;
        count_lag(s);
        s->pace = grant(s, now_us);
    }
    publish(s, now_us);
    set(&node->sizes_measured, node->sizes_measured | UINT64_C(1) << db);
    struct sizes_pace pace = s->pace;
    unlock(node);
    return pace;
}

#include "command/upkeep/eviction.h"

#include <stdlib.h>

#include "base/mem.h"
#include "command/upkeep/victims.h"
#include "store/engine_page.h"
#include "store/engine_tally.h"

#define SAMPLES         256
#define OLDEST_PART     3
#define PAGE_ROWS_MIN   16
#define PAGE_ROWS_MAX   1024
#define BARREN_LAPS_MAX 3    /* then all keys are in constant use, and any may go */
#define LAST_KEY_ROUNDS 3    /* until an excess of less than a key is evicted, on average */
#define DRY_ROUNDS_MAX  20   /* without a victim; then the lap hurries */
#define STUCK_ROUNDS    30   /* without an eviction; then other shards take over */
#define RESUME_ROUNDS   3    /* until all shards have reported their true ages again */
#define AGE_SLACK_MS    1000 /* so that short laps never wait for new reports */
#define ROUND_ROWS      8192 /* a round scans at most so many that the policy covers, */
#define VICTIM_ROWS     64   /* and these for each key that is due */
#define MISSED_PART     32   /* of a place's bytes with a TTL, which a pass may leave out */
#define START_BYTES_MAX 256

struct place {
    bool visited;        /* since this shard leads it */
    struct buffer start; /* the last pass met no key with a TTL up to here; may be empty */
};

struct eviction {
    const struct weighed *of;
    struct victims victims;
    struct weighed_walk hand;
    bool has_page, page_failed;
    bool found;             /* the last page had a victim */
    unsigned barren_laps;   /* ended since the last victim */
    int64_t due_bytes;      /* left of this round */
    int64_t rows_left;      /* likewise */
    unsigned dry_rounds;    /* since the last victim, in this lap */
    unsigned futile_rounds; /* that had work, since the last eviction or pause */
    unsigned resume_rounds; /* to sit out, while reported ages are out of date */
    bool hurries;           /* this lap spares no place */
    bool lapped;            /* a lap has ended */
    uint64_t mean_bytes;
    uint64_t cutoff_ms;  /* keys that were last used by then go */
    uint64_t age_ms;     /* of that time, when it was chosen or renewed; 0: there is none yet */
    uint64_t age_min_ms; /* of this round's pace */
    uint64_t spared;     /* keys in this lap, of which `samples` is a reservoir */
    uint64_t samples[SAMPLES];
    uint64_t met_bytes, expected_bytes; /* evictable, in this pass over the hand's place */
    struct place places[];
};

/* --- laps --- */

static void sample(struct eviction *x, uint64_t used_ms)
{
    uint64_t at = x->spared < SAMPLES ? x->spared : prng_below(&x->of->shard->prng, x->spared + 1);
    if (at < SAMPLES)
        x->samples[at] = used_ms;
    x->spared++;
}

static int by_time(const void *a, const void *b)
{
    uint64_t first = *(const uint64_t *)a, second = *(const uint64_t *)b;
    return (first > second) - (first < second);
}

static uint64_t cutoff_age_ms(const struct eviction *x)
{
    uint64_t now_ms = x->of->shard->now_ms;
    return now_ms > x->cutoff_ms ? now_ms - x->cutoff_ms : 1;
}

static bool is_too_young(const struct eviction *x)
{
    return x->age_min_ms == 0 || x->age_ms < x->age_min_ms;
}

static void choose_cutoff(struct eviction *x)
{
    size_t count = x->spared < SAMPLES ? x->spared : SAMPLES;
    qsort(x->samples, count, sizeof(x->samples[0]), by_time);
    x->cutoff_ms = count > 0 ? x->samples[(count - 1) / OLDEST_PART] : x->cutoff_ms;
    x->age_ms = count > 0 ? cutoff_age_ms(x) : 1;
}

static void lap_end(struct eviction *x)
{
    choose_cutoff(x);
    x->lapped = true;
    x->hurries = false;
    x->spared = x->dry_rounds = 0;
    x->hand.at = 0;
    if (++x->barren_laps > BARREN_LAPS_MAX || is_too_young(x)) {
        x->barren_laps = 0;
        x->due_bytes = 0;
    }
}

static bool is_volatile(const struct eviction *x)
{
    return size_limit_is_volatile(x->of->shard->node->keyspaces.limit[x->of->db]);
}

static void place_begin(struct eviction *x, uint64_t evictable_bytes)
{
    const struct buffer *start = &x->places[x->hand.at].start;
    x->met_bytes = 0;
    x->expected_bytes = evictable_bytes - evictable_bytes / MISSED_PART;
    x->hand.begun = is_volatile(x) && start->len > 0;
    buffer_clear(&x->hand.after);
    buffer_append_slice(&x->hand.after, buffer_slice(start));
}

static void place_end(struct eviction *x, bool visited)
{
    engine_scan_free(&x->hand.scan);
    x->hand.begun = false;
    x->places[x->hand.at++].visited = visited;
}

/* --- pages --- */

static void on_page(struct engine_scan *scan, int st)
{
    struct eviction *x = container_of(scan, struct eviction, hand.scan);
    x->hand.waits = false;
    x->has_page = true;
    x->page_failed = st != 0; /* the cold tier has reported the error */
}

static void judge_row(struct eviction *x, const struct read_times *reads,
                      const struct engine_row *row)
{
    const struct weighed *w = x->of;
    const struct node *node = w->shard->node;
    const struct engine_row_weight weight = engine_row_weight(row);
    if (row->expire_ms == 0 && is_volatile(x))
        return;
    x->rows_left--;
    x->met_bytes += weight.bytes;
    if (weight.bytes == 0)
        return;
    uint64_t read_ms = read_times_get(reads, key_hash(node->hash_seed, w->incarnation, row->key));
    uint64_t written_ms = hlc_wall_ms(weight.stamp);
    uint64_t used_ms = read_ms > written_ms ? read_ms : written_ms;
    if (!(x->places[x->hand.at].visited || x->hurries) ||
        (used_ms > x->cutoff_ms && x->barren_laps < BARREN_LAPS_MAX)) {
        sample(x, used_ms);
        return;
    }
    victims_add(&x->victims, x->hand.at, row->key, weight);
    x->due_bytes -= (int64_t)weight.bytes;
    x->found = true;
}

/* After a page without a TTL. Keys with one usually share a prefix, so a pass leaves out the rows
 * before the first of them and behind the last. The tally shows when it has missed some. */
static void skip_lasting(struct eviction *x)
{
    struct buffer *start = &x->places[x->hand.at].start;
    const struct buffer *after = &x->hand.after;
    if (x->met_bytes >= x->expected_bytes) {
        place_end(x, true);
    } else if (x->met_bytes == 0) {
        buffer_clear(start);
        buffer_append(start, after->data,
                      after->len < START_BYTES_MAX ? after->len : START_BYTES_MAX);
    }
}

static void judge_page(struct eviction *x, const struct read_times *reads)
{
    uint64_t n = 0, met_before = x->met_bytes;
    x->found = false;
    while (n < x->hand.scan.row_count && x->due_bytes > 0)
        judge_row(x, reads, &x->hand.scan.rows[n++]);
    if (x->found)
        x->barren_laps = x->dry_rounds = 0;
    if (!weighed_walk_on(&x->hand, n)) {
        if (x->met_bytes < x->expected_bytes)
            buffer_clear(&x->places[x->hand.at].start);
        place_end(x, true);
    } else if (n > 0 && x->met_bytes == met_before && is_volatile(x)) {
        skip_lasting(x);
    }
}

/* Rows behind the round's last victim would be read again. */
static uint64_t page_rows(const struct eviction *x)
{
    uint64_t rows = x->found ? 2 * (uint64_t)x->due_bytes / x->mean_bytes * OLDEST_PART
                             : 2 * x->hand.scan.limit_rows;
    return rows < PAGE_ROWS_MIN ? PAGE_ROWS_MIN : rows > PAGE_ROWS_MAX ? PAGE_ROWS_MAX : rows;
}

static void scan_page(struct eviction *x, const struct weight_sum *sum)
{
    if (!x->hand.begun)
        place_begin(x, weighed_evictable(x->of, sum).bytes);
    weighed_walk_scan(x->of, &x->hand, page_rows(x));
}

/* A lap waits for its victims, or the next one would choose them again. */
bool eviction_is_ready(const struct eviction *x)
{
    if (x == NULL)
        return false;
    bool may_move =
        x->hand.at < x->of->count ? !victims_are_many(&x->victims) : x->victims.bytes == 0;
    return victims_can_load(&x->victims) || x->has_page ||
           (x->due_bytes > 0 && x->rows_left > 0 && !x->hand.waits && may_move);
}

void eviction_step(struct eviction *x)
{
    const struct weighed *w = x->of;
    struct engine *e = w->shard->engine;
    if (victims_can_load(&x->victims)) {
        victims_load(&x->victims);
        return;
    }
    if (x->hand.at == w->count) {
        lap_end(x);
        return;
    }
    const struct weight_sum *sum =
        engine_tally_weight(e, w->incarnation, weighed_place(w, x->hand.at), w->shard->now_ms);
    bool has_page = x->has_page;
    x->has_page = false;
    if (sum == NULL || !weighed_leads(w, x->hand.at) || (has_page && x->page_failed))
        place_end(x, false);
    else if (weighed_evictable(w, sum).keys == 0)
        place_end(x, true);
    else if (has_page)
        judge_page(x, engine_read_times(e, w->incarnation));
    else
        scan_page(x, sum);
}

/* --- rounds --- */

static uint64_t share(uint64_t bytes, struct sizes_pace pace, struct weight_total led)
{
    if (led.bytes >= pace.evictable_bytes)
        return bytes;
    return (uint64_t)((unsigned __int128)bytes * led.bytes / pace.evictable_bytes) + 1;
}

/* The cutoff of a pausing shard ages until the shard takes part again. Its keys may have been used
 * meanwhile, so it does not come back as the oldest. A cutoff that LFU has put into the
 * future would not age, although unread keys arrive. */
static void pause_round(struct eviction *x)
{
    if (x->cutoff_ms > x->of->shard->now_ms)
        x->cutoff_ms = x->of->shard->now_ms;
    uint64_t most_ms = x->age_min_ms + x->age_min_ms / 8;
    if (x->age_min_ms != 0 && cutoff_age_ms(x) >= x->age_min_ms)
        x->age_ms = cutoff_age_ms(x) < most_ms ? cutoff_age_ms(x) : most_ms;
    x->futile_rounds = 0;
}

/* Under light writes a lap takes hours, and the age from its start says little. The other shards'
 * ages are then as stale, and so is the pace. */
static void renew_age(struct eviction *x)
{
    if (x->cutoff_ms == 0 || cutoff_age_ms(x) <= 2 * x->age_ms + AGE_SLACK_MS)
        return;
    x->age_ms = cutoff_age_ms(x);
    x->resume_rounds = RESUME_ROUNDS;
}

static uint64_t round_bytes(struct eviction *x, struct sizes_pace pace, struct weight_total led)
{
    if (x->futile_rounds >= STUCK_ROUNDS && pace.age_min_ms > 1)
        return 1; /* others have its share; one key shows whether it can evict again */
    /* A part of a key is a chance. Else each shard would evict a key for the smallest excess. */
    uint64_t chance = share(pace.bytes + x->mean_bytes / LAST_KEY_ROUNDS, pace, led);
    bool evicts = x->age_ms == 0 || prng_below(&x->of->shard->prng, x->mean_bytes) < chance;
    return evicts ? share(pace.bytes, pace, led) : 0;
}

void eviction_round(struct eviction *x, struct sizes_pace pace, struct weight_total led)
{
    victims_give_up(&x->victims);
    if (x->due_bytes > 0 && ++x->dry_rounds > DRY_ROUNDS_MAX && x->spared >= SAMPLES) {
        x->hurries = true;
        x->dry_rounds = 0;
        if (!x->lapped)
            choose_cutoff(x);
    }
    x->due_bytes = 0;
    if (!victims_may_go(x->of))
        x->resume_rounds = RESUME_ROUNDS;
    else if (x->resume_rounds > 0)
        x->resume_rounds--;
    if (pace.bytes > 0)
        renew_age(x);
    if (pace.bytes == 0 || led.keys == 0 || x->resume_rounds > 0) {
        victims_spare_cold(&x->victims);
        return;
    }
    x->mean_bytes = led.bytes / led.keys + 1;
    x->rows_left =
        (int64_t)(ROUND_ROWS + share(pace.bytes, pace, led) / x->mean_bytes * VICTIM_ROWS);
    x->age_min_ms = pace.age_min_ms;
    if (x->age_ms != 0 && is_too_young(x)) {
        pause_round(x);
        return;
    }
    uint64_t bytes = round_bytes(x, pace, led);
    x->futile_rounds += bytes > 0 && x->futile_rounds < STUCK_ROUNDS;
    x->due_bytes = (int64_t)bytes - (int64_t)x->victims.bytes;
}

uint64_t eviction_age_ms(const struct eviction *x)
{
    return x->futile_rounds < STUCK_ROUNDS && victims_may_go(x->of) ? x->age_ms : 1;
}

uint64_t eviction_take_count(struct eviction *x)
{
    uint64_t count = x->victims.evicted;
    x->victims.evicted = 0;
    if (count > 0)
        x->futile_rounds = 0;
    return count;
}

struct eviction *eviction_create(const struct weighed *w)
{
    struct eviction *x = mem_zalloc(sizeof(*x) + w->count * sizeof(x->places[0]));
    x->of = w;
    x->hand.scan.done = on_page;
    victims_init(&x->victims, w);
    return x;
}

void eviction_free(struct eviction *x)
{
    if (x == NULL)
        return;
    victims_done(&x->victims);
    weighed_walk_done(&x->hand);
    for (unsigned i = 0; i < x->of->count; i++)
        buffer_free(&x->places[i].start);
    free(x);
}

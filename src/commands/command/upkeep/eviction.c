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
#define ROUND_ROWS      8192 /* a round scans at most so many, */
#define VICTIM_ROWS     64   /* and these for each key that is due */

struct eviction {
    const struct weighed *of;
    struct victims victims;
    struct weighed_walk hand;
    bool has_page, page_failed;
    bool found;           /* the last page had a victim */
    unsigned barren_laps; /* ended since the last victim */
    int64_t due_bytes;    /* left of this round */
    int64_t rows_left;    /* likewise */
    unsigned dry_rounds;  /* since the last victim, in this lap */
    bool hurries;         /* this lap spares no place */
    bool lapped;          /* a lap has ended */
    uint64_t mean_bytes;
    uint64_t cutoff_ms;    /* keys that were last used by then go */
    uint64_t age_ms;       /* of that time, when it was chosen; 0: there is none yet */
    uint64_t usual_age_ms; /* of all shards */
    uint64_t spared;       /* keys in this lap, of which `samples` is a reservoir */
    uint64_t samples[SAMPLES];
    bool visited[]; /* for each place: since this shard leads it */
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
    return x->usual_age_ms == 0 || cutoff_age_ms(x) < x->usual_age_ms / 2;
}

static void choose_cutoff(struct eviction *x)
{
    size_t count = x->spared < SAMPLES ? x->spared : SAMPLES;
    qsort(x->samples, count, sizeof(x->samples[0]), by_time);
    x->cutoff_ms = count > 0 ? x->samples[(count - 1) / OLDEST_PART] : 0;
    x->age_ms = cutoff_age_ms(x);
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

static void place_end(struct eviction *x, bool visited)
{
    engine_scan_free(&x->hand.scan);
    x->hand.begun = false;
    x->visited[x->hand.at++] = visited;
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
    if (weight.bytes == 0 ||
        (row->expire_ms == 0 && size_limit_is_volatile(node->keyspaces.limit[w->db])))
        return;
    uint64_t read_ms = read_times_get(reads, key_hash(node->hash_seed, w->incarnation, row->key));
    uint64_t written_ms = hlc_wall_ms(weight.stamp);
    uint64_t used_ms = read_ms > written_ms ? read_ms : written_ms;
    if (!(x->visited[x->hand.at] || x->hurries) ||
        (used_ms > x->cutoff_ms && x->barren_laps < BARREN_LAPS_MAX)) {
        sample(x, used_ms);
        return;
    }
    victims_add(&x->victims, x->hand.at, row->key, weight);
    x->due_bytes -= (int64_t)weight.bytes;
    x->found = true;
}

static void judge_page(struct eviction *x, const struct read_times *reads)
{
    uint64_t n = 0;
    x->found = false;
    while (n < x->hand.scan.row_count && x->due_bytes > 0)
        judge_row(x, reads, &x->hand.scan.rows[n++]);
    if (x->found)
        x->barren_laps = x->dry_rounds = 0;
    x->rows_left -= (int64_t)n;
    if (!weighed_walk_on(&x->hand, n))
        place_end(x, true);
}

/* Rows behind the round's last victim would be read again. */
static uint64_t page_rows(const struct eviction *x)
{
    uint64_t rows = x->found ? 2 * (uint64_t)x->due_bytes / x->mean_bytes * OLDEST_PART
                             : 2 * x->hand.scan.limit_rows;
    return rows < PAGE_ROWS_MIN ? PAGE_ROWS_MIN : rows > PAGE_ROWS_MAX ? PAGE_ROWS_MAX : rows;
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
        weighed_walk_scan(w, &x->hand, page_rows(x));
}

/* --- rounds --- */

static uint64_t share(uint64_t bytes, struct sizes_pace pace, struct weight_total led)
{
    if (led.bytes >= pace.evictable_bytes)
        return bytes;
    return (uint64_t)((unsigned __int128)bytes * led.bytes / pace.evictable_bytes) + 1;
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
    if (pace.bytes == 0 || led.keys == 0 || !victims_may_go(x->of)) {
        victims_spare_cold(&x->victims);
        return;
    }
    x->mean_bytes = led.bytes / led.keys + 1;
    x->rows_left =
        (int64_t)(ROUND_ROWS + share(pace.bytes, pace, led) / x->mean_bytes * VICTIM_ROWS);
    x->usual_age_ms = pace.age_ms;
    /* A part of a key is a chance. Else each shard would evict a key for the smallest excess. */
    uint64_t chance = share(pace.bytes + x->mean_bytes / LAST_KEY_ROUNDS, pace, led);
    if (x->age_ms == 0 ||
        (!is_too_young(x) && prng_below(&x->of->shard->prng, x->mean_bytes) < chance))
        x->due_bytes = (int64_t)share(pace.bytes, pace, led) - (int64_t)x->victims.bytes;
}

uint64_t eviction_age_ms(const struct eviction *x)
{
    return x->age_ms;
}

uint64_t eviction_take_count(struct eviction *x)
{
    uint64_t count = x->victims.evicted;
    x->victims.evicted = 0;
    return count;
}

struct eviction *eviction_create(const struct weighed *w)
{
    struct eviction *x = mem_zalloc(sizeof(*x) + w->count * sizeof(x->visited[0]));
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
    free(x);
}

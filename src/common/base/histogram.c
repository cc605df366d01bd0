#include "base/histogram.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

#define SUB_COUNT (1u << HISTOGRAM_SUB_BITS)

/* Values up to 2 * SUB_COUNT are their own bucket. Above, with `shift` the bits beyond the leading
 * SUB_BITS + 1, a bucket is shift * SUB_COUNT + leading bits: each shift adds SUB_COUNT buckets. */
static unsigned histogram_bucket(uint64_t value)
{
    if (value < 2 * SUB_COUNT)
        return (unsigned)value;
    unsigned shift = 63 - HISTOGRAM_SUB_BITS - (unsigned)__builtin_clzll(value);
    return shift * SUB_COUNT + (unsigned)(value >> shift);
}

static uint64_t histogram_bucket_end(unsigned bucket)
{
    if (bucket < 2 * SUB_COUNT)
        return bucket;
    unsigned shift = bucket / SUB_COUNT - 1;
    uint64_t leading = bucket - shift * SUB_COUNT;
    return (leading << shift) + ((UINT64_C(1) << shift) - 1);
}

static void add_totals(struct histogram *h, uint64_t count, uint64_t sum, uint64_t min,
                       uint64_t max)
{
    if (h->count == 0 || min < h->min)
        h->min = min;
    if (max > h->max)
        h->max = max;
    h->count += count;
    h->sum += sum;
}

void histogram_add(struct histogram *h, uint64_t value)
{
    histogram_add_many(h, value, 1);
}

void histogram_add_many(struct histogram *h, uint64_t value, uint64_t times)
{
    if (times == 0)
        return;
    unsigned bucket = histogram_bucket(value);
    CHECK(bucket < HISTOGRAM_BUCKETS);
    h->buckets[bucket] += times;
    add_totals(h, times, value * times, value, value);
}

uint64_t histogram_count_to(const struct histogram *h, uint64_t value)
{
    uint64_t count = 0;
    for (unsigned i = 0; i <= histogram_bucket(value); i++)
        count += h->buckets[i];
    return count;
}

void histogram_less(struct histogram *h, const struct histogram *before)
{
    for (unsigned i = 0; i < HISTOGRAM_BUCKETS; i++)
        if (h->buckets[i] < before->buckets[i])
            return;
    for (unsigned i = 0; i < HISTOGRAM_BUCKETS; i++)
        h->buckets[i] -= before->buckets[i];
    h->count -= before->count;
    h->sum -= before->sum;
}

void histogram_merge(struct histogram *to, const struct histogram *from)
{
    if (from->count == 0)
        return;
    for (unsigned i = 0; i < HISTOGRAM_BUCKETS; i++)
        to->buckets[i] += from->buckets[i];
    add_totals(to, from->count, from->sum, from->min, from->max);
}

void histogram_reset(struct histogram *h)
{
    memset(h, 0, sizeof(*h));
}

uint64_t histogram_percentile(const struct histogram *h, double percent)
{
    CHECK(percent >= 0 && percent <= 100);
    if (h->count == 0)
        return 0;
    /* The factor keeps 7 % of 100 from being a little more than 7. */
    double rank = ceil(percent * (double)h->count / 100 * (1 - 1e-12));
    uint64_t need = rank < 1 ? 1 : (uint64_t)rank;
    if (need > h->count)
        need = h->count;
    uint64_t seen = 0;
    unsigned bucket = 0;
    for (; bucket < HISTOGRAM_BUCKETS; bucket++) {
        seen += h->buckets[bucket];
        if (seen >= need)
            break;
    }
    uint64_t end = histogram_bucket_end(bucket);
    return end < h->max ? end : h->max;
}

/* --- sparse histograms --- */

struct histogram_sparse {
    uint64_t count, sum, min, max;
    uint64_t *rows[HISTOGRAM_BUCKETS / SUB_COUNT]; /* SUB_COUNT buckets each; NULL: all are 0 */
};

struct histogram_sparse *histogram_sparse_create(void)
{
    struct histogram_sparse *h = mem_zalloc(sizeof(*h));
    h->min = UINT64_MAX;
    return h;
}

void histogram_sparse_free(struct histogram_sparse *h)
{
    for (size_t row = 0; h != NULL && row < ARRAY_SIZE(h->rows); row++)
        free(h->rows[row]);
    free(h);
}

void histogram_sparse_add(struct histogram_sparse *h, uint64_t value, uint64_t times)
{
    if (times == 0)
        return;
    unsigned bucket = histogram_bucket(value);
    CHECK(bucket < HISTOGRAM_BUCKETS);
    uint64_t **row = &h->rows[bucket / SUB_COUNT];
    if (unlikely(*row == NULL))
        *row = mem_zalloc(SUB_COUNT * sizeof(**row));
    (*row)[bucket % SUB_COUNT] += times;
    h->min = value < h->min ? value : h->min;
    h->max = value > h->max ? value : h->max;
    h->count += times;
    h->sum += value * times;
}

void histogram_sparse_merge(struct histogram *to, const struct histogram_sparse *from)
{
    if (from->count == 0)
        return;
    for (size_t row = 0; row < ARRAY_SIZE(from->rows); row++)
        for (size_t i = 0; from->rows[row] != NULL && i < SUB_COUNT; i++)
            to->buckets[row * SUB_COUNT + i] += from->rows[row][i];
    add_totals(to, from->count, from->sum, from->min, from->max);
}

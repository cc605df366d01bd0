#include "bench/bench_report.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/json_text.h"
#include "base/mem.h"
#include "base/plural.h"
#include "client/quote.h"

#define BUSY_LIMIT 0.9 /* CPU share at which the load generator may be the bottleneck */

static const struct {
    const char *name;
    double percent;
} percentiles[] = {{"p50", 50}, {"p90", 90}, {"p99", 99}, {"p99.9", 99.9}, {"max", 100}};

struct bench_latency bench_latency(const struct histogram *h)
{
    return (struct bench_latency){.requests = h->count,
                                  .p50_ns = histogram_percentile(h, 50),
                                  .p99_ns = histogram_percentile(h, 99),
                                  .p99_9_ns = histogram_percentile(h, 99.9),
                                  .max_ns = histogram_percentile(h, 100)};
}

uint64_t bench_unanswered(const struct load_tally *tally)
{
    uint64_t count = 0;
    for (unsigned op = 0; op < MIX_COUNT; op++)
        count += tally->unanswered[op];
    return count;
}

/* The reported metrics of one operation, or of all together. */
struct figures {
    struct histogram latency_ns;
    uint64_t in_time, errors, unanswered;
    double per_second;
};

static void add_operation(struct figures *f, const struct bench_result *r, unsigned op)
{
    histogram_merge(&f->latency_ns, &r->tally.latency_ns[op]);
    f->in_time += r->tally.in_time[op];
    f->errors += r->tally.errors[op];
    f->unanswered += r->tally.unanswered[op];
    f->per_second = r->seconds > 0 ? (double)f->in_time / r->seconds : 0;
}

static struct figures *figures_of(const struct bench_result *r, unsigned op)
{
    struct figures *f = mem_zalloc(sizeof(*f));
    add_operation(f, r, op);
    return f;
}

static struct figures *figures_of_all(const struct bench_result *r)
{
    struct figures *f = mem_zalloc(sizeof(*f));
    for (unsigned op = 0; op < MIX_COUNT; op++)
        add_operation(f, r, op);
    return f;
}

/* --- the table --- */

static void append_ms(struct buffer *out, int width, uint64_t ns)
{
    if (ns > 0)
        buffer_printf(out, " %*.3f", width, (double)ns / 1e6);
    else
        buffer_printf(out, " %*s", width, "-");
}

static void append_row(struct buffer *out, const char *name, const struct figures *f)
{
    buffer_printf(out, "%-10s %12.0f", name, f->per_second);
    for (unsigned i = 0; i < ARRAY_SIZE(percentiles); i++)
        append_ms(out, 9, histogram_percentile(&f->latency_ns, percentiles[i].percent));
    buffer_printf(out, " %8" PRIu64 "\n", f->errors);
}

static void append_advice(struct buffer *out, const struct bench_result *r,
                          const struct figures *all)
{
    const struct bench_options *o = r->options;
    uint64_t due = all->latency_ns.count;
    if (r->tally.missing > 0)
        buffer_printf(out, "%" PRIu64 " %s found no key.\n",
                      COUNTED(r->tally.missing, "read", "reads"));
    if (r->tally.other_size > 0)
        buffer_printf(out,
                      "%" PRIu64 " %s found a value of another size than %" PRIu64
                      " bytes: delete the keys \"bench:...\" that earlier loads left.\n",
                      COUNTED(r->tally.other_size, "read", "reads"), o->value_bytes);
    if (r->tally.error[0] != '\0')
        buffer_printf(out, "The first error: %s\n", r->tally.error);
    /* Allow for the requests in flight, whose replies may come just after the end. */
    if (o->rate > 0 && due - all->in_time > o->clients * o->pipeline)
        buffer_printf(out,
                      "Of %" PRIu64 " requests that were due %" PRIu64
                      " were answered in time: the rate was not kept, and the latencies show how "
                      "they piled up.\n",
                      due, all->in_time);
    if (o->rate == 0 && all->in_time < due / 2)
        buffer_append_str(out, "Most answers came after the end, and are not in requests/s: take a "
                               "longer --for or a smaller --pipeline.\n");
    if (all->unanswered > 0)
        buffer_printf(out,
                      "%" PRIu64 " %s not answered, also not in the second after the end: each "
                      "counts with the time that it waited.\n",
                      COUNTED(all->unanswered, "request was", "requests were"));
    if (r->busy > BUSY_LIMIT)
        buffer_printf(out,
                      "The load itself kept a processor busy to %.0f %%: the server may be faster. "
                      "More --threads show it.\n",
                      100 * r->busy);
}

void bench_append_second(struct buffer *out, const struct bench_second *second, unsigned number,
                         uint64_t errors)
{
    buffer_printf(out, "%3u s %9" PRIu64 "/s   p50", number, second->all.requests);
    append_ms(out, 7, second->all.p50_ns);
    buffer_append_str(out, " ms   p99");
    append_ms(out, 7, second->all.p99_ns);
    buffer_append_str(out, " ms   max");
    append_ms(out, 8, second->all.max_ns);
    buffer_printf(out, " ms   errors %" PRIu64, errors);
}

void bench_append_table(struct buffer *out, const struct bench_result *r)
{
    MEM_AUTO struct figures *all = figures_of_all(r);
    unsigned rows = 0;
    buffer_printf(out, "%-10s %12s", "", "requests/s");
    for (unsigned i = 0; i < ARRAY_SIZE(percentiles); i++)
        buffer_printf(out, " %6s ms", percentiles[i].name);
    buffer_append_str(out, "   errors\n");
    for (unsigned op = 0; op < MIX_COUNT; op++) {
        if (r->mix->percent[op] == 0)
            continue;
        MEM_AUTO struct figures *f = figures_of(r, op);
        append_row(out, mix_op_names[op], f);
        rows++;
    }
    if (rows > 1)
        append_row(out, "all", all);
    append_advice(out, r, all);
}

/* --- JSON --- */

/* Converts to microseconds. 0, which means no measurement, becomes null. */
static json_t *us(uint64_t ns)
{
    return ns > 0 ? json_real((double)ns / 1000) : json_null();
}

/* Repairs invalid UTF-8, which a server or truncation may produce. NULL becomes null. */
static json_t *any_text(const char *text)
{
    BUFFER_AUTO struct buffer valid = {0};
    if (text == NULL)
        return json_null();
    quote_append_utf8(&valid, slice_str(text));
    buffer_append_u8(&valid, '\0');
    return json_string((const char *)valid.data);
}

static json_t *operation(const struct figures *f)
{
    json_t *latencies = json_object();
    for (unsigned i = 0; i < ARRAY_SIZE(percentiles); i++)
        json_object_set_new(latencies, percentiles[i].name,
                            us(histogram_percentile(&f->latency_ns, percentiles[i].percent)));
    return json_pack("{s:I, s:f, s:I, s:I, s:o}", "requests",
                     (json_int_t)(f->latency_ns.count - f->unanswered), "per_second", f->per_second,
                     "errors", (json_int_t)f->errors, "unanswered", (json_int_t)f->unanswered,
                     "latency_us", latencies);
}

static json_t *latency(const struct bench_latency *l)
{
    return json_pack("{s:I, s:o, s:o, s:o, s:o}", "requests", (json_int_t)l->requests, "p50_us",
                     us(l->p50_ns), "p99_us", us(l->p99_ns), "p99.9_us", us(l->p99_9_ns), "max_us",
                     us(l->max_ns));
}

static json_t *second(const struct bench_second *s, const struct mix *mix)
{
    json_t *page = latency(&s->all), *operations = json_object();
    for (unsigned op = 0; op < MIX_COUNT; op++)
        if (mix->percent[op] > 0)
            json_object_set_new(operations, mix_op_names[op], latency(&s->operations[op]));
    json_object_set_new(page, "errors", json_integer((json_int_t)s->errors));
    json_object_set_new(page, "operations", operations);
    return page;
}

void bench_append_json(struct buffer *out, const struct bench_result *r)
{
    const struct bench_options *o = r->options;
    MEM_AUTO struct figures *all = figures_of_all(r);
    json_t *operations = json_object(), *each = json_array();
    for (unsigned op = 0; op < MIX_COUNT; op++) {
        if (r->mix->percent[op] == 0)
            continue;
        MEM_AUTO struct figures *f = figures_of(r, op);
        json_object_set_new(operations, mix_op_names[op], operation(f));
    }
    for (unsigned i = 0; i < r->each_count; i++)
        json_array_append_new(each, second(&r->each[i], r->mix));
    json_t *page = json_pack(
        "{s:s, s:o, s:i, s:I, s:I, s:I, s:I, s:I, s:s, s:f, s:f, s:I, s:I, s:o, s:o, s:o, s:o}",
        "load", r->mix->name, "server", any_text(r->server), "servers", (int)r->servers, "clients",
        (json_int_t)o->clients, "pipeline", (json_int_t)o->pipeline, "rate", (json_int_t)o->rate,
        "keys", (json_int_t)o->keys, "value_bytes", (json_int_t)o->value_bytes, "spread",
        spread_name(o->spread), "seconds", r->seconds, "load_busy", r->busy, "missing",
        (json_int_t)r->tally.missing, "other_size", (json_int_t)r->tally.other_size, "first_error",
        any_text(r->tally.error[0] != '\0' ? r->tally.error : r->failure), "all", operation(all),
        "operations", operations, "each_second", each);
    CHECK(page != NULL);
    char *text = json_dumps(page, JSON_INDENT(2) | JSON_REAL_PRECISION(6));
    size_t from = out->len;
    buffer_append_str(out, text);
    json_text_make_printable(out, from);
    buffer_append_u8(out, '\n');
    free(text);
    json_decref(page);
}

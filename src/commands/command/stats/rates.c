#include "command/stats/rates.h"

#include "node/node.h"

static struct rates_counts counts_of(const struct node *node)
{
    struct shard_metrics m;
    node_metrics(node, &m);
    return (struct rates_counts){m.commands_processed, m.net_input_bytes, m.net_output_bytes};
}

void rates_sample(struct rates *r, const struct node *node, uint64_t now_us)
{
    r->older = r->newer;
    r->older_us = r->newer_us != 0 ? r->newer_us : now_us;
    r->newer = counts_of(node);
    r->newer_us = now_us;
}

static uint64_t per_s(uint64_t before, uint64_t now, uint64_t us)
{
    uint64_t count = now >= before ? now - before : now; /* less after CONFIG RESETSTAT */
    return (uint64_t)((double)count * 1e6 / (double)(us > RATES_SAMPLE_US ? us : RATES_SAMPLE_US));
}

struct rates_counts rates_per_s(const struct rates *r, const struct node *node, uint64_t now_us)
{
    const struct rates_counts now = counts_of(node);
    uint64_t us = now_us - r->older_us;
    return (struct rates_counts){per_s(r->older.commands, now.commands, us),
                                 per_s(r->older.input_bytes, now.input_bytes, us),
                                 per_s(r->older.output_bytes, now.output_bytes, us)};
}

#include "command/stats/top_sampler.h"

#include <stdlib.h>

#include "acl/user.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/prng.h"
#include "call/db_number.h"
#include "command/atomic/multi.h"
#include "command/stats/top_rows.h"

#define TABLES        (TOP_PAIRS + 1)
#define BUCKETS       127 /* a prime: the ids of a shard's clients may be evenly spaced */
#define BUCKET_SLOTS  4
#define DISTANCE_MAX  32
#define DISTANCE_STEP 4096 /* requests of both periods for which the mean distance grows by one */
#define REPORTED_PART 1000

struct slot {
    uint64_t id;
    uint64_t load; /* the requests of this id, and of all that it has replaced or kept out */
    uint64_t requests, writes;
    bool early; /* the example is of a command such as AUTH, which may change the name or user */
    struct buffer example;
};

struct period {
    uint64_t begun_us;
    uint64_t totals[TABLES];
    struct slot slots[TABLES][BUCKETS * BUCKET_SLOTS];
};

struct top_sampler {
    uint64_t until_us;
    unsigned skip;  /* requests before the next sample */
    uint8_t weight; /* of that sample: the mean of the distance that was drawn */
    struct prng prng;
    struct period *current, *before;
};

struct sample {
    const struct session *session;
    const struct call *call;
    const struct call_key *key; /* NULL: none */
    uint64_t key_id, weight, writes;
    unsigned db; /* of the key */
};

static struct period *period_create(uint64_t now_us)
{
    struct period *p = mem_zalloc(sizeof(*p));
    p->begun_us = now_us;
    return p;
}

static void period_free(struct period *p)
{
    for (unsigned kind = 0; kind < TABLES; kind++)
        for (size_t i = 0; i < ARRAY_SIZE(p->slots[kind]); i++)
            buffer_free(&p->slots[kind][i].example);
    free(p);
}

void top_stop(struct front *f)
{
    if (f->top == NULL)
        return;
    period_free(f->top->current);
    period_free(f->top->before);
    free(f->top);
    f->top = NULL;
}

void top_pick(struct session *s)
{
    struct top_sampler *t = s->front->top;
    while (t->skip < s->batch_len) {
        if (s->shard->now_us > t->until_us) {
            top_stop(s->front);
            return;
        }
        s->batch[t->skip].screened = true;
        s->batch[t->skip].weight = t->weight;
        uint64_t requests = t->current->totals[TOP_COMMANDS] + t->before->totals[TOP_COMMANDS];
        uint64_t mean = 1 + requests / DISTANCE_STEP;
        t->weight = (uint8_t)(mean < DISTANCE_MAX ? mean : DISTANCE_MAX);
        t->skip += 1 + (unsigned)(prng_u64(&t->prng) % (2U * t->weight - 1));
    }
    t->skip -= s->batch_len;
}

static void set_example(struct slot *slot, const struct sample *x)
{
    const struct session *s = x->session;
    struct top_example e = {.key_id = x->key_id, .db = (uint8_t)x->db};
    e.text[TOP_COMMAND] = slice_str(x->call->command->name);
    e.text[TOP_ADDRESS] = slice_str(s->peer);
    e.text[TOP_NAME] = slice_str(s->name != NULL ? s->name : "");
    e.text[TOP_USER] = slice_str(s->user->name);
    if (x->key != NULL) {
        struct slice key = x->call->argv[x->key->arg];
        e.place = x->key->key.partition;
        e.cut = key.len > TOP_KEY_BYTES_MAX;
        e.text[TOP_KEY] = slice_make(key.data, e.cut ? TOP_KEY_BYTES_MAX : key.len);
    }
    slot->early = x->call->command->group == GROUP_CONNECTION;
    buffer_clear(&slot->example);
    top_example_append(&slot->example, &e);
}

static inline void add(struct top_sampler *t, enum top_kind kind, uint64_t id,
                       const struct sample *x)
{
    struct slot *bucket = &t->current->slots[kind][id % BUCKETS * BUCKET_SLOTS], *least = bucket;
    t->current->totals[kind] += x->weight;
    for (struct slot *slot = bucket; slot < bucket + BUCKET_SLOTS; slot++) {
        if (slot->id == id && slot->load > 0) {
            slot->load += x->weight;
            slot->requests += x->weight;
            slot->writes += x->writes;
            if (kind == TOP_CLIENTS && slot->early && x->call->command->group != GROUP_CONNECTION)
                set_example(slot, x);
            return;
        }
        least = slot->load < least->load ? slot : least;
    }
    least->load += x->weight;
    if (prng_u64(&t->prng) % least->load >= x->weight)
        return;
    least->id = id;
    least->requests = x->weight;
    least->writes = x->writes;
    set_example(least, x);
}

/* TOP shows a key only to users of its database. The second key of COPY ... DB is in the target. */
static unsigned db_of_key(const struct session *s, const struct call *c, int i)
{
    uint64_t targets = i > 0 ? db_targets(s->shard, c->command, c->argv, c->argc) : 0;
    return targets != 0 ? (unsigned)__builtin_ctzll(targets) : multi_next_db(s);
}

void top_count(struct session *s, struct request *q, const struct call *c)
{
    struct top_sampler *t = s->front->top;
    const struct command *cmd = c->command;
    struct sample x = {.session = s, .call = c, .weight = q->weight};
    if ((cmd->does == DO_at || cmd->does == DO_receipt || cmd->does == DO_req) && s->multi == NULL)
        return; /* inner_command() follows */
    q->weight = 0;
    if (t == NULL || cmd->does == DO_top)
        return;
    x.writes = command_may_commit(cmd) && cmd->does != DO_exec ? x.weight : 0;
    add(t, TOP_CLIENTS, s->id, &x);
    /* These ids must be the same on all nodes and builds. */
    add(t, TOP_COMMANDS, hash_murmur2(0, cmd->name, cmd->name_len), &x);
    int keys = command_keys_sure(cmd, c->argc) ? c->key_count : 0;
    for (int i = 0; i < keys; i++) {
        struct slice key = c->argv[c->keys[i].arg];
        x.key = &c->keys[i];
        x.db = db_of_key(s, c, i);
        x.key_id = hash_murmur2(1, key.data, key.len) + x.db;
        add(t, TOP_KEYS, x.key_id, &x);
        add(t, TOP_PARTITIONS, x.key->key.partition, &x);
        add(t, TOP_PAIRS, x.key_id + s->id * NODE_SPACES, &x);
    }
}

static uint64_t rate(uint64_t requests, uint64_t window_ms)
{
    return window_ms == 0 ? 0 : requests * TOP_RATE_UNIT * 1000 / window_ms;
}

static void period_report(const struct period *p, uint64_t node, uint64_t ms, struct buffer *out)
{
    for (unsigned kind = 0; kind < TABLES; kind++) {
        for (size_t i = 0; i < ARRAY_SIZE(p->slots[kind]); i++) {
            const struct slot *slot = &p->slots[kind][i];
            if (slot->requests > p->totals[kind] / REPORTED_PART)
                top_row_append(out, &(struct top_row){.kind = (uint8_t)kind,
                                                      .node = node,
                                                      .id = slot->id,
                                                      .amount = rate(slot->requests, ms),
                                                      .detail = rate(slot->writes, ms),
                                                      .example = buffer_slice(&slot->example)});
        }
    }
}

void top_report(struct front *f, uint64_t node, uint64_t now_us, struct buffer *out)
{
    if (f->top == NULL || now_us > f->top->until_us) {
        top_stop(f);
        f->top = mem_alloc(sizeof(*f->top));
        *f->top = (struct top_sampler){.weight = 1,
                                       .prng = prng_make(now_us + f->shard->id),
                                       .current = period_create(now_us),
                                       .before = period_create(now_us)};
    }
    struct top_sampler *t = f->top;
    t->until_us = now_us + TOP_LEASE_US;
    if (now_us >= t->current->begun_us + TOP_PERIOD_US) {
        period_free(t->before);
        t->before = t->current;
        t->current = period_create(now_us);
    }
    uint64_t ms = (now_us - t->before->begun_us + 999) / 1000;
    uint64_t requests = t->current->totals[TOP_COMMANDS] + t->before->totals[TOP_COMMANDS];
    period_report(t->current, node, ms, out);
    period_report(t->before, node, ms, out);
    top_row_append(out, &(struct top_row){.kind = TOP_NODES,
                                          .node = node,
                                          .amount = rate(requests, ms),
                                          .detail = f->shard->id == 0 ? ms : 0});
}

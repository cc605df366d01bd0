/* Scans and counts on a standalone node. Each shard reads its rows on its own thread.
 *
 * A share is one shard's work: a task that goes to that shard and returns to the client's (home).
 * It has one part for the whole shard, or one for each requested partition. The results are
 * delivered when all shares have returned. On release the shares visit their shards again, because
 * a scan must be freed on the thread that created it. If the client disconnects, the unfinished
 * parts are stopped, and the release waits until all shares have returned. */
#include "relay/scatter_shards.h"

#include <stdlib.h>

#include "base/mem.h"
#include "command/front_state.h"
#include "store/engine_page.h"

struct shards;

struct share {
    struct env_task task;
    struct env_task stop; /* follows `task`, which may be on its way in either direction */
    struct shards *of;
    unsigned shard;
    unsigned waits; /* unfinished parts; used on its shard's thread */
    uint64_t lsn;   /* the log position that covers what another shard has read */
};

struct part {
    struct share *share;
    int partition; /* -1: the whole shard */
    int st;
    bool ended; /* used on its shard's thread */
    union {
        struct engine_scan scan;
        struct engine_count count;
    };
};

struct shards {
    struct scatter *scatter; /* NULL: it has begun another round */
    struct shard *home;
    uint64_t now_ms;
    bool released;
    unsigned left; /* outstanding shares, plus one while sending */
    unsigned share_count, part_count;
    struct share *shares;
    struct scatter_part *found;
    struct part parts[];
};

static void send(struct env_task *task, struct shard *from, unsigned to,
                 void (*run)(struct env_task *task, struct shard *on))
{
    task->run = run;
    if (from->id == to)
        run(task, from);
    else
        from->env->ops->post(from->env, to, task, true);
}

/* Runs `run` on each share's shard. Calls `back` if all shares return before this function does. */
static void send_all(struct shards *x, void (*run)(struct env_task *task, struct shard *on),
                     void (*back)(struct shards *x))
{
    x->left = x->share_count + 1;
    for (unsigned i = 0; i < x->share_count; i++)
        send(&x->shares[i].task, x->home, x->shares[i].shard, run);
    if (--x->left == 0)
        back(x);
}

/* --- freeing --- */

static void all_freed(struct shards *x)
{
    struct scatter *s = x->scatter;
    free(x->found);
    free(x->shares);
    free(x);
    if (s != NULL)
        scatter_free(s);
}

static void on_freed(struct env_task *task, struct shard *on)
{
    struct shards *x = container_of(task, struct share, task)->of;
    if (--x->left == 0)
        all_freed(x);
}

static void share_free(struct env_task *task, struct shard *on)
{
    struct share *share = container_of(task, struct share, task);
    struct shards *x = share->of;
    for (unsigned i = 0; i < x->part_count; i++)
        if (x->parts[i].share == share)
            engine_scan_free(&x->parts[i].scan);
    send(&share->task, on, x->home->id, on_freed);
}

static void stop_all(struct shards *x);

static void release(struct scatter *s)
{
    struct shards *x = s->asked;
    x->released = true;
    if (x->left > 0)
        stop_all(x); /* all_answered() calls this again */
    else if (s->counts)
        all_freed(x);
    else
        send_all(x, share_free, all_freed);
}

/* --- results --- */

static void all_answered(struct shards *x)
{
    struct scatter *s = x->scatter;
    int st = 0;
    if (x->released) {
        release(s);
        return;
    }
    for (unsigned i = 0; i < x->part_count; i++) {
        const struct part *p = &x->parts[i];
        st = p->st < 0 ? p->st : st;
        if (s->counts)
            x->found[i] = (struct scatter_part){.keys = p->count.keys,
                                                .keys_expiring = p->count.keys_expiring};
        else if (p->st < 0)
            x->found[i] = (struct scatter_part){.exceeds = p->st == ST_LIMIT};
        else
            x->found[i] = (struct scatter_part){
                .rows = p->scan.rows, .row_count = p->scan.row_count, .more = p->scan.more};
    }
    if (!node_loading(x->home->node))
        s->call->gate = x->home->turn; /* rows may show what this turn wrote */
    for (unsigned i = 0; i < x->share_count; i++)
        shard_await(x->home, x->shares[i].lsn);
    s->parts = x->found;
    s->part_count = x->part_count;
    scatter_answered(s, st);
}

static void share_back(struct env_task *task, struct shard *on)
{
    struct shards *x = container_of(task, struct share, task)->of;
    if (--x->left == 0)
        all_answered(x);
}

static void part_done(struct part *part, int st)
{
    struct share *share = part->share;
    struct shard *home = share->of->home, *on = node_shard(home->node, share->shard);
    part->st = st;
    part->ended = true;
    if (--share->waits > 0)
        return;
    if (on != home)
        share->lsn = shard_settle(on);
    send(&share->task, on, home->id, share_back);
}

static void scan_done(struct engine_scan *scan, int st)
{
    struct part *part = container_of(scan, struct part, scan);
    if (st == 0 && part->share->of->scatter->strict && scatter_exceeds(scan))
        st = ST_LIMIT;
    if (st != 0)
        engine_scan_free(scan);
    part_done(part, st);
}

static void count_done(struct engine_count *count, int st)
{
    part_done(container_of(count, struct part, count), st);
}

/* --- stopping --- */

static void stop_back(struct env_task *task, struct shard *on)
{
    share_back(&container_of(task, struct share, stop)->task, on);
}

static void share_stop(struct env_task *task, struct shard *on)
{
    struct share *share = container_of(task, struct share, stop);
    struct shards *x = share->of;
    for (struct part *p = x->parts; p < x->parts + x->part_count; p++) {
        if (p->share != share || p->ended)
            continue;
        if (x->scatter->counts)
            engine_count_cancel(on->engine, &p->count);
        else
            engine_scan_free(&p->scan);
        part_done(p, ST_CLOSED);
    }
    send(&share->stop, on, x->home->id, stop_back);
}

static void stop_all(struct shards *x)
{
    x->left += x->share_count + 1;
    for (unsigned i = 0; i < x->share_count; i++)
        send(&x->shares[i].stop, x->home, x->shares[i].shard, share_stop);
    if (--x->left == 0)
        all_answered(x);
}

/* --- starting --- */

static void part_start(struct part *part, struct shard *on)
{
    const struct shards *x = part->share->of;
    const struct scatter *s = x->scatter;
    const struct call_scan *ask = &s->ask;
    if (s->counts) {
        part->count =
            (struct engine_count){.keyspace = s->keyspace, .now_ms = x->now_ms, .done = count_done};
        engine_count(on->engine, &part->count);
        return;
    }
    part->scan = (struct engine_scan){
        .keyspace = s->keyspace,
        .partition = part->partition,
        .start = ask->start,
        .end = ask->end,
        .has_start = ask->has_start,
        .has_end = ask->has_end,
        .start_exclusive = ask->start_exclusive,
        .reverse = ask->reverse,
        .keys_only = ask->keys_only,
        .strings_only = ask->strings_only,
        .limit_rows = ask->limit_rows,
        .limit_bytes = ask->limit_bytes,
        .now_ms = x->now_ms,
        .done = scan_done,
    };
    engine_scan_page(on->engine, &part->scan, ask->dead_max);
}

static void share_start(struct env_task *task, struct shard *on)
{
    struct share *share = container_of(task, struct share, task);
    struct shards *x = share->of;
    unsigned left = share->waits; /* a copy: starting the last part may free the share */
    for (unsigned i = 0; left > 0; i++) {
        if (x->parts[i].share != share)
            continue;
        left--;
        part_start(&x->parts[i], on);
    }
}

/* Gives the part to the shard's share. */
static void part_add(struct shards *x, struct part *part, unsigned shard)
{
    unsigned i = 0;
    while (i < x->share_count && x->shares[i].shard != shard)
        i++;
    if (i == x->share_count)
        x->shares[x->share_count++] = (struct share){.of = x, .shard = shard};
    x->shares[i].waits++;
    part->share = &x->shares[i];
}

/* Starts one part per shard, or one per requested partition. */
static void ask(struct scatter *s)
{
    struct shard *home = s->call->shard;
    const struct node *node = home->node;
    int partition = s->counts ? -1 : s->ask.partition;
    unsigned count = partition < 0 ? node->shards : s->ask.partitions > 1 ? s->ask.partitions : 1;
    struct shards *last = s->asked;
    if (last != NULL) {
        last->scatter = NULL;
        send_all(last, share_free, all_freed);
    }
    struct shards *x = mem_zalloc(sizeof(*x) + count * sizeof(x->parts[0]));
    x->scatter = s;
    x->home = home;
    x->now_ms = home->now_ms;
    x->part_count = count;
    x->shares = mem_zalloc(node->shards * sizeof(*x->shares));
    x->found = mem_zalloc(count * sizeof(*x->found));
    for (unsigned i = 0; i < count; i++) {
        int p = x->parts[i].partition = partition < 0 ? -1 : partition + (int)i;
        part_add(x, &x->parts[i], p < 0 ? i : node_shard_index(node, (uint16_t)p));
    }
    s->asked = x;
    send_all(x, share_start, all_answered);
}

const struct scatter_ops scatter_shards = {.ask = ask, .release = release};

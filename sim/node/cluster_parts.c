#include "sim/node/cluster_parts.h"

#include "base/check.h"
#include "wire/frame.h"

#define BUSY_ONE_IN 2 /* of the tries to borrow a shard */

/* --- environments: but for the mailboxes all is the process' --- */

static struct env *whole(struct env *env)
{
    return process_env(container_of(env, struct cluster_part, env)->host->p);
}

static uint64_t part_mono_us(struct env *env)
{
    return whole(env)->ops->now_mono_us(whole(env));
}

static uint64_t part_ran_us(struct env *env)
{
    const struct env_ops *ops = whole(env)->ops;
    return ops->ran_us != NULL ? ops->ran_us(whole(env)) : 0;
}

static uint64_t part_wall_ms(struct env *env)
{
    return whole(env)->ops->now_wall_ms(whole(env));
}

static uint64_t part_random(struct env *env)
{
    return whole(env)->ops->random(whole(env));
}

static int part_persist(struct env *env, struct log_batch *batch, uint64_t *ret_lsn)
{
    return whole(env)->ops->persist(whole(env), batch, ret_lsn);
}

static uint64_t part_synced_lsn(struct env *env)
{
    return whole(env)->ops->synced_lsn(whole(env));
}

static void part_sync(struct env *env)
{
    whole(env)->ops->sync(whole(env));
}

static int part_log_read(struct env *env, uint64_t lsn, struct buffer *scratch,
                         struct log_record *ret_record)
{
    return whole(env)->ops->log_read(whole(env), lsn, scratch, ret_record);
}

static void part_send(struct env *env, uint64_t node, struct slice frame)
{
    whole(env)->ops->send(whole(env), node, frame);
}

static uint32_t part_link(struct env *env, uint64_t node)
{
    return whole(env)->ops->link(whole(env), node);
}

static bool part_log_room(struct env *env, uint64_t bytes)
{
    return whole(env)->ops->log_room(whole(env), bytes);
}

static void part_work(struct env *env, struct work *work)
{
    whole(env)->ops->work(whole(env), work);
}

static void part_timer(struct env *env, struct env_timer *timer, uint64_t due_us)
{
    whole(env)->ops->timer(whole(env), timer, due_us);
}

static void part_timer_cancel(struct env *env, struct env_timer *timer)
{
    whole(env)->ops->timer_cancel(whole(env), timer);
}

static uint64_t part_log_end_lsn(struct env *env)
{
    return whole(env)->ops->log_end_lsn(whole(env));
}

static void part_upgrade(struct env *env, enum identity_mark mark)
{
    whole(env)->ops->upgrade(whole(env), mark);
}

static void part_shutdown(struct env *env, bool now)
{
    whole(env)->ops->shutdown(whole(env), now);
}

/* --- mailboxes --- */

static bool post(struct cluster_host *h, unsigned shard, struct env_task *task)
{
    struct cluster_part *to = &h->parts[shard];
    CHECK(shard < h->shards);
    task->next = NULL;
    if (to->mail == NULL)
        to->mail = task;
    else
        to->mail_last->next = task;
    to->mail_last = task;
    process_ready(h->p);
    return true;
}

static bool part_post(struct env *env, unsigned shard, struct env_task *task, bool control)
{
    return post(container_of(env, struct cluster_part, env)->host, shard, task);
}

static void part_unhold(struct env *env, unsigned shard)
{
    container_of(env, struct cluster_part, env)->host->parts[shard].unheld = true;
}

static bool first_post(struct env *env, unsigned shard, struct env_task *task, bool control)
{
    return post(process_user(process_of_env(env)), shard, task);
}

static void first_unhold(struct env *env, unsigned shard)
{
    struct cluster_host *h = process_user(process_of_env(env));
    h->parts[shard].unheld = true;
}

/* --- latches: sessions run one by one, so a loan ends with its session's run --- */

static bool latch(struct cluster_host *h, unsigned own, unsigned shard)
{
    struct shard *lender = h->parts[shard].shard;
    if (shard == own)
        return true;
    CHECK(lender->loans == 0);
    if (shard_held(lender) || cluster_view_clustered(lender->view) ||
        prng_below(&h->sim->prng, BUSY_ONE_IN) == 0)
        return false;
    shard_settle(lender); /* as shard_lend_begin() */
    return true;
}

static bool part_latch(struct env *env, unsigned shard, uint64_t until_us)
{
    struct cluster_part *part = container_of(env, struct cluster_part, env);
    return latch(part->host, part->shard->id, shard);
}

static bool first_latch(struct env *env, unsigned shard, uint64_t until_us)
{
    return latch(process_user(process_of_env(env)), 0, shard);
}

static void unlatch(struct env *env, unsigned shard, bool wake)
{
    /* Each turn of the process is one of all its shards. */
}

static bool part_wanted(struct env *env, uint64_t shards)
{
    return shards != UINT64_C(1) << container_of(env, struct cluster_part, env)->shard->id;
}

static bool first_wanted(struct env *env, uint64_t shards)
{
    return shards != 1;
}

static const struct env_ops part_ops = {
    .now_mono_us = part_mono_us,
    .ran_us = part_ran_us,
    .now_wall_ms = part_wall_ms,
    .random = part_random,
    .persist = part_persist,
    .upgrade = part_upgrade,
    .synced_lsn = part_synced_lsn,
    .sync = part_sync,
    .log_read = part_log_read,
    .send = part_send,
    .link = part_link,
    .log_room = part_log_room,
    .work = part_work,
    .timer = part_timer,
    .timer_cancel = part_timer_cancel,
    .log_end_lsn = part_log_end_lsn,
    .post = part_post,
    .unhold = part_unhold,
    .latch = part_latch,
    .unlatch = unlatch,
    .wanted = part_wanted,
    .shutdown = part_shutdown,
};

void cluster_parts_tap(struct cluster_host *h)
{
    h->tapped.post = first_post;
    h->tapped.unhold = first_unhold;
    h->tapped.latch = first_latch;
    h->tapped.unlatch = unlatch;
    h->tapped.wanted = first_wanted;
    for (unsigned i = 1; i < h->shards; i++)
        h->parts[i].env.ops = &part_ops;
}

static bool mail_one(struct cluster_part *part)
{
    if (part->unheld) {
        part->unheld = false;
        shard_unheld(part->shard);
        return true;
    }
    if (part->mail == NULL || shard_held(part->shard))
        return false;
    struct env_task *task = part->mail;
    part->mail = task->next;
    task->run(task, part->shard);
    return true;
}

bool cluster_parts_mail(struct cluster_host *h)
{
    bool any = false;
    for (bool more = h->shards > 1; more;) {
        more = false;
        for (unsigned i = 0; i < h->shards; i++)
            more |= mail_one(&h->parts[i]);
        any |= more;
    }
    for (unsigned i = 0; i < h->shards; i++)
        CHECK(!shard_held(h->parts[i].shard));
    return any;
}

bool cluster_parts_have_mail(const struct cluster_host *h)
{
    for (unsigned i = 0; i < h->shards; i++)
        if (h->parts[i].mail != NULL || h->parts[i].unheld)
            return true;
    return false;
}

/* --- frames, as src/runtime/net/peers_frames.c shares them out --- */

void cluster_parts_frame(struct cluster_host *h, struct slice bytes)
{
    struct buffer parts[CLUSTER_SIM_SHARDS] = {{0}};
    uint32_t counts[CLUSTER_SIM_SHARDS] = {0};
    struct frame frame;
    struct slice message;
    uint32_t group;
    if (frame_parse(bytes, h->sim->cluster[process_id(h->p)], process_id(h->p), NULL, &frame) != 0)
        return;
    struct frame_head head = frame.head;
    static const uint8_t room[FRAME_HEADER_BYTES];
    for (unsigned i = 0; i < h->shards; i++)
        buffer_append(&parts[i], room, sizeof(room));
    while (frame_skip(&frame, NULL, &group, &message) == 0) {
        buffer_append_slice(&parts[group % h->shards], message);
        counts[group % h->shards]++;
    }
    for (unsigned i = 0; i < h->shards; i++) {
        size_t len = parts[i].len - FRAME_HEADER_BYTES;
        frame_put_header(parts[i].data, &head, counts[i], len);
        if (counts[i] > 0 || i == 0)
            groups_message(h->parts[i].groups, buffer_slice(&parts[i]));
        buffer_free(&parts[i]);
    }
}

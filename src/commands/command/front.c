#include "command/front.h"

#include <stdlib.h>

#include "base/mem.h"
#include "command/abandoned.h"
#include "command/access/auth.h"
#include "command/access/permit.h"
#include "command/admit.h"
#include "command/atomic/eval.h"
#include "command/atomic/watch.h"
#include "command/blocking/blocking.h"
#include "command/dispatch.h"
#include "command/gather.h"
#include "command/pubsub/pubsub.h"
#include "command/relay_ops.h"
#include "command/scan/scan_cursors.h"
#include "command/stats/limit_errors.h"
#include "command/stats/monitor.h"
#include "command/stats/slowlog.h"
#include "command/stats/top_sampler.h"
#include "command/tracking/tracking.h"
#include "command/upkeep/sweep.h"

struct front_group *front_group_create(struct node *node)
{
    struct front_group *group = mem_zalloc(sizeof(*group));
    group->node = node;
    group->next_client_id = 1;
    group->eval = eval_group_create();
    group->users = users_create();
    group->monitor_inboxes = monitor_inboxes_create();
    return group;
}

void front_group_free(struct front_group *group)
{
    for (unsigned i = 0; group != NULL && i < SETTINGS_RETIRED; i++)
        settings_unref(group->retired[i]);
    if (group != NULL) {
        eval_group_free(group->eval);
        users_unref(group->users);
        monitor_inboxes_free(group->monitor_inboxes);
    }
    free(group);
}

/* --- sessions that wait for time --- */

/* Full walks belong to the timer: many are delayed at once, and each of them one by one. */
void front_timer_by(struct front *f, uint64_t due_us)
{
    if (!f->timer.armed || due_us < f->timer.due_us)
        f->shard->env->ops->timer(f->shard->env, &f->timer, due_us);
}

/* For whoever waits shortest. */
static void front_timer_arm(struct front *f)
{
    uint64_t due_us = f->pause_until_us == 0 ? UINT64_MAX : f->pause_until_us;
    list_foreach (node, &f->delayed) {
        const struct session *s = list_entry(node, struct session, wait_link);
        if (s->due_us < due_us)
            due_us = s->due_us;
    }
    if (!list_empty(&f->forwarded) || !list_empty(&f->outbox)) {
        uint64_t soon_us = front_now_us(f) + WRITE_RETRY_US;
        due_us = soon_us < due_us ? soon_us : due_us;
    }
    if (!list_empty(&f->budget_waiters) && front_now_us(f) + BUDGET_POLL_US < due_us)
        due_us = front_now_us(f) + BUDGET_POLL_US;
    if (due_us != UINT64_MAX)
        f->shard->env->ops->timer(f->shard->env, &f->timer, due_us);
}

static void on_timer(struct env_timer *timer)
{
    struct front *f = container_of(timer, struct front, timer);
    uint64_t now_us = front_now_us(f);
    list_foreach_safe (node, spare, &f->delayed) {
        struct session *s = list_entry(node, struct session, wait_link);
        if (s->due_us <= now_us)
            session_wake(s);
    }
    if (f->pause_until_us != 0 && f->pause_until_us <= now_us)
        front_unpause(f);
    if (f->group->shards != NULL)
        f->group->shards->tick(f, now_us);
    session_budget_wake(f);
    front_timer_arm(f);
}

void session_delay(struct session *s, uint64_t us)
{
    struct front *f = s->front;
    s->due_us = front_now_us(f) + us;
    session_park(s, WAIT_DELAY);
    list_push_back(&f->delayed, &s->wait_link);
    front_timer_by(f, s->due_us);
}

void front_pause(struct front *f, uint64_t until_us, bool all)
{
    if (until_us > f->pause_until_us)
        f->pause_until_us = until_us;
    f->pause_all = all;
    f->pause_changed = true; /* timers belong to the shard's own thread */
}

void front_unpause(struct front *f)
{
    f->pause_until_us = 0;
    f->pause_all = false;
    f->pause_changed = true;
}

static void wake_paused(struct front *f)
{
    list_foreach_safe (node, spare, &f->paused)
        session_wake(list_entry(node, struct session, wait_link));
}

/* --- what calls need of the front --- */

_Static_assert(offsetof(struct front, host) == 0, "call_host() casts the front");

bool call_clustered(const struct call *c)
{
    return c->front->clustered;
}

static void error_replied(struct call *c, struct slice text)
{
    if (c->place == NULL && eval_reply_is_indirect(c))
        return; /* it is counted if it reaches a client */
    metrics_add(&c->node->metrics[c->shard->id].error_replies, 1);
    errors_count(&c->front->errors, text);
    if (c->session == NULL) /* the session's shard does the rest (relay/shards.c) */
        return;
    limit_errors_note(c->session, text, c->command, c->argv, c->argc);
    stranded_note_error(c->session, c->command, text);
}

static void key_written(struct call *c, const struct key *key)
{
    watch_touch(c, key);
    tracking_key_written(c, key);
}

static bool no_touch(const struct call *c)
{
    if (c->session != NULL)
        return c->session->no_touch;
    return c->script != NULL && c->script->client != NULL && c->script->client->no_touch;
}

static const char *room_refusal(struct call *c, uint64_t bytes)
{
    return admit_room_refusal(c, reserve_need_of(c->command), bytes);
}

/* --- the front --- */

struct front *front_create(struct front_group *group, struct shard *shard)
{
    struct front *f = mem_zalloc(sizeof(*f));
    f->host = (struct call_host){
        .watches = &group->watches,
        .key_written = key_written,
        .error_replied = error_replied,
        .room_refusal = room_refusal,
        .no_touch = no_touch,
    };
    f->group = group;
    f->shard = shard;
    f->node = group->node;
    f->homes = group->node->keyspaces.home;
    f->settings = group->node->settings;
    list_init(&f->sessions);
    list_init(&f->delayed);
    list_init(&f->paused);
    list_init(&f->budget_waiters);
    list_init(&f->doomed);
    list_init(&f->forwarded);
    list_init(&f->outbox);
    list_init(&f->spare_parts);
    list_init(&f->auth_waiting);
    list_init(&f->blocking.all);
    list_init(&f->blocking.unblocked);
    list_init(&f->blocking.trips);
    f->timer.fire = on_timer;
    f->stats = mem_zalloc(command_table_len * sizeof(*f->stats));
    f->born_ms = shard->now_ms;
    f->cluster_events = -1;
    f->part_bytes = OUTPUT_PAUSE_BYTES;
    permit_front_init(f);
    pubsub_create(f);
    tracking_create(f);
    notices_follow(f);
    group->fronts[shard->id] = f;
    return f;
}

void front_free(struct front *f)
{
    if (f == NULL)
        return;
    CHECK(list_empty(&f->sessions));
    if (f->timer.armed)
        f->shard->env->ops->timer_cancel(f->shard->env, &f->timer);
    watch_front_free(f);
    slowlog_destroy(f->slowlog);
    top_stop(f);
    scan_cursors_destroy(f->scans);
    auth_front_free(f);
    permit_front_free(f);
    eval_free(f->eval);
    if (f->group->sweep != NULL)
        f->group->sweep->free(f);
    if (f->group->relay != NULL)
        f->group->relay->free(f);
    blocking_front_free(f);
    if (f->group->shards != NULL)
        f->group->shards->free(f);
    pubsub_free(f);
    tracking_free(f);
    notices_expiry_watch(f, false);
    notices_free(&f->notices);
    notices_free(&f->early_events);
    f->shard->notices = NULL;
    buffer_free(&f->host.scratch);
    free(f->keys);
    timing_stats_reset(f);
    free(f->stats);
    f->group->fronts[f->shard->id] = NULL;
    free(f);
}

bool front_hands_out(const struct front *f)
{
    return f->notices.bytes.len > 0 || f->pubsub->outbox_bytes > 0 ||
           (unlikely(f->tracks) && tracking_hands_out(f));
}

bool front_hurries(const struct front *f)
{
    return f->hurried_turn == f->shard->turn;
}

void front_evicted(struct front *f, const struct key *key)
{
    metrics_add(&f->node->metrics[f->shard->id].evicted_keys, 1);
    call_touch(&(struct call){.node = f->node, .shard = f->shard, .front = f}, key);
    shard_tell_watchers(f->shard, key);
    if (f->shard->notices != NULL)
        notices_event(f->shard->notices, EVENT_EVICTED, key);
}

void front_turn_end(struct front *f, bool loading)
{
    struct list_node *node;
    abandoned_turn_end(f);
    notices_turn_end(f);
    pubsub_turn_end(f, loading);
    while ((node = list_pop_front(&f->doomed)) != NULL) {
        struct session *s = list_entry(node, struct session, doom_link);
        pubsub_leave(s); /* who publishes from now on does not count it */
        s->ops->close(s->host);
    }
    if (!loading) {
        if (f->shard->id == 0 && f->shard->now_us >= f->group->rates.newer_us + RATES_SAMPLE_US)
            rates_sample(&f->group->rates, f->node, f->shard->now_us);
        watch_sweep(f);
        blocking_turn_end(f);
        waits_turn_end(f);
        if (f->group->shards != NULL)
            f->group->shards->turn_end(f);
        if (f->group->relay != NULL)
            f->group->relay->turn_end(f);
        if (f->group->sweep != NULL)
            f->group->sweep->turn_end(f);
        if (unlikely(f->tracks))
            tracking_turn_end(f);
    }
    if (!f->pause_changed)
        return;
    f->pause_changed = false;
    if (f->pause_until_us == 0)
        wake_paused(f);
    front_timer_arm(f);
}

bool front_message(struct front *f, uint64_t from, const struct raft_message *message)
{
    return f->group->relay != NULL && f->group->relay->message(f, from, message);
}

void front_share_output(struct front *f, uint64_t bytes)
{
    bytes = bytes < OUTPUT_PAUSE_BYTES ? bytes : OUTPUT_PAUSE_BYTES;
    f->part_bytes = bytes > OUTPUT_STEP_BYTES ? bytes : OUTPUT_STEP_BYTES;
}

void front_drain(struct front *f)
{
    f->draining = true;
    auth_front_drain(f);
    blocking_drain(f);
}

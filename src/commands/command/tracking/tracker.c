#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "call/db_number.h"
#include "cluster/view/cluster_view.h"
#include "command/access/permit.h"
#include "command/atomic/multi.h"
#include "command/atomic/multi_private.h"
#include "command/gather.h"
#include "command/tracking/tracking_private.h"
#include "node/shares.h"

/* A client waits so long for the leaders' first reports. Then it goes on, and its cache is emptied
 * until they come. */
#define WAIT_US      500000
#define WAIT_STEP_US 1000

/* --- options --- */

struct tracker *tracker_of(struct session *s)
{
    if (s->tracker == NULL) {
        struct tracker *t = s->tracker = mem_zalloc(sizeof(*t));
        t->session = s;
        list_node_init(&t->bcast_link);
        list_node_init(&t->busy_link);
        map64_put(s->front->tracking->trackers, s->id, t);
    }
    return s->tracker;
}

static bool names_writes(struct tracker_options o)
{
    return o.on && (o.noloop || !o.bcast);
}

static void set_options(struct tracker *t, struct tracker_options options, struct prefixes prefixes)
{
    struct session *s = t->session;
    struct tracking *g = s->front->tracking;
    struct front_group *group = s->front->group;
    tracker_release(t);
    /* A gap tells the receiver, even if this client is back before the next poll. */
    t->redirect_sequence += t->redirect_node != 0 && options.redirect != t->options.redirect;
    g->clients += options.on - t->options.on;
    __atomic_add_fetch(&group->tracking.clients, options.on - t->options.on, __ATOMIC_RELAXED);
    /* Writes name their client only while there is a watch (call/host.h). */
    __atomic_add_fetch(&group->watches, names_writes(options) - names_writes(t->options),
                       __ATOMIC_RELAXED);
    list_remove(&t->bcast_link);
    if (options.bcast)
        list_push_back(&g->bcast, &t->bcast_link);
    __atomic_store_n(&g->has_bcast, !list_empty(&g->bcast), __ATOMIC_RELAXED);
    shares_keep(group->node, t->prefixes.bytes, prefixes.bytes);
    free(t->prefixes.sorted);
    t->prefixes = prefixes;
    t->options = options;
    t->own.count = 0;
    t->redirect_broken = t->queued_broken = false;
    t->redirect_node = t->redirect_sent_us = 0;
    s->caller.reader = s->caller.writer = 0;
    permit_choose_path(s);
}

void tracker_start(struct session *s, struct tracker_options options, struct prefixes prefixes,
                   struct session *receiver)
{
    struct tracker *t = tracker_of(s);
    for (unsigned i = 0; i < s->front->node->shards; i++)
        tracking_wake(s->front->group->fronts[i]);
    tracking_catch_up(s->front->tracking); /* on what happened before */
    set_options(t, options, prefixes);
    if (receiver != NULL) {
        tracker_of(receiver)->receives = true;
        t->redirect_shard = receiver->shard->id;
    } else if (options.redirect != 0) {
        CHECK(t->seek.receiver == options.redirect && t->seek.verdict == REDIRECT_FOUND);
        t->redirect_node = t->seek.node;
        t->redirect_shard = t->seek.shard;
    }
}

void tracker_stop(struct session *s)
{
    struct tracker *t = s->tracker;
    if (t == NULL)
        return;
    set_options(t, (struct tracker_options){0}, (struct prefixes){0});
    if (t->wait_until_us != 0)
        __atomic_sub_fetch(&s->front->group->tracking.readers, 1, __ATOMIC_RELAXED);
    t->wait_until_us = 0;
    t->caching = false;
}

void tracker_free(struct session *s)
{
    struct tracker *t = s->tracker;
    if (t == NULL)
        return;
    t->options.redirect = 0; /* at shutdown, the receiver's shard may be gone */
    tracker_stop(s);
    map64_remove(s->front->tracking->trackers, s->id);
    list_remove(&t->busy_link);
    buffer_free(&t->queued);
    free(t);
    s->tracker = NULL;
}

/* BCAST is silent about keys that the user may not read, but the client may have cached them. */
void tracker_user_changed(struct session *s)
{
    redirect_seek_end(s);
    if (tracker_options(s).bcast && !s->user->unrestricted)
        tracker_invalidate_all(s->tracker);
}

bool tracker_waits(struct session *s)
{
    struct tracker *t = tracker_of(s);
    struct front *f = s->front;
    uint64_t now_us = f->shard->now_us;
    if (t->wait_until_us == 0) {
        t->wait_until_us = now_us + WAIT_US;
        __atomic_add_fetch(&f->group->tracking.readers, 1, __ATOMIC_RELAXED);
        tracking_ring(f, 0);
    }
    if (!f->clustered || now_us >= t->wait_until_us)
        return false;
    if (now_us < __atomic_load_n(&f->group->tracking.sure_until_us, __ATOMIC_ACQUIRE)) {
        tracking_catch_up(f->tracking); /* on the doubts that the first reports have raised */
        return false;
    }
    if (!gather_first(s))
        session_delay(s, WAIT_STEP_US);
    return true;
}

/* --- keys --- */

/* Returns whether the key was not tracked for this client before. */
static bool track(struct tracker *t, struct slice key)
{
    struct tracking *g = t->session->front->tracking;
    t->has_keys = true;
    bool added =
        tracked_keys_add(&g->keys, tracking_hash(g->front, key), key, t->session->id, g->trackers);
    tracking_trim(g, 2 + (unsigned)(key.len / sizeof(struct tracked_key))); /* more than it added */
    return added;
}

static void note_read(struct tracker *t, struct slice key)
{
    if (t->own.count > 0)
        own_writes_note_read(&t->own, tracking_hash(t->session->front, key));
}

/* `invalidates`: in a cluster a change may arrive after the write's reply. The writer must not read
 * its old value from its cache meanwhile. */
static void note_write(struct tracker *t, struct slice key, bool invalidates)
{
    struct tracking *g = t->session->front->tracking;
    uint64_t hash = tracking_hash(g->front, key);
    struct tracked_key *k = tracked_keys_find(&g->keys, hash, key);
    uint32_t at = 0;
    while (k != NULL && at < k->count && k->readers[at] != t->session->id)
        at++;
    bool tracked = k != NULL && at < k->count;
    if (tracked && invalidates) {
        tracked_keys_remove(&g->keys, k, at);
        tracker_invalidate(t, key);
    }
    own_writes_note_write(&t->own, hash, tracked && !invalidates);
}

static bool caches_reply(const struct tracker *t)
{
    return t->options.optin ? t->caching_now : !(t->options.optout && t->caching_now);
}

/* `lags`: a read may show a value that was replaced earlier. */
static void note_command(struct tracker *t, const struct command *cmd, const struct slice *argv,
                         int argc, bool lags)
{
    struct session *s = t->session;
    if (cmd->flags & CMD_SCRIPT) {
        if (caches_reply(t) && !t->options.bcast && !PLANTED(tracking_ignores_scripts))
            s->caller.reader = s->id;
        else
            t->own.count = 0; /* its writes are not noted */
    } else if ((cmd->flags & CMD_READONLY) && caches_reply(t)) {
        lags &= !PLANTED(tracking_caches_local_reads);
        bool untrackable = lags || command_asks_for_keys(cmd, argv, argc);
        command_foreach_key (k, cmd, argv, argc) {
            note_read(t, argv[k.at]);
            if (untrackable && (!t->options.bcast || tracker_matches(t, argv[k.at])))
                tracker_invalidate(t, argv[k.at]);
            else if (!t->options.bcast && argv[k.at].len <= KEY_BYTES_MAX)
                track(t, argv[k.at]);
        }
    } else if ((cmd->flags & CMD_WRITE) && !t->options.noloop && !t->options.bcast) {
        bool early = s->front->clustered && !(cmd->flags & CMD_BLOCKING);
        unsigned seen = 0;
        command_foreach_key (k, cmd, argv, argc)
            note_write(t, argv[k.at], early && (cmd->key_access[seen++ > 0] & COMMAND_WRITES));
    } else if (cmd->does == DO_select) { /* for the rest of a transaction */
        int db = db_by_argument(s->shard, argv[1]);
        t->dbs |= db >= 0 ? UINT64_C(1) << db : 0;
    } else if (cmd->first > 0) {
        t->own.count = 0; /* it may remove an expired key */
    }
}

/* --- commands --- */

/* With REQ n EXEC, too. */
static bool runs_queue(const struct session *s, const struct command *cmd)
{
    return s->multi != NULL && (cmd->does == DO_exec || cmd->does == DO_req);
}

/* As in Redis, CLIENT CACHING lasts through other CLIENT commands, and through a transaction. */
static bool keeps_caching(const struct session *s, const struct command *cmd)
{
    if (s->multi != NULL)
        return cmd == NULL || !(runs_queue(s, cmd) || cmd->does == DO_discard);
    return cmd != NULL && (cmd->does == DO_multi || strncmp(cmd->name, "client|", 7) == 0);
}

void tracker_begin(struct session *s, struct request *q)
{
    struct tracker *t = s->tracker;
    tracking_catch_up(s->front->tracking);
    if (list_linked(&t->busy_link))
        tracker_flush(t);
    if (q->begun)
        return;
    q->begun = true;
    t->own.first_run = t->own.run + 1;
    t->kept_own &= s->gather != NULL;
    t->caching_now = t->caching;
    t->caching = t->caching && keeps_caching(s, q->command);
}

static bool in_quorum_keyspace(const struct session *s, const struct call *c)
{
    return s->front->clustered && c->key_count > 0 &&
           cluster_view_quorum(s->shard->view, c->keys[0].key.partition);
}

static bool is_caching(const struct tracker *t, const struct queued *q)
{
    return q->command->does == DO_client_caching &&
           slice_is_word(q->argv[2], t->options.optin ? "yes" : "no");
}

static void note_queue(struct tracker *t, const struct multi *m)
{
    bool before = t->caching_now;
    for (const struct queued *q = m->queue; q < m->queue + m->count; q++) {
        t->caching_now |= is_caching(t, q);
        note_command(t, q->command, q->argv, q->argc, false);
    }
    t->caching_now = before;
}

bool tracker_admit(struct session *s, const struct call *c)
{
    struct tracker *t = s->tracker;
    const struct command *cmd = c->command;
    if (!t->options.on)
        return true;
    bool reads = (cmd->flags & (CMD_READONLY | CMD_SCRIPT)) || cmd->does == DO_req;
    if (((reads && caches_reply(t)) || cmd->does == DO_client_caching) && tracker_waits(s))
        return false;
    s->caller.reader = 0;
    s->caller.writer = names_writes(t->options) ? tracker_writer(t) : 0;
    t->dbs |= UINT64_C(1) << s->db;
    t->own.run++;
    t->own.unordered = runs_queue(s, cmd) && s->multi->scripts;
    bool at_exec = !PLANTED(tracking_when_queued);
    if (runs_queue(s, cmd) && at_exec)
        note_queue(t, s->multi);
    else if (s->multi == NULL || !at_exec)
        note_command(t, cmd, c->argv, c->argc, in_quorum_keyspace(s, c));
    return true;
}

void tracker_admit_inner(struct session *s, const struct call *inner, bool local)
{
    bool lags = (local && s->front->clustered) || in_quorum_keyspace(s, inner);
    if (s->tracker->options.on)
        note_command(s->tracker, inner->command, inner->argv, inner->argc, lags);
}

void tracker_write_uncertain(struct session *s)
{
    struct tracker *t = s->tracker;
    t->uncertain_writes++;
    if (t->options.noloop || t->kept_own)
        tracker_invalidate_all(t);
}

void tracker_script_begin(uint64_t reader, struct front *f)
{
    struct tracker *t = map64_get(f->tracking->trackers, reader);
    if (t != NULL)
        t->own.run++;
}

void tracker_script_write(uint64_t reader, const struct call *c)
{
    struct tracker *t = map64_get(c->front->tracking->trackers, reader);
    if (t != NULL)
        command_foreach_key (k, c->command, c->argv, c->argc)
            note_write(t, c->argv[k.at], false);
}

/* In a cluster the script runs on rows that were fetched under locks. Usually an earlier run has
 * missed the key, and so tracked it in time. If not, the row may have expired since the fetch. */
void tracker_script_read(uint64_t reader, const struct call *c, bool in_time)
{
    struct tracker *t = map64_get(c->front->tracking->trackers, reader);
    if (t == NULL || !t->options.on)
        return;
    bool untrackable = command_asks_for_keys(c->command, c->argv, c->argc);
    command_foreach_key (k, c->command, c->argv, c->argc) {
        note_read(t, c->argv[k.at]);
        if (untrackable || (track(t, c->argv[k.at]) && c->front->clustered && !in_time))
            tracker_invalidate(t, c->argv[k.at]);
    }
    t->dbs |= UINT64_C(1) << c->db;
}

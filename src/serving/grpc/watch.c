#include "grpc/watch.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "grpc/ranges.h"
#include "grpc/tail.h"
#include "node/timing.h"

#define TURN_US            2000        /* time per turn to announce events; as much to serve them */
#define RESPONSE_BYTES     (1u << 20)  /* a longer response ends at the next revision boundary */
#define REVISION_BYTES_MAX (64u << 20) /* limit on one watcher's events in one revision */
#define WATCHER_BYTES      384         /* approximate memory, including range and map entries */
#define READS_MAX          4           /* concurrent catch-up reads for watchers that are behind */
#define PROGRESS_TICKS     (5 * GRPC_TICKS_PER_S)
#define NO_LEADER_US       3000000
/* For a client, a response costs several times as much as one event in it. So a round that has
 * served many watchers is followed by a pause, to batch events. */
#define PAUSE_RESPONSES_MIN 250
#define PAUSE_US_A_RESPONSE 40
#define PAUSE_US_MAX        50000
#define NO_ID               (-1)

enum { /* fields of WatchReply */
       REPLY_ID = 2,
       REPLY_CREATED,
       REPLY_CANCELED,
       REPLY_COMPACTED,
       REPLY_REASON,
       REPLY_FRAGMENT,
       REPLY_EVENTS = 11,
};

struct watcher {
    struct watch_stream *stream;
    struct range *range;
    struct list_node link; /* in range->idle, or in its stream's `due` or `behind` */
    int64_t id;
    int64_t next;  /* all events before this revision have been sent */
    int64_t floor; /* the lowest revision that a progress response may report */
    bool idle;
    bool skips[2]; /* event filters, indexed by etcd_event.deleted */
    bool wants_previous, may_fragment, wants_progress;
    bool had_events;   /* events were sent since the last periodic progress check */
    bool progress_due; /* a periodic progress response is due */
};

struct watch_stream {
    struct grpc_call *call;
    struct watches *all;
    struct list_node link;
    struct list_node ready_link; /* in `ready` or `waiting` */
    struct map64 *watchers;      /* by id */
    int64_t next_id;
    struct list_head due, behind;
    struct watcher *creating; /* waits for watch_ask_revision(); NULL for a progress request */
    int64_t progress;         /* the revision that a progress request waits for; 0: none */
    uint64_t born_tick;
    bool is_long; /* its next response is, and waits for client-output-memory */
    bool silent,
        awaited; /* watch_await() made it, so it sends nothing; its call is still suspended */

    struct pool_asker read; /* the catch-up read for `reader`; events collect in call->body */
    struct watcher *reader;
    int64_t unfinished; /* the revision that is only partly read; 0: none */
};

struct watches {
    struct grpc_port *port;
    struct tail tail;
    struct ranges ranges;
    struct pool reads;
    struct list_head streams;
    struct list_head ready;   /* streams that have something to do */
    struct list_head waiting; /* streams to retry after the tail's next reply or the next tick */
    struct buffer events;     /* scratch for one response's events */
    uint64_t watchers;
    uint64_t responses; /* responses with events since `ready` was last empty */
    struct env_timer pause;
};

static void stream_move(struct watch_stream *s, struct list_head *to)
{
    list_remove(&s->ready_link);
    list_push_back(to, &s->ready_link);
}

void watch_stream_wake(struct watch_stream *s)
{
    stream_move(s, &s->all->ready);
}

/* --- watchers --- */

static void watcher_move(struct watcher *w, struct list_head *to)
{
    w->idle = to == &w->range->idle;
    list_remove(&w->link);
    list_push_back(to, &w->link);
}

/* Marks the watcher as due. It must have received all events of its range before `revision`. */
static void watcher_wake(struct watcher *w, int64_t revision)
{
    w->next = revision > w->next ? revision : w->next;
    if (list_empty(&w->stream->due))
        watch_stream_wake(w->stream);
    watcher_move(w, &w->stream->due);
}

static void on_match(struct range *range, int64_t revision)
{
    range->last = revision;
    for (struct list_node *node; (node = list_first(&range->idle)) != NULL;)
        watcher_wake(list_entry(node, struct watcher, link), revision);
}

static uint64_t watcher_bytes(struct slice key, struct slice end)
{
    return WATCHER_BYTES + 2 * (key.len + end.len);
}

static void stop_reading(struct watch_stream *s)
{
    pool_cancel(&s->read);
    buffer_free(&s->call->body);
    grpc_call_count(s->call);
    s->reader = NULL;
    s->unfinished = 0;
    watch_stream_wake(s);
}

static void watcher_free(struct watcher *w)
{
    struct watch_stream *s = w->stream;
    if (s->reader == w)
        stop_reading(s);
    if (s->creating == w)
        s->creating = NULL;
    else
        map64_remove(s->watchers, (uint64_t)w->id);
    list_remove(&w->link);
    grpc_client_count(s->call->client, -(int64_t)watcher_bytes(w->range->key, w->range->end));
    ranges_unref(&s->all->ranges, w->range);
    s->all->watchers--;
    metrics_sub(&s->call->port->metrics->etcd_watchers, 1);
    free(w);
}

/* --- responses --- */

/* `flag` is the number of a boolean field to set; 0: none. */
static size_t reply_begin(struct watch_stream *s, int64_t revision, int64_t id, unsigned flag)
{
    size_t begun = grpc_reply_begin(s->call, revision);
    proto_put_number(&s->call->out, REPLY_ID, id);
    proto_put_number(&s->call->out, flag, flag != 0);
    return begun;
}

static void reply_bare(struct watch_stream *s, int64_t revision, int64_t id, unsigned flag)
{
    grpc_reply_end(s->call, reply_begin(s, revision, id, flag));
}

static int64_t newest_known(const struct watches *all)
{
    return all->tail.running ? all->tail.revision - 1 : 0;
}

static void reply_refused(struct watch_stream *s, const char *reason)
{
    size_t begun = reply_begin(s, newest_known(s->all), NO_ID, REPLY_CREATED);
    proto_put_number(&s->call->out, REPLY_CANCELED, true);
    proto_put_bytes(&s->call->out, REPLY_REASON, slice_str(reason));
    grpc_reply_end(s->call, begun);
}

static void end_await(struct watch_stream *s, int64_t revision)
{
    if (!s->awaited)
        return;
    s->awaited = false;
    s->call->woken_at = revision;
    grpc_call_resume(s->call);
}

static void cancel_compacted(struct watcher *w, int64_t newest, int64_t compacted)
{
    if (w->stream->silent) {
        end_await(w->stream, 0);
        watcher_free(w);
        return;
    }
    size_t begun = reply_begin(w->stream, newest, w->id, REPLY_CANCELED);
    proto_put_number(&w->stream->call->out, REPLY_COMPACTED, compacted);
    grpc_reply_end(w->stream->call, begun);
    watcher_free(w);
}

static void add_event(const struct watcher *w, const struct etcd_event *e, struct buffer *events)
{
    if (w->skips[e->deleted])
        return;
    proto_put_bytes(events, REPLY_EVENTS,
                    w->wants_previous ? e->message : slice_make(e->message.data, e->short_len));
    metrics_add(&w->stream->call->port->metrics->etcd_watch_events, 1);
}

/* The length of the next fragment: as many events as fit in RESPONSE_BYTES, but at least one. */
static size_t fragment_len(struct slice events)
{
    struct proto_field field;
    size_t len = 0;
    for (struct slice rest = events;
         proto_next(&rest, &field) && (len == 0 || events.len - rest.len <= RESPONSE_BYTES);)
        len = events.len - rest.len;
    return len;
}

/* `events` must be all of the watcher's unsent events up to and including `revision`. */
static void reply_events(struct watcher *w, struct slice events, int64_t revision)
{
    struct grpc_call *call = w->stream->call;
    CHECK(revision >= w->next - 1);
    w->next = revision + 1;
    if (w->stream->silent) {
        struct etcd_event first;
        if (etcd_event_next(&events, &first))
            end_await(w->stream, first.revision);
        return;
    }
    if (events.len > 0) {
        w->floor = revision;
        w->stream->all->responses++;
        w->had_events = true;
        w->progress_due = false;
    }
    for (size_t len; events.len > 0; events = slice_make(events.data + len, events.len - len)) {
        len = w->may_fragment && events.len > RESPONSE_BYTES ? fragment_len(events) : events.len;
        size_t begun =
            reply_begin(w->stream, revision, w->id, len < events.len ? REPLY_FRAGMENT : 0);
        buffer_append(&call->out, events.data, len);
        grpc_reply_end(call, begun);
    }
}

/* --- watchers that are behind --- */

static void read_from(struct watch_stream *s, int64_t revision, int64_t position)
{
    const struct range *range = s->reader->range;
    const struct slice options[] = {slice_str("RANGE"), range->key, range->end};
    s->unfinished = position > 0 ? revision : 0;
    metrics_add(&s->call->port->metrics->etcd_watch_reads, 1);
    tail_ask(&s->all->reads, &s->read, NULL, grpc_store_leader(s->call->port) == 0, revision,
             position, options, ARRAY_SIZE(options));
}

static void take_page(struct watch_stream *s, const struct resp_reply *items)
{
    struct watcher *w = s->reader;
    struct buffer *events = &s->call->body;
    struct etcd_event e;
    int64_t revision = items[TAIL_REVISION].integer, position = items[TAIL_POSITION].integer;
    if (s->unfinished != 0 && revision > s->unfinished) { /* later revisions are reread */
        revision = s->unfinished + 1;
        position = 0;
    }
    for (struct slice rest = resp_reply_text(&items[TAIL_EVENTS]);
         etcd_event_next(&rest, &e) && (position > 0 || e.revision < revision);)
        add_event(w, &e, events);
    grpc_call_count(s->call);
    if (position > 0 && events->len > REVISION_BYTES_MAX) {
        cancel_compacted(w, items[TAIL_NEWEST].integer, revision + 1);
    } else if (position > 0) {
        read_from(s, revision, position);
    } else {
        reply_events(w, buffer_slice(events), revision - 1);
        watcher_move(w, &s->due);
        stop_reading(s);
    }
}

/* While other clients fill client-output-memory, one that has read its output still gets short
 * responses. */
static bool has_room_for(const struct watch_stream *s, size_t bytes)
{
    const struct grpc_client *client = s->call->client;
    uint64_t small = client->port->front->node->large.budget.small_bytes;
    return grpc_client_has_room(client) || (bytes <= small && client->output_bytes <= small);
}

static void on_read(struct pool_asker *asker, struct resp_reply *reply)
{
    struct watch_stream *s = container_of(asker, struct watch_stream, read);
    struct watcher *w = s->reader;
    const struct resp_reply *items = reply->items;
    /* A local replica may not have the revision yet. */
    bool failed = reply->type == RESP_REPLY_ERROR ||
                  items[TAIL_NEWEST].integer < (s->unfinished != 0 ? s->unfinished : w->next);
    s->is_long = !failed && !has_room_for(s, items[TAIL_POSITION].integer > 0
                                                 ? RESPONSE_BYTES
                                                 : s->call->body.len + items[TAIL_EVENTS].len);
    if (failed || (s->is_long && s->unfinished == 0)) {
        stop_reading(s);
        stream_move(s, &s->all->waiting);
    } else if (s->is_long) { /* the revision is too long for the memory that is left */
        cancel_compacted(w, items[TAIL_NEWEST].integer, s->unfinished + 1);
    } else if (w->next >= items[TAIL_COMPACTED].integer) {
        take_page(s, items);
    } else if (PLANTED(etcd_watcher_skips_compaction)) {
        w->next = items[TAIL_COMPACTED].integer;
        stop_reading(s);
    } else {
        cancel_compacted(w, items[TAIL_NEWEST].integer, items[TAIL_COMPACTED].integer);
    }
}

/* --- serving --- */

static void serve_from_ring(struct watches *all, struct watcher *w)
{
    size_t count, i = 0;
    const struct tail_event *ring = tail_from(&all->tail, w->next, &count);
    int64_t end = w->range->last + 1;
    size_t enough = grpc_client_has_room(w->stream->call->client) ? RESPONSE_BYTES : 1;
    buffer_clear(&all->events);
    for (; i < count && ring[i].event.revision < end; i++) {
        if (ranges_has(w->range, ring[i].event.key))
            add_event(w, &ring[i].event, &all->events);
        if (all->events.len >= enough)
            end = ring[i].event.revision + 1;
    }
    w->stream->is_long = !has_room_for(w->stream, all->events.len);
    if (!w->stream->is_long)
        reply_events(w, buffer_slice(&all->events),
                     end > w->range->last ? newest_known(all) : end - 1);
}

static void serve_watcher(struct watches *all, struct watcher *w)
{
    struct watch_stream *s = w->stream;
    if (w->next <= w->range->last && w->next < all->tail.first) {
        watcher_move(w, &s->behind);
        return;
    }
    if (w->next <= w->range->last)
        serve_from_ring(all, w);
    if (w->next <= w->range->last) {
        watcher_move(w, &s->due);
        return;
    }
    if (w->progress_due && newest_known(all) >= w->floor)
        reply_bare(s, newest_known(all), w->id, 0);
    w->progress_due = false;
    watcher_move(w, &w->range->idle);
}

static bool may_tell_progress(const struct watch_stream *s)
{
    int64_t newest = newest_known(s->all);
    uint64_t id;
    void *w;
    if (newest < s->progress)
        return false;
    if ((!list_empty(&s->due) || !list_empty(&s->behind)) && !PLANTED(etcd_progress_overtakes))
        return false;
    for (size_t at = 0; map64_next(s->watchers, &at, &id, &w);)
        if (newest < ((const struct watcher *)w)->floor)
            return false;
    return true;
}

static bool has_room(const struct watch_stream *s)
{
    return grpc_call_has_room(s->call) && has_room_for(s, s->is_long ? RESPONSE_BYTES : 0);
}

/* Returns false if the turn's time budget is used up. */
static bool serve_stream(struct watches *all, struct watch_stream *s, uint64_t until_us)
{
    for (struct list_node *node; has_room(s) && (node = list_first(&s->due)) != NULL;) {
        serve_watcher(all, list_entry(node, struct watcher, link));
        if (front_now_us(all->port->front) >= until_us) {
            watch_stream_wake(s);
            return false;
        }
    }
    if (s->reader == NULL && !list_empty(&s->behind) && has_room(s)) {
        s->reader = list_entry(list_first(&s->behind), struct watcher, link);
        read_from(s, s->reader->next, 0);
    }
    if (s->progress != 0 && grpc_call_has_room(s->call) && may_tell_progress(s)) {
        s->progress = 0;
        reply_bare(s, newest_known(all), NO_ID, 0);
    }
    if (grpc_call_has_room(s->call) && (s->progress != 0 || !has_room(s)))
        stream_move(s, &all->waiting);
    return true;
}

static void announce(struct watches *all)
{
    uint64_t until_us = front_now_us(all->port->front) + TURN_US;
    for (const struct etcd_event *e; (e = tail_next(&all->tail)) != NULL;) {
        ranges_find(&all->ranges, e->key, on_match, e->revision);
        if (front_now_us(all->port->front) >= until_us)
            return;
    }
    list_splice_back(&all->ready, &all->waiting);
}

static bool may_serve(const struct watches *all)
{
    return tail_is_settled(&all->tail) && !list_empty(&all->ready) && !all->pause.armed;
}

static void on_pause_over(struct env_timer *timer)
{
    /* Nothing to do: the timer causes a turn, which calls watches_serve(). */
}

static void end_round(struct watches *all)
{
    struct env *env = all->port->front->shard->env;
    uint64_t us = all->responses * PAUSE_US_A_RESPONSE;
    if (all->responses >= PAUSE_RESPONSES_MIN)
        env->ops->timer(env, &all->pause,
                        front_now_us(all->port->front) + (us < PAUSE_US_MAX ? us : PAUSE_US_MAX));
    all->responses = 0;
}

bool watches_busy(const struct watches *all)
{
    return all->tail.has_news || may_serve(all);
}

void watches_serve(struct watches *all)
{
    if (all->tail.has_news)
        announce(all);
    if (!may_serve(all))
        return;
    uint64_t until_us = front_now_us(all->port->front) + TURN_US;
    for (struct list_node *node; (node = list_pop_front(&all->ready)) != NULL;)
        if (!serve_stream(all, list_entry(node, struct watch_stream, ready_link), until_us))
            break;
    if (list_empty(&all->ready))
        end_round(all);
    if (all->events.cap > 2 * RESPONSE_BYTES)
        buffer_free(&all->events);
}

/* --- requests --- */

static struct watch_stream *stream_create(struct grpc_call *call)
{
    struct watch_stream *s = mem_zalloc(sizeof(*s));
    s->call = call;
    s->all = call->port->watches;
    s->watchers = map64_create(call->port->front->node->hash_seed);
    s->born_tick = call->port->ticks;
    list_init(&s->due);
    list_init(&s->behind);
    list_node_init(&s->ready_link);
    list_push_back(&s->all->streams, &s->link);
    pool_asker_init(&s->read, on_read);
    return s;
}

void watch_stream_free(struct watch_stream *s)
{
    uint64_t id;
    void *w;
    if (s == NULL)
        return;
    if (s->creating != NULL)
        watcher_free(s->creating);
    for (size_t at = 0; map64_next(s->watchers, &at, &id, &w);)
        watcher_free(w);
    map64_free(s->watchers);
    list_remove(&s->link);
    list_remove(&s->ready_link);
    free(s);
}

/* The read runs with the user's permissions. It must be linearizable, except for a watcher that
 * names its first revision. */
void watch_ask_revision(struct grpc_call *call)
{
    const struct watcher *w = call->watch->creating;
    bool local =
        w != NULL && w->next != 0 && !call->needs_leader && grpc_store_leader(call->port) == 0;
    tail_ask(&call->client->pools[local ? POOL_LOCAL_READS : POOL_READS], &call->asker, call->user,
             local, INT64_MAX, 0, NULL, 0);
}

static void begin_create(struct watch_stream *s, const Etcd__WatchCreate *create, struct slice key,
                         struct slice end)
{
    struct watcher *w = s->creating = mem_alloc(sizeof(*w));
    *w = (struct watcher){.stream = s,
                          .range = ranges_ref(&s->all->ranges, key, end),
                          .id = create->id,
                          .next = create->start < 0 ? 1 : create->start,
                          .wants_previous = create->want_previous,
                          .may_fragment = create->may_fragment,
                          .wants_progress = create->want_progress};
    for (size_t i = 0; i < create->n_skips; i++)
        if ((unsigned)create->skips[i] <= ETCD__WATCH_CREATE__SKIP__DELETES)
            w->skips[create->skips[i] == ETCD__WATCH_CREATE__SKIP__DELETES] = true;
    list_node_init(&w->link);
    grpc_client_count(s->call->client, (int64_t)watcher_bytes(key, end));
    s->all->watchers++;
    metrics_add(&s->call->port->metrics->etcd_watchers, 1);
}

static void take_create(struct watch_stream *s, const Etcd__WatchCreate *create)
{
    const struct slice key = create->key.len > 0 ? proto_slice(create->key) : slice_make("", 1),
                       end = proto_slice(create->end);
    const char *refusal = ranges_is_empty(key, end) ? "mvcc: watcher range is empty"
                          : create->id != 0 && map64_get(s->watchers, (uint64_t)create->id) != NULL
                              ? "mvcc: duplicate watch ID provided on the WatchStream"
                          : !grpc_client_fits(s->call->client, watcher_bytes(key, end))
                              ? TOO_MANY_TEXT
                              : NULL;
    if (refusal != NULL) {
        reply_refused(s, refusal);
        return;
    }
    begin_create(s, create, key, end);
    watch_ask_revision(s->call);
}

static void take_cancel(struct watch_stream *s, int64_t id)
{
    struct watcher *w = map64_get(s->watchers, (uint64_t)id);
    if (w == NULL)
        return;
    watcher_free(w);
    reply_bare(s, newest_known(s->all), id, REPLY_CANCELED);
}

void watch_take(struct grpc_call *call, struct slice message)
{
    PROTO_ARENA_AUTO struct proto_arena arena = {0};
    const Etcd__Watch *request = proto_unpack(&arena, &etcd__watch__descriptor, message);
    if (call->watch == NULL)
        call->watch = stream_create(call);
    if (request == NULL)
        grpc_call_refuse(call, ETCD_ERROR_MALFORMED);
    else if (request->kind_case == ETCD__WATCH__KIND_CREATE)
        take_create(call->watch, request->create);
    else if (request->kind_case == ETCD__WATCH__KIND_CANCEL)
        take_cancel(call->watch, request->cancel->id);
    else if (request->kind_case == ETCD__WATCH__KIND_PROGRESS)
        watch_ask_revision(call);
}

static void finish_create(struct watch_stream *s, int64_t newest, int64_t compacted)
{
    struct watcher *w = s->creating;
    const struct tail *tail = &s->all->tail;
    s->creating = NULL;
    for (bool taken = w->id == 0; taken; taken = map64_get(s->watchers, (uint64_t)w->id) != NULL)
        w->id = s->next_id++;
    map64_put(s->watchers, (uint64_t)w->id, w);
    w->floor = w->next != 0 ? w->next : newest;
    w->next = w->next != 0 ? w->next : newest + 1;
    if (!s->silent)
        reply_bare(s, newest, w->id, REPLY_CREATED);
    if (w->next < compacted) {
        cancel_compacted(w, newest, compacted);
        return;
    }
    /* A new range has no record of earlier events, so assume that the latest one matched. */
    w->range->last = tail->revision - (tail->position == 0);
    watcher_wake(w, 0);
}

void watch_done(struct pool_asker *asker, struct resp_reply *reply)
{
    struct grpc_call *call = container_of(asker, struct grpc_call, asker);
    struct watch_stream *s = call->watch;
    bool failed = reply->type == RESP_REPLY_ERROR;
    if (!failed && !s->all->tail.running)
        tail_start(&s->all->tail, reply->items[TAIL_NEWEST].integer + 1);
    if (failed && s->creating != NULL && reply_begins(resp_reply_text(reply), "NOPERM ")) {
        watcher_free(s->creating);
        reply_refused(s, "rpc error: code = PermissionDenied desc = " DENIED_TEXT);
    } else if (failed) {
        if (!grpc_call_defer(call, reply))
            grpc_call_fail(call, reply);
    } else if (s->creating != NULL) {
        finish_create(s, reply->items[TAIL_NEWEST].integer, reply->items[TAIL_COMPACTED].integer);
    } else {
        s->progress = reply->items[TAIL_NEWEST].integer;
        watch_stream_wake(s);
    }
    grpc_call_pump(call);
}

void watch_await(struct grpc_call *call, int64_t revision, const Etcd__WatchCreate *ranges,
                 unsigned count)
{
    watch_stream_free(call->watch);
    struct watch_stream *s = call->watch = stream_create(call);
    s->silent = s->awaited = true;
    if (!s->all->tail.running)
        tail_start(&s->all->tail, revision + 1);
    for (unsigned i = 0; i < count; i++) {
        begin_create(s, &ranges[i], proto_slice(ranges[i].key), proto_slice(ranges[i].end));
        finish_create(s, revision, 0);
    }
    if (call->port->draining)
        grpc_call_finish(call, GRPC_UNAVAILABLE, STOPPED_TEXT);
    else if (!grpc_client_fits(call->client, 0))
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, TOO_MANY_TEXT);
}

/* --- all streams --- */

static void on_skipped(struct tail *t, int64_t revision)
{
    uint64_t id;
    void *value;
    list_foreach (node, &container_of(t, struct watches, tail)->streams) {
        const struct watch_stream *s = list_entry(node, struct watch_stream, link);
        for (size_t at = 0; map64_next(s->watchers, &at, &id, &value);) {
            struct watcher *w = value;
            w->range->last = t->revision - 1;
            if (w->idle)
                watcher_wake(w, revision);
        }
    }
}

static void on_lost(struct tail *t, const struct resp_reply *error)
{
    list_foreach_safe (node, spare, &container_of(t, struct watches, tail)->streams) {
        struct grpc_call *call = list_entry(node, struct watch_stream, link)->call;
        if (error != NULL)
            grpc_call_fail(call, error);
        else
            grpc_call_finish(call, GRPC_FAILED_PRECONDITION,
                             "torc: the store was replaced by one with a lower revision");
    }
}

static void ask_periodic_progress(struct watch_stream *s)
{
    uint64_t id;
    void *value;
    for (size_t at = 0; map64_next(s->watchers, &at, &id, &value);) {
        struct watcher *w = value;
        w->progress_due = w->wants_progress && !w->had_events;
        w->had_events = false;
        if (w->progress_due && w->idle)
            watcher_wake(w, s->all->tail.announced);
    }
}

void watches_tick(struct watches *all)
{
    const struct grpc_port *port = all->port;
    bool needed = all->watchers > 0;
    bool no_leader = all->tail.silent_ticks * (GRPC_TICK_MS * UINT64_C(1000)) >
                     timing_wait_us(port->front->node, NO_LEADER_US);
    list_foreach_safe (node, spare, &all->streams) {
        struct watch_stream *s = list_entry(node, struct watch_stream, link);
        needed |= s->progress != 0;
        if (no_leader && s->call->needs_leader)
            grpc_call_finish(s->call, GRPC_UNAVAILABLE, NO_LEADER_TEXT);
        else if ((port->ticks - s->born_tick) % PROGRESS_TICKS == 0)
            ask_periodic_progress(s);
    }
    list_splice_back(&all->ready, &all->waiting);
    if (!port->draining)
        tail_tick(&all->tail);
    if (port->ticks % GRPC_TICKS_PER_S != 0)
        return;
    if (!needed)
        tail_stop(&all->tail);
    pool_tick(&all->tail.pool);
    pool_tick(&all->reads);
}

struct watches *watches_create(struct grpc_port *port)
{
    static const struct tail_ops tail_ops = {.skipped = on_skipped, .lost = on_lost};
    struct watches *all = mem_zalloc(sizeof(*all));
    all->port = port;
    all->pause.fire = on_pause_over;
    tail_init(&all->tail, &port->pools, &tail_ops);
    ranges_init(&all->ranges, port->front->node->hash_seed);
    pool_init(&all->reads, &port->pools,
              &(struct pool_options){READS_MAX, 1, .peer = "etcd-watch:0", .local = "etcd-port:0"});
    list_init(&all->streams);
    list_init(&all->ready);
    list_init(&all->waiting);
    return all;
}

void watches_free(struct watches *all)
{
    struct env *env = all->port->front->shard->env;
    CHECK(list_empty(&all->streams));
    if (all->pause.armed)
        env->ops->timer_cancel(env, &all->pause);
    tail_free(&all->tail);
    ranges_free(&all->ranges);
    pool_free(&all->reads);
    buffer_free(&all->events);
    free(all);
}

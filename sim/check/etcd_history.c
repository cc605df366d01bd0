#include "sim/check/etcd_history.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"

#define ERROR_REVISIONS     1000 /* revisions after a call's start that may explain its error */

#define ITEMS(buffer, type) ((type *)(buffer).data)
#define COUNT(buffer, type) ((buffer).len / sizeof(type))
#define TEXT(buffer)        (int)(buffer).len, (buffer).len > 0 ? (const char *)(buffer).data : ""

struct revision {
    size_t events, events_end; /* offsets in h->events, which is encoded as a WatchReply */
    struct buffer text;
    uint64_t seen_us;
    bool explained;
};

struct mark {
    int64_t reached;
    size_t len;
};

static void fail(struct etcd_history *h, const char *checker, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

static void fail(struct etcd_history *h, const char *checker, const char *format, ...)
{
    va_list args;
    if (h->checker != NULL)
        return;
    h->checker = checker;
    va_start(args, format);
    vsnprintf(h->failure, sizeof(h->failure), format, args);
    va_end(args);
}

static struct revision *revision_at(const struct etcd_history *h, int64_t revision)
{
    CHECK(revision >= 2 && revision <= etcd_model_revision(&h->model));
    return &ITEMS(h->revisions, struct revision)[revision - 2];
}

void etcd_history_free(struct etcd_history *h)
{
    for (size_t i = 0; i < COUNT(h->calls, void *); i++) {
        struct etcd_history_call *c = ITEMS(h->calls, void *)[i];
        buffer_free(&c->request);
        buffer_free(&c->reply);
        free(c);
    }
    for (size_t i = 0; i < COUNT(h->watches, void *); i++) {
        struct etcd_history_watch *w = ITEMS(h->watches, void *)[i];
        buffer_free(&w->request);
        buffer_free(&w->text);
        buffer_free(&w->marks);
        free(w);
    }
    for (size_t i = 0; i < COUNT(h->revisions, struct revision); i++)
        buffer_free(&ITEMS(h->revisions, struct revision)[i].text);
    struct buffer *const all[] = {&h->model.states, &h->events, &h->revisions,
                                  &h->values,       &h->calls,  &h->watches};
    for (size_t i = 0; i < ARRAY_SIZE(all); i++)
        buffer_free(all[i]);
}

/* --- recording --- */

void etcd_history_saw(struct etcd_history *h, int64_t revision)
{
    h->seen = revision > h->seen ? revision : h->seen;
}

void etcd_history_lease_ended(struct etcd_history *h, int64_t id, uint64_t now_us)
{
    struct etcd_history_lease *l = &h->leases[id];
    if (l->ended_us == 0 || now_us < l->ended_us)
        l->ended_us = now_us;
}

struct etcd_history_call *etcd_history_call(struct etcd_history *h, enum etcd_call call,
                                            struct slice request)
{
    struct etcd_history_call *c = mem_zalloc(sizeof(*c));
    c->call = call;
    c->before = (struct etcd_model_terms){h->seen > 1 ? h->seen : 1, h->compacted, 0};
    for (int id = 0; id < ETCD_HISTORY_LEASES; id++)
        c->before.dead_leases |= (uint64_t)(h->leases[id].ended_us != 0) << id;
    buffer_append_slice(&c->request, request);
    buffer_append(&h->calls, &c, sizeof(void *));
    return c;
}

struct etcd_history_watch *etcd_history_watch(struct etcd_history *h,
                                              const Etcd__WatchCreate *create)
{
    struct etcd_history_watch *w = mem_zalloc(sizeof(*w));
    proto_pack(&w->request, &create->base);
    w->reached = create->start != 0 ? create->start - 1 : h->seen;
    buffer_append(&h->watches, &w, sizeof(void *));
    return w;
}

static void watch_created(struct etcd_history *h, struct etcd_history_watch *w, int64_t revision)
{
    PROTO_ARENA_AUTO struct proto_arena arena = {0};
    const Etcd__WatchCreate *create =
        proto_unpack(&arena, &etcd__watch_create__descriptor, buffer_slice(&w->request));
    if (create->start == 0 && revision < w->reached)
        fail(h, "etcd_watch", "a watch from now begins at %" PRId64 ", after %" PRId64 " was seen",
             revision, w->reached);
    if (create->start == 0)
        w->reached = revision;
    w->start = w->reached + 1;
}

void etcd_history_watched(struct etcd_history *h, struct etcd_history_watch *w,
                          const Etcd__WatchReply *reply)
{
    if (reply->created) {
        watch_created(h, w, reply->header->revision);
        etcd_history_saw(h, reply->header->revision);
        return;
    }
    if (reply->canceled) {
        if (reply->compacted <= w->reached + 1 || reply->compacted > h->compacting)
            fail(h, "etcd_watch", "a watch at %" PRId64 " is cancelled, compacted=%" PRId64 ": %s",
                 w->reached, reply->compacted, reply->reason);
        return;
    }
    int64_t reached = reply->header->revision;
    for (size_t i = 0; i < reply->n_events; i++) {
        etcd_model_show_event(&w->text, reply->events[i]);
        reached = reply->events[i]->pair->modified;
    }
    if (w->start == 0 || reached < w->reached)
        fail(h, "etcd_watch", "a watch from %" PRId64 " goes back from %" PRId64 " to %" PRId64,
             w->start, w->reached, reached);
    w->reached = reached;
    etcd_history_saw(h, reached);
    buffer_append(&w->marks, &(struct mark){reached, w->text.len}, sizeof(struct mark));
}

/* Fails if a value is put twice. Each put writes a new number. */
static void note_value(struct etcd_history *h, const Etcd__Event *event, const char *value)
{
    size_t number = strtoull(value, NULL, 10);
    if (event->previous != NULL &&
        slice_equal(proto_slice(event->previous->value), proto_slice(event->pair->value)))
        return; /* the put kept the old value */
    while (h->values.len <= number && number < 10000000)
        buffer_append_u8(&h->values, 0);
    if (number >= h->values.len || h->values.data[number]++ > 0)
        fail(h, "etcd_log", "the value '%s' is put again at %" PRId64, value,
             event->pair->modified);
}

void etcd_history_log(struct etcd_history *h, const Etcd__WatchReply *reply, uint64_t now_us)
{
    for (size_t i = 0; i < reply->n_events;) {
        int64_t revision = etcd_model_revision(&h->model) + 1;
        struct etcd_model_state next = *etcd_model_at(&h->model, revision - 1);
        struct revision r = {.events = h->events.len, .seen_us = now_us};
        if (reply->events[i]->pair->modified != revision) {
            fail(h, "etcd_watch", "a watch of all keys gets revision %" PRId64 " for %" PRId64,
                 reply->events[i]->pair->modified, revision);
            return;
        }
        for (; i < reply->n_events && reply->events[i]->pair->modified == revision; i++) {
            const Etcd__Pair *pair = reply->events[i]->pair;
            int index = etcd_model_index(proto_slice(pair->key));
            CHECK(index >= 0 && pair->value.len < ETCD_MODEL_VALUE_BYTES);
            struct etcd_model_pair *p = &next.pairs[index];
            *p = (struct etcd_model_pair){pair->created, pair->version > 0 ? revision : 0,
                                          pair->version, pair->lease, ""};
            memcpy(p->value, proto_slice(pair->value).data, pair->value.len);
            if (pair->version > 0)
                note_value(h, reply->events[i], p->value);
            etcd_model_show_event(&r.text, reply->events[i]);
            size_t begun = proto_begin(&h->events, 11);
            proto_pack(&h->events, &reply->events[i]->base);
            proto_end(&h->events, begun);
        }
        r.events_end = h->events.len;
        etcd_model_add(&h->model, &next);
        buffer_append(&h->revisions, &r, sizeof(r));
    }
}

/* --- calls --- */

static bool is_equal(const struct buffer *a, const struct buffer *b)
{
    return slice_equal(buffer_slice(a), buffer_slice(b));
}

static void run_at(const struct etcd_history *h, const struct etcd_history_call *c,
                   int64_t revision, struct etcd_model_outcome *ret_outcome)
{
    struct etcd_model_terms terms = c->before;
    terms.revision = revision;
    etcd_model_run(&h->model, terms, c->call, buffer_slice(&c->request), ret_outcome);
}

/* Returns true if running the call at revision - 1 produces `revision`. */
static bool makes(const struct etcd_history *h, const struct etcd_history_call *c, int64_t revision)
{
    ETCD_OUTCOME_AUTO struct etcd_model_outcome outcome = {0};
    if (revision <= c->before.revision || c->call == ETCD_CALL_RANGE)
        return false;
    run_at(h, c, revision - 1, &outcome);
    return is_equal(&outcome.events, &revision_at(h, revision)->text) &&
           (c->outcome == ETCD_UNCERTAIN || is_equal(&outcome.reply, &c->reply));
}

static void judge_reply(struct etcd_history *h, const struct etcd_history_call *c)
{
    ETCD_OUTCOME_AUTO struct etcd_model_outcome outcome = {0};
    if (c->revision < c->before.revision) {
        fail(h, "etcd_reply", "a %s has revision %" PRId64 ", after %" PRId64 " was seen",
             etcd_call_name(c->call), c->revision, c->before.revision);
        return;
    }
    if (makes(h, c, c->revision) && !revision_at(h, c->revision)->explained) {
        revision_at(h, c->revision)->explained = true;
        return;
    }
    run_at(h, c, c->revision, &outcome);
    if (outcome.error != ETCD_OK || outcome.events.len > 0 || !is_equal(&outcome.reply, &c->reply))
        fail(h, "etcd_reply", "a %s at %" PRId64 " got <%.*s>; the model has <%.*s>, error %d",
             etcd_call_name(c->call), c->revision, TEXT(c->reply), TEXT(outcome.reply),
             outcome.error);
}

/* Checks that the model can return the error, assuming the worst case for compaction and leases. */
static void judge_error(struct etcd_history *h, const struct etcd_history_call *c)
{
    struct etcd_history_call harsh = *c;
    int64_t last = etcd_model_revision(&h->model);
    if (c->error == ETCD_ERROR_COMPACTED && c->call == ETCD_CALL_RANGE &&
        c->compacting > c->before.revision)
        return; /* a Compact may have run between two pages of the Range */
    if (c->error == ETCD_ERROR_COMPACTED)
        harsh.before.compacted = c->compacting;
    if (c->error == ETCD_ERROR_LEASE_NOT_FOUND)
        harsh.before.dead_leases = UINT64_MAX;
    for (int64_t r = c->before.revision; r <= last && r < c->before.revision + ERROR_REVISIONS;
         r++) {
        ETCD_OUTCOME_AUTO struct etcd_model_outcome outcome = {0};
        run_at(h, &harsh, r, &outcome);
        if (outcome.error == c->error)
            return;
    }
    fail(h, "etcd_reply", "a %s after revision %" PRId64 " got '%s' without a reason",
         etcd_call_name(c->call), c->before.revision, etcd_error_text(c->error));
}

static void judge_revision(struct etcd_history *h, int64_t revision)
{
    const struct revision *r = revision_at(h, revision);
    for (size_t i = 0; i < COUNT(h->calls, void *); i++) {
        const struct etcd_history_call *c = ITEMS(h->calls, void *)[i];
        if (c->outcome == ETCD_UNCERTAIN && makes(h, c, revision))
            return;
    }
    for (int64_t id = 1; id < ETCD_HISTORY_LEASES; id++) {
        ETCD_OUTCOME_AUTO struct etcd_model_outcome outcome = {0};
        etcd_model_revoke(&h->model, revision - 1, id, &outcome);
        if (is_equal(&outcome.events, &r->text)) {
            etcd_history_lease_ended(h, id, r->seen_us);
            return;
        }
    }
    fail(h, "etcd_log", "no call explains revision %" PRId64 ":%.*s", revision, TEXT(r->text));
}

/* --- watches --- */

static void show_watched(const struct etcd_history *h, const Etcd__WatchCreate *create,
                         int64_t revision, struct buffer *text)
{
    PROTO_ARENA_AUTO struct proto_arena arena = {0};
    const struct revision *r = revision_at(h, revision);
    const Etcd__WatchReply *all =
        proto_unpack(&arena, &etcd__watch_reply__descriptor,
                     slice_make(h->events.data + r->events, r->events_end - r->events));
    for (size_t i = 0; i < all->n_events; i++) {
        Etcd__Event *event = all->events[i];
        if (!create->want_previous)
            event->previous = NULL;
        if (etcd_model_selects(proto_slice(create->key), proto_slice(create->end),
                               proto_slice(event->pair->key)) &&
            (create->n_skips == 0 || (int)create->skips[0] != (int)event->kind))
            etcd_model_show_event(text, event);
    }
}

static void judge_watch(struct etcd_history *h, const struct etcd_history_watch *w)
{
    PROTO_ARENA_AUTO struct proto_arena arena = {0};
    BUFFER_AUTO struct buffer wanted = {0};
    const Etcd__WatchCreate *create =
        proto_unpack(&arena, &etcd__watch_create__descriptor, buffer_slice(&w->request));
    int64_t next = w->start > 2 ? w->start : 2;
    size_t from = 0;
    for (size_t i = 0; i < COUNT(w->marks, struct mark) && h->checker == NULL; i++) {
        const struct mark mark = ITEMS(w->marks, struct mark)[i];
        const struct buffer got = {.data = mark.len > 0 ? w->text.data + from : NULL,
                                   .len = mark.len - from};
        for (buffer_clear(&wanted); next <= mark.reached; next++)
            show_watched(h, create, next, &wanted);
        if (!is_equal(&got, &wanted))
            fail(h, "etcd_watch",
                 "a watch from %" PRId64 " got up to %" PRId64 " <%.*s> instead of <%.*s>",
                 w->start, mark.reached, TEXT(got), TEXT(wanted));
        from = mark.len;
    }
}

void etcd_history_judge(struct etcd_history *h)
{
    CHECK(etcd_model_revision(&h->model) >= h->seen);
    for (size_t i = 0; i < COUNT(h->calls, void *); i++) {
        const struct etcd_history_call *c = ITEMS(h->calls, void *)[i];
        if (c->outcome != ETCD_UNCERTAIN)
            (c->outcome == ETCD_ANSWERED ? judge_reply : judge_error)(h, c);
    }
    for (int64_t r = 2; r <= etcd_model_revision(&h->model) && h->checker == NULL; r++)
        if (!revision_at(h, r)->explained)
            judge_revision(h, r);
    for (size_t i = 0; i < COUNT(h->watches, void *); i++)
        judge_watch(h, ITEMS(h->watches, void *)[i]);
    for (int id = 1; id < ETCD_HISTORY_LEASES; id++) {
        const struct etcd_history_lease *l = &h->leases[id];
        if (l->ended_us != 0 && l->ended_us < l->until_us &&
            (l->revoked_us == 0 || l->revoked_us > l->ended_us))
            fail(h, "lease_early", "lease %d was gone at %" PRIu64 " us, before %" PRIu64, id,
                 l->ended_us, l->until_us);
    }
}

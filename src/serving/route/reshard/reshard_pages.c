#include "route/reshard/reshard_pages.h"

#include <stdlib.h>

#include "base/mem.h"
#include "node/timing.h"
#include "route/reach.h"
#include "route/route.h"
#include "wire/reply.h"

#define RESEND_US    5000
#define REHEARSAL_US 1000000  /* then a rehearsal stops waiting for slow replicas */
#define WAVE_US      30000000 /* then a wave has failed */

struct target {
    struct buffer rows, sent; /* of the next page, and of this wave's */
    uint64_t sequence, index; /* of the last page, and of its entry */
    enum machine_op request;  /* MACHINE_FILL or MACHINE_FILLED; 0: none in this wave any more */
    bool held;                /* a probe has found a replica on this node */
};

struct reshard_pages {
    struct reshard_owner *owner;
    uint64_t bytes; /* of all targets' rows */
    enum reshard_wave wave;
    uint64_t time; /* of its pages */
    unsigned left; /* targets that have a request */
    bool confirmed;
    struct route *route; /* NULL: nothing is in flight */
    bool answered;
    uint64_t begun_us, resend_us;
    unsigned count;
    struct target targets[]; /* by partition */
};

struct reshard_pages *reshard_pages_create(struct reshard_owner *o)
{
    unsigned count = o->front->node->partitions;
    struct reshard_pages *p = mem_zalloc(sizeof(*p) + count * sizeof(p->targets[0]));
    p->owner = o;
    p->count = count;
    return p;
}

void reshard_pages_free(struct reshard_pages *p)
{
    if (p == NULL)
        return;
    route_free(p->route);
    for (unsigned i = 0; i < p->count; i++) {
        buffer_free(&p->targets[i].rows);
        buffer_free(&p->targets[i].sent);
    }
    free(p);
}

void reshard_pages_add(struct reshard_pages *p, struct slice key, const struct fill_row *row)
{
    const struct shard *s = p->owner->front->shard;
    struct buffer *rows = &p->targets[slot_partition(slot_of(key), p->count)].rows;
    size_t before = rows->len;
    machine_fill_write_row(rows, row);
    p->bytes += rows->len - before;
    metrics_add(&s->node->metrics[s->id].reshard_rows, 1);
    metrics_add(&s->node->metrics[s->id].reshard_bytes, row->key.len + row->value.len);
}

bool reshard_pages_empty(const struct reshard_pages *p)
{
    return p->bytes == 0;
}

bool reshard_pages_full(const struct reshard_pages *p)
{
    return p->bytes >= p->owner->front->node->reshard.limits.wave_bytes;
}

bool reshard_pages_confirmed(const struct reshard_pages *p)
{
    return p->confirmed;
}

/* --- requests --- */

static void request_write(const struct reshard_pages *p, const struct target *t, struct buffer *out)
{
    const struct fill_page page = {t->sequence, p->time, p->wave == WAVE_LAST,
                                   buffer_slice(&t->sent)};
    machine_reshard_write_head(out, t->request, p->owner->keyspace.id, p->owner->keyspace.next);
    if (t->request == MACHINE_FILL)
        machine_fill_write_page(out, &page);
    else
        buffer_append_u64(out, t->index);
}

static void request_end(struct reshard_pages *p, struct target *t)
{
    CHECK(t->request != 0);
    CHECK(p->left > 0);
    buffer_free(&t->sent);
    t->request = 0;
    p->left--;
}

static void on_answered(void *owner)
{
    struct reshard_pages *p = owner;
    p->answered = true;
    p->owner->step_at(p->owner, 0);
}

static void requests_send(struct reshard_pages *p)
{
    CHECK(p->route == NULL); /* one set of requests is in flight at a time */
    p->route = route_create(p->owner->front);
    p->answered = false;
    p->resend_us = front_now_us(p->owner->front) + RESEND_US;
    route_apart(p->route);
    route_raw(p->route);
    route_repeats(p->route);
    for (unsigned i = 0; i < p->count; i++) {
        const struct target *t = &p->targets[i];
        struct buffer *out;
        if (t->request == 0)
            continue;
        route_add(p->route, (uint16_t)slot_place(p->owner->keyspace.layer, i, p->count),
                  t->request == MACHINE_FILL, &out);
        request_write(p, t, out);
        route_added(p->route);
        if (p->wave == WAVE_PROBE && !t->held)
            route_last(p->route)->kind = SERVE_LOCAL;
    }
    if (route_go(p->route, on_answered, p))
        on_answered(p);
}

void reshard_pages_send(struct reshard_pages *p, enum reshard_wave wave)
{
    CHECK(p->left == 0);
    p->wave = wave;
    p->time = p->owner->time;
    p->confirmed = wave == WAVE_REHEARSAL;
    p->begun_us = front_now_us(p->owner->front);
    p->bytes = 0;
    for (unsigned i = 0; i < p->count; i++) {
        struct target *t = &p->targets[i];
        if (wave == WAVE_PROBE)
            t->request = MACHINE_FILLED;
        else if (wave != WAVE_ROWS || t->rows.len > 0)
            *t = (struct target){
                .sent = t->rows, .sequence = t->sequence + 1, .request = MACHINE_FILL};
        p->left += t->request != 0;
    }
    requests_send(p);
}

/* --- answers --- */

static bool has_taken(const struct reshard_pages *p, uint64_t limit_us)
{
    struct front *f = p->owner->front;
    return front_now_us(f) - p->begun_us > timing_wait_us(f->node, limit_us);
}

static void take_filled(struct reshard_pages *p, struct target *t, struct reader *r)
{
    bool held = reader_u8(r), opened = reader_u8(r);
    if (p->wave == WAVE_PROBE)
        p->confirmed |= opened;
    else if (!held && p->wave == WAVE_REHEARSAL && has_taken(p, REHEARSAL_US))
        p->confirmed = false;
    else if (!held)
        return;
    request_end(p, t);
}

static void take_result(struct reshard_pages *p, struct target *t, struct slice result)
{
    struct reader r = {.left = result};
    uint8_t outcome = reader_u8(&r);
    if (outcome == MACHINE_LATE)
        return;
    if (outcome != MACHINE_DONE) {
        r.failed = true;
    } else if (t->request == MACHINE_FILLED) {
        take_filled(p, t, &r);
    } else if (p->wave == WAVE_ROWS) {
        request_end(p, t);
    } else {
        t->request = MACHINE_FILLED;
        t->index = reader_u64(&r);
    }
    if (r.failed)
        p->owner->failure = RESHARD_PAGE_FAILED;
}

static void take_answers(struct reshard_pages *p)
{
    for (unsigned n = 0; n < route_count(p->route); n++) {
        unsigned partition = slot_place_partition(route_partition(p->route, n), p->count);
        struct target *t = &p->targets[partition];
        enum route_outcome outcome = route_outcome(p->route, n);
        bool local = p->wave == WAVE_PROBE && !t->held;
        if (local && outcome == ROUTE_REFUSED &&
            reply_begins(route_result(p->route, n), "-NOREPLICA "))
            request_end(p, t);
        else if (local)
            t->held = outcome == ROUTE_DONE; /* but it may not have applied its log yet */
        else if (outcome == ROUTE_DONE)
            take_result(p, t, route_result(p->route, n));
    }
    route_free(p->route);
    p->route = NULL;
}

bool reshard_pages_step(struct reshard_pages *p)
{
    if (p->route != NULL && p->answered)
        take_answers(p);
    if (p->route != NULL || p->owner->failure != RESHARD_NOT_CANCELLED)
        return false;
    if (p->left == 0)
        return true;
    if (p->wave != WAVE_PROBE && has_taken(p, WAVE_US))
        p->owner->failure = RESHARD_PAGE_FAILED;
    else if (front_now_us(p->owner->front) >= p->resend_us)
        requests_send(p);
    else
        p->owner->step_at(p->owner, p->resend_us);
    return false;
}

#include "sim/replica/replica_clients.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "sim/replica/replica_floor.h"

/* The gap between two SET values. It exceeds the number of increments between them. */
#define VALUE_STEP    CHECK_SET_MIN
#define VALUE_BYTES   24
#define MORE_PERMILLE 300
#define EXPIRE_MS     UINT64_C(1000000000000) /* a TTL far longer than a run */
#define EXPIRE_STEPS  60

static const char *const write_names[] = {"set", "del", "incr", "expire"};

struct call {
    struct replica_clients *clients;
    unsigned host, key, need;
    bool reads, begun;
    bool session; /* the call belongs to the session client */
    struct shown after;
    struct check_mark mark;
    struct check_mark saw; /* what the session had seen when the call began */
    struct list_node link;
    union {
        struct replica_write write;
        struct replica_read read;
    };
    enum client_write what;
    uint64_t value;
    char text[VALUE_BYTES]; /* `value` in decimal */
    uint64_t expire_ms;
    unsigned runs;
    bool more;
    struct call *refused; /* next in the list of refused SETs */
};

/* A client that goes from replica to replica, with a token (replica/shown.h). */
struct session {
    struct shown shown;
    struct check_mark saw[REPLICA_KEYS];
    unsigned reads;
};

struct replica_clients {
    struct session session;
    struct replica_rig *rig;
    struct list_head calls[REPLICA_HOSTS_MAX];
    uint64_t values;
    int64_t added[REPLICA_KEYS];
    struct client_counts counts;
    struct call *refused;
};

struct replica_clients *clients_new(struct replica_rig *rig)
{
    struct replica_clients *c = mem_zalloc(sizeof(*c));
    c->rig = rig;
    for (unsigned i = 0; i < REPLICA_HOSTS_MAX; i++)
        list_init(&c->calls[i]);
    return c;
}

void clients_free(struct replica_clients *c)
{
    free(c);
}

const struct client_counts *clients_counts(const struct replica_clients *c)
{
    return &c->counts;
}

int64_t clients_added(const struct replica_clients *c, unsigned key)
{
    return c->added[key];
}

static struct call *call_new(struct replica_clients *c, unsigned host, unsigned key, unsigned need)
{
    struct call *call = arena_alloc(&c->rig->arena, sizeof(*call));
    call->clients = c;
    call->host = host;
    call->key = key;
    call->need = need;
    call->mark = check_mark(c->rig->check, key);
    return call;
}

static void count(struct replica_clients *c, struct call *call, int st)
{
    struct replica_rig *rig = c->rig;
    c->counts.answered += st == 0;
    c->counts.uncertain += st == ST_UNCERTAIN || st == ST_TIMEOUT;
    bool refused =
        st == ST_AGAIN || st == ST_IO || ((st == ST_DENIED || st == ST_NOTFOUND) && call->reads);
    c->counts.refused += refused;
    if (!call->begun)
        world_fail(rig->world, "reply", "a callback runs inside the call that began it");
    if (st != 0 && st != ST_UNCERTAIN && st != ST_TIMEOUT && !refused)
        world_fail(rig->world, "reply", "%s", status_name(st));
    list_remove(&call->link);
    if (st == ST_AGAIN && !call->reads && call->what == CLIENT_SET) {
        call->refused = c->refused;
        c->refused = call;
    }
}

static void session_saw(struct call *call, const struct meaning *m)
{
    struct session *s = &call->clients->session;
    if (call->session && m != NULL)
        check_saw(call->clients->rig->check, call->key, m, &s->saw[call->key]);
}

/* --- writes --- */

static void on_run(struct replica_write *w, struct version_edit *edit)
{
    struct call *call = container_of(w, struct call, write);
    int64_t total;
    int st = 0;
    if (call->runs++ == 1)
        world_mark(call->clients->rig->world, "write_run_again");
    switch (call->what) {
    case CLIENT_SET:
        version_edit_set(edit, slice_str(call->text), call->expire_ms);
        break;
    case CLIENT_DEL:
        version_edit_delete(edit);
        break;
    case CLIENT_INCR:
        st = version_edit_add(edit, 1, &total);
        call->clients->added[call->key] += call->runs == 1;
        break;
    case CLIENT_EXPIRE:
        st = version_edit_expire(edit, call->expire_ms);
        break;
    }
    if (st != 0 && st != ST_NOTFOUND)
        world_fail(call->clients->rig->world, "reply", "%s: %s", write_names[call->what],
                   status_name(st));
}

static void judge_write(struct call *call, const struct meaning *record)
{
    struct replica_rig *rig = call->clients->rig;
    const struct meaning *rows[REPLICA_HOSTS_MAX];
    bool sure[REPLICA_HOSTS_MAX];
    hosts_floor(rig);
    for (unsigned i = 0; i < rig->count; i++) {
        rows[i] = host_row(&rig->hosts[i], call->key, true);
        sure[i] = host_sure(&rig->hosts[i]);
    }
    check_wrote(rig->check, &(struct check_answer){
                                .key = call->key,
                                .has = call->write.has,
                                .quorum = call->need >= rig->majority,
                                .record = record,
                                .mark = call->mark,
                                .rows = rows,
                                .sure = sure,
                                .count = rig->count,
                            });
}

static uint64_t latest_ms(const struct replica_rig *rig)
{
    uint64_t latest = 0;
    for (unsigned i = 0; i < rig->count; i++) {
        uint64_t ms = host_wall_ms(&rig->hosts[i]);
        latest = ms > latest ? ms : latest;
    }
    return latest;
}

static void on_wrote(struct replica_write *w, int st)
{
    struct call *call = container_of(w, struct call, write);
    struct replica_clients *c = call->clients;
    struct replica_rig *rig = c->rig;
    count(c, call, st);
    world_trace(rig->world, call->host + 1, "wrote", {"key", call->key}, {"value", call->value},
                {"st", (uint64_t)(int64_t)st}, {"has", w->has}, {"counter", w->version.counter});
    if (st == 0 && w->has < call->need && w->version.counter != 0)
        world_fail(rig->world, "has", "a write is answered early: %u of %u", w->has, call->need);
    const struct meaning *m = NULL;
    if (st == 0 && w->version.counter != 0) {
        m = host_written(&rig->hosts[call->host], call->key, &w->version);
        if (m == NULL)
            world_fail(rig->world, "reply", "a write is answered that was never put");
        else
            judge_write(call, m);
        if (call->session)
            shown_add(&c->session.shown, (struct dot){w->version.actor, w->version.counter});
        session_saw(call, m);
    }
    if (st == 0 && call->what >= CLIENT_INCR && call->need >= rig->majority)
        check_built(rig->check, call->key, m, call->mark, latest_ms(rig));
    if (call->more && prng_below(&rig->random, 1000) < MORE_PERMILLE)
        clients_write(c, call->host, call->key, call->what, call->need, true);
}

/* Half of the values that expire do so in the run. */
static uint64_t any_expiry_ms(struct replica_clients *c, unsigned host, enum client_write what)
{
    struct replica_rig *rig = c->rig;
    bool soon = prng_below(&rig->random, 2) == 0;
    if (what == CLIENT_SET && prng_below(&rig->random, 8) > 0)
        return 0;
    uint64_t in_ms = soon ? prng_below(&rig->random, EXPIRE_STEPS * rig->step_us / 1000 + 1)
                          : EXPIRE_MS + c->values;
    return host_wall_ms(&rig->hosts[host]) + in_ms;
}

void clients_write(struct replica_clients *c, unsigned host, unsigned key, enum client_write what,
                   unsigned need, bool more)
{
    struct replica_rig *rig = c->rig;
    struct call *call = call_new(c, host, key, need);
    call->what = what;
    call->more = more;
    call->value = ++c->values * VALUE_STEP;
    call->expire_ms = any_expiry_ms(c, host, what);
    call->session = need >= rig->majority && c->values % 3 == 0;
    snprintf(call->text, sizeof(call->text), "%" PRIu64, call->value);
    call->write = (struct replica_write){.key = host_key(key),
                                         .need = need,
                                         .builds = what >= CLIENT_INCR,
                                         .looks = what >= CLIENT_INCR || c->values % 4 == 0,
                                         .run = on_run,
                                         .done = on_wrote};
    list_push_back(&c->calls[host], &call->link);
    world_trace(rig->world, host + 1, write_names[what], {"key", key}, {"need", need},
                {"value", call->value});
    int st = replica_write(rig->hosts[host].core, &call->write);
    call->begun = true;
    if (st != 0)
        count(c, call, st);
}

/* --- reads --- */

static void on_read(struct replica_read *r, int st, const struct record *record)
{
    struct call *call = container_of(r, struct call, read);
    struct replica_clients *c = call->clients;
    struct replica_rig *rig = c->rig;
    const struct meaning *m = NULL;
    const char *why = NULL;
    hosts_floor(rig);
    count(c, call, st);
    if (record != NULL)
        m = meaning_read(&rig->arena, record, &why);
    world_trace(rig->world, call->host + 1, "shown", {"key", call->key},
                {"st", (uint64_t)(int64_t)st}, {"number", m != NULL ? (uint64_t)m->number : 0},
                {"stamp", m != NULL ? m->base.stamp : 0});
    if (why != NULL) {
        world_fail(rig->world, "record", "a read shows %s", why);
        return;
    }
    if (st == 0)
        check_held(rig->check, call->key, m, host_row(&rig->hosts[call->host], call->key, true));
    if (st == 0 && call->need >= rig->majority)
        check_shown(rig->check, call->key, m, call->mark);
    if (st != 0 || !call->session)
        return;
    check_session(rig->check, call->key, m, call->saw);
    if (record != NULL && call->need >= rig->majority) {
        version_shown(record, &c->session.shown);
        session_saw(call, m);
    }
}

void clients_read(struct replica_clients *c, unsigned host, unsigned key, unsigned need)
{
    struct replica_rig *rig = c->rig;
    struct call *call = call_new(c, host, key, need);
    call->reads = true;
    call->read = (struct replica_read){.key = host_key(key), .need = need, .done = on_read};
    call->session = ++c->session.reads % 3 == 0;
    if (call->session) {
        call->after = c->session.shown;
        call->after.flags = SHOWN_FIRM;
        call->read.after = &call->after;
        call->saw = c->session.saw[key];
    }
    list_push_back(&c->calls[host], &call->link);
    world_trace(rig->world, host + 1, "read", {"key", key}, {"need", need});
    int st = replica_read(rig->hosts[host].core, &call->read);
    call->begun = true;
    if (st != 0)
        count(c, call, st);
}

void clients_peek(struct replica_clients *c, unsigned host, unsigned key)
{
    struct replica_rig *rig = c->rig;
    struct replica_host *h = &rig->hosts[host];
    struct key bytes = host_key(key);
    struct record record;
    const char *why;
    if (!replica_settled(h->core) || replica_get(h->core, &bytes, &record) != 0)
        return;
    const struct meaning *m = meaning_read(&rig->arena, &record, &why);
    hosts_floor(rig);
    if (m == NULL)
        world_fail(rig->world, "record", "a replica shows %s", why);
    else
        check_held(rig->check, key, m, host_row(h, key, true));
}

/* --- final checks and cancellation --- */

void clients_end(struct replica_clients *c)
{
    for (const struct call *call = c->refused; call != NULL; call = call->refused)
        check_refused(c->rig->check, call->key, (int64_t)call->value);
}

void clients_hang_up(struct replica_clients *c, unsigned host)
{
    struct list_node *first = list_first(&c->calls[host]);
    if (first == NULL)
        return;
    struct call *call = list_entry(first, struct call, link);
    list_remove(first);
    if (call->reads)
        replica_read_cancel(c->rig->hosts[host].core, &call->read);
    else
        replica_write_cancel(c->rig->hosts[host].core, &call->write);
    world_trace(c->rig->world, host + 1, "hang_up", {"key", call->key});
}

void clients_forget(struct replica_clients *c, unsigned host)
{
    list_init(&c->calls[host]);
}

#include "route/reshard/reroute.h"

#include "base/planted.h"
#include "machine/machine_item.h"
#include "route/lane/lane_txn.h"
#include "route/reshard/recall.h"
#include "route/route_private.h"

#define CROSSING_REPLY(name) "-CROSSPARTITION " name " takes keys of one partition and database\r\n"

bool reroute_renew(struct machine_opened *o, const struct machine_spaces *now)
{
    for (uint64_t left = o->dbs; left != 0; left &= left - 1) {
        unsigned db = (unsigned)__builtin_ctzll(left);
        if (o->spaces.keyspace[db] != now->keyspace[db])
            return false;
        o->spaces.incarnation[db] = now->incarnation[db];
        o->spaces.home[db] = now->home[db];
        o->spaces.layer[db] = now->layer[db];
    }
    return true;
}

void reroute_encode(struct buffer *out, const struct machine_opened *o)
{
    const struct machine_head head = {
        .op = o->op,
        .version = o->version,
        .value_bytes_max = o->value_bytes_max,
        .bulk_bytes_max = o->bulk_bytes_max,
        .dbs = o->dbs,
        .spaces = &o->spaces,
        .request = o->request,
        .conditions = o->conditions,
        .commands = o->commands,
        .lane = o->lane,
        .spread = o->spread,
        .first_try = o->first_try,
        .caller = o->caller,
    };
    machine_write_head(out, &head);
    buffer_append_slice(out, o->rest.left);
}

struct placement {
    unsigned keys;
    uint16_t partition; /* of the last key */
    bool apart;
};

static void place_key(void *ctx, const struct key *key)
{
    struct placement *p = ctx;
    p->apart |= p->keys++ > 0 && key->partition != p->partition;
    p->partition = key->partition;
}

/* Chooses the item's partition, or the keyspace's lane. */
static void place(const struct route *r, struct route_item *i, struct machine_opened *o)
{
    struct machine *m = r->reach->machine;
    struct placement p = {0};
    struct key any;
    unsigned db = (unsigned)__builtin_ctzll(o->dbs);
    if (o->spaces.home[db] != SLOT_NO_HOME && machine_key_in(m, NULL, o, db, slice_str(""), &any))
        place_key(&p, &any); /* for a script without keys */
    /* A malformed request is sent anyway, and gets its error from the leader. */
    bool sound = machine_each_need(m, NULL, o, place_key, &p);
    bool script = sound && o->commands > 0 && (m->last.item.command->flags & CMD_SCRIPT);
    o->spread = p.apart || p.keys == 0;
    o->lane |= o->spread;
    i->request.partition = o->spread ? lane_txn_place(r->reach, db) : p.partition;
    bool exec = o->op == MACHINE_EXEC && !PLANTED(exec_rerouted_early);
    i->barrier = (o->spread || script || exec) && !PLANTED(reroute_reorders);
}

static void break_watches(struct route *r, struct route_item *i, unsigned keys)
{
    i->request.result_at = r->results.len;
    for (unsigned n = 0; n < keys; n++) {
        buffer_append_u64(&r->results, 0);
        buffer_append_u64(&r->results, UINT64_MAX);
    }
    i->request.result_len = r->results.len - i->request.result_at;
    route_item_end(r, i, ROUTE_DONE);
}

/* Encodes the item for the new layout, or ends it. */
static void reroute_item(struct route *r, struct route_item *i)
{
    struct machine_opened o;
    CHECK(machine_bytes_open(i->request.command, &o)); /* this node encoded it */
    CHECK(__builtin_popcountll(o.dbs) == 1);
    if (!reroute_renew(&o, &r->reach->spaces)) {
        route_item_end(r, i, ROUTE_GONE);
        return;
    }
    int former = recall_place(r->reach, (unsigned)__builtin_ctzll(o.dbs), &o.request);
    if (i->unsure && i->request.write && former != i->request.partition) {
        route_item_end(r, i, ROUTE_UNCERTAIN);
        return;
    }
    place(r, i, &o);
    reroute_encode(&r->bytes, &o);
    if (o.spread && o.op == MACHINE_VERSIONS)
        break_watches(r, i, o.conditions);
    else if (o.spread && i->request.kind == SERVE_LOCAL)
        route_item_refuse(r, i, CROSSING_REPLY("at"));
    else if (o.spread && i->request.kind == SERVE_RECEIPT)
        route_item_refuse(r, i, CROSSING_REPLY("receipt"));
}

bool reroute_needed(const struct route *r)
{
    return r->rehomed;
}

struct route *reroute(struct route *old, const uint64_t *token)
{
    struct route *r = route_create(old->reach->front);
    r->queues = old->queues;
    r->hurry_us = old->due_us;
    r->reorder = true;
    buffer_append_slice(&r->results, buffer_slice(&old->results));
    for (unsigned n = 0; n < route_item_count(old); n++) {
        const struct route_item *was = route_item_of(old, n);
        struct route_item i = {.request = was->request,
                               .at = r->bytes.len,
                               .waited = was->waited,
                               .lacked = was->lacked,
                               .unsure = was->unsure,
                               .awaited = was->awaited};
        i.request.leader = 0;
        if (was->request.outcome == ROUTE_REHOMED) {
            i.follows = i.depends = was->depends;
            reroute_item(r, &i);
        } else {
            i.state = ITEM_ENDED;
            buffer_append_slice(&r->bytes, was->request.command);
        }
        if (i.request.kind == SERVE_LOCAL && token != NULL)
            i.request.index = token[i.request.partition];
        i.ended_before = i.state == ITEM_ENDED;
        buffer_append(&r->items, &i, sizeof(i));
        route_added(r);
    }
    route_free(old);
    return r;
}

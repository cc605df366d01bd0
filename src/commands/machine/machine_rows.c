/* How a command's handler reads and writes the rows of a group: machine_place_ops, which call.c
 * calls. */
#include "base/planted.h"
#include "call/call_collection.h"
#include "call/history_notes.h"
#include "machine/machine_private.h"

/* A read shows a field as expired only once the log's time has passed it, so that no later leader
 * revives it. Fields may expire every millisecond, so a read that has waited for the log is judged
 * by the log's time, and does not chase the clock. Returns false if the read must wait. */
static bool judge_fields(struct call *c, uint64_t due_ms)
{
    const struct call_place *p = c->place;
    if (due_ms > c->now_ms || p->local || PLANTED(field_read_by_clock))
        return true;
    const struct engine_partition *log =
        engine_partition(c->shard->engine, (uint16_t)group_id(p->group));
    uint64_t log_ms = hlc_wall_ms(log->stamp);
    if (log_ms < c->now_ms && (p->asked_ms == 0 || log_ms < p->asked_ms))
        return false;
    c->now_ms = log_ms;
    return true;
}

static int place_read(struct call *c, const struct key *key, struct record *ret_record)
{
    struct call_place *p = c->place;
    if (unlikely(p->odd))
        return ST_COLD;
    if (p->apply != NULL)
        return c->looks ? group_get(p->apply, key, ret_record)
                        : group_get_read(p->apply, key, ret_record);
    int st = c->looks ? group_look(p->group, key, ret_record)
                      : group_look_read(p->group, key, ret_record);
    if (st == 0 && unlikely(ret_record->flags & RECORD_EXPIRES) &&
        ret_record->expire_ms <= group_now_ms(p->group))
        st = ST_AGAIN; /* expired by the clock, but not yet by the time in the group's log */
    if (st == 0 && unlikely(record_fields_due_ms(ret_record) != 0) &&
        !judge_fields(c, record_fields_due_ms(ret_record)))
        st = ST_AGAIN;
    if (unlikely(st == ST_AGAIN) && p->local)
        return ST_NOTFOUND;
    if (unlikely(st == ST_AGAIN)) {
        p->late = true;
        return ST_COLD;
    }
    return st;
}

static int place_read_node(struct call *c, const struct key *key, struct record *ret_record)
{
    CHECK(c->place->apply == NULL); /* replicas run no handler on a collection */
    return call_node_look(c->shard->engine, key, &c->place->tier_reads, ret_record);
}

static void place_put(struct call *c, const struct key *key, const struct record *record)
{
    CHECK(c->place->apply != NULL);
    if (unlikely(c->place->history != NULL))
        history_note(c->shard, c->place->apply, c->place->history, key);
    if (unlikely(!record_live(record, c->now_ms)))
        group_delete(c->place->apply, key);
    else
        group_write(c->place->apply, key, record);
}

static void place_edit(struct call *c, const struct key *key, const struct record *base,
                       const struct edit *edit)
{
    CHECK(c->place->apply != NULL);
    if (unlikely(c->place->history != NULL))
        history_note(c->shard, c->place->apply, c->place->history, key);
    group_edit(c->place->apply, key, base, edit);
}

static void place_delete(struct call *c, const struct key *key)
{
    CHECK(c->place->apply != NULL);
    if (unlikely(c->place->history != NULL))
        history_note(c->shard, c->place->apply, c->place->history, key);
    group_delete(c->place->apply, key);
}

static struct key place_key(struct call *c, unsigned db, struct slice bytes)
{
    struct call_place *p = c->place;
    const struct node *node = c->node;
    struct key key = machine_key_make(node, p->spaces, db, bytes);
    p->odd |= !machine_key_place(node, p->group, p->spaces, db, &key);
    p->odd |= p->spaces->keyspace[db] == 0;
    return key;
}

const struct call_place_ops machine_place_ops = {
    .read = place_read,
    .read_node = place_read_node,
    .put = place_put,
    .delete = place_delete,
    .edit = place_edit,
    .key = place_key,
};

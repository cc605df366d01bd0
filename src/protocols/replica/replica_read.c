/* The coordinator of reads at more than one replica.
 *
 * It sends other owners the version of its record, and asks for their records. When `need` replicas
 * have answered, including itself, it merges the records. If fewer than `need` have the result, it
 * is sent to them first (read repair). So a later read never returns anything older.
 *
 * At first it asks only as many owners as it needs, and one that is known to be slow last. Writes
 * and catch-up reach such an owner like any other, so it stays current without reads.
 *
 * A replica in doubt reports that, and does not count. If the coordinator itself was in doubt, it
 * reads its record again when the doubt ends.
 *
 * A read may name the dots that its client has seen at another replica (replica/shown.h). Then all
 * owners are asked. One answer from a replica with all these dots is enough. Otherwise a majority
 * is enough, once the other reachable owners have answered or a tenth of the timeout has passed. */
#include <stdlib.h>

#include "base/hash.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "replica/replica_private.h"
#include "replica/siblings.h"

#define LOOKS_MAX     65536u
#define CHAINS        64u
#define LATE_US       20000 /* after this time all owners are asked, not only `need` */
#define PATIENCE_PART 10    /* slow owners are awaited for the timeout divided by this */

uint64_t look_versions(const struct record *record)
{
    if (record->versions.len == 0 || PLANTED(quorum_parts_hidden))
        return 0;
    return hash_bytes(0, record->versions.data, record->versions.len);
}

void looks_init(struct replica *r)
{
    list_init(&r->looks);
    list_init(&r->looked);
}

/* Registers the read under a new request id. */
static void look_name(struct replica_look *l)
{
    struct replica *r = l->r;
    l->id = LOOK_ID_FIRST | ++r->last_id;
    l->next_id = r->looks_by_id[l->id % CHAINS];
    r->looks_by_id[l->id % CHAINS] = l;
}

static void look_unname(struct replica_look *l)
{
    struct replica_look **at = &l->r->looks_by_id[l->id % CHAINS];
    while (*at != l)
        at = &(*at)->next_id;
    *at = l->next_id;
}

static void look_free(struct replica_look *l)
{
    struct replica *r = l->r;
    look_unname(l);
    if (l->fetching)
        r->ops->fetch_cancel(r->ctx, &l->fetch);
    list_remove(&l->link);
    list_remove(&l->stage);
    r->looks_count--;
    buffer_free(&l->key_bytes);
    buffer_free(&l->best);
    free(l);
}

void looks_free(struct replica *r)
{
    for (struct list_node *node; (node = list_first(&r->looks)) != NULL;) {
        struct replica_look *l = list_entry(node, struct replica_look, link);
        if (l->read != NULL)
            l->read->look = NULL;
        look_free(l);
    }
    free(r->looks_by_id);
}

static struct replica_look *look_find(const struct replica *r, uint64_t id)
{
    struct replica_look *l = r->looks_count > 0 ? r->looks_by_id[id % CHAINS] : NULL;
    while (l != NULL && l->id != id)
        l = l->next_id;
    return l;
}

static void look_end(struct replica_look *l, int st)
{
    l->st = st;
    l->ended = true;
    l->put = st == 0 && !PLANTED(quorum_unsynced_shown) ? l->r->puts : 0;
    list_push_back(&l->r->looked, &l->stage);
}

/* Makes a copy of `record` the newest one seen. Its slices must not point into l->best. */
static void best_set(struct replica_look *l, const struct record *record)
{
    buffer_clear(&l->best);
    record_op_encode(&l->best, &(struct record_op){.key = l->key, .record = *record});
    struct slice ops = buffer_slice(&l->best);
    struct record_op op;
    record_op_decode(&ops, &op);
    l->record = op.record;
}

static const struct record *best_of(const struct replica_look *l)
{
    return l->best.len > 0 ? &l->record : NULL;
}

/* Returns this replica's bit if its own record counts as an answer, else 0. */
static uint32_t look_self(const struct replica_look *l)
{
    return (uint32_t)(l->need <= 1 || l->heard || (l->sure && replica_answers(l->r))) << l->r->self;
}

static bool is_slow(const struct replica *r, unsigned owner)
{
    return r->ops->slow != NULL && r->ops->slow(r->ctx, r->owner[owner].id);
}

static void look_ask(struct replica_look *l)
{
    struct replica *r = l->r;
    const struct record *best = best_of(l);
    struct raft_message m = {.code = MESSAGE_Q_READ};
    m.q_read.id = l->id;
    m.q_read.heard = l->heard;
    m.q_read.keyspace = l->key.keyspace;
    m.q_read.key = l->key.bytes;
    buffer_clear(&r->out);
    if (l->names)
        shown_encode(&r->out, &l->after);
    m.q_read.after = buffer_slice(&r->out);
    if (best != NULL) {
        m.q_read.stamp = best->stamp;
        m.q_read.actor = best->actor;
        m.q_read.counter = best->counter;
        m.q_read.versions = look_versions(best);
    }
    uint32_t asked = look_self(l);
    /* Two rounds: the first leaves out slow owners. */
    for (unsigned n = 1; n < 2 * r->slots && (l->all || !replica_enough(r, asked, l->need)); n++) {
        unsigned i = (r->self + n) % r->slots;
        bool counts = i != r->self && ((r->counts[0] | r->counts[1]) & ~asked) >> i & 1;
        if (!counts || replica_counts(r, i, l->of[i].life))
            continue;
        if (!l->all && (!replica_there(r, i) || (n < r->slots && is_slow(r, i))))
            continue;
        replica_send(r, i, &m);
        asked |= 1u << i;
    }
}

/* Whether all reachable owners have answered. */
static bool all_answered(const struct replica_look *l)
{
    const struct replica *r = l->r;
    for (unsigned i = 0; i < r->slots; i++)
        if (((r->counts[0] | r->counts[1]) >> i & 1) != 0 && i != r->self && !l->of[i].doubtful &&
            !replica_counts(r, i, l->of[i].life) && replica_there(r, i))
            return false;
    return true;
}

/* Whether the wait for slow owners is over, so that they count as unreachable. With SHOWN_MORE no
 * owner can confirm that it has everything, so the wait is short. */
static bool look_waited(const struct replica_look *l, bool majority)
{
    const struct replica *r = l->r;
    bool hasty = majority && ((l->after.flags & SHOWN_MORE) != 0 || PLANTED(shown_majority_hasty));
    return r->ops->now_us(r->ctx) >=
           l->begun_us + (hasty ? LATE_US : r->timeout_us / PATIENCE_PART);
}

/* Whether the answers include the writes in `after`, as far as these can be found. */
static bool look_has(const struct replica_look *l, uint32_t answers)
{
    const struct replica *r = l->r;
    if (!l->names)
        return true;
    for (unsigned i = 0; i < r->slots; i++)
        if (l->of[i].has && replica_counts(r, i, l->of[i].life))
            return true;
    if (!replica_answers(r))
        answers &= ~(1u << r->self);
    bool majority = replica_enough(r, answers, REPLICA_MAJORITY);
    return (majority || !shown_required(&l->after)) &&
           (all_answered(l) || look_waited(l, majority));
}

/* Whether fewer than `need` replicas can answer, now or soon. */
static bool too_few(const struct replica_look *l, unsigned need)
{
    const struct replica *r = l->r;
    uint32_t there = 0, may = (uint32_t)replica_answers(r) << r->self;
    for (unsigned i = 0; i < r->slots; i++) {
        bool is = r->owner[i].id != 0 && replica_there(r, i);
        there |= (uint32_t)is << i;
        may |= (uint32_t)(is && i != r->self && !l->of[i].doubtful) << i;
    }
    return !replica_enough(r, may, need) && !doubt_ends(r, there, may, need, l->begun_us);
}

static void look_counts(const struct replica_look *l, uint32_t *ret_answers, uint32_t *ret_same);

/* Whether the writes in `after` can't be found: no majority can answer, or none did in time. */
static bool look_lacks(const struct replica_look *l)
{
    uint32_t answers, same;
    if (!l->names || !shown_required(&l->after))
        return false;
    if (all_answered(l) && too_few(l, REPLICA_MAJORITY))
        return true;
    look_counts(l, &answers, &same);
    return !l->fetching && look_waited(l, false) && replica_enough(l->r, answers, l->need) &&
           !look_has(l, answers);
}

/* Ends the read and returns true if too few replicas can answer. */
static bool look_hopeless(struct replica_look *l)
{
    if (l->heard || l->repairs)
        return false;
    if (l->need > 1 && too_few(l, l->need))
        look_end(l, ST_DENIED);
    else if (look_lacks(l))
        look_end(l, ST_NOTFOUND);
    return l->ended;
}

static void look_begin(struct replica_look *l);
static void look_count(struct replica_look *l);

static void on_fetched(struct replica_fetch *fetch, int st)
{
    struct replica_look *l = container_of(fetch, struct replica_look, fetch);
    struct replica *r = l->r;
    l->fetching = false;
    if (l->ended)
        return; /* the read has timed out, and only its callback is pending */
    if (st != 0)
        look_end(l, st);
    else
        look_begin(l);
    replica_deliver(r);
}

static void look_begin(struct replica_look *l)
{
    struct replica *r = l->r;
    struct record held;
    if (l->need == 0) {
        look_end(l, 0);
        return;
    }
    l->sure = replica_answers(r);
    l->purge = r->purge;
    if (l->heard)
        replica_told_space(r, l->key.keyspace);
    int st = l->heard ? ST_NOTFOUND : r->ops->get(r->ctx, &l->key, REPLICA_READS, &held);
    if (st == ST_COLD) {
        l->fetching = true;
        l->fetch.done = on_fetched;
        r->ops->fetch(r->ctx, &l->key, &l->fetch);
        return;
    }
    buffer_clear(&r->scratch);
    if (st == 0 && version_settle(&held, r->purge, &r->scratch))
        best_set(l, &held);
    if (st != 0 && st != ST_NOTFOUND)
        look_end(l, st);
    else if (replica_enough(r, look_self(l), l->need) && !l->names)
        look_end(l, 0); /* the callback waits until the record is durable */
    else
        look_ask(l);
    if (l->names && !l->ended && !look_hopeless(l))
        look_count(l); /* there may be no other reachable owner to wait for */
}

int replica_read(struct replica *r, struct replica_read *read)
{
    if (r->silent || r->looks_count >= LOOKS_MAX || replica_is_behind(r))
        return ST_AGAIN;
    if (r->looks_by_id == NULL)
        r->looks_by_id = mem_zalloc(CHAINS * sizeof(struct replica_look *));
    struct replica_look *l = mem_zalloc(sizeof(*l));
    l->r = r;
    l->read = read;
    l->need = read->need;
    l->key = read->key;
    buffer_append_slice(&l->key_bytes, read->key.bytes);
    l->key.bytes = buffer_slice(&l->key_bytes);
    l->begun_us = l->looked_us = l->sent_us = r->ops->now_us(r->ctx);
    look_name(l);
    l->heard = read->heard;
    l->names = read->after != NULL && !PLANTED(quorum_after_ignored);
    l->all = l->heard || l->names;
    if (l->names)
        l->after = *read->after;
    list_push_back(&r->looks, &l->link);
    list_node_init(&l->stage);
    r->looks_count++;
    read->look = l;
    look_begin(l);
    return 0;
}

void replica_read_cancel(struct replica *r, struct replica_read *read)
{
    if (read->look != NULL)
        read->look->read = NULL;
    read->look = NULL;
}

/* --- answers --- */

/* Returns two bit sets: the owners whose answers still count, and those of them that have
 * `best`. */
static void look_counts(const struct replica_look *l, uint32_t *ret_answers, uint32_t *ret_same)
{
    const struct replica *r = l->r;
    uint32_t answers = look_self(l), same = answers;
    for (unsigned i = 0; i < r->slots; i++) {
        bool good = replica_counts(r, i, l->of[i].life);
        answers |= (uint32_t)good << i;
        same |= (uint32_t)(good && l->of[i].same) << i;
    }
    *ret_answers = answers;
    *ret_same = same;
}

static void repair_send(struct replica_look *l)
{
    struct replica *r = l->r;
    struct raft_message m = {.code = MESSAGE_Q_WRITE};
    m.q_write.id = l->id;
    m.q_write.op = buffer_slice(&l->best);
    m.q_write.seen = lost_say(r, true);
    for (unsigned i = 0; i < r->slots; i++)
        if ((!l->of[i].same || !replica_counts(r, i, l->of[i].life)) &&
            (l->all || l->of[i].life != 0))
            replica_send(r, i, &m);
}

/* Whether the floor has risen during a read of siblings. One answer may then hold a sibling that
 * was replaced meanwhile, and a later answer no trace of that. Merging them would bring the sibling
 * back. */
static bool spans_floor(const struct replica_look *l)
{
    return l->purge != l->r->purge && l->best.len > 0 && siblings_record(&l->record) &&
           !PLANTED(siblings_look_spans_floor);
}

/* Restarts the read and returns true if it spans a floor change, or if this replica's doubt has
 * ended meanwhile. After catching up, the replica may hold a newer record. */
static bool look_again(struct replica_look *l)
{
    bool caught_up = !l->sure && replica_answers(l->r);
    if (l->repairs || l->heard || !(caught_up || spans_floor(l)))
        return false;
    look_unname(l);
    look_name(l); /* answers under the old id may still arrive */
    memset(l->of, 0, sizeof(l->of));
    buffer_clear(&l->best);
    l->changed = false;
    look_begin(l);
    return true;
}

static void look_count(struct replica_look *l)
{
    struct replica *r = l->r;
    uint32_t answers, same;
    if (l->ended || look_again(l))
        return;
    if (l->heard && !all_answered(l))
        return;
    look_counts(l, &answers, &same);
    if (!l->repairs && (!replica_enough(r, answers, l->need) || !look_has(l, answers)))
        return;
    if (!l->repairs && l->best.len > 0) {
        /* Store the result locally before this replica counts as having it. */
        enum taken taken = replica_take(r, &l->key, &l->record);
        if (taken == TAKEN_COLD)
            take_late(r, buffer_slice(&l->best));
        if (taken == TAKEN_GONE)
            look_end(l, ST_CLOSED);
        if (taken == TAKEN_COLD || taken == TAKEN_REFUSED || taken == TAKEN_GONE)
            return; /* tried again with the next answer */
        l->sure = true;
    }
    if (replica_enough(r, same, l->need) || PLANTED(quorum_repair_after_reply)) {
        look_end(l, 0);
        return;
    }
    if (!l->repairs) {
        l->repairs = true;
        r->figures.repairs++;
        l->sent_us = r->ops->now_us(r->ctx);
        repair_send(l);
    }
}

/* Merges an owner's record into `best`. Returns false if it is invalid, or the result is too
 * large. */
static bool best_merge(struct replica_look *l, unsigned from, struct slice bytes)
{
    struct replica *r = l->r;
    struct record_op op;
    struct record merged;
    if (!replica_op(r, &bytes, &op) || !slice_equal(op.key.bytes, l->key.bytes) ||
        op.key.keyspace != l->key.keyspace)
        return false;
    enum version_merged how = version_merge(best_of(l), &op.record, r->purge, &r->scratch, &merged);
    if (how == VERSION_TOO_LARGE)
        return false;
    if (how != VERSION_OTHER && how != VERSION_MIXED) {
        l->of[from].same = how == VERSION_NONE;
        return true;
    }
    buffer_clear(&r->out);
    record_op_encode(&r->out, &(struct record_op){.key = l->key, .record = merged});
    struct slice ops = buffer_slice(&r->out);
    record_op_decode(&ops, &op);
    best_set(l, &op.record);
    l->changed = true;
    for (unsigned i = 0; i < r->slots; i++)
        l->of[i].same = false;
    l->of[from].same = how == VERSION_OTHER;
    return true;
}

void looks_value(struct replica *r, unsigned from, uint32_t life, const struct raft_message *m)
{
    struct replica_look *l = look_find(r, m->q_value.id);
    if (l == NULL || l->ended || l->repairs || l->fetching ||
        replica_counts(r, from, l->of[from].life))
        return;
    l->of[from].doubtful = m->q_value.state == Q_VALUE_DOUBT;
    if (l->of[from].doubtful) {
        if (!look_hopeless(l) && !l->all) {
            l->all = true;
            look_ask(l);
        }
        return;
    }
    lost_heard(r, from, m->q_value.seen);
    if (m->q_value.state == Q_VALUE_OTHER) {
        if (!best_merge(l, from, m->q_value.op))
            return;
    } else if (m->q_value.state == Q_VALUE_SAME) {
        l->of[from].same = !l->changed; /* the owner has the version that the request named */
    } else {
        l->of[from].same = l->best.len == 0;
    }
    l->of[from].life = life;
    l->of[from].has = m->q_value.has != 0;
    look_count(l);
}

void looks_wrote(struct replica *r, unsigned from, uint32_t life, const struct raft_message *m)
{
    struct replica_look *l = look_find(r, m->q_wrote.id);
    if (l == NULL || l->ended || !l->repairs)
        return;
    l->of[from].life = life;
    l->of[from].same = true; /* the owner has `best`, or something newer */
    look_count(l);
}

/* --- completion and timers --- */

void looks_ended(struct replica *r)
{
    while (!list_empty(&r->looked)) {
        struct replica_look *l = list_entry(list_first(&r->looked), struct replica_look, stage);
        struct replica_read *read = l->read;
        if (l->put > r->durable)
            return;
        list_remove(&l->stage);
        if (read != NULL) {
            read->look = NULL;
            read->done(read, l->st, l->st == 0 ? best_of(l) : NULL);
        }
        look_free(l);
    }
}

/* Resends all reads after a membership change. Earlier answers no longer count. */
void looks_members(struct replica *r)
{
    list_foreach (node, &r->looks) {
        struct replica_look *l = list_entry(node, struct replica_look, link);
        memset(l->of, 0, sizeof(l->of));
        l->all = true;
        if (l->ended || l->fetching)
            continue;
        l->sent_us = r->ops->now_us(r->ctx);
        if (l->repairs)
            repair_send(l);
        else
            look_ask(l);
    }
}

void looks_tick(struct replica *r, uint64_t now_us)
{
    for (unsigned count = r->looks_count; count > 0; count--) {
        struct replica_look *l = list_entry(list_first(&r->looks), struct replica_look, link);
        if (now_us < l->looked_us + LATE_US)
            return;
        l->looked_us = now_us;
        list_remove(&l->link);
        list_push_back(&r->looks, &l->link);
        if (!l->repairs && !l->fetching)
            look_count(l); /* the row here may have come from disk since the last answer */
        if (l->ended || look_hopeless(l))
            continue;
        if (l->heard)
            l->sent_us = 0; /* resend at once: owners learn of a keyspace within milliseconds */
        if (replica_space(r, &l->key) == REPLICA_SPACE_GONE) {
            look_end(l, ST_CLOSED);
        } else if (now_us >= l->begun_us + r->timeout_us) {
            look_end(l, ST_TIMEOUT);
        } else if (!l->fetching &&
                   (!l->all || now_us >= l->sent_us + replica_resend_us(r, now_us))) {
            l->all |= !PLANTED(level_waits_for_dead);
            l->sent_us = now_us;
            if (l->repairs)
                repair_send(l);
            else
                look_ask(l);
        }
    }
}

uint64_t looks_due_us(const struct replica *r)
{
    const struct list_node *first = list_first(&r->looks);
    return first == NULL ? UINT64_MAX
                         : list_entry(first, struct replica_look, link)->looked_us + LATE_US;
}

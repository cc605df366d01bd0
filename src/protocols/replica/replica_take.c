/* Handles the write and read requests of other owners.
 *
 * An answer is sent once the puts before it are durable. If a row has to be read from disk first,
 * the message waits for it, and is then handled again from the start. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "replica/lost.h"
#include "replica/replica_private.h"
#include "replica/siblings.h"

/* --- answers --- */

/* Returns true if the queue is full. The new answer is then dropped, as if lost in transit. */
static bool answers_full(struct replica *r)
{
    bool full =
        r->shorts_count >= REPLICA_ANSWERS_MAX || r->answer_bytes >= REPLICA_ANSWER_BYTES_MAX;
    r->dropped += full;
    return full;
}

static void answer_short(struct replica *r, unsigned to, uint16_t code, uint64_t id)
{
    if (answers_full(r))
        return;
    if (r->shorts_count == r->shorts_cap) {
        r->shorts_cap = r->shorts_cap > 0 ? 2 * r->shorts_cap : 16;
        r->shorts = mem_realloc(r->shorts, r->shorts_cap * sizeof(*r->shorts));
    }
    r->shorts[r->shorts_count++] =
        (struct replica_short){.put = r->puts, .id = id, .code = code, .to = (uint8_t)to};
}

/* Queues an answer. `held` is the record to send with it, or NULL. */
static void answer_add(struct replica *r, unsigned to, const struct raft_message *m,
                       const struct key *key, const struct record *held)
{
    if (answers_full(r))
        return;
    struct replica_answer *a = mem_zalloc(sizeof(*a));
    a->put = r->puts;
    a->to = to;
    a->message = *m;
    if (held != NULL) {
        record_op_encode(&a->op, &(struct record_op){.key = *key, .record = *held});
        dots_encode(&a->seen, &r->seen);
    }
    r->answer_bytes += sizeof(*a) + a->op.len + a->seen.len;
    list_push_back(&r->answers, &a->link);
}

void take_tell(struct replica *r, const struct key *key, const struct record *record)
{
    struct raft_message m = {.code = MESSAGE_Q_WRITE};
    m.q_write.id = ++r->last_id; /* no request has this id, so the answers are ignored */
    for (unsigned i = 0; i < r->slots; i++)
        if (r->owner[i].id != 0 && i != r->self)
            answer_add(r, i, &m, key, record);
}

static void answer_free(struct replica *r, struct replica_answer *a)
{
    r->answer_bytes -= sizeof(*a) + a->op.len + a->seen.len;
    list_remove(&a->link);
    buffer_free(&a->op);
    buffer_free(&a->seen);
    free(a);
}

static void short_send(struct replica *r, const struct replica_short *s)
{
    struct raft_message m = {.code = s->code};
    if (s->code == MESSAGE_Q_WROTE)
        m.q_wrote.id = s->id;
    else
        m.q_value.id = s->id;
    replica_send(r, s->to, &m);
}

static void answer_send(struct replica *r, struct replica_answer *a)
{
    struct raft_message *m = &a->message;
    struct slice op = buffer_slice(&a->op), seen = buffer_slice(&a->seen);
    if (m->code == MESSAGE_Q_WROTE) {
        m->q_wrote.op = op;
        m->q_wrote.seen = seen;
    } else if (m->code == MESSAGE_Q_VALUE) {
        m->q_value.op = op;
        m->q_value.seen = seen;
    } else {
        m->q_write.op = op;
        m->q_write.seen = seen;
    }
    replica_send(r, a->to, m);
}

void answers_durable(struct replica *r)
{
    uint64_t durable = PLANTED(quorum_unsynced_shown) ? r->written : r->durable;
    unsigned sent = 0;
    while (sent < r->shorts_count && r->shorts[sent].put <= durable)
        short_send(r, &r->shorts[sent++]);
    if (sent > 0) {
        r->shorts_count -= sent;
        memmove(r->shorts, r->shorts + sent, r->shorts_count * sizeof(*r->shorts));
    }
    while (!list_empty(&r->answers)) {
        struct replica_answer *a = list_entry(list_first(&r->answers), struct replica_answer, link);
        if (a->put > durable)
            return;
        answer_send(r, a);
        answer_free(r, a);
    }
}

/* --- messages that wait for a row --- */

struct late {
    struct list_node link;
    struct replica *r;
    struct replica_fetch fetch;
    struct key key;
    unsigned from;
    struct raft_message message; /* code 0: merge the record in q_write.op, and send no answer */
    struct buffer bytes;         /* a copy of the message's key or operation */
};

static void late_free(struct late *late)
{
    late->r->late_count--;
    list_remove(&late->link);
    buffer_free(&late->bytes);
    free(late);
}

static void on_fetched(struct replica_fetch *fetch, int st)
{
    struct late *late = container_of(fetch, struct late, fetch);
    struct replica *r = late->r;
    struct slice ops = buffer_slice(&late->bytes);
    struct record_op op;
    buffer_clear(&r->scratch);
    if (st == 0 && late->message.code == MESSAGE_Q_WRITE)
        take_write(r, late->from, &late->message);
    else if (st == 0 && late->message.code == MESSAGE_Q_READ)
        take_read(r, late->from, &late->message);
    else if (st == 0 && replica_op(r, &ops, &op))
        replica_take(r, &op.key, &op.record); /* cold again: dropped, as if lost */
    late_free(late);
    replica_deliver(r);
}

/* Copies the message and fetches its row. If too many wait, drops it as if lost in transit. */
static void late_add(struct replica *r, unsigned from, const struct raft_message *m,
                     const struct key *key)
{
    if (r->late_count >= REPLICA_LATE_MAX) {
        r->dropped++;
        return;
    }
    struct late *late = mem_zalloc(sizeof(*late));
    late->r = r;
    late->from = from;
    late->message = *m;
    late->key = *key;
    struct slice *bytes =
        m->code == MESSAGE_Q_READ ? &late->message.q_read.key : &late->message.q_write.op;
    buffer_append_slice(&late->bytes, *bytes);
    if (m->code == MESSAGE_Q_READ)
        late->message.q_read.after.len = 0; /* not copied: answer as for a read without `after` */
    else
        late->message.q_write.seen.len = 0; /* already processed */
    *bytes = buffer_slice(&late->bytes);
    if (m->code == MESSAGE_Q_READ) {
        late->key.bytes = *bytes;
    } else {
        struct slice ops = *bytes;
        struct record_op op;
        if (replica_op(r, &ops, &op)) {
            late->key.bytes = op.key.bytes;
            flushed_follow(r, &late->key, &op.record);
        }
    }
    late->fetch.done = on_fetched;
    list_push_back(&r->late, &late->link);
    r->late_count++;
    r->ops->fetch(r->ctx, &late->key, &late->fetch);
}

void take_late(struct replica *r, struct slice bytes)
{
    struct raft_message m = {.q_write.op = bytes};
    struct slice ops = bytes;
    struct record_op op;
    if (replica_op(r, &ops, &op))
        late_add(r, r->self, &m, &op.key);
}

void take_forget(struct replica *r, unsigned member)
{
    list_foreach (node, &r->late) {
        struct late *late = list_entry(node, struct late, link);
        late->from = late->from == member ? r->self : late->from;
    }
    list_foreach (node, &r->answers) {
        struct replica_answer *a = list_entry(node, struct replica_answer, link);
        a->to = a->to == member ? r->self : a->to;
    }
    for (unsigned i = 0; i < r->shorts_count; i++)
        r->shorts[i].to = r->shorts[i].to == member ? (uint8_t)r->self : r->shorts[i].to;
}

void take_free(struct replica *r)
{
    for (struct list_node *node; (node = list_first(&r->late)) != NULL;) {
        struct late *late = list_entry(node, struct late, link);
        r->ops->fetch_cancel(r->ctx, &late->fetch);
        late_free(late);
    }
    for (struct list_node *node; (node = list_first(&r->answers)) != NULL;)
        answer_free(r, list_entry(node, struct replica_answer, link));
    free(r->shorts);
}

/* Requests from an older epoch are not answered, because the quorum sets have changed. */
static bool is_old(const struct replica *r, const struct raft_message *m)
{
    return m->term < r->epoch && !PLANTED(quorum_fence_open);
}

/* --- records --- */

bool replica_op(const struct replica *r, struct slice *ops, struct record_op *ret_op)
{
    if (record_op_decode(ops, ret_op) != 0 || ret_op->key.partition != r->place)
        return false;
    bool lost =
        ret_op->key.keyspace == ROW_KEYSPACE_LOST && ret_op->key.bytes.len == LOST_KEY_BYTES;
    return (lost || ret_op->key.keyspace < ROW_KEYSPACE_OWN_FIRST) &&
           !record_typed(&ret_op->record) && /* collections need a strong keyspace */
           ret_op->record.value.len <= VALUE_BYTES_MAX && version_check(&ret_op->record) == 0;
}

/* Marks the record as seen without a put. Log replay won't find its dots, so the state must be
 * saved. */
static void saw_only(struct replica *r, const struct key *key, const struct record *record)
{
    r->unkept = true;
    replica_saw(r, key, record);
}

/* Handles a record whose keyspace is gone. It is never acknowledged: its coordinator must learn
 * that the keyspace is gone. */
static enum taken take_gone(struct replica *r, const struct key *key, const struct record *record)
{
    struct key now = *key;
    if (!flushed_follow(r, &now, record)) {
        saw_only(r, key, record);
        return TAKEN_GONE;
    }
    if (version_known(record, &r->seen))
        return TAKEN_GONE;
    scrub_end(r); /* the sender still has the record in the old incarnation */
    enum taken taken = take_merge(r, &now, record);
    return taken == TAKEN_COLD || taken == TAKEN_REFUSED ? taken : TAKEN_GONE;
}

enum taken replica_take(struct replica *r, const struct key *key, const struct record *record)
{
    if (r->ops->merge(r->ctx, record->stamp) != 0 && !PLANTED(quorum_merge_refused_ignored))
        return TAKEN_REFUSED;
    enum replica_space space = replica_space(r, key);
    if (space == REPLICA_SPACE_GONE)
        return take_gone(r, key, record);
    if (space == REPLICA_SPACE_NEW && key->keyspace < ROW_KEYSPACE_OWN_FIRST)
        replica_told_space(r, key->keyspace);
    if (version_known(record, &r->seen) && !PLANTED(quorum_known_taken))
        return TAKEN_KNOWN;
    return take_merge(r, key, record);
}

enum taken take_merge(struct replica *r, const struct key *key, const struct record *record)
{
    struct record held, best;
    int st = r->ops->get(r->ctx, key, REPLICA_PEEKS, &held);
    if (st == ST_COLD) {
        bool plain = version_plain(record) || PLANTED(quorum_parts_unread);
        bool later = !PLANTED(quorum_frozen_forgotten) && r->ops->later(r->ctx, key, record->stamp);
        if (plain && !later && !lost_unread(r, record)) {
            replica_put(r, key, record); /* whatever is on disk is older */
            return TAKEN_NEWER;
        }
        st = r->ops->get(r->ctx, key, REPLICA_LOOKS, &held);
    }
    if (st != 0 && st != ST_NOTFOUND)
        return st == ST_COLD ? TAKEN_COLD : TAKEN_REFUSED;
    enum version_merged merged =
        version_merge(st == 0 ? &held : NULL, record, r->purge, &r->scratch, &best);
    if (merged == VERSION_TOO_LARGE)
        return TAKEN_REFUSED;
    if (merged == VERSION_FIRST && !version_known(&held, &r->seen))
        r->follows = false; /* the dot of `held` was dropped, and may return without a put */
    if (st == 0 && merged != VERSION_NONE)
        lost_look(r, key, &held, record);
    if (merged == VERSION_OTHER || merged == VERSION_MIXED) {
        replica_put(r, key, &best);
        if (!version_known(record, &r->seen)) /* a DEL that it was based on is below the floor */
            saw_only(r, key, record);
        return TAKEN_NEWER;
    }
    saw_only(r, key, record);
    r->figures.conflicts += st == 0 && held.actor != record->actor;
    return TAKEN_BEATEN;
}

/* Returns the record's base after applying the current floor. */
static struct version_base settled_base(struct replica *r, const struct record *record)
{
    struct record left = *record;
    return version_base(version_settle(&left, r->purge, &r->scratch) ? &left : record);
}

/* A replica may have lost writes, or still have to move some (replica_flushed.c). It then answers
 * as if it held a record with the highest stamp that these can have. It does so even if its local
 * record is newer than the write, as a missing one may be newer still. It does not answer a record
 * with parts, which are valid only on the right base. Siblings depend on no base. */
static void answer_write(struct replica *r, unsigned from, const struct message_q_write *write,
                         const struct key *key, const struct record *theirs,
                         const struct record *held)
{
    struct raft_message m = {.code = MESSAGE_Q_WROTE};
    bool sure = replica_answers(r) || PLANTED(quorum_reservation_ignored);
    bool has_parts = !version_plain(theirs) && !siblings_record(theirs);
    if (!sure && (write->builds || has_parts || PLANTED(quorum_doubt_refuses)))
        return;
    m.q_wrote.id = write->id;
    m.q_wrote.beaten = 1;
    bool later = theirs->stamp > r->lost_to && theirs->stamp > r->flushed.most;
    m.q_wrote.stamp = sure || later ? 0 : doubt_lost_to(r);
    if (m.q_wrote.stamp == UINT64_MAX)
        return; /* the coordinator resends the write */
    if (held != NULL) {
        struct version_base mine = settled_base(r, held), other = settled_base(r, theirs);
        if (version_compare(&mine, &other) <= 0)
            held = NULL;
    }
    if (held != NULL || theirs->stamp <= m.q_wrote.stamp)
        answer_add(r, from, &m, key, held);
    else
        answer_short(r, from, MESSAGE_Q_WROTE, write->id);
}

void take_write(struct replica *r, unsigned from, const struct raft_message *m)
{
    struct slice ops = m->q_write.op;
    struct record_op op;
    struct record held;
    if (!replica_op(r, &ops, &op)) {
        r->dropped++;
        return;
    }
    /* Every replica that agreed to the floor has seen this record. So this replica has started
     * empty since, and the message is older. Its key may have been deleted and purged. If not,
     * catch-up brings the record. */
    if (op.record.stamp <= r->purge && !version_known(&op.record, &r->seen)) {
        r->dropped++;
        return;
    }
    lost_heard(r, from, m->q_write.seen);
    enum taken taken = replica_take(r, &op.key, &op.record);
    if (taken == TAKEN_GONE)
        return; /* the coordinator learns from the cluster that the keyspace is gone, and retries */
    if (taken == TAKEN_REFUSED) {
        r->dropped++;
        return;
    }
    if (taken != TAKEN_COLD && is_old(r, m))
        return;
    int st = taken == TAKEN_COLD ? ST_COLD : 0;
    if (taken == TAKEN_BEATEN || taken == TAKEN_KNOWN)
        st = r->ops->get(r->ctx, &op.key, REPLICA_LOOKS, &held);
    if (st == ST_COLD) {
        late_add(r, from, m, &op.key);
    } else if (taken == TAKEN_KNOWN && st == ST_NOTFOUND) {
        struct raft_message gone = {.code = MESSAGE_Q_WROTE};
        gone.q_wrote.id = m->q_write.id;
        gone.q_wrote.beaten = 1;
        gone.q_wrote.stamp = r->purge; /* superseded by a delete that is already purged */
        answer_add(r, from, &gone, NULL, NULL);
    } else if (taken == TAKEN_NEWER || st != 0)
        answer_write(r, from, &m->q_write, &op.key, &op.record, NULL);
    else
        answer_write(r, from, &m->q_write, &op.key, &op.record, &held);
}

/* --- reads --- */

void take_read(struct replica *r, unsigned from, const struct raft_message *m)
{
    const struct message_q_read *q = &m->q_read;
    struct key key = {.bytes = q->key, .keyspace = q->keyspace, .partition = (uint16_t)r->place};
    struct record held;
    if (is_old(r, m) || q->key.len > KEY_BYTES_MAX || q->keyspace >= ROW_KEYSPACE_OWN_FIRST)
        return;
    if (!q->heard && !replica_answers(r)) {
        struct raft_message doubt = {.code = MESSAGE_Q_VALUE};
        doubt.q_value.id = q->id;
        doubt.q_value.state = Q_VALUE_DOUBT;
        replica_send(r, from, &doubt);
        return;
    }
    enum replica_space space = replica_space(r, &key);
    if (space == REPLICA_SPACE_GONE || (space == REPLICA_SPACE_NEW && q->heard))
        return;
    if (q->heard) {
        replica_told_space(r, q->keyspace);
        answer_short(r, from, MESSAGE_Q_VALUE, q->id);
        return;
    }
    int st = r->ops->get(r->ctx, &key, REPLICA_READS, &held);
    if (st == ST_COLD) {
        late_add(r, from, m, &key);
        return;
    }
    if (st != 0 && st != ST_NOTFOUND)
        return;
    bool present = st == 0 && version_settle(&held, r->purge, &r->scratch);
    bool same = present ? held.stamp == q->stamp && held.actor == q->actor &&
                              held.counter == q->counter && look_versions(&held) == q->versions
                        : q->stamp == 0;
    struct slice after = q->after;
    struct shown shown;
    bool has = after.len > 0 && shown_decode(&after, &shown) && shown_within(&shown, &r->seen);
    if (same && !has) {
        answer_short(r, from, MESSAGE_Q_VALUE, q->id);
        return;
    }
    struct raft_message answer = {.code = MESSAGE_Q_VALUE};
    answer.q_value.id = q->id;
    answer.q_value.has = has;
    answer.q_value.state = same ? Q_VALUE_SAME : present ? Q_VALUE_OTHER : Q_VALUE_NONE;
    answer_add(r, from, &answer, &key, present && !same ? &held : NULL);
}

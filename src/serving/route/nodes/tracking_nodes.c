#include "route/nodes/tracking_nodes.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "base/reader.h"
#include "command/tracking/redirect.h"
#include "group/groups.h"
#include "machine/machine_gate.h"
#include "node/timing.h"
#include "route/reach.h"
#include "wire/message.h"

#define LINGER_US                                                                  \
    5000000 /* a listener outlives its last client so long, and a stream its polls \
             */

struct stream_out {
    uint64_t id, sequence;
    struct message_track_poll poll; /* the last one */
    uint64_t polled_us;
    bool owes_report;
};

struct stream_in {
    uint64_t id, sequence; /* of its last message */
};

struct confirmation {
    uint64_t leadership; /* a hash of stream, replica and term */
    uint64_t poll_us;
};

struct tracking_listener {
    uint64_t id;
    uint64_t needed_us, next_poll_us;
    struct map64 *streams; /* struct stream_in, by a hash of node and shard */
    struct confirmation places[];
};

static struct groups *groups_of(const struct reach *r)
{
    return r->front->node->groups[r->front->shard->id];
}

static uint64_t random_id(const struct reach *r)
{
    return r->front->shard->env->ops->random(r->front->shard->env);
}

static uint64_t keyspaces_hash(const struct reach *r)
{
    return hash_bytes(0, r->spaces.incarnation, sizeof(r->spaces.incarnation));
}

static void streams_free(struct map64 *streams)
{
    uint64_t key;
    void *stream;
    for (size_t at = 0; streams != NULL && map64_next(streams, &at, &key, &stream);)
        free(stream);
    map64_free(streams);
}

/* To a shard of this node: the struct, followed by a report's partitions. */
static void forward(struct reach *r, unsigned shard, uint64_t from, const struct raft_message *m)
{
    BUFFER_AUTO struct buffer bytes = {0};
    buffer_append(&bytes, m, sizeof(*m));
    if (m->code == MESSAGE_TRACK_REPORT)
        buffer_append_slice(&bytes, m->track_report.partitions);
    tracking_forward(r->front, shard, from, buffer_slice(&bytes));
}

/* --- a shard that leads --- */

static void take_poll(struct reach *r, uint64_t from, const struct message_track_poll *poll)
{
    tracking_wake(r->front);
    if (r->tracking_streams == NULL)
        r->tracking_streams = map64_create(r->front->node->hash_seed);
    struct stream_out *s = map64_get(r->tracking_streams, from);
    if (s == NULL) {
        s = mem_zalloc(sizeof(*s));
        s->id = random_id(r);
        map64_put(r->tracking_streams, from, s);
    }
    s->poll = *poll;
    s->polled_us = r->front->shard->now_us;
    s->owes_report = true;
}

/* The message is in the turn's frame before the write's answer. */
static void on_changed(struct front *f, const struct key *key)
{
    struct reach *r = f->reach;
    if (r == NULL || r->tracking_streams == NULL)
        return;
    const struct group *g = groups_find(groups_of(r), key->partition);
    if (g == NULL || !group_leads(g))
        return;
    uint64_t node, writer = group_applying_writer(g);
    void *value;
    for (size_t at = 0; map64_next(r->tracking_streams, &at, &node, &value);) {
        struct stream_out *s = value;
        if (node == r->self) {
            tracking_announce(f, key->keyspace, key->bytes, writer);
            continue;
        }
        const struct raft_message m = {.code = MESSAGE_TRACK_CHANGE,
                                       .term = (uint64_t)key->keyspace + 1,
                                       .track_change = {.shard = (uint16_t)f->shard->id,
                                                        .stream = s->id,
                                                        .sequence = ++s->sequence,
                                                        .writer = writer,
                                                        .key = key->bytes}};
        groups_tell(groups_of(r), node, &m);
    }
}

/* Whether the partition has applied a flush that this shard's view lacks. */
static bool is_ahead_of_view(const struct reach *r, struct group *g)
{
    struct machine_gate gate;
    if (machine_gate_look(g, &gate) != 0 || gate.closed.len + gate.seals.len == 0)
        return false;
    for (unsigned db = 0; db < NODE_SPACES; db++)
        if (r->spaces.keyspace[db] != 0 &&
            !machine_gate_open_one(&gate, r->spaces.keyspace[db], r->spaces.incarnation[db]))
            return true;
    return false;
}

/* A transaction that lingers may have committed elsewhere, with its writes here still intents. */
static bool may_confirm(const struct reach *r, struct group *g, uint64_t now_us)
{
    return group_id(g) != r->front->node->partitions && group_read_now(g, now_us) &&
           reach_group_stands(r, g) && now_us >= r->parts[group_id(g)].lingers_until_us &&
           !is_ahead_of_view(r, g);
}

static void report(struct reach *r, uint64_t node, struct stream_out *s)
{
    BUFFER_AUTO struct buffer partitions = {0};
    uint64_t now_us = front_now_us(r->front);
    uint32_t at = 0;
    for (struct group *g; (g = groups_next(groups_of(r), &at)) != NULL;) {
        if (!may_confirm(r, g, now_us))
            continue;
        struct group_status status;
        group_status(g, &status);
        const uint64_t leadership[] = {s->id, status.id, raft_term(group_raft(g))};
        buffer_append_u16(&partitions, (uint16_t)group_id(g));
        buffer_append_u64(&partitions, hash_bytes(0, leadership, sizeof(leadership)));
    }
    const struct raft_message m = {.code = MESSAGE_TRACK_REPORT,
                                   .track_report = {.shard = (uint16_t)r->front->shard->id,
                                                    .stream = s->id,
                                                    .sequence = ++s->sequence,
                                                    .listener = s->poll.listener,
                                                    .poll_us = s->poll.poll_us,
                                                    .keyspaces = keyspaces_hash(r),
                                                    .partitions = buffer_slice(&partitions)}};
    if (node == r->self)
        forward(r, 0, node, &m);
    else
        groups_tell(groups_of(r), node, &m);
    s->owes_report = false;
}

static void streams_turn_end(struct reach *r)
{
    uint64_t node;
    void *value;
    for (size_t at = 0; map64_next(r->tracking_streams, &at, &node, &value);) {
        struct stream_out *s = value;
        if (s->owes_report)
            report(r, node, s);
        else if (r->front->shard->now_us > s->polled_us + LINGER_US)
            free(map64_remove(r->tracking_streams, node));
    }
    if (map64_count(r->tracking_streams) == 0) {
        map64_free(r->tracking_streams);
        r->tracking_streams = NULL;
    }
}

/* --- the listener --- */

/* Returns false for a message that is a duplicate, or was overtaken. */
static bool follow_stream(struct reach *r, uint64_t from, uint16_t shard, uint64_t id,
                          uint64_t sequence)
{
    uint64_t source = hash_bytes(from, &shard, sizeof(shard));
    struct stream_in *s = map64_get(r->listener->streams, source);
    if (s == NULL) { /* it has confirmed nothing so far */
        s = mem_alloc(sizeof(*s));
        map64_put(r->listener->streams, source, s);
    } else if (s->id == id && sequence <= s->sequence) {
        return false;
    } else if ((s->id != id || sequence != s->sequence + 1) && !PLANTED(tracking_ignores_gap)) {
        tracking_doubt(r->front);
    }
    *s = (struct stream_in){id, sequence};
    return true;
}

static void publish_deadline(const struct reach *r)
{
    const struct front *f = r->front;
    unsigned places = r->listener != NULL ? cluster_view_places(r->view) : 0;
    uint64_t oldest_us = places > 0 ? f->shard->now_us : 0;
    for (unsigned place = 0; place < places; place++)
        if (r->listener->places[place].poll_us < oldest_us &&
            cluster_view_row(r->view, place) != NULL && !cluster_view_quorum(r->view, place))
            oldest_us = r->listener->places[place].poll_us;
    uint64_t until_us = oldest_us != 0 ? oldest_us + timing_wait_us(f->node, TRACKING_SURE_US) : 0;
    __atomic_store_n(&f->group->tracking.sure_until_us, until_us, __ATOMIC_RELEASE);
}

/* If the keyspaces differ, this node may not have heard of a flush. */
static void take_report(struct reach *r, uint64_t from, const struct message_track_report *m)
{
    if (!follow_stream(r, from, m->shard, m->stream, m->sequence) ||
        m->listener != r->listener->id || m->keyspaces != keyspaces_hash(r))
        return;
    bool new_leader = false;
    for (struct reader in = {.left = m->partitions}; in.left.len > 0;) {
        unsigned place = reader_u16(&in);
        const struct confirmation now = {reader_u64(&in), m->poll_us};
        if (in.failed || place >= r->front->node->places ||
            now.poll_us < r->listener->places[place].poll_us)
            continue;
        new_leader |= now.leadership != r->listener->places[place].leadership;
        r->listener->places[place] = now;
    }
    if (new_leader && !PLANTED(tracking_ignores_new_leader))
        tracking_doubt(r->front);
    publish_deadline(r);
}

static void poll_members(struct reach *r)
{
    const struct raft_message m = {
        .code = MESSAGE_TRACK_POLL,
        .track_poll = {.listener = r->listener->id, .poll_us = r->front->shard->now_us}};
    unsigned count;
    const struct cluster_member *members = cluster_state_members(r->view->state, &count);
    for (unsigned i = 0; i < count; i++) {
        if (members[i].id == r->self)
            tracking_nodes_message(r->front, r->self, &m);
        else
            groups_tell(groups_of(r), members[i].id, &m);
    }
}

static void listener_free(struct reach *r)
{
    if (r->listener != NULL)
        streams_free(r->listener->streams);
    free(r->listener);
    r->listener = NULL;
    publish_deadline(r);
}

static void listener_turn_end(struct reach *r)
{
    const struct front *f = r->front;
    struct tracking_listener *l = r->listener;
    uint64_t now_us = f->shard->now_us;
    if (__atomic_load_n(&f->group->tracking.readers, __ATOMIC_RELAXED) > 0) {
        if (l == NULL) {
            l = r->listener = mem_zalloc(sizeof(*l) + f->node->places * sizeof(*l->places));
            l->id = random_id(r);
            l->streams = map64_create(f->node->hash_seed);
        }
        l->needed_us = now_us;
    }
    if (l != NULL && now_us > l->needed_us + LINGER_US) {
        listener_free(r);
    } else if (l != NULL && now_us >= l->next_poll_us) {
        l->next_poll_us = timing_next_us(now_us, TRACKING_TICK_US);
        poll_members(r);
    }
}

/* --- both --- */

static bool is_running(struct front *f)
{
    return reach_look(f) && groups_of(f->reach) != NULL;
}

void tracking_nodes_message(struct front *f, uint64_t from, const struct raft_message *m)
{
    if (!is_running(f) || cluster_state_member(f->reach->view->state, from) == NULL)
        return;
    struct reach *r = f->reach;
    const struct message_track_change *change = &m->track_change;
    if (m->code == MESSAGE_TRACK_POLL) {
        for (unsigned i = 0; i < f->node->shards; i++)
            forward(r, i, from, m);
    } else if (m->code == MESSAGE_TRACK_REDIRECT) {
        redirect_message(f, from, m);
    } else if (r->listener == NULL) {
        return;
    } else if (m->code == MESSAGE_TRACK_REPORT) {
        take_report(r, from, &m->track_report);
    } else if (follow_stream(r, from, change->shard, change->stream, change->sequence)) {
        tracking_announce(f, (uint32_t)(m->term - 1), change->key, change->writer);
    }
}

/* A session may be running, so this must not follow a new view. */
static void on_mail(struct front *f, uint64_t from, struct slice bytes)
{
    struct reach *r = f->reach;
    struct raft_message m;
    if (r == NULL || groups_of(r) == NULL)
        return;
    memcpy(&m, bytes.data, sizeof(m));
    if (m.code == MESSAGE_TRACK_POLL) {
        take_poll(r, from, &m.track_poll);
    } else if (r->listener != NULL) {
        m.track_report.partitions.data = bytes.data + sizeof(m);
        take_report(r, from, &m.track_report);
    }
}

static bool on_turn_end(struct front *f)
{
    struct reach *r = f->reach;
    if (is_running(f) && f->shard->id == 0)
        listener_turn_end(r);
    if (r->tracking_streams != NULL)
        streams_turn_end(r);
    return r->listener != NULL || r->tracking_streams != NULL;
}

const struct tracking_nodes_ops tracking_nodes_ops = {
    .changed = on_changed, .mail = on_mail, .turn_end = on_turn_end};

void tracking_nodes_free(struct reach *r)
{
    streams_free(r->tracking_streams);
    listener_free(r);
}

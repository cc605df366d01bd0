/* Messages between the groups of this shard and those of other nodes: an outbox a peer, filled in a
 * turn and sent as one frame at its end; and what comes. */
#include <stdlib.h>

#include "base/check.h"
#include "base/hlc.h"
#include "base/mem.h"
#include "base/status.h"
#include "group/group_prefetch.h"
#include "group/group_private.h"
#include "group/group_repair.h"
#include "group/groups_messages.h"
#include "raft/fresh.h"

#define SKEW_MS_MAX     500  /* a peer's clock further ahead does not move ours */
#define PEERS_MAX       4096 /* beyond, messages to others are dropped as if lost */
#define PEER_IDLE_US    60000000
#define PEER_KEEP_BYTES (1u << 20) /* of a frame's buffer */
#define AHEAD_MESSAGES  16         /* read before the first of them is taken */

/* --- out --- */

static struct frame_head head_to(struct groups *gs, uint64_t node)
{
    return (struct frame_head){
        .version = wire_versions.own,
        .cluster = gs->options.cluster,
        .from = gs->options.node,
        .to = node,
        .stamp = groups_clock_stamp(gs),
        .epoch = gs->epoch,
    };
}

static void peer_flush(struct groups *gs, struct groups_peer *peer)
{
    struct shard *s = gs->shard;
    struct frame_head head = head_to(gs, peer->node);
    struct slice frame = frame_finish(&peer->frame, &head);
    gs->counters.frames_out++;
    gs->counters.bytes_out += frame.len;
    s->env->ops->send(s->env, peer->node, frame);
    if (peer->frame.bytes.cap > PEER_KEEP_BYTES)
        frame_writer_free(&peer->frame);
    else
        frame_reset(&peer->frame);
    list_remove(&peer->link);
}

void groups_flush(struct groups *gs)
{
    for (struct list_node *node; (node = list_first(&gs->peers_full)) != NULL;)
        peer_flush(gs, list_entry(node, struct groups_peer, link));
}

void groups_set_epoch(struct groups *gs, uint64_t epoch)
{
    gs->epoch = epoch;
}

uint64_t groups_epoch_heard(const struct groups *gs)
{
    return gs->epoch_heard;
}

uint64_t groups_frame_epoch(const struct groups *gs)
{
    return gs->frame_epoch;
}

void groups_set_cluster(struct groups *gs, uint64_t cluster)
{
    CHECK(gs->options.cluster == 0 || gs->options.cluster == cluster);
    gs->options.cluster = cluster;
}

void groups_tell(struct groups *gs, uint64_t node, const struct raft_message *message)
{
    groups_send(gs, node, message);
    if (!gs->in_turn)
        groups_timer(gs, gs->shard->now_us);
}

bool groups_tell_behind(struct groups *gs, uint64_t node, const struct raft_message *message)
{
    struct env *env = gs->shard->env;
    struct frame_writer writer = {0};
    struct frame_head head = head_to(gs, node);
    frame_append(&writer, message);
    struct slice frame = frame_finish(&writer, &head);
    bool taken = true;
    gs->counters.messages_out++;
    gs->counters.frames_out++;
    gs->counters.bytes_out += frame.len;
    if (env->ops->send_behind != NULL)
        taken = env->ops->send_behind(env, node, frame);
    else
        env->ops->send(env, node, frame);
    frame_writer_free(&writer);
    return taken;
}

static enum groups_fit fit_of(const struct groups *gs, uint64_t node)
{
    return gs->options.of != NULL ? gs->options.of->fit(gs->shard, node) : GROUPS_FIT_ALL;
}

static enum groups_fit fit_needed(const struct groups *gs, const struct raft_message *message)
{
    if (message->code < MESSAGE_NODE_FIRST)
        return message->group == gs->shard->node->partitions ? GROUPS_FIT_LOG : GROUPS_FIT_ALL;
    return message->code == MESSAGE_CLUSTER_STATE ? GROUPS_FIT_STATE : GROUPS_FIT_REQUESTS;
}

void groups_send(struct groups *gs, uint64_t node, const struct raft_message *message)
{
    if (node == 0 || node == gs->options.node)
        return;
    struct groups_peer *peer = map64_get(gs->peers, node);
    if (peer == NULL && map64_count(gs->peers) >= PEERS_MAX)
        return; /* `node` may be anything that a frame said */
    if (peer == NULL) {
        peer = mem_zalloc(sizeof(*peer));
        peer->node = node;
        list_node_init(&peer->link);
        map64_put(gs->peers, node, peer);
    }
    peer->used_us = gs->shard->now_us;
    if (frame_empty(&peer->frame))
        peer->fit = fit_of(gs, node);
    if (unlikely(peer->fit != GROUPS_FIT_ALL) && peer->fit < fit_needed(gs, message))
        return;
    bool large = unlikely(groups_payload_bytes(message) > gs->shard->node->large.above_bytes);
    if (large && !groups_large_leaves(gs, peer, message))
        return;
    if (large ? !frame_empty(&peer->frame) : frame_full(&peer->frame))
        peer_flush(gs, peer);
    frame_append(&peer->frame, message);
    gs->counters.messages_out++;
    if (large)
        peer_flush(gs, peer);
    else if (!list_linked(&peer->link))
        list_push_back(&gs->peers_full, &peer->link);
}

/* One that nothing was sent to for long. */
void groups_peer_forget(struct groups *gs)
{
    size_t at = 0;
    uint64_t node;
    void *found;
    while (map64_next(gs->peers, &at, &node, &found)) {
        struct groups_peer *peer = found;
        if (list_linked(&peer->link) || gs->shard->now_us - peer->used_us < PEER_IDLE_US)
            continue;
        map64_remove(gs->peers, node);
        frame_writer_free(&peer->frame);
        free(peer);
        return;
    }
}

void groups_peers_free(struct groups *gs)
{
    size_t at = 0;
    uint64_t node;
    void *peer;
    while (map64_next(gs->peers, &at, &node, &peer)) {
        frame_writer_free(&((struct groups_peer *)peer)->frame);
        free(peer);
    }
    map64_free(gs->peers);
}

/* --- in --- */

/* A stamp that no clock gives would bring the group's time to its end. */
static bool stamps_possible(const struct message_append *append)
{
    struct message_entries entries = append->entries;
    struct raft_entry entry;
    for (uint64_t index = append->prev_index;
         message_entries_next(&entries, ++index, &entry) == ST_OK;)
        if (entry.type == RAFT_COMMAND && group_log_stamp(entry.data) > GROUP_STAMP_MAX)
            return false;
    return true;
}

/* A node whose directory is deleted must not acknowledge commands. It takes the other entries,
 * since a leader needs those committed to serve reads. It also takes all from a leader in the same
 * state, which refuses clients' writes itself. */
static bool cannot_store(const struct groups *gs, uint64_t from, const struct raft_message *message)
{
    const struct groups_cluster *of = gs->options.of;
    if (likely(!node_deleted(gs->shard->node)) || message->code != MESSAGE_APPEND ||
        (of != NULL && of->deleted(gs->shard, from)))
        return false;
    const struct message_append *append = &message->append;
    struct message_entries entries = append->entries;
    struct raft_entry entry;
    for (uint64_t index = append->prev_index;
         message_entries_next(&entries, ++index, &entry) == ST_OK;)
        if (entry.type == RAFT_COMMAND && entry.data.len > GROUP_ENTRY_HEAD_BYTES)
            return true;
    return false;
}

static void message_in(struct groups *gs, uint64_t from, const struct raft_message *message)
{
    struct group *g = groups_find(gs, message->group);
    uint64_t bytes = message->code == MESSAGE_APPEND ? message->append.entries.bytes.len : 0;
    gs->counters.messages_in++;
    if (g == NULL || g->state != GROUP_RUNNING || message->to != g->log.state.replica ||
        (gs->gate & GROUPS_GATE_SHUT)) {
        gs->counters.dropped_group++;
        return;
    }
    if (message->code == MESSAGE_APPEND && !stamps_possible(&message->append)) {
        gs->counters.dropped_malformed++;
        return;
    }
    if (!groups_room(gs, bytes) || cannot_store(gs, from, message)) {
        gs->counters.dropped_room++;
        return;
    }
    if (message->code == MESSAGE_SCRUB || message->code == MESSAGE_SCRUB_RESULT) {
        group_scrub_message(g, from, message);
    } else if (message->code == MESSAGE_REPAIR) {
        group_repair_message(g, from, message);
    } else if (message->code == MESSAGE_BIND) {
        group_bind_message(g, from, message);
    } else if (message->code == MESSAGE_BOUND) {
        group_bound_message(g, from, message);
    } else {
        group_heard(g, message->from, from);
        group_step(g, &(struct raft_event){.type = RAFT_MESSAGE, .message = message});
    }
    if (unlikely(gs->waited_ms != 0) && g->raft != NULL)
        raft_message_waited(g->raft, gs->step_us, gs->waited_ms);
}

static void node_message_in(struct groups *gs, uint64_t from, const struct raft_message *message)
{
    gs->counters.messages_in++;
    if (gs->options.message != NULL)
        gs->options.message(gs->options.ctx, from, message);
    else
        gs->counters.dropped_group++;
}

static void take(struct groups *gs, uint64_t from, const struct raft_message *message)
{
    if (message->code >= MESSAGE_QUORUM_FIRST)
        quorums_message(gs, from, message);
    else if (message->code == MESSAGE_PULSE)
        groups_pulse_message(gs, from, message);
    else if (message->code >= MESSAGE_NODE_FIRST)
        node_message_in(gs, from, message);
    else
        message_in(gs, from, message);
}

/* How many it has read; *ret_more: the frame may have others. */
static unsigned read_ahead(struct groups *gs, struct frame *frame,
                           struct raft_message messages[AHEAD_MESSAGES], bool *ret_more)
{
    unsigned count = 0;
    while (count < AHEAD_MESSAGES) {
        int st = frame_next(frame, &gs->refusals, &messages[count]);
        count += st == 0;
        gs->counters.dropped_malformed += st != 0 && st != ST_NOTFOUND;
        *ret_more = st != ST_NOTFOUND && st != ST_PROTOCOL;
        if (!*ret_more)
            break;
    }
    return count;
}

/* Each record that comes is compared with the one that is held, which mostly no cache of the
 * processor has. So memory is asked for all of them at once: for the index, then for the rows. */
static void prefetch(struct groups *gs, const struct raft_message *messages,
                     unsigned messages_count)
{
    uint64_t hashes[AHEAD_MESSAGES];
    struct group *groups[AHEAD_MESSAGES];
    unsigned count = 0, group_count = 0;
    for (unsigned i = 0; i < messages_count; i++) {
        groups[group_count] = groups_find(gs, messages[i].group);
        group_count += messages[i].code < MESSAGE_NODE_FIRST && groups[group_count] != NULL;
        if (messages[i].code != MESSAGE_Q_WRITE)
            continue;
        struct slice ops = messages[i].q_write.op;
        struct record_op op;
        if (record_op_decode(&ops, &op) == 0)
            hashes[count++] = key_hash(gs->shard->node->hash_seed, op.key.keyspace, op.key.bytes);
    }
    group_prefetch_state(groups, group_count);
    for (unsigned i = 0; i < count; i++)
        engine_prefetch(gs->shard->engine, hashes[i]);
    for (unsigned i = 0; i < count; i++)
        engine_prefetch_record(gs->shard->engine, hashes[i]);
}

void groups_message(struct groups *gs, struct slice bytes)
{
    groups_message_queued(gs, bytes, UINT64_MAX);
}

void groups_message_queued(struct groups *gs, struct slice bytes, uint64_t arrived_us)
{
    struct frame frame;
    int st = frame_parse(bytes, gs->options.cluster, gs->options.node, &gs->refusals, &frame);
    if (st != 0) {
        if (st == ST_DENIED)
            gs->counters.dropped_cluster++;
        else
            gs->counters.dropped_malformed++;
        return;
    }
    gs->counters.frames_in++;
    gs->frame_epoch = frame.head.epoch;
    if (frame.head.epoch > gs->epoch_heard)
        gs->epoch_heard = frame.head.epoch;
    if (gs->options.epoch != NULL)
        gs->options.epoch(gs->options.ctx, frame.head.from, frame.head.epoch);
    groups_clock_heard(gs, frame.head.from, frame.head.stamp,
                       arrived_us != UINT64_MAX ? arrived_us : gs->shard->now_us);
    hlc_merge(&gs->shard->hlc, frame.head.stamp, gs->shard->now_ms, SKEW_MS_MAX);
    gs->step_us = gs->shard->env->ops->now_mono_us(gs->shard->env); /* it has come by now */
    gs->waited_ms = gs->step_us > arrived_us ? (uint32_t)((gs->step_us - arrived_us) / 1000) : 0;
    /* A node that is lost or too old may only ask for the cluster's state, which tells it so. */
    bool lost = (gs->options.of != NULL && gs->options.of->lost(gs->shard, frame.head.from)) ||
                fit_of(gs, frame.head.from) == GROUPS_FIT_STATE;
    for (bool more = true; more;) {
        struct raft_message messages[AHEAD_MESSAGES];
        unsigned count = read_ahead(gs, &frame, messages, &more);
        prefetch(gs, messages, count);
        for (unsigned i = 0; i < count; i++)
            if (likely(!lost) || messages[i].code == MESSAGE_CLUSTER_PULL)
                take(gs, frame.head.from, &messages[i]);
    }
    gs->step_us = 0;
}

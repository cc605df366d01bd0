#include "command/session.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/logger.h"
#include "base/mem.h"
#include "call/db_number.h"
#include "cluster/state/cluster_numbers.h"
#include "command/abandoned.h"
#include "command/access/permit.h"
#include "command/atomic/multi.h"
#include "command/blocking/blocking.h"
#include "command/client_id.h"
#include "command/dispatch.h"
#include "command/fetch.h"
#include "command/gather.h"
#include "command/pending.h"
#include "command/pubsub/pubsub.h"
#include "command/relay_ops.h"
#include "command/stats/monitor.h"
#include "command/tracking/tracker.h"

/* As in Redis, a client that CLIENT PAUSE holds counts as blocked. */
static bool counts_as_paused(const struct session *s)
{
    return unlikely(s->wait == WAIT_PAUSE) && s->block == NULL;
}

/* --- life --- */

struct session *session_create(struct front *home, const struct session_options *options)
{
    const struct settings *settings = __atomic_load_n(&home->node->settings, __ATOMIC_ACQUIRE);
    struct session *s = mem_zalloc(sizeof(*s));
    s->front = home;
    s->shard = home->shard;
    s->ops = options->ops;
    s->host = options->host;
    s->fd = options->fd;
    s->peer_local = options->peer_local;
    s->peer_unix = options->peer_unix;
    snprintf(s->peer, sizeof(s->peer), "%s", options->peer);
    snprintf(s->local, sizeof(s->local), "%s", options->local);
    s->id = client_id_take(&home->group->next_client_id);
    s->created_us = s->active_us = front_now_us(home);
    struct resp_limits limits = {
        .bulk_bytes = (uint64_t)settings->proto_max_bulk_len,
        .query_bytes = (uint64_t)settings->query_buffer_bytes,
    };
    resp_init(&s->resp, &limits);
    permit_begin(s, options->authenticated);
    reply_init(&s->reply);
    if (options->protocol != 0)
        s->reply.version = options->protocol;
    list_init(&s->backlog.chunks);
    list_init(&s->watches);
    list_init(&s->versions);
    list_node_init(&s->wait_link);
    list_node_init(&s->doom_link);
    list_node_init(&s->budget.link);
    abandoned_suspect(s);
    list_push_back(&home->sessions, &s->link);
    return s;
}

void session_destroy(struct session *s)
{
    reply_free(&s->reply);
    resp_free(&s->resp);
    cold_keys_clear(&s->cold);
    free(s);
}

void session_free(struct session *s)
{
    if (s == NULL)
        return;
    fetch_cancel(s->fetch);
    gather_cancel(s);
    pending_cancel(s);
    large_request_end(s);
    call_script_end(&s->script);
    multi_discard(s);
    pubsub_leave(s);
    monitor_leave(s);
    tracker_free(s);
    list_remove(&s->wait_link);
    list_remove(&s->doom_link);
    list_remove(&s->link);
    if (s->front->keys_of == s)
        s->front->keys_of = NULL;
    if (counts_as_paused(s))
        metrics_sub(&s->front->node->metrics[s->shard->id].blocked_clients, 1);
    blocking_free(s);
    session_budget_end(s);
    backlog_free(s);
    free(s->name);
    free(s->lib_name);
    free(s->lib_version);
    s->name = s->lib_name = s->lib_version = NULL;
    free(s->touched);
    free(s->token);
    shown_places_free(&s->shown);
    free(s->request_needs);
    s->touched = s->token = NULL;
    s->request_needs = NULL;
    s->dead = true;
    if (s->wait != WAIT_HOLD)
        session_destroy(s); /* else when the hold comes: on_hold() */
}

/* --- input --- */

static __attribute__((noinline)) void space_after_failure(struct session *s, uint8_t **ret_to,
                                                          size_t *ret_len)
{
    size_t most = failed_write_read_max(s);
    resp_space(&s->resp, ret_to, ret_len);
    if (*ret_len > most)
        *ret_len = most;
}

void session_space(struct session *s, void **ret_to, size_t *ret_len)
{
    if (unlikely(s->failed_write.precedes))
        space_after_failure(s, (uint8_t **)ret_to, ret_len);
    else
        resp_space(&s->resp, (uint8_t **)ret_to, ret_len);
}

/* The turn's time, without a look at the clock. A node that loads has no turns yet. */
static inline uint64_t turn_us(const struct session *s)
{
    return likely(!node_loading(s->front->node)) ? s->shard->now_us : front_now_us(s->front);
}

void session_received(struct session *s, size_t bytes)
{
    if (unlikely(s->failed_write.precedes))
        failed_write_received(s, bytes);
    resp_filled(&s->resp, bytes);
    s->active_us = turn_us(s);
}

void session_end(struct session *s)
{
    s->ended = true;
}

/* --- waiting --- */

void session_park(struct session *s, enum session_wait wait)
{
    CHECK(s->wait == WAIT_NONE);
    s->wait = wait;
    if (counts_as_paused(s))
        metrics_add(&s->front->node->metrics[s->shard->id].blocked_clients, 1);
}

bool session_needs_shards(const struct session *s)
{
    return s->wait == WAIT_HOLD;
}

void session_wake(struct session *s)
{
    CHECK(s->wait != WAIT_NONE);
    if (counts_as_paused(s))
        metrics_sub(&s->front->node->metrics[s->shard->id].blocked_clients, 1);
    s->wait = WAIT_NONE;
    list_remove(&s->wait_link);
    if (unlikely(s->block != NULL)) /* its timeout also ends a wait for the budget */
        list_remove(&s->budget.link);
    if (!s->running)
        s->ops->wake(s->host);
}

void session_over_output(struct session *s)
{
    if (s->killed)
        return;
    metrics_add(&s->front->node->metrics[s->shard->id].output_limit_disconnections, 1);
    log_event(LOG_NOTICE, "client_closed", "reason=%s id=%" PRIu64 " address=%s",
              "client-output-buffer-limit", s->id, s->peer);
}

void session_kill(struct session *s)
{
    s->closing = true;
    if (s->killed)
        return;
    s->killed = true;
    list_push_back(&s->front->doomed, &s->doom_link);
}

enum session_state session_state(const struct session *s)
{
    if (s->wait != WAIT_NONE)
        return SESSION_BLOCKED;
    if (s->closing)
        return SESSION_CLOSING;
    return s->batch_at < s->batch_len ? SESSION_MORE : SESSION_IDLE;
}

enum session_state session_run(struct session *s)
{
    if (s->wait != WAIT_NONE)
        return SESSION_BLOCKED;
    if (s->closing) {
        large_request_end(s);
        return SESSION_CLOSING;
    }
    abandoned_look(s);
    s->running = true;
    enum session_state state = dispatch_run(s);
    if (unlikely(s->large.state != LARGE_NONE || s->resp.args_left > 0 || s->multi != NULL ||
                 s->budget.active))
        state = session_budget_step(s, large_request_step(s, state));
    s->running = false;
    return state;
}

/* --- output --- */

/* Gates stand in order of offset and of turn, so a reply that depends on an older turn than the one
 * before it needs no gate of its own. */
void session_gate_add(struct session *s, uint64_t offset, uint64_t turn)
{
    if (turn <= s->shard->committed_turn)
        return;
    struct session_gate *last =
        s->gate_count == 0 ? NULL : &s->gates[(s->gate_first + s->gate_count - 1) % GATES];
    if (last != NULL && turn <= last->turn)
        return;
    if (s->gate_count == GATES) {
        last->turn = turn;
        return;
    }
    s->gates[(s->gate_first + s->gate_count) % GATES] =
        (struct session_gate){.offset = offset, .turn = turn};
    s->gate_count++;
}

static __attribute__((noinline)) int output_after_failure(struct session *s, uint64_t limit,
                                                          struct iovec *iov, int max)
{
    int count = reply_iovec(&s->reply, limit, iov, max);
    failed_write_output(s, iov, count);
    return count;
}

int session_output(struct session *s, struct iovec *iov, int max)
{
    if (s->killed || s->reply.exceeded)
        return 0;
    while (s->gate_count > 0 && s->gates[s->gate_first].turn <= s->shard->committed_turn) {
        s->gate_first = (s->gate_first + 1) % GATES;
        s->gate_count--;
    }
    uint64_t limit = s->gate_count > 0 ? s->gates[s->gate_first].offset : s->reply.written;
    if (s->wait == WAIT_PENDING && s->pending->output_start < limit)
        limit = s->pending->output_start; /* may still be taken back */
    if (unlikely(s->failed_write.precedes))
        return output_after_failure(s, limit, iov, max);
    return reply_iovec(&s->reply, limit, iov, max);
}

void session_output_done(struct session *s, size_t bytes)
{
    reply_sent(&s->reply, bytes);
    /* The turn may have taken long, and the client is not idle since it began. */
    s->active_us = s->front->settings->timeout > 0 ? front_now_us(s->front) : turn_us(s);
    if (unlikely(s->budget.active))
        session_budget_count(s);
    if (unlikely(s->gather != NULL))
        gather_output_sent(s);
}

uint64_t session_output_pending(const struct session *s)
{
    return reply_pending(&s->reply);
}

uint64_t session_output_memory(const struct session *s)
{
    uint64_t bytes = s->reply.memory_bytes;
    if (unlikely(s->gather != NULL))
        bytes += s->gather->home.memory_bytes;
    return bytes >= 2 * REPLY_CHUNK_BYTES ? bytes : 0;
}

uint64_t session_output_wanted(const struct session *s)
{
    uint64_t bytes = session_output_memory(s), waiting = s->batch_len - s->batch_at;
    if (s->gather != NULL)
        waiting += s->gather->commands.len / sizeof(struct gather_command) - s->gather->taken;
    uint64_t most = bytes > OUTPUT_PAUSE_BYTES ? bytes : OUTPUT_PAUSE_BYTES;
    return bytes * (1 + waiting) < most ? bytes * (1 + waiting) : most;
}

uint64_t session_output_sent(const struct session *s)
{
    return s->reply.sent;
}

bool session_is_subscribed(const struct session *s)
{
    return session_class(s) == CLIENT_PUBSUB;
}

void session_room_made(struct session *s)
{
    gather_output_sent(s);
}

void session_stalled(struct session *s, bool stalled)
{
    s->budget.stalled = stalled;
    session_budget_count(s);
}

bool session_may_evict(const struct session *s)
{
    return !s->no_evict;
}

void session_evicted(struct session *s)
{
    metrics_add(&s->front->node->metrics[s->shard->id].output_memory_disconnections, 1);
    log_event(LOG_NOTICE, "client_closed",
              "reason=client-output-memory id=%" PRIu64 " address=%s bytes=%" PRIu64, s->id,
              s->peer, session_output_memory(s));
}

/* --- once a second --- */

static bool above_soft_limit(struct session *s, const struct settings *settings, uint64_t now_us)
{
    int64_t soft_bytes = settings->output_limits.of[session_class(s)].soft_bytes;
    int64_t soft_s = settings->output_limits.of[session_class(s)].soft_s;
    if (soft_bytes == 0 || reply_pending(&s->reply) < (uint64_t)soft_bytes) {
        s->soft_since_us = 0;
        return false;
    }
    if (s->soft_since_us == 0)
        s->soft_since_us = now_us;
    return now_us - s->soft_since_us > (uint64_t)soft_s * 1000000;
}

bool session_tick(struct session *s)
{
    const struct settings *settings = __atomic_load_n(&s->front->node->settings, __ATOMIC_ACQUIRE);
    uint64_t now_us = front_now_us(s->front);
    if (s->reply.exceeded || above_soft_limit(s, settings, now_us)) {
        session_over_output(s);
        return false;
    }
    session_budget_tick(s, now_us);
    if (!slow_client_tick(s, now_us) || !stranded_tick(s))
        return false;
    if (s->block != NULL) {
        blocking_tick(s);
        return true;
    }
    bool idle =
        s->wait == WAIT_NONE && s->batch_at == s->batch_len && s->large.state != LARGE_WAITS;
    if (!idle || reply_pending(&s->reply) > 0)
        return true;
    uint64_t idle_us = now_us - s->active_us;
    if (settings->timeout > 0 && !session_is_subscribed(s) &&
        idle_us > (uint64_t)settings->timeout * 1000000)
        return false;
    if (idle_us > IDLE_TRIM_US) {
        resp_trim(&s->resp);
        reply_trim(&s->reply);
    }
    return true;
}

/* --- state --- */

bool session_needs_auth(const struct session *s)
{
    return !s->authenticated && !permit_is_open(s->front);
}

bool session_name_valid(struct call *c, struct slice name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (name.data[i] < '!' || name.data[i] > '~') {
            reply_error(c, "ERR Client names cannot contain spaces, newlines or special "
                           "characters.");
            return false;
        }
    }
    if (name.len > CLIENT_NAME_BYTES_MAX) {
        reply_error(c, "ERR Client names cannot be longer than %d bytes", CLIENT_NAME_BYTES_MAX);
        return false;
    }
    return true;
}

bool session_set_name(struct call *c, struct slice name)
{
    if (!session_name_valid(c, name))
        return false;
    struct session *s = c->session;
    free(s->name);
    s->name = NULL;
    if (name.len > 0) {
        s->name = mem_alloc(name.len + 1);
        memcpy(s->name, name.data, name.len);
        s->name[name.len] = '\0';
    }
    return true;
}

void session_reset(struct session *s)
{
    multi_discard(s);
    pubsub_leave(s);
    monitor_leave(s);
    tracker_stop(s);
    s->db = s->space = 0;
    s->provisional_number = 0;
    s->reply.version = 2;
    s->reply.muted = false;
    s->reply_mode = REPLIES_ON;
    s->no_evict = s->no_touch = s->overfills = false;
    s->level = CLUSTER_LEVEL_DEFAULT;
    permit_begin(s, false);
    free(s->name);
    s->name = NULL;
    s->request_born_ms = s->request_salt = 0;
    free(s->touched);
    free(s->token);
    shown_places_free(&s->shown);
    s->touched = s->token = NULL;
}

static size_t touched_words(const struct session *s)
{
    return (s->front->node->places + 63) / 64;
}

void session_touch(struct session *s, unsigned partition)
{
    if (unlikely(s->touched == NULL))
        s->touched = mem_zalloc(touched_words(s) * sizeof(*s->touched));
    s->touched[partition / 64] |= UINT64_C(1) << partition % 64;
}

void session_touch_all(struct session *s, uint64_t dbs)
{
    const struct front *f = s->front;
    unsigned layers = 0;
    for (; dbs != 0; dbs &= dbs - 1)
        layers |= 1u << (f->layers != NULL ? f->layers[__builtin_ctzll(dbs)] : 0);
    for (; layers != 0; layers &= layers - 1)
        for (unsigned i = 0; i < f->node->partitions; i++)
            session_touch(s, slot_place((unsigned)__builtin_ctz(layers), i, f->node->partitions));
}

unsigned session_db_shown(const struct session *s)
{
    const struct node *node = s->front->node;
    bool dropped = s->db >= NODE_DBS && node->keyspaces.born[s->db] != s->space;
    return dropped ? s->db : db_number_shown(node, s->db);
}

bool session_space_gone(const struct session *s)
{
    const struct front *f = s->front;
    if (s->db < NODE_DBS)
        return false;
    return f->clustered ? f->group->relay->space_gone(s)
                        : f->node->keyspaces.born[s->db] != s->space;
}

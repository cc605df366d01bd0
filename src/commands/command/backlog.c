#include "command/backlog.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/logger.h"
#include "base/mem.h"
#include "command/gather.h"
#include "command/session_state.h"

#define CHUNK_BYTES (64u << 10)
#define SHARE_PART  2 /* of the budget: for all backlogs */
#define LEFT_PART   4 /* of the budget: stays free for other clients */

struct chunk {
    struct list_node link;
    uint32_t begin, end; /* what is unparsed of `data` */
    uint8_t data[];
};

#define DATA_BYTES (CHUNK_BYTES - sizeof(struct chunk))

static struct chunk *chunk_of(struct list_node *node)
{
    return node != NULL ? list_entry(node, struct chunk, link) : NULL;
}

static void count(struct session *s, int64_t bytes)
{
    s->backlog.memory_bytes += (uint64_t)bytes;
    __atomic_add_fetch(&s->front->group->backlog_bytes, (uint64_t)bytes, __ATOMIC_RELAXED);
    budget_add(&s->front->node->large.budget, BUDGET_HELD, bytes);
}

static void chunk_free(struct session *s, struct chunk *chunk)
{
    s->backlog.bytes -= chunk->end - chunk->begin;
    list_remove(&chunk->link);
    free(chunk);
    count(s, -(int64_t)CHUNK_BYTES);
}

void backlog_free(struct session *s)
{
    list_foreach_safe (node, spare, &s->backlog.chunks)
        chunk_free(s, chunk_of(node));
    CHECK(s->backlog.bytes == 0 && s->backlog.memory_bytes == 0);
    backlog_yield(s);
}

bool backlog_awaits_reader(const struct session *s)
{
    return s->gather != NULL && s->gather->paused;
}

/* --- room --- */

static size_t tail_room(const struct session *s)
{
    const struct chunk *last = chunk_of(list_last(&s->backlog.chunks));
    return last != NULL ? DATA_BYTES - last->end : 0;
}

static bool is_at_own_limit(const struct session *s)
{
    return s->backlog.bytes >= (uint64_t)s->front->settings->query_buffer_bytes;
}

/* Whether all backlogs stay within that part of the budget with one more chunk. */
static bool fits(const struct session *s, unsigned part)
{
    const struct budget *b = &s->front->node->large.budget;
    uint64_t all = __atomic_load_n(&s->front->group->backlog_bytes, __ATOMIC_RELAXED);
    return all + CHUNK_BYTES <= budget_limit(b) / part &&
           budget_free(b, CHUNK_BYTES) >= budget_limit(b) / LEFT_PART;
}

bool backlog_has_room(const struct session *s)
{
    if (session_needs_auth(s) || s->backlog.ended || is_at_own_limit(s))
        return false;
    bool may_have_turn =
        s->backlog.has_turn || !__atomic_load_n(&s->front->group->backlog_turn, __ATOMIC_RELAXED);
    return tail_room(s) > 0 || fits(s, may_have_turn ? SHARE_PART : 2 * SHARE_PART);
}

static bool take_turn(struct session *s)
{
    if (!s->backlog.has_turn)
        s->backlog.has_turn =
            !__atomic_exchange_n(&s->front->group->backlog_turn, true, __ATOMIC_RELAXED);
    return s->backlog.has_turn;
}

void backlog_yield(struct session *s)
{
    if (s->backlog.has_turn)
        __atomic_store_n(&s->front->group->backlog_turn, false, __ATOMIC_RELAXED);
    s->backlog.has_turn = false;
}

void backlog_refused(const struct session *s)
{
    const char *reason = session_needs_auth(s) ? "pipeline-without-login"
                         : is_at_own_limit(s)  ? "query-buffer-bytes"
                                               : "maxmemory";
    metrics_add(&s->front->node->metrics[s->shard->id].query_limit_disconnections, 1);
    log_event(
        LOG_NOTICE, "client_closed",
        "reason=%s id=%" PRIu64 " address=%s bytes=%" PRIu64 " text=%s%s", reason, s->id, s->peer,
        s->backlog.bytes, "the client sends a long pipeline and reads few or no replies",
        session_needs_auth(s) ? ""
        : is_at_own_limit(s)  ? ": send shorter ones, or raise query-buffer-bytes"
                              : ": send shorter ones, or raise maxmemory and the memory limit");
}

/* --- bytes --- */

void backlog_space(struct session *s, void **ret_to, size_t *ret_len)
{
    *ret_len = 0;
    if (!backlog_has_room(s))
        return;
    if (tail_room(s) == 0) {
        if (!fits(s, 2 * SHARE_PART) && !take_turn(s))
            return;
        struct chunk *chunk = mem_alloc(CHUNK_BYTES);
        chunk->begin = chunk->end = 0;
        list_node_init(&chunk->link);
        list_push_back(&s->backlog.chunks, &chunk->link);
        count(s, CHUNK_BYTES);
    }
    struct chunk *last = chunk_of(list_last(&s->backlog.chunks));
    *ret_to = last->data + last->end;
    *ret_len = tail_room(s);
}

void backlog_received(struct session *s, size_t bytes)
{
    CHECK(bytes <= tail_room(s));
    chunk_of(list_last(&s->backlog.chunks))->end += (uint32_t)bytes;
    s->backlog.bytes += bytes;
    s->backlog.ended = bytes == 0;
}

uint64_t backlog_bytes(const struct session *s)
{
    return s->backlog.bytes;
}

/* The piece leaves the backlog before the session hears of it, as it would leave a socket
 * (failed_write.h). */
/* Not inlined, so that a session without a backlog pays for no stack frame. */
__attribute__((noinline)) static bool feed(struct session *s)
{
    if (s->backlog.bytes == 0) {
        backlog_free(s);
        if (s->backlog.ended)
            session_end(s);
        return s->backlog.ended;
    }
    struct chunk *first = chunk_of(list_first(&s->backlog.chunks));
    void *to;
    size_t len;
    session_space(s, &to, &len);
    len = len < first->end - first->begin ? len : first->end - first->begin;
    memcpy(to, first->data + first->begin, len);
    first->begin += (uint32_t)len;
    s->backlog.bytes -= len;
    if (first->begin == first->end)
        chunk_free(s, first);
    session_received(s, len);
    return true;
}

bool backlog_feed(struct session *s)
{
    return unlikely(s->backlog.memory_bytes != 0 || s->backlog.ended) && feed(s);
}

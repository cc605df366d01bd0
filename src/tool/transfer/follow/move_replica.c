/* A move as the source's replica: its snapshot, then its stream of commands. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/plural.h"
#include "transfer/follow/move_private.h"
#include "transfer/follow/recheck.h"

#define READ_BYTES ((size_t)1 << 20)

static int ask_info(struct move *m, const char *section, struct failure *failure,
                    struct resp_reply *ret_info)
{
    struct client *client = &m->source->client;
    if (client->connection != NULL && connection_is_closed(client->connection))
        client_disconnect(client);
    m->asks_source = true;
    int st = redis_source_use(m->source, 0, "0", failure);
    if (st == 0)
        st = client_call_words(client, failure, ret_info, 2, (const char *[]){"INFO", section});
    m->asks_source = false;
    return st;
}

/* The count is 0 if the source hides its statistics. */
static int ask_xdelex_calls(struct move *m, struct failure *failure, uint64_t *ret_calls)
{
    static const char field[] = "\ncmdstat_xdelex:calls=";
    REPLY_AUTO struct resp_reply info = {0};
    int st = ask_info(m, "commandstats", failure, &info);
    const char *at = info.data != NULL ? strstr((const char *)info.data, field) : NULL;
    if (st == 0)
        *ret_calls = at != NULL ? strtoull(at + strlen(field), NULL, 10) : 0;
    return st;
}

static bool is_shutting_down(struct move *m)
{
    REPLY_AUTO struct resp_reply info = {0};
    struct failure ignored; /* the receiver reports a source that is down */
    return ask_info(m, "server", &ignored, &info) == 0 && info.data != NULL &&
           strstr((const char *)info.data, "\nshutdown_in_milliseconds:") != NULL;
}

/* `info` is INFO replication. Imports have port 0, and must not wait for each other. */
static bool real_replica_lags(const char *info, uint64_t offset)
{
    static const char port[] = ",port=", online[] = ",state=online,offset=";
    for (const char *at = strstr(info, port); at != NULL; at = strstr(at + 1, port)) {
        char *rest;
        if (strtoul(at + strlen(port), &rest, 10) != 0 &&
            strncmp(rest, online, strlen(online)) == 0 &&
            strtoull(rest + strlen(online), NULL, 10) < offset)
            return true;
    }
    return false;
}

/* Called when all of the stream is applied. A shutdown gets the last byte only once it waits for
 * nothing else, since it may be aborted until then. */
static void serve_shutdown(struct move *m, const char *info, uint64_t offset)
{
    if (offset == 0 || strstr(info, "failover_state:no-failover") == NULL)
        return;
    bool shuts_down = is_shutting_down(m);
    if (shuts_down && !real_replica_lags(info, offset))
        m->receiver.final = offset;
    else if (!shuts_down && m->receiver.final == offset)
        receiver_retract_final(&m->receiver);
}

/* The source's replication offset; if it forbids INFO, what has been received. */
static int ask_offset(struct move *m, struct failure *failure, uint64_t *ret_offset)
{
    static const char field[] = "\nmaster_repl_offset:";
    REPLY_AUTO struct resp_reply info = {0};
    if (!m->receiver.is_connected)
        return failure_set(failure, ST_CLOSED,
                           "the source is not connected, so Torc may lack its last writes.");
    int st = ask_info(m, "replication", failure, &info);
    if (st < 0)
        return st;
    const char *text = info.data != NULL ? (const char *)info.data : "", *at = strstr(text, field);
    m->lacks_info = client_error_is(&info, "NOPERM") || client_error_is(&info, "ERR unknown");
    if (at == NULL && !m->lacks_info)
        return failure_set(
            failure, ST_PROTOCOL,
            "the source does not tell its offset, so Torc may lack its last writes: %.200s", text);
    uint64_t offset = at != NULL ? strtoull(at + strlen(field), NULL, 10) : move_received(m);
    if (offset < m->receiver.applied || strstr(text, "master_link_status:down") != NULL)
        return failure_set(
            failure, ST_CLOSED,
            "the source has restarted or lost its primary, so Torc may lack writes.");
    if (offset == m->receiver.applied)
        serve_shutdown(m, text, offset);
    *ret_offset = offset;
    return 0;
}

/* A GETACK does not say whether WAIT or WAITAOF is behind it, so both get their answer. */
static int answer_getack(struct move *m, struct failure *failure)
{
    m->mirror.has_getack = false;
    receiver_acknowledge(&m->receiver);
    if (m->lacks_sync)
        return 0;
    int st = mirror_sync(&m->mirror, failure);
    if (st == 0) {
        m->receiver.synced = m->receiver.applied;
        receiver_acknowledge(&m->receiver);
    }
    if (st != ST_DENIED)
        return st;
    m->lacks_sync = true;
    fprintf(stderr, "torc: WAITAOF at the source will not count this import. %s\n", failure->text);
    return 0;
}

/* Applies one batch of what has been received. Sets *ret_more if more than that was waiting. */
static int apply_received(struct move *m, struct failure *failure, bool *ret_more)
{
    struct receiver *r = &m->receiver;
    bool has_failed = r->has_failed; /* read first: the stream is final if it is set */
    uint64_t start = r->applied - r->snapshot_offset, end = r->stream.bytes;
    int st = 0, parsed = 0;
    size_t at = 0;
    while (st == 0 && !applier_is_full(&m->mirror.applier) && at < 2 * READ_BYTES) {
        struct slice rest = leaf_from(buffer_slice(&m->unparsed), at), unit;
        parsed = commands_take_unit(&rest, &m->scratch, &unit);
        if (parsed == 0) {
            st = mirror_add_unit(&m->mirror, unit, failure);
            at += unit.len;
        } else if (parsed == ST_AGAIN && start + m->unparsed.len < end) {
            st = temp_file_read(&r->stream, start + m->unparsed.len, READ_BYTES, &m->unparsed,
                                failure);
        } else {
            break;
        }
    }
    struct failure why;
    if (mirror_flush(&m->mirror, &why) < 0)
        return (*failure = why).status;
    if (st < 0)
        return st;
    move_note_progress(m);
    if (at > 0) {
        m->unparsed.len -= at;
        memmove(m->unparsed.data, m->unparsed.data + at, m->unparsed.len);
        temp_file_discard(&r->stream, start + at);
        r->applied += at;
    }
    if (parsed == ST_PROTOCOL || parsed == ST_LIMIT)
        return failure_set(failure, parsed, "the source's stream %s after offset %" PRIu64 ".",
                           parsed == ST_LIMIT ? "has a write that is too large" : "is malformed",
                           (uint64_t)r->applied);
    if (parsed == ST_AGAIN && has_failed)
        return (*failure = r->failure).status;
    if (m->mirror.has_getack)
        st = answer_getack(m, failure);
    if (st == 0)
        *ret_more = parsed == 0;
    return st;
}

/* is_quiet: no write came since the last call. */
static void report_lag(struct move *m, bool is_quiet)
{
    char size[NUMBER_SIZE_TEXT_BYTES];
    struct failure ignored; /* the receiver reports a source that is down */
    uint64_t applied = m->receiver.applied, offset = move_received(m), asked_ms = now_ms();
    bool is_known = ask_offset(m, &ignored, &offset) == 0;
    uint64_t lag_bytes = offset > applied ? offset - applied : 0;
    pthread_mutex_lock(&m->lock);
    if (is_known && applied >= m->mark) {
        move_note_backlog(m, lag_bytes > 0 ? asked_ms - m->mark_ms : 0);
        m->complete_ms = lag_bytes == 0 ? asked_ms : m->mark_ms;
        m->mark = offset;
        m->mark_ms = asked_ms;
    }
    bool was_equal = m->reported_equal;
    m->reported_equal = is_quiet && is_known && (was_equal || lag_bytes == 0);
    if (m->reported_equal && !was_equal)
        move_report(m, "equal", 0, "lag 0 after %" PRIu64 " %s. Ctrl-C ends the move",
                    COUNTED(m->mirror.writes, "write", "writes"));
    else if (!m->reported_equal && now_ms() - m->reported_ms >= REPORT_EVERY_MS)
        move_report(m, is_known ? "following" : "disconnected", lag_bytes,
                    "lag %.1f s (%s) after %" PRIu64 " %s",
                    (double)(now_ms() - m->complete_ms) / 1000, number_format_size(size, lag_bytes),
                    COUNTED(m->mirror.writes, "write", "writes"));
    pthread_mutex_unlock(&m->lock);
}

/* Until the next regular batch, applies writes only if a client of the source waits for them. */
static int serve_waits(struct move *m, uint64_t until_ms, struct failure *failure)
{
    int st = 0;
    for (bool more = false; st == 0 && !more && move_is_following;) {
        uint64_t now = now_ms();
        if (now >= until_ms || !receiver_wait(&m->receiver, (int)(until_ms - now)))
            break;
        st = apply_received(m, failure, &more);
    }
    return st < 0 ? st : move_pause_until(0, failure);
}

static int follow(struct move *m, struct failure *failure)
{
    int st = 0;
    uint64_t writes = m->mirror.writes;
    for (move_is_following = true; st == 0 && move_is_following;) {
        uint64_t began_ms = now_ms();
        bool more = false;
        st = apply_received(m, failure, &more);
        if (st < 0)
            break;
        report_lag(m, m->mirror.writes == writes);
        writes = m->mirror.writes;
        st = serve_waits(m, more ? 0 : began_ms + BATCH_EVERY_MS, failure);
    }
    move_is_following = false;
    return st;
}

/* Applies all that the source has now. If it is down, all that has been received. */
static int catch_up(struct move *m, struct failure *failure)
{
    struct failure why;
    uint64_t offset = 0;
    int st = 0, asked = ask_offset(m, &why, &offset);
    for (bool more = true; st == 0 && (asked == 0 ? m->receiver.applied < offset : more);) {
        st = move_pause_until(more ? 0 : now_ms() + POLL_MS, failure);
        if (st == 0)
            st = apply_received(m, failure, &more);
    }
    return st == 0 && asked < 0 ? (*failure = why).status : st;
}

/* Fails if the source has taken more than `changes` writes that can't be expiries. */
static int confirm_quiet(struct move *m, uint64_t changes, struct failure *failure)
{
    int st = catch_up(m, failure);
    if (st == 0 && m->mirror.writes - m->mirror.deletes > changes)
        return failure_set(failure, ST_AGAIN,
                           "interrupted while the source still takes writes, so the two differ.");
    return st;
}

static int confirm_streams(struct move *m, uint64_t changes, struct failure *failure)
{
    uint64_t calls = 0;
    int st = ask_xdelex_calls(m, failure, &calls);
    if (st < 0 || (calls == m->xdelex_calls && !m->mirror.streams_may_differ))
        return st;
    m->masters = masters_create(m->source, false);
    struct copier copier = {
        .mirror = &m->mirror, .masters = m->masters, .on_progress = move_note_progress, .ctx = m};
    st = recheck_streams(&copier, failure);
    copier_done(&copier);
    return st < 0 ? st : confirm_quiet(m, changes, failure);
}

static int finish(struct move *m, struct failure *failure)
{
    uint64_t began_ms = now_ms();
    int st = catch_up(m, failure);
    uint64_t changes = m->mirror.writes - m->mirror.deletes;
    if (st == 0 && m->args->verify) /* the comparison counts from here */
        redis_source_count_evictions(m->source);
    if (st == 0)
        st = move_pause_until(began_ms + QUIET_MS, failure);
    if (st == 0)
        st = confirm_quiet(m, changes, failure);
    if (st == 0)
        st = confirm_streams(m, changes, failure);
    if (st == 0)
        st = redis_source_check_slots(m->source, failure);
    if (st == 0 && m->source->slots_moved) /* a replica sees a migrated key as deleted */
        return failure_set(failure, ST_INVALID,
                           "slots have left the master that was followed, so keys may be missing.");
    return st < 0 ? st : mirror_check_evictions(&m->mirror, EVICTIONS_END, failure);
}

int move_replica_copy(struct move *m, struct failure *failure)
{
    int st = follow(m, failure);
    return st < 0 ? st : finish(m, failure);
}

static int await_receiver(struct receiver *r, const _Atomic bool *flag, struct failure *failure)
{
    int st = 0;
    while (st == 0 && !r->has_failed && !*flag)
        st = move_pause_until(now_ms() + POLL_MS, failure);
    return st < 0 || *flag ? st : (*failure = r->failure).status;
}

int move_replica_request(struct move *m, struct failure *failure)
{
    int st = ask_xdelex_calls(m, failure, &m->xdelex_calls);
    if (st < 0)
        return st;
    st = receiver_start(&m->receiver, failure);
    m->complete_ms = m->mark_ms = now_ms();
    move_report(m, "waiting", 0, "for a snapshot of %s", m->source->name);
    return st < 0 ? st : await_receiver(&m->receiver, &m->receiver.is_accepted, failure);
}

int move_replica_load(struct move *m, struct failure *failure)
{
    struct receiver *r = &m->receiver;
    char size[NUMBER_SIZE_TEXT_BYTES];
    int st = await_receiver(r, &r->has_snapshot, failure);
    if (st < 0)
        return st;
    move_report(m, "loading", 0, "a snapshot of %s", number_format_size(size, r->snapshot.bytes));
    st = mirror_load(&m->mirror, &r->snapshot, failure);
    temp_file_close(&r->snapshot);
    if (st == 0)
        r->applied = r->snapshot_offset;
    return st;
}

#include "transfer/follow/move.h"

#include <inttypes.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/plural.h"
#include "client/interrupt.h"
#include "client/now.h"
#include "transfer/compare.h"
#include "transfer/follow/forecast.h"
#include "transfer/follow/mirror.h"
#include "transfer/follow/receiver.h"
#include "transfer/follow/recheck.h"
#include "transfer/follow/rounds.h"
#include "transfer/follow/thread.h"
#include "transfer/left_behind.h"

#define READ_BYTES ((size_t)1 << 20)
#define BATCH_EVERY_MS \
    100 /* a batch costs a commit in each partition, so small ones are wasteful */
#define REPORT_EVERY_MS 1000
#define QUIET_MS        100 /* without a write, before a move ends as equal */
#define POLL_MS         5
#define BEHIND_MS       2000 /* see note_backlog() */

struct move {
    const struct args *args;
    struct address_url url;
    struct redis_source *source; /* for questions; the receiver has its own connection */
    struct receiver receiver;
    struct mirror mirror;
    struct buffer unparsed; /* the stream from the applied offset on */
    struct command_words scratch;
    struct masters *masters; /* for the rounds and --verify; or NULL */
    struct rounds rounds;
    bool follows_keys;
    uint64_t xdelex_calls; /* of the source, before its snapshot */
    uint64_t backlog_ms;   /* note_backlog() */
    bool has_fallen_behind;

    /* The main thread blocks while a server hangs, so the watchdog reports the lag then. */
    pthread_t watchdog;
    _Atomic bool is_watched;
    _Atomic bool asks_source;
    bool lacks_info; /* the source forbids INFO */
    bool lacks_sync; /* Torc refuses WAITAOF */

    pthread_mutex_t lock;                             /* guards the rest while the watchdog runs */
    uint64_t keys, writes, lost_replies, progress_ms; /* note_progress() */
    uint64_t mark, mark_ms; /* an offset of the source that is not applied yet, and its time */
    uint64_t complete_ms;   /* all that the source had at this time is applied */
    uint64_t reported_ms;
    bool reported_equal;
};

static volatile sig_atomic_t is_following;

static void on_signal(int number)
{
    if (!is_following)
        interrupt_again();
    is_following = false;
}

static void catch_signals(void)
{
    const struct sigaction action = {.sa_handler = on_signal, .sa_flags = SA_RESTART};
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    if (signal(SIGHUP, SIG_IGN) != SIG_IGN) /* not under nohup */
        sigaction(SIGHUP, &action, NULL);
    signal(SIGPIPE, SIG_IGN);
}

static int pause_until(uint64_t until_ms, struct failure *failure)
{
    uint64_t now = now_ms();
    if (now < until_ms)
        interrupt_poll(NULL, 0, (int)(until_ms - now));
    return interrupt_pending() ? failure_set(failure, ST_AGAIN, "interrupted.") : 0;
}

/* Copies the mirror's counts for reports. */
static void note_progress(void *ctx)
{
    struct move *m = ctx;
    pthread_mutex_lock(&m->lock);
    m->keys = m->mirror.keys;
    m->writes = m->mirror.writes;
    m->lost_replies = m->mirror.applier.lost_replies;
    m->progress_ms = now_ms();
    pthread_mutex_unlock(&m->lock);
}

/* Prints "state: text", or a line of JSON. */
__attribute__((format(printf, 4, 5))) static void report(struct move *m, const char *state,
                                                         uint64_t lag_bytes, const char *format,
                                                         ...)
{
    bool lags = m->follows_keys ? !m->reported_equal : lag_bytes > 0;
    m->reported_ms = now_ms();
    if (m->args->output == OUTPUT_JSON) {
        printf("{\"state\":\"%s\",\"keys\":%" PRIu64 ",\"writes\":%" PRIu64 ",\"offset\":%" PRIu64
               ",\"lag_bytes\":%" PRIu64 ",\"lag_ms\":%" PRIu64 ",\"lost_replies\":%" PRIu64 "}\n",
               state, m->keys, m->writes, (uint64_t)m->receiver.applied, lag_bytes,
               lags ? m->reported_ms - m->complete_ms : 0, m->lost_replies);
    } else {
        va_list args;
        va_start(args, format);
        printf("%s: ", state);
        vprintf(format, args);
        putchar('\n');
        va_end(args);
    }
    fflush(stdout);
}

static void warn_of_backlog(struct move *m)
{
    if (!m->has_fallen_behind)
        fputs("torc: WARNING: the move is falling behind: the source changes faster than it is "
              "copied. Slow its writers, give Torc more CPU, or run the import nearer to both. "
              "Otherwise the writers' pause lasts until the rest is copied.\n",
              stderr);
    m->has_fallen_behind = true;
}

/* took_ms: to apply all that was waiting. A move catches up only if that gets shorter each time. */
static void note_backlog(struct move *m, uint64_t took_ms)
{
    if (m->backlog_ms > BEHIND_MS && took_ms >= m->backlog_ms)
        warn_of_backlog(m);
    m->backlog_ms = took_ms;
}

/* --- the stream --- */

static uint64_t received(const struct move *m)
{
    return m->receiver.snapshot_offset + m->receiver.stream.bytes;
}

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
    uint64_t offset = at != NULL ? strtoull(at + strlen(field), NULL, 10) : received(m);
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
    note_progress(m);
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
    uint64_t applied = m->receiver.applied, offset = received(m), asked_ms = now_ms();
    bool is_known = ask_offset(m, &ignored, &offset) == 0;
    uint64_t lag_bytes = offset > applied ? offset - applied : 0;
    pthread_mutex_lock(&m->lock);
    if (is_known && applied >= m->mark) {
        note_backlog(m, lag_bytes > 0 ? asked_ms - m->mark_ms : 0);
        m->complete_ms = lag_bytes == 0 ? asked_ms : m->mark_ms;
        m->mark = offset;
        m->mark_ms = asked_ms;
    }
    bool was_equal = m->reported_equal;
    m->reported_equal = is_quiet && is_known && (was_equal || lag_bytes == 0);
    if (m->reported_equal && !was_equal)
        report(m, "equal", 0, "lag 0 after %" PRIu64 " %s. Ctrl-C ends the move",
               COUNTED(m->mirror.writes, "write", "writes"));
    else if (!m->reported_equal && now_ms() - m->reported_ms >= REPORT_EVERY_MS)
        report(m, is_known ? "following" : "disconnected", lag_bytes,
               "lag %.1f s (%s) after %" PRIu64 " %s", (double)(now_ms() - m->complete_ms) / 1000,
               number_format_size(size, lag_bytes), COUNTED(m->mirror.writes, "write", "writes"));
    pthread_mutex_unlock(&m->lock);
}

static void *report_stalls(void *ctx)
{
    struct move *m = ctx;
    char size[NUMBER_SIZE_TEXT_BYTES];
    for (; m->is_watched; poll(NULL, 0, POLL_MS)) {
        pthread_mutex_lock(&m->lock);
        uint64_t now = now_ms(), applied = m->receiver.applied, lag_bytes = received(m) - applied;
        if (now - m->progress_ms >= REPORT_EVERY_MS && now - m->reported_ms >= REPORT_EVERY_MS) {
            m->reported_equal = false;
            double lag_s = (double)(now - m->complete_ms) / 1000;
            if (m->follows_keys)
                report(m, "stalled", 0, "lag %.1f s, waiting for %s", lag_s,
                       m->rounds.copier.waits_for_torc ? "Torc" : "the source");
            else
                report(m, "stalled", lag_bytes, "lag %.1f s (%s), waiting for %s", lag_s,
                       number_format_size(size, lag_bytes), m->asks_source ? "the source" : "Torc");
        }
        pthread_mutex_unlock(&m->lock);
    }
    return NULL;
}

/* Until the next regular batch, applies writes only if a client of the source waits for them. */
static int serve_waits(struct move *m, uint64_t until_ms, struct failure *failure)
{
    int st = 0;
    for (bool more = false; st == 0 && !more && is_following;) {
        uint64_t now = now_ms();
        if (now >= until_ms || !receiver_wait(&m->receiver, (int)(until_ms - now)))
            break;
        st = apply_received(m, failure, &more);
    }
    return st < 0 ? st : pause_until(0, failure);
}

static int follow(struct move *m, struct failure *failure)
{
    int st = 0;
    uint64_t writes = m->mirror.writes;
    for (is_following = true; st == 0 && is_following;) {
        uint64_t began_ms = now_ms();
        bool more = false;
        st = apply_received(m, failure, &more);
        if (st < 0)
            break;
        report_lag(m, m->mirror.writes == writes);
        writes = m->mirror.writes;
        st = serve_waits(m, more ? 0 : began_ms + BATCH_EVERY_MS, failure);
    }
    is_following = false;
    return st;
}

/* Applies all that the source has now. If it is down, all that has been received. */
static int catch_up(struct move *m, struct failure *failure)
{
    struct failure why;
    uint64_t offset = 0;
    int st = 0, asked = ask_offset(m, &why, &offset);
    for (bool more = true; st == 0 && (asked == 0 ? m->receiver.applied < offset : more);) {
        st = pause_until(more ? 0 : now_ms() + POLL_MS, failure);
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
        .mirror = &m->mirror, .masters = m->masters, .on_progress = note_progress, .ctx = m};
    st = recheck_streams(&copier, failure);
    copier_done(&copier);
    return st < 0 ? st : confirm_quiet(m, changes, failure);
}

static int finish(struct move *m, struct failure *failure)
{
    uint64_t began_ms = now_ms();
    int st = catch_up(m, failure);
    uint64_t changes = m->mirror.writes - m->mirror.deletes;
    if (st == 0)
        st = pause_until(began_ms + QUIET_MS, failure);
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

static int copy_stream(struct move *m, struct failure *failure)
{
    int st = follow(m, failure);
    return st < 0 ? st : finish(m, failure);
}

/* --- keys --- */

/* Called after each round, and during a long one. */
static void report_keys(void *ctx)
{
    struct move *m = ctx;
    const struct rounds *r = &m->rounds;
    note_progress(m);
    if (r->has_overflowed)
        warn_of_backlog(m);
    pthread_mutex_lock(&m->lock);
    bool was_equal = m->reported_equal;
    bool is_due = !r->is_quiet && now_ms() - m->reported_ms >= REPORT_EVERY_MS;
    m->complete_ms = r->complete_ms;
    m->reported_equal = r->is_quiet;
    if (r->is_quiet && !was_equal)
        report(m, "equal", 0,
               "lag 0 after %" PRIu64 " %s. Ctrl-C copies the rest, and ends the move",
               COUNTED(m->writes, "write", "writes"));
    else if (is_due && !r->is_loaded && r->retry.failures == 0)
        report(m, "loading", 0, "%" PRIu64 " %s so far", COUNTED(m->keys, "key", "keys"));
    else if (is_due)
        report(m, r->retry.failures > 0 ? "disconnected" : "following", 0,
               "lag %.1f s after %" PRIu64 " %s%s", (double)(now_ms() - m->complete_ms) / 1000,
               COUNTED(m->writes, "write", "writes"),
               r->pass.is_running ? "; copying keys again, since changes may have been missed"
                                  : "");
    pthread_mutex_unlock(&m->lock);
}

static int copy_keys(struct move *m, struct failure *failure)
{
    struct rounds *r = &m->rounds;
    int st = 0;
    while (st == 0 && (!r->is_loaded || is_following)) {
        uint64_t began_ms = now_ms();
        bool was_loaded = r->is_loaded;
        st = rounds_next(r, failure);
        if (st < 0)
            break;
        if (r->is_loaded && !was_loaded)
            is_following = true;
        note_backlog(m, r->changes_ms);
        report_keys(m);
        st = pause_until(is_following ? began_ms + BATCH_EVERY_MS : 0, failure);
    }
    is_following = false;
    return st < 0 ? st : rounds_finish(r, QUIET_MS, failure);
}

/* If it fails, nothing has been written. */
static int begin_keys(struct move *m, const char *reason, struct failure *failure)
{
    m->masters = masters_create(m->source, m->source->is_cluster);
    m->rounds.copier = (struct copier){.mirror = &m->mirror, .on_progress = report_keys, .ctx = m};
    int st = rounds_begin(&m->rounds, m->masters, failure);
    if (st < 0) {
        rounds_done(&m->rounds);
        masters_free(m->masters);
        m->masters = NULL;
        return failure_set(failure, st, "the source's keys can't be followed: %s", failure->text);
    }
    fprintf(stderr,
            "torc: the source %s, so the import follows keys and not commands: it copies each "
            "changed key again. Torc equals the source only at `ready`.\n",
            reason);
    m->follows_keys = true;
    m->complete_ms = now_ms();
    report(m, "loading", 0, "the keys of %s", m->source->name);
    return 0;
}

/* --- a move --- */

static int copy_changes(struct move *m, struct failure *failure)
{
    note_progress(m);
    m->is_watched = true;
    int st = thread_start(report_stalls, m, failure, &m->watchdog);
    if (st < 0)
        return st;
    st = (m->follows_keys ? copy_keys : copy_stream)(m, failure);
    m->is_watched = false;
    pthread_join(m->watchdog, NULL);
    m->reported_equal = st == 0;
    return st;
}

static int await_receiver(struct receiver *r, const _Atomic bool *flag, struct failure *failure)
{
    int st = 0;
    while (st == 0 && !r->has_failed && !*flag)
        st = pause_until(now_ms() + POLL_MS, failure);
    return st < 0 || *flag ? st : (*failure = r->failure).status;
}

static int request_snapshot(struct move *m, struct failure *failure)
{
    int st = receiver_start(&m->receiver, failure);
    m->complete_ms = m->mark_ms = now_ms();
    report(m, "waiting", 0, "for a snapshot of %s", m->source->name);
    return st < 0 ? st : await_receiver(&m->receiver, &m->receiver.is_accepted, failure);
}

static int copy_snapshot(struct move *m, struct failure *failure)
{
    struct receiver *r = &m->receiver;
    char size[NUMBER_SIZE_TEXT_BYTES];
    int st = await_receiver(r, &r->has_snapshot, failure);
    if (st < 0)
        return st;
    report(m, "loading", 0, "a snapshot of %s", number_format_size(size, r->snapshot.bytes));
    st = mirror_load(&m->mirror, &r->snapshot, failure);
    temp_file_close(&r->snapshot);
    if (st == 0)
        r->applied = r->snapshot_offset;
    return st;
}

static void print_notes(const struct move *m)
{
    const struct mirror *mirror = &m->mirror;
    if (m->lacks_info)
        fputs("torc: the source forbids INFO, so nothing confirms that all its writes have "
              "arrived. Use --verify.\n",
              stderr);
    if (mirror->inexact > 0 && !m->args->verify)
        fprintf(stderr,
                "torc: %" PRIu64 " %s may have stored another result in Torc. Use --verify before "
                "you start the writers.\n",
                COUNTED(mirror->inexact, "sort or search", "sorts or searches"));
    if (mirror->messages > 0)
        fprintf(stderr, "torc: published at the source, and not passed on: %" PRIu64 " %s.\n",
                COUNTED(mirror->messages, "message", "messages"));
    if (mirror->applier.lost_replies > 0)
        fprintf(stderr,
                "torc: Torc ran %" PRIu64 " writes whose replies were lost, so an error among them "
                "would show only in --verify.\n",
                mirror->applier.lost_replies);
}

static int release(struct move *m, struct failure *failure)
{
    interrupt_clear();
    int st = mirror_release(&m->mirror, HELD_ALL, failure);
    if (st < 0)
        return failure_set(failure, st,
                           "%.400s%s Some keys don't expire until you run the same command with "
                           "--release-ttls in place of --follow.",
                           failure->text, failure_full_stop(failure));
    return 0;
}

/* Chooses how to follow. A source with one master is followed as a replica, if it allows that. */
static int begin_move(struct move *m, struct failure *failure)
{
    struct failure why;
    if (m->source->node_count > 1)
        return begin_keys(m, "is a cluster", failure);
    MEM_AUTO char *warnings = NULL; /* kept until it is known whether they apply */
    size_t warnings_bytes;
    FILE *out = open_memstream(&warnings, &warnings_bytes);
    CHECK(out != NULL);
    int st = redis_source_use(m->source, 0, "0", failure);
    if (st == 0)
        st = forecast_warn(&m->mirror, &m->source->client, out, failure);
    fclose(out);
    if (st == 0)
        st = ask_xdelex_calls(m, failure, &m->xdelex_calls);
    if (st == 0)
        st = request_snapshot(m, failure);
    if (st == ST_DENIED && m->receiver.has_failed) {
        if (begin_keys(m, "forbids PSYNC", &why) == 0)
            return 0;
        failure_print(&why);
    }
    fputs(warnings, stderr);
    return st < 0 ? st : copy_snapshot(m, failure);
}

static int run_move(struct move *m, struct failure *failure)
{
    struct failure why;
    int st = mirror_begin(&m->mirror, failure);
    if (st < 0)
        return st;
    left_behind_tell(&m->source->client, m->mirror.applier.client);
    catch_signals();
    st = begin_move(m, failure);
    if (st == 0)
        st = copy_changes(m, failure);
    rounds_done(&m->rounds);
    receiver_stop(&m->receiver); /* the source must not wait for a replica that applies no more */
    print_notes(m);
    if (st == 0 && mirror_release(&m->mirror, HELD_URGENT, &why) < 0)
        failure_print(&why); /* release() covers these keys too */
    if (st == 0)
        report(m, "ready", 0, "Torc has all writes of the source. %s",
               m->args->verify ? "Keep the writers stopped for --verify"
                               : "Start the writers on Torc");
    if (st < 0 && m->mirror.applier.request > 0) {
        failure_print(failure); /* now, since the release may take long */
        failure_set(failure, st, "the move is incomplete. To repeat it, flush what was copied.");
    }
    if (release(m, &why) < 0)
        return (*failure = why).status;
    if (st == 0 && m->follows_keys) /* `keys` counts some twice, and new ones not at all */
        report(m, "done", 0, "copied all keys; TTLs are running");
    else if (st == 0)
        report(m, "done", 0, "copied %" PRIu64 " %s and %" PRIu64 " %s; TTLs are running",
               COUNTED(m->mirror.keys, "key", "keys"),
               COUNTED(m->mirror.writes, "write", "writes"));
    return st;
}

/* --release-ttls, after a move that was killed. */
static int run_release(struct move *m, struct client *target, struct failure *failure)
{
    REPLY_AUTO struct resp_reply probe = {0};
    struct held *held = &m->mirror.held;
    struct keyspaces list = {0};
    bool created;
    int st = client_call_words(target, failure, &probe, 1, (const char *[]){"HPEXPIRETIME"});
    held->has_fields = !client_error_is(&probe, "ERR unknown command");
    if (st == 0)
        st = m->args->all ? keyspaces_list(target, true, failure, &list)
                          : held_release(held, HELD_ALL, target, failure);
    for (size_t i = 0; st == 0 && i < list.count; i++) {
        st = keyspaces_use(target, list.rows[i].name, false, failure, &created);
        if (st == 0)
            st = held_release(held, HELD_ALL, target, failure);
    }
    keyspaces_free(&list);
    if (st == 0)
        report(m, "done", 0, "released %" PRIu64 " %s", COUNTED(held->released, "TTL", "TTLs"));
    return st;
}

static const char *misuse(const struct args *args)
{
    if (strstr(args->operands[0], "://") == NULL)
        return "--follow, --verify and --release-ttls need redis://host:port, and not a file";
    if (args->resume || args->dry_run || args->key_prefix || args_describe_text(args))
        return "--follow, --verify and --release-ttls take keys as they are: leave out --resume, "
               "--dry-run, --key-prefix and the options for files";
    if (args->match && (args->follow || args->release_ttls))
        return "a move takes whole databases, since a write may read any key: leave out --match";
    if (args->release_ttls && (args->follow || args->verify))
        return "--release-ttls is for a move that was killed: leave out --follow and --verify";
    if (args->all && args->keyspace_given)
        return "--all takes each database with the keyspace of its number: leave out --keyspace";
    return args->follow && args->in_session ? "--follow does not run at the prompt" : NULL;
}

/* A cluster's only master may be migrating keys to a second one. It is compared as a standalone
 * server if its user may not see that, or if some slots are unserved. */
static struct masters *masters_to_compare(const struct redis_source *source)
{
    struct failure ignored;
    struct masters *masters = masters_create(source, source->is_cluster);
    if (source->node_count > 1 || masters_refresh(masters, &ignored) == 0)
        return masters;
    masters_free(masters);
    return masters_create(source, false);
}

static int run(struct move *m, struct client *target, struct failure *failure, bool *ret_equal)
{
    const struct args *args = m->args;
    if (misuse(args) != NULL)
        return failure_set(failure, ST_INVALID, "%s.", misuse(args));
    int st = address_parse_url(args->operands[0], failure, &m->url);
    if (st == 0 && (args->all ? m->url.keyspace != 0 : m->url.keyspace >= MIRROR_DATABASES))
        return failure_set(failure, ST_INVALID, "leave /%d out of the address.", m->url.keyspace);
    if (st == 0)
        st = client_connect(target, failure);
    if (st == 0 && args->release_ttls)
        return run_release(m, target, failure);
    if (st == 0)
        st = redis_source_open(&m->url, args, args->timeout_ms, failure, &m->source);
    if (st < 0)
        return st;
    m->mirror.only_database = m->url.keyspace;
    st = args->follow ? run_move(m, failure) : 0;
    if (st < 0 || !args->verify)
        return st;
    if (m->masters == NULL)
        m->masters = masters_to_compare(m->source);
    return compare_run(args, m->masters, target, failure, ret_equal);
}

int move_run(const struct args *args, struct client *target)
{
    MEM_AUTO struct move *m = mem_zalloc(sizeof(*m));
    struct failure failure;
    bool is_equal = true;
    m->args = m->receiver.args = m->mirror.args = args;
    m->receiver.url = &m->url;
    m->mirror.applier.client = target;
    pthread_mutex_init(&m->lock, NULL);
    int st = run(m, target, &failure, &is_equal);
    pthread_mutex_destroy(&m->lock);
    if (st < 0)
        failure_print(&failure);
    masters_free(m->masters);
    redis_source_close(m->source);
    mirror_done(&m->mirror);
    buffer_free(&m->unparsed);
    buffer_free(&m->scratch.memory);
    if (st < 0)
        return st == ST_AGAIN ? CLI_INTERRUPTED : CLI_ERROR;
    return is_equal ? CLI_OK : CLI_NOT_FOUND;
}

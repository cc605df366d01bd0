/* The lines that a move prints about its progress and its lag. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "transfer/follow/move_private.h"

#define BEHIND_MS 2000 /* see move_note_backlog() */

void move_note_progress(void *ctx)
{
    struct move *m = ctx;
    pthread_mutex_lock(&m->lock);
    m->keys = m->mirror.keys;
    m->writes = m->mirror.writes;
    m->lost_replies = m->mirror.applier.lost_replies;
    m->progress_ms = now_ms();
    pthread_mutex_unlock(&m->lock);
}

void move_report(struct move *m, const char *state, uint64_t lag_bytes, const char *format, ...)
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

void move_warn_of_backlog(struct move *m)
{
    if (!m->has_fallen_behind)
        fputs("torc: WARNING: the move is falling behind: the source changes faster than it is "
              "copied. Slow its writers, give Torc more CPU, or run the import nearer to both. "
              "Otherwise the writers' pause lasts until the rest is copied.\n",
              stderr);
    m->has_fallen_behind = true;
}

void move_note_backlog(struct move *m, uint64_t took_ms)
{
    if (m->backlog_ms > BEHIND_MS && took_ms >= m->backlog_ms)
        move_warn_of_backlog(m);
    m->backlog_ms = took_ms;
}

void *move_report_stalls(void *ctx)
{
    struct move *m = ctx;
    char size[NUMBER_SIZE_TEXT_BYTES];
    for (; m->is_watched; poll(NULL, 0, POLL_MS)) {
        pthread_mutex_lock(&m->lock);
        uint64_t now = now_ms(), applied = m->receiver.applied,
                 lag_bytes = move_received(m) - applied;
        if (now - m->progress_ms >= REPORT_EVERY_MS && now - m->reported_ms >= REPORT_EVERY_MS) {
            m->reported_equal = false;
            double lag_s = (double)(now - m->complete_ms) / 1000;
            if (m->follows_keys)
                move_report(m, "stalled", 0, "lag %.1f s, waiting for %s", lag_s,
                            m->rounds.copier.waits_for_torc ? "Torc" : "the source");
            else
                move_report(m, "stalled", lag_bytes, "lag %.1f s (%s), waiting for %s", lag_s,
                            number_format_size(size, lag_bytes),
                            m->asks_source ? "the source" : "Torc");
        }
        pthread_mutex_unlock(&m->lock);
    }
    return NULL;
}

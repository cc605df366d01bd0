/* A move that copies changed keys again, in rounds (rounds.h). */
#include <inttypes.h>
#include <stdio.h>

#include "base/plural.h"
#include "transfer/follow/move_private.h"

/* Called after each round, and during a long one. */
static void report_keys(void *ctx)
{
    struct move *m = ctx;
    const struct rounds *r = &m->rounds;
    move_note_progress(m);
    if (r->has_overflowed)
        move_warn_of_backlog(m);
    pthread_mutex_lock(&m->lock);
    bool was_equal = m->reported_equal;
    bool is_due = !r->is_quiet && now_ms() - m->reported_ms >= REPORT_EVERY_MS;
    m->complete_ms = r->complete_ms;
    m->reported_equal = r->is_quiet;
    if (r->is_quiet && !was_equal)
        move_report(m, "equal", 0,
                    "lag 0 after %" PRIu64 " %s. Ctrl-C copies the rest, and ends the move",
                    COUNTED(m->writes, "write", "writes"));
    else if (is_due && !r->is_loaded && r->retry.failures == 0)
        move_report(m, "loading", 0, "%" PRIu64 " %s so far", COUNTED(m->keys, "key", "keys"));
    else if (is_due)
        move_report(m, r->retry.failures > 0 ? "disconnected" : "following", 0,
                    "lag %.1f s after %" PRIu64 " %s%s", (double)(now_ms() - m->complete_ms) / 1000,
                    COUNTED(m->writes, "write", "writes"),
                    r->pass.is_running ? "; copying keys again, since changes may have been missed"
                                       : "");
    pthread_mutex_unlock(&m->lock);
}

int move_keys_copy(struct move *m, struct failure *failure)
{
    struct rounds *r = &m->rounds;
    int st = 0;
    while (st == 0 && (!r->is_loaded || move_is_following)) {
        uint64_t began_ms = now_ms();
        bool was_loaded = r->is_loaded;
        st = rounds_next(r, failure);
        if (st < 0)
            break;
        if (r->is_loaded && !was_loaded)
            move_is_following = true;
        move_note_backlog(m, r->changes_ms);
        report_keys(m);
        st = move_pause_until(move_is_following ? began_ms + BATCH_EVERY_MS : 0, failure);
    }
    move_is_following = false;
    if (st == 0 && m->args->verify) /* the last copies may cause evictions that they miss */
        masters_count_evictions(m->masters);
    return st < 0 ? st : rounds_finish(r, QUIET_MS, failure);
}

int move_keys_begin(struct move *m, const char *reason, struct failure *failure)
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
    move_report(m, "loading", 0, "the keys of %s", m->source->name);
    return 0;
}

/* Data of entries, read back by works, a window at a time: see group/group_log.h.
 *
 * The large windows of a shard share a limit. While it is reached, a window reads only a little,
 * and is emptied once its reader has looked. One that begins with a long entry waits for its turn.
 * No other window becomes large meanwhile, and small ones are not counted, so that turn comes. */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "group/group_log_private.h"

#define SMALL_WINDOW_BYTES (32u << 10) /* for any number of groups */

/* Entries read back: `count` from index `first` on, their records one behind the other. */
struct group_log_window {
    struct work work;
    struct group_log *log;
    bool running;
    bool fresh;            /* read, and who asked for it has not looked yet */
    bool used;             /* since the last upkeep */
    struct list_node link; /* in owner->waiting */
    int st;
    uint64_t first;
    unsigned count;
    struct window_ask { /* waits for its turn */
        uint64_t first, last, bytes_max;
    } asks[GROUP_LOG_ASKS_MAX];
    unsigned asks_count;
    uint64_t lsn[GROUP_LOG_WINDOW_ENTRIES];
    uint64_t term[GROUP_LOG_WINDOW_ENTRIES];
    size_t at[GROUP_LOG_WINDOW_ENTRIES + 1]; /* of each payload in bytes */
    struct buffer bytes, scratch;
    uint64_t counted;      /* in owner->window_bytes */
    uint64_t failed_first; /* what could not be read last, and how often in a row */
    unsigned failures;
};

bool group_log_busy(const struct group_log *log)
{
    return log->window != NULL && log->window->running;
}

static void window_run(struct work *work)
{
    struct group_log_window *w = container_of(work, struct group_log_window, work);
    struct env *env = w->log->owner->env;
    for (unsigned i = 0; i < w->count && w->st == 0; i++) {
        struct log_record record;
        w->at[i] = w->bytes.len;
        w->st = env->ops->log_read(env, w->lsn[i], &w->scratch, &record);
        if (w->st == 0 && (record.type != LOG_ENTRY || record.group != w->log->group ||
                           record.index != w->first + i || record.term != w->term[i]))
            w->st = ST_CORRUPT;
        if (w->st == 0)
            buffer_append_slice(&w->bytes, record.payload);
        w->at[i + 1] = w->bytes.len;
    }
}

/* Whether entry i of the window is still the one in the log. */
static bool window_has(const struct group_log *log, const struct group_log_window *w,
                       uint64_t index)
{
    return w->st == 0 && index >= w->first && index - w->first < w->count &&
           group_log_entry(log, index)->term == w->term[index - w->first];
}

/* Whether its entries are all still where they were read. */
static bool window_stands(const struct group_log *log, const struct group_log_window *w)
{
    for (unsigned i = 0; i < w->count; i++) {
        uint64_t index = w->first + i;
        if (!group_log_holds(log, index) || group_log_entry(log, index)->lsn != w->lsn[i])
            return false;
    }
    return true;
}

/* What one large entry took is given back soon. */
static void buffer_shrink(struct buffer *buffer, uint64_t usual_bytes)
{
    if (buffer->cap > 2 * usual_bytes)
        buffer_free(buffer);
}

static void window_count(struct group_log *log, uint64_t bytes)
{
    bytes = bytes > 2 * SMALL_WINDOW_BYTES ? bytes : 0; /* a buffer grows by doubling */
    log->owner->window_bytes += bytes - log->window->counted;
    log->window->counted = bytes;
}

static bool is_full(const struct group_log_owner *owner)
{
    return owner->window_bytes_max != 0 && owner->window_bytes >= owner->window_bytes_max;
}

static bool is_scarce(const struct group_log_owner *owner)
{
    return is_full(owner) || (owner->window_bytes_max != 0 && !list_empty(&owner->waiting));
}

static void window_empty(struct group_log *log)
{
    log->window->count = 0;
    buffer_free(&log->window->bytes);
    window_count(log, 0);
}

static void count_failures(struct group_log_window *w)
{
    if (w->first == w->failed_first)
        w->failures = w->st != 0 ? w->failures + 1 : 0;
    else if (w->st != 0)
        w->failures = 1;
    if (w->st != 0)
        w->failed_first = w->first;
}

unsigned group_log_failures(const struct group_log *log)
{
    return log->window != NULL ? log->window->failures : 0;
}

static void window_done(struct work *work)
{
    struct group_log_window *w = container_of(work, struct group_log_window, work);
    struct group_log *log = w->log;
    w->running = false;
    buffer_shrink(&w->scratch, SMALL_WINDOW_BYTES);
    window_count(log, w->bytes.cap);
    if (w->st != 0 && !window_stands(log, w)) {
        w->count = 0; /* read where nothing of it is any more; who still asks reads again */
        w->st = 0;
    }
    w->fresh = w->st == 0 && w->count > 0;
    count_failures(w);
    log->owner->loaded(log, w->st == ST_RANGE ? ST_CORRUPT : w->st);
}

static void window_start(struct group_log *log, const struct window_ask *ask)
{
    struct group_log_window *w = log->window;
    list_remove(&w->link);
    window_count(log, 0);
    uint64_t most = is_scarce(log->owner) ? SMALL_WINDOW_BYTES : GROUP_LOG_WINDOW_BYTES;
    uint64_t bytes_max = ask->bytes_max < most ? ask->bytes_max : most;
    uint64_t last = ask->last < group_log_last(log) ? ask->last : group_log_last(log);
    w->work = (struct work){.run = window_run, .done = window_done, .klass = WORK_READ};
    w->st = 0;
    w->first = ask->first;
    w->count = 0;
    buffer_clear(&w->bytes);
    buffer_shrink(&w->bytes, most);
    uint64_t bytes = 0;
    for (uint64_t i = ask->first; i <= last && w->count < GROUP_LOG_WINDOW_ENTRIES; i++) {
        const struct group_log_entry *e = group_log_entry(log, i);
        if (e->lsn == 0 || (w->count > 0 && bytes + e->bytes > bytes_max))
            break;
        bytes += e->bytes;
        w->lsn[w->count] = e->lsn;
        w->term[w->count++] = e->term;
    }
    window_count(log, bytes);
    w->running = true; /* with nothing to read too, when it is not written yet: loaded() follows */
    w->used = true;
    log->owner->env->ops->work(log->owner->env, &w->work);
}

static bool window_has_turn(const struct group_log *log, uint64_t first)
{
    struct group_log_owner *owner = log->owner;
    if (owner->window_bytes_max == 0 || group_log_entry(log, first)->bytes <= SMALL_WINDOW_BYTES)
        return true;
    const struct list_node *next = list_first(&owner->waiting);
    return !is_full(owner) && (next == NULL || next == &log->window->link);
}

/* Starts with the question that has waited longest. */
static void window_next(struct group_log *log)
{
    struct group_log_window *w = log->window;
    while (w != NULL && !w->running && !w->fresh && w->asks_count > 0) {
        struct window_ask ask = w->asks[0];
        if (group_log_holds(log, ask.first) && !window_has_turn(log, ask.first)) {
            window_empty(log);
            if (!list_linked(&w->link))
                list_push_back(&log->owner->waiting, &w->link);
            return;
        }
        memmove(w->asks, w->asks + 1, --w->asks_count * sizeof(*w->asks));
        if (group_log_holds(log, ask.first))
            window_start(log, &ask); /* else it is gone by now */
    }
}

void group_log_windows_go_on(struct group_log_owner *owner)
{
    for (struct list_node *node; !is_full(owner) && (node = list_first(&owner->waiting)) != NULL;) {
        window_next(list_entry(node, struct group_log_window, link)->log);
        list_remove(node); /* also if its entries are gone */
    }
}

static void ask_drop(struct group_log_window *w, uint64_t first) /* it is answered */
{
    for (unsigned i = 0; i < w->asks_count; i++)
        if (w->asks[i].first == first) {
            w->asks_count--;
            memmove(w->asks + i, w->asks + i + 1, (w->asks_count - i) * sizeof(*w->asks));
            return;
        }
}

static void window_ask(struct group_log *log, uint64_t first, uint64_t last, uint64_t bytes_max)
{
    struct group_log_window *w = log->window;
    if (w == NULL) {
        w = log->window = mem_zalloc(sizeof(*w));
        w->log = log;
        list_node_init(&w->link);
    }
    unsigned i = 0;
    while (i < w->asks_count && w->asks[i].first != first)
        i++;
    if (i < GROUP_LOG_ASKS_MAX) /* else he asks again when others were served */
        w->asks[i] = (struct window_ask){first, last, bytes_max};
    if (i == w->asks_count && i < GROUP_LOG_ASKS_MAX)
        w->asks_count++;
    window_next(log);
}

int group_log_entries(struct group_log *log, uint64_t first, uint64_t last, uint64_t bytes_max,
                      struct raft_entry *ret_entries, unsigned cap, unsigned *ret_count)
{
    struct group_log_window *w = log->window;
    CHECK(last <= group_log_last(log));
    if (w == NULL || w->running || !window_has(log, w, first)) {
        bool asked = w != NULL && w->running && w->first == first;
        if (!asked)
            window_ask(log, first, last, bytes_max);
        return ST_AGAIN;
    }
    unsigned count = 0;
    uint64_t bytes = 0;
    if (first == w->first)
        w->fresh = false;
    w->used = true;
    ask_drop(w, first);
    for (uint64_t i = first; i <= last && count < cap && window_has(log, w, i); i++) {
        size_t at = w->at[i - w->first], end = w->at[i - w->first + 1];
        bytes += end - at - 1;
        if (count > 0 && bytes > bytes_max)
            break;
        ret_entries[count++] = (struct raft_entry){
            .index = i,
            .term = w->term[i - w->first],
            .type = w->bytes.data[at] & (uint8_t)~ENTRY_COPY,
            .data = slice_make(w->bytes.data + at + 1, end - at - 1),
        };
    }
    *ret_count = count;
    return 0;
}

void group_log_next_window(struct group_log *log, uint64_t keep_index)
{
    struct group_log_window *w = log->window;
    if (w == NULL || w->running)
        return;
    if (group_log_holds(log, keep_index) && window_has(log, w, keep_index))
        return;
    w->fresh = false;
    if (is_full(log->owner))
        window_empty(log);
    window_next(log);
}

void group_log_window_rest(struct group_log *log)
{
    struct group_log_window *w = log->window;
    if (w == NULL || w->running)
        return;
    bool keep = w->used || w->asks_count > 0 || w->failures > 0;
    w->used = false;
    if (!keep)
        group_log_window_free(log);
}

void group_log_window_free(struct group_log *log)
{
    if (log->window == NULL)
        return;
    list_remove(&log->window->link);
    window_empty(log);
    buffer_free(&log->window->scratch);
    free(log->window);
    log->window = NULL;
}

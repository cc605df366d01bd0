#include "host/log_writer.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/status.h"
#include "net/thread.h"

#define PEOPLE_WAIT_MS 1000
#define WAIT_POLL_NS   1000000
#define INSIST_NS      100000000

/* Header of a buffered line. The line's bytes follow it. */
struct entry {
    uint32_t len;
    uint32_t people;
};

struct half {
    char *bytes;
    size_t len;
    uint64_t dropped; /* lines dropped because this half was full */
    bool refused;     /* a dropped line was `needed` */
};

struct log_writer {
    int fd, people_fd;
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t given;
    struct half halves[2]; /* one is being filled, the other one written */
    unsigned filling;      /* `lock` guards this index, that half, `run` and `stopping` */
    void (*run)(void);
    log_writer_dropped_fn *say_dropped;
    bool stopping;
    bool insists; /* retry failed writes; after setup only the thread changes it, under the lock */
    /* Entry counts. log_writer_wait() reads them without the lock, which a crashing thread may
     * hold. */
    _Atomic uint64_t taken, done, dropped;
    _Atomic uint64_t failed; /* lines lost to write errors */
    uint64_t unsaid;         /* drops not yet reported in the log; writer thread only */
    atomic_int error;        /* errno of the last write */
};

/* --- writing, on the thread --- */

/* Returns the unwritten rest, which is empty unless a write failed. */
static struct slice write_some(struct log_writer *w, int fd, struct slice rest)
{
    int error = 0;
    while (rest.len > 0) {
        ssize_t n = write(fd, rest.data, rest.len);
        if (n > 0) {
            rest = slice_make(rest.data + n, rest.len - (size_t)n);
        } else if (n < 0 && errno == EAGAIN) { /* a sharer made the descriptor non-blocking */
            struct pollfd p = {.fd = fd, .events = POLLOUT};
            poll(&p, 1, -1);
        } else if (n == 0 || errno != EINTR) {
            error = n == 0 ? EIO : errno;
            break;
        }
    }
    atomic_store(&w->error, error);
    return rest;
}

/* Runs a pending log_writer_call(), such as a reopen. Returns false if there was none. */
static bool run_called(struct log_writer *w)
{
    pthread_mutex_lock(&w->lock);
    void (*run)(void) = w->run;
    w->run = NULL;
    w->insists = !w->stopping;
    pthread_mutex_unlock(&w->lock);
    if (run != NULL)
        run();
    return run != NULL;
}

/* Returns false if the line could not be written. */
static bool write_all(struct log_writer *w, int fd, const char *line, size_t len)
{
    const struct slice all = slice_make(line, len);
    struct slice rest = write_some(w, fd, all);
    struct timespec nap = {.tv_nsec = INSIST_NS};
    while (rest.len > 0 && w->insists) {
        nanosleep(&nap, NULL);
        if (run_called(w))
            rest = all; /* start over, since the file may have changed */
        rest = write_some(w, fd, rest);
    }
    return rest.len == 0;
}

static void write_unsaid(struct log_writer *w)
{
    char line[LOG_LINE_BYTES_MAX];
    if (w->unsaid > 0 && write_all(w, w->fd, line, w->say_dropped(line, w->unsaid)))
        w->unsaid = 0;
}

static void write_entry(struct log_writer *w, const struct entry *e, const char *bytes)
{
    if (e->people && w->people_fd != w->fd) {
        struct pollfd p = {.fd = w->people_fd, .events = POLLOUT};
        if (poll(&p, 1, PEOPLE_WAIT_MS) > 0)
            write_all(w, w->people_fd, bytes, e->len);
        return;
    }
    write_unsaid(w);
    if (write_all(w, w->fd, bytes, e->len))
        return;
    w->unsaid++;
    atomic_fetch_add(&w->failed, 1);
    atomic_fetch_add_explicit(&w->dropped, 1, memory_order_relaxed);
}

static size_t say_dropped(char line[LOG_LINE_BYTES_MAX], uint64_t count)
{
    return logger_format(line, LOG_WARNING, "log_lines_dropped",
                         "count=%" PRIu64 " text=the log was not read or written in time", count);
}

static void write_half(struct log_writer *w, struct half *h)
{
    struct entry e;
    uint64_t entries = 0;
    for (size_t at = 0; at < h->len; at += sizeof(e) + e.len, entries++) {
        memcpy(&e, h->bytes + at, sizeof(e));
        write_entry(w, &e, h->bytes + at + sizeof(e));
    }
    w->unsaid += h->dropped;
    write_unsaid(w);
    h->len = 0;
    h->dropped = 0;
    h->refused = false;
    atomic_fetch_add(&w->done, entries);
}

static void *body(void *argument)
{
    struct log_writer *w = argument;
    thread_name("torc-log");
    pthread_mutex_lock(&w->lock);
    while (true) {
        struct half *h = &w->halves[w->filling];
        void (*run)(void) = w->run;
        if (h->len == 0 && run == NULL) {
            if (w->stopping)
                break;
            pthread_cond_wait(&w->given, &w->lock);
            continue;
        }
        w->run = NULL;
        w->filling = 1 - w->filling;
        pthread_mutex_unlock(&w->lock);
        write_half(w, h);
        if (run != NULL)
            run();
        pthread_mutex_lock(&w->lock);
    }
    pthread_mutex_unlock(&w->lock);
    return NULL;
}

/* --- any thread --- */

static bool give(struct log_writer *w, bool people, bool needed, const char *bytes, size_t len)
{
    struct entry e = {.len = (uint32_t)len, .people = people};
    pthread_mutex_lock(&w->lock);
    struct half *h = &w->halves[w->filling];
    size_t room = w->insists && !needed ? LOG_WRITER_BYTES / 2 : LOG_WRITER_BYTES;
    /* After a drop, accept only `needed` lines in this half, so that the drop notice appears where
     * the gap is. */
    bool fits = (h->dropped == 0 || needed) && h->len + sizeof(e) + len <= room;
    if (!fits) {
        h->dropped++;
        h->refused |= needed;
        atomic_fetch_add_explicit(&w->dropped, 1, memory_order_relaxed);
    } else {
        memcpy(h->bytes + h->len, &e, sizeof(e));
        memcpy(h->bytes + h->len + sizeof(e), bytes, len);
        h->len += sizeof(e) + len;
        atomic_fetch_add(&w->taken, 1);
        pthread_cond_signal(&w->given);
    }
    pthread_mutex_unlock(&w->lock);
    return fits;
}

bool log_writer_give(struct log_writer *w, const char *line, size_t len, bool needed)
{
    return give(w, false, needed, line, len);
}

void log_writer_line(void *w, enum log_level level, const char *line, size_t len)
{
    give(w, false, false, line, len);
}

void log_writer_insist(struct log_writer *w)
{
    w->insists = true;
}

void log_writer_tell(struct log_writer *w, const char *text, size_t len)
{
    give(w, true, false, text, len);
}

bool log_writer_wait(struct log_writer *w, unsigned timeout_ms)
{
    uint64_t taken = atomic_load(&w->taken);
    struct timespec nap = {.tv_nsec = WAIT_POLL_NS};
    for (unsigned ms = 0; atomic_load(&w->done) < taken; ms++) {
        if (ms == timeout_ms)
            return false;
        nanosleep(&nap, NULL);
    }
    return true;
}

void log_writer_call(struct log_writer *w, void (*run)(void))
{
    pthread_mutex_lock(&w->lock);
    w->run = run;
    pthread_cond_signal(&w->given);
    pthread_mutex_unlock(&w->lock);
}

void log_writer_say_dropped(struct log_writer *w, log_writer_dropped_fn *format)
{
    w->say_dropped = format;
}

uint64_t log_writer_dropped(const struct log_writer *w)
{
    return atomic_load_explicit(&((struct log_writer *)(uintptr_t)w)->dropped,
                                memory_order_relaxed);
}

struct log_writer_state log_writer_state(struct log_writer *w)
{
    pthread_mutex_lock(&w->lock);
    const struct half *h = &w->halves[w->filling];
    struct log_writer_state state = {
        .error = atomic_load(&w->error),
        .drops = h->dropped > 0,
        .refuses = h->refused,
        .waiting = atomic_load(&w->taken) - atomic_load(&w->done),
    };
    pthread_mutex_unlock(&w->lock);
    return state;
}

/* --- lifecycle --- */

static void destroy(struct log_writer *w)
{
    pthread_mutex_destroy(&w->lock);
    pthread_cond_destroy(&w->given);
    free(w->halves[0].bytes);
    free(w->halves[1].bytes);
    free(w);
}

int log_writer_create(int fd, int people_fd, struct log_writer **ret_writer)
{
    struct log_writer *w = mem_zalloc(sizeof(*w));
    w->fd = fd;
    w->people_fd = people_fd;
    w->say_dropped = say_dropped;
    w->halves[0].bytes = mem_alloc(LOG_WRITER_BYTES);
    w->halves[1].bytes = mem_alloc(LOG_WRITER_BYTES);
    pthread_mutex_init(&w->lock, NULL);
    pthread_cond_init(&w->given, NULL);
    int err = thread_start(&w->thread, body, w);
    if (err != 0) {
        destroy(w);
        return status_from_errno(err);
    }
    *ret_writer = w;
    return 0;
}

uint64_t log_writer_free(struct log_writer *w)
{
    if (w == NULL)
        return 0;
    uint64_t before = atomic_load(&w->failed);
    pthread_mutex_lock(&w->lock);
    w->stopping = true;
    pthread_cond_signal(&w->given);
    pthread_mutex_unlock(&w->lock);
    pthread_join(w->thread, NULL);
    uint64_t lost = atomic_load(&w->failed) - before;
    destroy(w);
    return lost;
}

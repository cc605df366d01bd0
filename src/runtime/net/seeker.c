#include "net/seeker.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "net/thread.h"

#define TEXT_BYTES_MAX 264
#define UNKNOWN_S      2 /* to the next try */
#define KNOWN_S        5 /* the record may be a stale one, as of a pod that has just moved */

struct sought {
    char text[TEXT_BYTES_MAX];
    struct peer_address known[PEER_ADDRESSES_OF_NAME]; /* what was found, the last answer's */
    unsigned known_count;
    time_t due_s;
    bool told, asked;
    bool dropped; /* its place is free */
};

struct seeker {
    struct seeker_options options;
    pthread_mutex_t lock;
    pthread_cond_t some;
    struct sought sought[SEEKER_ADDRESSES_MAX];
    unsigned count;
    bool running, freed; /* the last of thread and owner frees */
};

static void destroy(struct seeker *s)
{
    pthread_mutex_destroy(&s->lock);
    pthread_cond_destroy(&s->some);
    free(s);
}

static time_t now_s(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec;
}

static bool is_known(const struct sought *sought, const struct peer_address *address)
{
    for (unsigned i = 0; i < sought->known_count; i++)
        if (peer_address_equal(&sought->known[i], address))
            return true;
    return false;
}

static void tell_known(const struct seeker *s, const struct sought *sought, bool asked)
{
    for (unsigned i = 0; i < sought->known_count; i++)
        s->options.found(s->options.ctx, sought->text, &sought->known[i], asked);
}

/* With the lock, which it gives away while the resolver works. A name may stand for many nodes,
 * some of which are dead or this one: so all of its addresses are found. */
static void look_up(struct seeker *s, struct sought *sought)
{
    struct peer_address found[PEER_ADDRESSES_OF_NAME];
    char text[TEXT_BYTES_MAX];
    strcpy(text, sought->text);
    pthread_mutex_unlock(&s->lock);
    int count = peer_address_resolve_all(slice_str(text), s->options.default_port, found);
    pthread_mutex_lock(&s->lock);
    if (s->freed || sought->dropped || strcmp(sought->text, text) != 0)
        return; /* or another has its place */
    sought->due_s = now_s() + (count > 0 ? KNOWN_S : UNKNOWN_S);
    if (s->options.answered != NULL) {
        s->options.answered(s->options.ctx, found, count > 0 ? (unsigned)count : 0);
        return;
    }
    if (count < 0 && sought->known_count == 0 && !sought->told) {
        sought->told = true;
        log_event(LOG_WARNING, "name_unknown",
                  "address=%s text=this name does not resolve: still trying", text);
    }
    if (count < 0)
        return;
    for (int i = 0; i < count; i++)
        if (!is_known(sought, &found[i]))
            s->options.found(s->options.ctx, text, &found[i], sought->asked);
    memcpy(sought->known, found, (size_t)count * sizeof(found[0]));
    sought->known_count = (unsigned)count;
}

static void *body(void *argument)
{
    struct seeker *s = argument;
    thread_name("torc-seek");
    pthread_mutex_lock(&s->lock);
    while (!s->freed) {
        struct timespec until;
        for (unsigned i = 0; i < s->count && !s->freed; i++)
            if (!s->sought[i].dropped && s->sought[i].due_s <= now_s())
                look_up(s, &s->sought[i]);
        clock_gettime(CLOCK_MONOTONIC, &until);
        until.tv_sec += 1;
        if (!s->freed)
            pthread_cond_timedwait(&s->some, &s->lock, &until);
    }
    pthread_mutex_unlock(&s->lock);
    destroy(s);
    return NULL;
}

static int thread_begin(struct seeker *s)
{
    pthread_t thread;
    if (s->running)
        return 0;
    int err = thread_start(&thread, body, s);
    if (err != 0)
        return status_from_errno(err);
    pthread_detach(thread);
    s->running = true;
    return 0;
}

static struct sought *find(struct seeker *s, struct slice text)
{
    for (unsigned i = 0; i < s->count; i++)
        if (!s->sought[i].dropped && slice_equal(slice_str(s->sought[i].text), text))
            return &s->sought[i];
    return NULL;
}

/* NULL: there is none. */
static struct sought *free_place(struct seeker *s)
{
    for (unsigned i = 0; i < s->count; i++)
        if (s->sought[i].dropped)
            return &s->sought[i];
    return s->count < SEEKER_ADDRESSES_MAX ? &s->sought[s->count++] : NULL;
}

int seeker_add(struct seeker *s, struct slice text, bool asked)
{
    struct peer_address address;
    bool numbers = peer_address_parse(text, &address) == 0;
    int st = 0;
    if (text.len == 0 || text.len >= TEXT_BYTES_MAX)
        return ST_INVALID;
    pthread_mutex_lock(&s->lock);
    struct sought *sought = find(s, text);
    if (sought != NULL) {
        sought->asked &= asked;
        tell_known(s, sought, asked);
        sought->due_s = asked ? 0 : sought->due_s; /* they may be others by now */
        pthread_cond_signal(&s->some);
    } else if (numbers) {
        s->options.found(s->options.ctx, "", &address, asked);
    } else if ((st = thread_begin(s)) == 0 && (sought = free_place(s)) == NULL) {
        st = ST_LIMIT;
    } else if (st == 0) {
        *sought = (struct sought){.asked = asked};
        memcpy(sought->text, text.data, text.len);
        pthread_cond_signal(&s->some);
    }
    pthread_mutex_unlock(&s->lock);
    return st;
}

static unsigned known_of(struct seeker *s, struct slice text, bool drop,
                         struct peer_address ret_addresses[PEER_ADDRESSES_OF_NAME])
{
    unsigned count = 0;
    if (peer_address_parse(text, &ret_addresses[0]) == 0)
        return 1;
    pthread_mutex_lock(&s->lock);
    struct sought *sought = find(s, text);
    if (sought != NULL) {
        count = sought->known_count;
        memcpy(ret_addresses, sought->known, count * sizeof(ret_addresses[0]));
        sought->dropped = drop && sought->asked;
    }
    pthread_mutex_unlock(&s->lock);
    return count;
}

unsigned seeker_known(struct seeker *s, struct slice text,
                      struct peer_address ret_addresses[PEER_ADDRESSES_OF_NAME])
{
    return known_of(s, text, false, ret_addresses);
}

unsigned seeker_drop(struct seeker *s, struct slice text,
                     struct peer_address ret_addresses[PEER_ADDRESSES_OF_NAME])
{
    return known_of(s, text, true, ret_addresses);
}

struct seeker *seeker_create(const struct seeker_options *options)
{
    struct seeker *s = mem_zalloc(sizeof(*s));
    s->options = *options;
    pthread_mutex_init(&s->lock, NULL);
    thread_cond_init(&s->some);
    return s;
}

void seeker_free(struct seeker *s)
{
    if (s == NULL)
        return;
    pthread_mutex_lock(&s->lock);
    s->freed = true;
    bool running = s->running;
    pthread_cond_signal(&s->some);
    pthread_mutex_unlock(&s->lock);
    if (!running) /* else its thread does */
        destroy(s);
}

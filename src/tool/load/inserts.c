#include "load/inserts.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/mem.h"

struct inserts {
    _Atomic uint64_t there, stored;
    pthread_mutex_t lock; /* guards writes to the counters above, and all fields below */
    uint64_t next, last;
    bool retries;
    unsigned fresh;                /* new keys started since the last retry */
    struct buffer failed;          /* keys to retry; INSERTS_AHEAD_MAX at most */
    bool ahead[INSERTS_AHEAD_MAX]; /* ring buffer: which keys from `there` on are stored */
};

struct inserts *inserts_create(uint64_t first, uint64_t last, bool retries)
{
    struct inserts *in = mem_zalloc(sizeof(*in));
    pthread_mutex_init(&in->lock, NULL);
    in->there = in->next = first;
    in->last = last;
    in->retries = retries;
    return in;
}

void inserts_free(struct inserts *in)
{
    if (in == NULL)
        return;
    pthread_mutex_destroy(&in->lock);
    buffer_free(&in->failed);
    free(in);
}

/* Advances `there`, far enough that the next key fits in the ring. The caller holds the lock. */
static void advance(struct inserts *in)
{
    uint64_t key = atomic_load(&in->there);
    while (in->ahead[key % INSERTS_AHEAD_MAX] || in->next - key >= INSERTS_AHEAD_MAX)
        in->ahead[key++ % INSERTS_AHEAD_MAX] = false;
    atomic_store(&in->there, key);
}

bool inserts_begin(struct inserts *in, uint64_t *ret_key)
{
    pthread_mutex_lock(&in->lock);
    bool any = in->failed.len > 0 || in->next < in->last;
    if (in->failed.len > 0 && (in->fresh >= INSERTS_BETWEEN || in->next == in->last)) {
        in->fresh = 0;
        in->failed.len -= sizeof(*ret_key);
        memcpy(ret_key, in->failed.data + in->failed.len, sizeof(*ret_key));
    } else if (any) {
        *ret_key = in->next++;
        in->fresh += in->fresh < INSERTS_BETWEEN;
        advance(in);
    }
    pthread_mutex_unlock(&in->lock);
    return any;
}

void inserts_end(struct inserts *in, uint64_t key, bool stored)
{
    pthread_mutex_lock(&in->lock);
    atomic_fetch_add(&in->stored, stored);
    if (!stored && in->retries && in->failed.len / sizeof(key) < INSERTS_AHEAD_MAX)
        buffer_append(&in->failed, &key, sizeof(key));
    if (stored && key >= atomic_load(&in->there)) {
        in->ahead[key % INSERTS_AHEAD_MAX] = true;
        advance(in);
    }
    pthread_mutex_unlock(&in->lock);
}

uint64_t inserts_there(const struct inserts *in)
{
    return atomic_load(&in->there);
}

uint64_t inserts_stored(const struct inserts *in)
{
    return atomic_load(&in->stored);
}

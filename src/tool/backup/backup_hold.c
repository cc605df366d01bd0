#include "backup/backup_hold.h"

#include <inttypes.h>
#include <pthread.h>
#include <semaphore.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "backup/backup_names.h"
#include "backup/backup_turns.h"
#include "base/mem.h"
#include "client/now.h"

#define RENEW_MS  600000
#define DEAD_MS   86400000
#define TRIES_MAX 5

struct backup_hold {
    struct store *store;
    char object[STORE_NAME_BYTES_MAX + 1];
    uint64_t renew_ms;
    sem_t ended;
    pthread_t thread;
    bool renews; /* the thread runs */
};

/* In a directory, a restore that ends removes the folder of holds if that is empty. */
static int touch(const struct backup_hold *h, struct failure *failure)
{
    int st = ST_NOTFOUND;
    for (unsigned tries = 0; tries < TRIES_MAX && st == ST_NOTFOUND; tries++)
        st = store_touch(h->store, h->object, failure);
    return st;
}

static void *renew(void *ctx)
{
    struct backup_hold *h = ctx;
    struct failure ignored; /* there are many more attempts within a day */
    for (;;) {
        uint64_t due_ms = now_ms() + h->renew_ms;
        const struct timespec due = {(time_t)(due_ms / 1000), (long)(due_ms % 1000) * 1000000};
        if (sem_clockwait(&h->ended, CLOCK_MONOTONIC, &due) == 0)
            return NULL;
        touch(h, &ignored);
    }
}

int backup_hold_begin_every(struct store *s, const char *backup, uint64_t renew_ms,
                            struct failure *failure, struct backup_hold **ret_hold)
{
    struct backup_hold *h = *ret_hold = mem_zalloc(sizeof(*h));
    uint64_t id;
    randombytes_buf(&id, sizeof(id));
    snprintf(h->object, sizeof(h->object), BACKUP_HOLDS "%016" PRIx64 "-%.40s", id, backup);
    h->store = s;
    h->renew_ms = renew_ms;
    sem_init(&h->ended, 0, 0);
    int st = touch(h, failure);
    int err = pthread_create(&h->thread, NULL, renew, h);
    h->renews = err == 0;
    return err == 0 ? st : failure_errno(failure, err, "can't start a thread to renew", h->object);
}

struct backup_hold *backup_hold_begin(struct store *s, const char *backup,
                                      const struct backup_restore_options *options)
{
    struct backup_hold *h = NULL;
    struct failure why;
    if (options->dry_run || strchr(backup, '/') != NULL) /* no backup has such a name */
        return NULL;
    if (backup_hold_begin_every(s, backup, RENEW_MS, &why, &h) < 0 && options->only.replace &&
        why.status != ST_AGAIN)
        fprintf(stderr,
                "torc: WARNING: make sure that no `torc backup prune` runs until this restore has "
                "ended. It could remove the backup after the keys are deleted, as no hold can be "
                "stored: %s\n",
                why.text);
    return h;
}

void backup_hold_end(struct backup_hold *h)
{
    struct failure ignored; /* a leftover hold expires */
    if (h == NULL)
        return;
    sem_post(&h->ended);
    if (h->renews)
        pthread_join(h->thread, NULL);
    sem_destroy(&h->ended);
    store_remove(h->store, h->object, &ignored);
    free(h);
}

int backup_hold_list(struct store *s, uint64_t store_ms, bool tidies, struct failure *failure,
                     struct store_list *ret_holds)
{
    struct store_list all;
    size_t kept = 0;
    int st = store_list(s, BACKUP_HOLDS, failure, &all);
    if (st < 0)
        return st;
    for (size_t i = 0; i < all.count; i++) {
        const struct store_object *o = &all.items[i];
        if (backup_names_is_own(o->name) &&
            (tidies ? !turn_expire(s, o, store_ms, DEAD_MS) : o->changed_ms + DEAD_MS > store_ms))
            all.items[kept++] = *o;
    }
    all.count = kept;
    *ret_holds = all;
    return 0;
}

const struct store_object *backup_hold_find(const struct store_list *holds, const char *backup)
{
    for (size_t i = 0; i < holds->count; i++)
        if (strcmp(holds->items[i].name + BACKUP_HOLD_NAME_AT, backup) == 0)
            return &holds->items[i];
    return NULL;
}

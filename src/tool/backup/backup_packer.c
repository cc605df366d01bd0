#include "backup/backup_packer.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/mem.h"

/* Owned by its thread until that is joined. */
struct job {
    struct store *store;
    const struct store_list *there;
    struct backup_keyspace *keyspace;
    struct backup_page page;
    struct buffer rows, packed;
    struct failure failure;
    int st;
    pthread_t thread;
    bool has_thread, is_stored;
};

struct backup_packer {
    struct store *store;
    const struct store_list *there;
    struct job jobs[BACKUP_PACKER_PAGES]; /* a ring buffer */
    unsigned oldest, count;
    uint64_t new_bytes;
};

struct backup_packer *backup_packer_create(struct store *s, const struct store_list *there)
{
    struct backup_packer *p = mem_zalloc(sizeof(*p));
    p->store = s;
    p->there = there;
    return p;
}

static void join(struct job *job)
{
    if (job->has_thread)
        pthread_join(job->thread, NULL);
    job->has_thread = false;
}

void backup_packer_free(struct backup_packer *p)
{
    for (unsigned i = 0; p != NULL && i < BACKUP_PACKER_PAGES; i++) {
        join(&p->jobs[i]);
        buffer_free(&p->jobs[i].rows);
        buffer_free(&p->jobs[i].packed);
    }
    free(p);
}

static void *pack(void *ctx)
{
    struct job *job = ctx;
    job->st = backup_page_pack(job->store, buffer_slice(&job->rows), &job->failure, &job->page,
                               &job->packed);
    job->is_stored = job->st == 0 && backup_page_is_stored(job->store, job->there, &job->page,
                                                           buffer_slice(&job->packed));
    return NULL;
}

static int store_oldest(struct backup_packer *p, struct failure *failure)
{
    struct job *job = &p->jobs[p->oldest];
    p->oldest = (p->oldest + 1) % BACKUP_PACKER_PAGES;
    p->count--;
    join(job);
    if (job->st < 0) {
        *failure = job->failure;
        return job->st;
    }
    int st = job->is_stored ? 0 : backup_page_put(p->store, &job->page, &job->packed, failure);
    if (st < 0)
        return st;
    backup_manifest_add_page(job->keyspace, &job->page);
    p->new_bytes += job->is_stored ? 0 : job->page.stored_bytes;
    return 0;
}

int backup_packer_add(struct backup_packer *p, struct backup_keyspace *k,
                      const struct backup_page *page, struct buffer *rows, struct failure *failure)
{
    int st = p->count == BACKUP_PACKER_PAGES ? store_oldest(p, failure) : 0;
    if (st < 0)
        return st;
    struct job *job = &p->jobs[(p->oldest + p->count++) % BACKUP_PACKER_PAGES];
    struct buffer spare = job->rows; /* its memory is used again */
    job->store = p->store;
    job->there = p->there;
    job->keyspace = k;
    job->page = *page;
    job->rows = *rows;
    *rows = spare;
    buffer_clear(rows);
    buffer_clear(&job->packed);
    job->has_thread = pthread_create(&job->thread, NULL, pack, job) == 0;
    if (!job->has_thread)
        pack(job);
    return 0;
}

int backup_packer_finish(struct backup_packer *p, struct failure *failure)
{
    int st = 0;
    while (st == 0 && p->count > 0)
        st = store_oldest(p, failure);
    return st;
}

uint64_t backup_packer_new_bytes(const struct backup_packer *p)
{
    return p->new_bytes;
}

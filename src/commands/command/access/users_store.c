#include "command/access/users_store.h"

#include <stdlib.h>

#include "base/mem.h"

struct storing {
    struct work work;
    const struct node_hooks *hooks;
    uint64_t version;
    struct buffer bytes;
    users_stored_fn *done;
    void *owner;
    int st;
};

static void run(struct work *work) /* on a background thread */
{
    struct storing *w = container_of(work, struct storing, work);
    w->st = w->hooks->users_store(w->hooks->ctx, w->version, buffer_slice(&w->bytes));
}

static void over(struct work *work)
{
    struct storing *w = container_of(work, struct storing, work);
    w->done(w->owner, w->st);
    buffer_free(&w->bytes);
    free(w);
}

bool users_store(struct front *f, const struct users *users, users_stored_fn *done, void *owner)
{
    const struct node_hooks *hooks = &f->node->hooks;
    if (hooks->users_store == NULL)
        return false;
    struct storing *w = mem_zalloc(sizeof(*w));
    *w = (struct storing){
        .work = {.run = run, .done = over, .klass = WORK_READ},
        .hooks = hooks,
        .version = f->users_epoch != 0
                       ? USERS_VERSION_CLUSTER + f->users_epoch
                       : __atomic_add_fetch(&f->group->users_version, 1, __ATOMIC_RELAXED),
        .done = done,
        .owner = owner,
    };
    users_encode(users, &w->bytes);
    f->shard->env->ops->work(f->shard->env, &w->work);
    return true;
}

#include "route/logins_store.h"

#include <stdlib.h>
#include <string.h>

#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "command/access/users_store.h"
#include "route/reach.h"

#define RETRY_US 1000000

struct storing {
    struct work work;
    struct front *front;
    uint64_t users_epoch;
    struct buffer users, password; /* empty: the stored form is current */
    struct password_start start;
    int st;
};

static void store_run(struct work *work) /* on a background thread */
{
    struct storing *w = container_of(work, struct storing, work);
    const struct node_hooks *hooks = &w->front->node->hooks;
    if (w->users.len > 0)
        w->st = hooks->users_store(hooks->ctx, USERS_VERSION_CLUSTER + w->users_epoch,
                                   buffer_slice(&w->users));
    if (w->password.len > 0 && w->st == 0)
        w->st = hooks->meta_store(hooks->ctx, PASSWORD_START_NAME, buffer_slice(&w->password));
}

static void tell_shared(const struct password_start *start)
{
    bool is_own = strcmp(start->setting, start->digest) == 0;
    if (!is_own && start->setting[0] != '\0' && start->digest[0] == '\0')
        log_event(LOG_WARNING, "password_unused",
                  "text=this node needs no login, since CONFIG SET has removed the password of its "
                  "cluster: to set one, run CONFIG SET requirepass");
    log_event(LOG_NOTICE, "password_shared", "is_own_setting=%s", is_own ? "yes" : "no");
}

static void note_outcome(struct logins_store *state, const struct storing *w)
{
    bool failed_before = state->retry_us != 0;
    state->storing = false;
    state->retry_us = w->st < 0 ? front_now_us(w->front) + RETRY_US : 0;
    if (w->st < 0) {
        if (!failed_before)
            log_event(LOG_ERROR, "users_not_stored", "error=%s", status_text(w->st));
        return;
    }
    if (failed_before)
        log_event(LOG_NOTICE, "users_stored", "text=the users and the password are stored now");
    if (state->password_epoch == 0 && w->start.epoch != 0)
        tell_shared(&w->start);
    state->users_epoch = w->users_epoch;
    state->password_epoch = w->start.epoch;
}

static void store_done(struct work *work)
{
    struct storing *w = container_of(work, struct storing, work);
    struct reach *r = w->front->reach;
    if (r != NULL)
        note_outcome(&r->logins, w);
    if (r != NULL && r->clustered)
        logins_store(r); /* what has changed meanwhile */
    buffer_free(&w->users);
    buffer_free(&w->password);
    free(w);
}

void logins_store(struct reach *r)
{
    struct front *f = r->front;
    struct logins_store *state = &r->logins;
    bool users = state->users_epoch != f->users_epoch;
    bool password = state->password_epoch != r->password.next_start.epoch;
    if (!(users || password) || f->shard->id != 0 || f->node->hooks.meta_store == NULL ||
        state->storing || front_now_us(f) < state->retry_us)
        return;
    struct storing *w = mem_zalloc(sizeof(*w));
    *w = (struct storing){.work = {.run = store_run, .done = store_done, .klass = WORK_READ},
                          .front = f,
                          .users_epoch = f->users_epoch,
                          .start = r->password.next_start};
    if (users)
        users_encode(f->users, &w->users);
    if (password)
        password_start_encode(&w->start, &w->password);
    state->storing = true;
    f->shard->env->ops->work(f->shard->env, &w->work);
}

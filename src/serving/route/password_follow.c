#include "route/password_follow.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cluster/driver/cluster.h"
#include "command/access/permit.h"
#include "command/pending.h"
#include "command/unconfirmed.h"
#include "route/reach.h"

static void digest_of_setting(const struct front *f, char ret_digest[CLUSTER_DIGEST_BYTES])
{
    const struct settings *s = __atomic_load_n(&f->node->settings, __ATOMIC_ACQUIRE);
    password_digest(s->password, ret_digest);
}

/* --- logins --- */

static void close_default_user(struct front *f, bool only_provisional)
{
    list_foreach (node, &f->sessions) {
        struct session *s = list_entry(node, struct session, link);
        if (s->user != f->users->preset || !s->authenticated || s->internal ||
            (only_provisional && !s->provisional_login))
            continue;
        if (s->pending != NULL && !s->pending->blocks) /* it may be the JOIN that led here */
            s->closing = true;
        else
            unconfirmed_close(s, "login");
    }
}

/* Takes over `shared`; NULL: the setting applies. A change of the password leaves connections open,
 * as in Redis. But those that logged in by a setting which the cluster does not share are closed.
 */
static void install(struct front *f, struct user *shared, bool commanded)
{
    const struct user *before = f->users->shared;
    if (before == shared || (before != NULL && shared != NULL && user_equal(before, shared))) {
        user_unref(shared);
        return;
    }
    char digest[CLUSTER_DIGEST_BYTES];
    digest_of_setting(f, digest);
    struct user *setting = password_user(digest, "");
    if (shared != NULL && f->users->preset->no_password &&
        !unconfirmed_login_stands(before != NULL ? before : setting, shared))
        close_default_user(f, before != NULL || commanded);
    user_unref(setting);
    struct users *users = users_with_shared(f->users, shared);
    permit_follow(f, users, NULL);
    users_unref(users);
    user_unref(shared);
}

/* --- the first shard. What fails is tried again with the next view. --- */

struct proposing {
    struct cluster_proposal proposal;
    struct front *front;
    uint64_t serial; /* of the view that it was made for */
};

static void on_answer(struct cluster_proposal *p, int st, const struct cluster_result *result)
{
    struct proposing *w = container_of(p, struct proposing, proposal);
    struct reach *r = w->front->reach;
    if (r != NULL)
        r->password.proposing = false;
    if (r != NULL && st == 0 && r->clustered && r->view->serial != w->serial)
        password_follow(w->front, r->view); /* that view found this proposal under way */
    free(w);
}

/* Returns whether the view's state allows the step. */
static bool propose(struct front *f, const struct cluster_view *view,
                    enum cluster_password_step step, const char *digest)
{
    BUFFER_AUTO struct buffer bytes = {0};
    const struct cluster_command command = {.code = CLUSTER_PASSWORD,
                                            .password = {.step = (uint8_t)step,
                                                         .epoch = f->group->password.epoch,
                                                         .node = view->self,
                                                         .digest = slice_str(digest)}};
    if (!cluster_password_allowed(view->state, &command.password))
        return false;
    if (f->shard->id != 0 || f->reach->password.proposing || view->trust != CLUSTER_CONFIRMED ||
        cluster_state_member(view->state, view->self) == NULL)
        return true;
    struct proposing *w = mem_zalloc(sizeof(*w));
    *w = (struct proposing){
        .proposal = {.done = on_answer, .orphan = w}, .front = f, .serial = view->serial};
    f->reach->password.proposing = true;
    cluster_command_encode(&bytes, &command);
    cluster_propose(f->shard, &w->proposal, buffer_slice(&bytes));
    return true;
}

/* --- views --- */

/* While passwords are per node. */
static void agree(struct front *f, const struct cluster_view *view,
                  const struct cluster_passwords *p)
{
    char own[CLUSTER_DIGEST_BYTES];
    digest_of_setting(f, own);
    bool joined = view->origin == CLUSTER_JOINED;
    bool bound = p->binding && (own[0] == '\0' || joined);
    install(f, bound ? password_user(p->files, "") : NULL, false);
    if (__atomic_load_n(&f->node->settings, __ATOMIC_ACQUIRE)->emergency_login)
        return;
    if (!bound &&
        propose(f, view, view->origin == CLUSTER_FOUNDED ? PASSWORD_OFFER_BINDING : PASSWORD_OFFER,
                own))
        return;
    propose(f, view, PASSWORD_ACCEPT, bound ? p->files : own);
}

void password_follow(struct front *f, const struct cluster_view *view)
{
    struct password_follow *state = &f->reach->password;
    const struct password_start *start = &f->group->password;
    const struct cluster_passwords p = cluster_passwords(view->state);
    bool commanded = state->confirmed && p.revoked == p.epoch;
    state->confirmed |= view->trust == CLUSTER_CONFIRMED && cluster_state_id(view->state) != 0;
    if (!state->confirmed && p.epoch < start->epoch)
        return; /* the stored password is newer than the state that the log has replayed so far */
    if (p.epoch == 0) {
        agree(f, view, &p);
        return;
    }
    if (!state->settled && start->edited && propose(f, view, PASSWORD_EDIT, start->setting)) {
        install(f, password_user(start->setting, ""), false);
        return;
    }
    if (!state->settled || p.revoked > state->own_epoch) {
        memcpy(state->own, p.digest, sizeof(p.digest));
        state->own_epoch = p.epoch;
    }
    install(f, password_user(p.digest, state->own), commanded);
    if (!state->confirmed)
        return;
    state->settled = true;
    state->next_start = *start;
    state->next_start.epoch = p.epoch;
    memcpy(state->next_start.digest, p.digest, sizeof(p.digest));
}

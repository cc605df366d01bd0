/* ACL SETUSER, DELUSER and LOAD: the commands that change users (acl/users.h).
 *
 * A standalone node changes users with all shards held, and replies once they are stored. In a
 * cluster a change is a command to the cluster log. */
#include <stdio.h>
#include <stdlib.h>

#include "admin/cluster_change.h"
#include "base/logger.h"
#include "base/mem.h"
#include "call/handlers.h"
#include "cluster/driver/cluster_spread.h"
#include "cluster/view/cluster_look.h"
#include "command/access/permit.h"
#include "command/access/users_store.h"
#include "command/admin.h"
#include "command/pending.h"
#include "command/relay_ops.h"
#include "node/timing.h"

#define FOLLOW_LOOK_US 200
#define FOLLOW_US_MAX  1000000
#define LOAD_MS_MAX    60000 /* bounds ACL LOAD: two nodes may keep undoing each other's loads */

struct change {        /* the call's state while the users are being stored */
    struct call *call; /* NULL: the client is gone */
    int64_t deleted;   /* DELUSER's reply; -1: OK */
};

static void reply_changed(struct call *c, int st, int64_t deleted)
{
    if (st < 0)
        reply_error(c,
                    "MISCONF the users were changed, but can't be stored (%s): the change will be "
                    "lost when this node restarts",
                    status_text(st));
    else if (deleted >= 0)
        reply_int(c, deleted);
    else
        reply_ok(c);
}

static void on_stored(void *owner, int st)
{
    struct change *change = owner;
    struct call *c = change->call;
    if (c != NULL) {
        reply_changed(c, st, change->deleted);
        call_resume(c);
    }
    free(change);
}

/* Installs and stores the users on a standalone node, with all shards held. Takes ownership of
 * `users`. deleted: as in struct change. */
static void publish(struct call *c, struct users *users, int64_t deleted)
{
    struct front_group *group = c->front->group;
    struct change *change = mem_zalloc(sizeof(*change));
    *change = (struct change){.call = c, .deleted = deleted};
    for (unsigned i = 0; i < c->node->shards; i++)
        permit_follow(call_front(c, i), users, c->session);
    users_unref(group->users);
    group->users = users;
    if (!users_store(c->front, users, on_stored, change)) {
        free(change);
        reply_changed(c, 0, deleted);
        return;
    }
    call_await(&change->call);
}

/* Refreshes the users from this shard's view. While the node is loading, replies with an error and
 * returns false. */
static bool may_begin(struct call *c)
{
    const struct relay_ops *relay = c->front->group->relay;
    if (relay != NULL)
        relay->look(c->front);
    if (node_loading(c->node))
        reply_error(c, "LOADING users can be changed once the log has been replayed");
    return !node_loading(c->node);
}

/* --- in a cluster: its log has the users, and each shard follows (route/reach.c) --- */

/* Waits for a change to spread. Each shard learns of it separately, so the OK waits until all local
 * shards apply it, and all reachable members have it. A change based on outdated users is retried
 * once this node has caught up. */
struct following {
    struct call *call; /* NULL: the client is gone */
    struct env_timer timer;
    struct cluster_spread spread;
    struct front *front;
    bool again;
    uint64_t epoch, until_us;
    int64_t deleted; /* as in struct change */
};

static bool has_heard(const struct following *w)
{
    const struct front *f = w->front;
    if (w->again)
        return cluster_state_epoch(f->shard->view->state) >= w->epoch;
    for (unsigned i = 0; i < f->node->shards; i++)
        if (__atomic_load_n(&f->group->fronts[i]->users_epoch, __ATOMIC_ACQUIRE) < w->epoch)
            return false;
    return true;
}

static void on_spread(struct cluster_spread *spread)
{
    struct following *w = container_of(spread, struct following, spread);
    struct call *c = w->call;
    for (unsigned i = 0; i < spread->left_count; i++)
        log_event(LOG_NOTICE, "acl_not_heard", "node=%s epoch=%llu",
                  cluster_look_name(w->front->shard->view, spread->left[i]),
                  (unsigned long long)w->epoch);
    if (c != NULL) {
        reply_changed(c, 0, w->deleted);
        call_resume(c);
    }
    free(w);
}

static void on_look(struct env_timer *timer)
{
    struct following *w = container_of(timer, struct following, timer);
    struct call *c = w->call;
    uint64_t now_us = front_now_us(w->front);
    if (c != NULL && !has_heard(w) && now_us < w->until_us) {
        w->front->shard->env->ops->timer(w->front->shard->env, timer, now_us + FOLLOW_LOOK_US);
        return;
    }
    if (c != NULL && !w->again && has_heard(w)) {
        w->spread.done = on_spread;
        cluster_spread(w->front->shard, &w->spread, w->epoch);
        return;
    }
    if (c != NULL) {
        if (w->again)
            c->command->handler(c);
        else
            reply_error(
                c,
                "UNCERTAIN the change is made, but not all connections of this node apply it yet");
    }
    call_await_end(&w->call);
    free(w);
}

/* more: the command has further changes to make. */
static void follow(struct call *c, const struct cluster_result *result, int64_t deleted, bool more)
{
    struct env *env = c->shard->env;
    bool again = result->st == ST_AGAIN;
    if (result->st < 0 && !again) {
        cluster_reply_refusal(c, 0, result);
        return;
    }
    struct following *w = mem_zalloc(sizeof(*w));
    *w = (struct following){.call = c,
                            .timer.fire = on_look,
                            .front = c->front,
                            .again = again || more,
                            .epoch = result->epoch,
                            .until_us =
                                front_now_us(c->front) + timing_wait_us(c->node, FOLLOW_US_MAX),
                            .deleted = deleted};
    call_await(&w->call);
    env->ops->timer(env, &w->timer, front_now_us(c->front));
}

static void on_set(struct call *c, const struct cluster_result *result)
{
    follow(c, result, -1, false);
}

static void on_dropped(struct call *c, const struct cluster_result *result)
{
    follow(c, result, (int64_t)result->value, false);
}

static void on_step(struct call *c, const struct cluster_result *result)
{
    follow(c, result, -1, true);
}

static void on_prepared(struct call *c, const struct cluster_result *result)
{
    if (result->st == 0)
        c->command->handler(c);
    else
        follow(c, result, -1, false);
}

/* Whether the cluster log has users. If not, proposes those from this node's standalone time and
 * reruns the command afterwards, or replies with an error. */
static bool is_prepared(struct call *c)
{
    BUFFER_AUTO struct buffer text = {0};
    if (c->front->users_epoch != 0)
        return true;
    users_encode(c->front->users, &text);
    const struct cluster_command command = {.code = CLUSTER_USERS_BEGIN,
                                            .users_begin = {.users = buffer_slice(&text)}};
    if (text.len > UINT16_MAX)
        reply_error(c, "ERR the rules of the users that this node had as a standalone server are "
                       "longer than 64 KiB: they can't be the cluster's");
    else
        cluster_change_judged(c, &command, on_prepared);
    return false;
}

static void set_in_cluster(struct call *c, const struct user *u, cluster_then_fn *then)
{
    BUFFER_AUTO struct buffer rules = {0};
    if (cluster_look(c) == NULL || !is_prepared(c))
        return;
    user_text(u, &rules);
    struct cluster_command command = {.code = CLUSTER_USER_SET,
                                      .user_set = {.name = slice_str(u->name),
                                                   .epoch = c->front->users_epoch,
                                                   .rules = buffer_slice(&rules)}};
    cluster_change_judged(c, &command, then);
}

/* Drops all users but those that `rest` has. */
static void drop_in_cluster(struct call *c, const struct users *rest, cluster_then_fn *then)
{
    BUFFER_AUTO struct buffer names = {0};
    if (cluster_look(c) == NULL || !is_prepared(c))
        return;
    for (unsigned i = 0; i < c->front->users->count; i++) {
        const char *name = c->front->users->of[i]->name;
        if (users_find(rest, slice_str(name)) == NULL)
            buffer_printf(&names, "%s ", name);
    }
    struct cluster_command command = {
        .code = CLUSTER_USER_DROP,
        .user_drop = {.epoch = c->front->users_epoch, .names = buffer_slice(&names)}};
    if (names.len > UINT16_MAX)
        reply_error(c, "ERR too many names: delete some hundred users at a time");
    else
        cluster_change_judged(c, &command, then);
}

/* --- standalone and in a cluster --- */

/* Refuses a change that leaves no user able to change users: replies with an error, releases
 * `users` and returns false. */
static bool keeps_admin(struct call *c, struct users *users)
{
    if (users_changeable(users) || !users_changeable(c->front->users))
        return true;
    users_unref(users);
    reply_error(
        c, "ERR no user would be left that can change users: first create another one that is on, "
           "has a password and may run ACL, as in ACL SETUSER admin on >password ~* &* +@all");
    return false;
}

static bool name_allowed(struct call *c)
{
    struct slice name = call_arg(c, 2);
    if (name.len == 0 || name.len > USER_NAME_BYTES_MAX)
        reply_error(c, "ERR the name of a user has 1 to %u bytes", USER_NAME_BYTES_MAX);
    else if (!user_name_ok(name))
        reply_error(c, "ERR Usernames can't contain spaces or null characters");
    else if (user_name_secret(name) && users_find(c->front->users, name) == NULL)
        reply_error(c, "ERR the name of the user comes first, then the rules: a name has no '>', "
                       "and does not begin with '<', '#' or '!'");
    else
        return true;
    return false;
}

/* The last release would drop a stored rule that names one of these, and refuse it in a users file.
 */
static const char *const new_commands[] = {"cluster|finish-upgrade"};

static bool names_command(struct slice word, const char *command)
{
    size_t at = word.data[0] == '(' ? 2 : 1, end = at + strlen(command);
    return word.len >= end && (word.data[at - 1] == '+' || word.data[at - 1] == '-') &&
           (word.len == end || word.data[end] == '|' || word.data[end] == ')') &&
           slice_is_word(slice_make(word.data + at, end - at), command);
}

/* Refuses users that the last release could not keep. Replies, and releases them, if so. */
static bool may_be_stored(struct call *c, struct users *users)
{
    BUFFER_AUTO struct buffer text = {0};
    for (unsigned i = 0; i < users->count && !node_upgrade_finished(c->node); i++) {
        const struct user *was = users_find(c->front->users, slice_str(users->of[i]->name));
        if (was == NULL || !user_equal(was, users->of[i]))
            user_text(users->of[i], &text);
        buffer_append_u8(&text, ' ');
    }
    struct slice left = buffer_slice(&text);
    for (struct slice word; (word = slice_word(&left)).len > 0;) {
        for (size_t n = 0; n < ARRAY_SIZE(new_commands); n++) {
            if (!names_command(word, new_commands[n]))
                continue;
            reply_error(c, "ERR a rule can name %s only after CLUSTER FINISH-UPGRADE",
                        new_commands[n]);
            users_unref(users);
            return false;
        }
    }
    return true;
}

/* Returns a copy of the user with the command's rules applied, or NULL after an error reply. */
static struct user *changed_user(struct call *c)
{
    char error[USER_ERROR_BYTES];
    BUFFER_AUTO struct buffer text = {0};
    struct slice name = call_arg(c, 2);
    const struct user *before = users_find(c->front->users, name);
    if (before != NULL)
        user_text(before, &text);
    struct user *u = before != NULL ? user_read(name, buffer_slice(&text)) : user_create(name);
    bool was_open = u->no_password, set = user_set(u, c->argv + 3, c->argc - 3, error) == 0;
    bool open = u->no_password && !was_open && !slice_equal(name, slice_str(USERS_DEFAULT));
    if (set && !(open && call_settings(c)->tls_auth_clients_user != TLS_USER_OFF))
        return u;
    if (set)
        snprintf(error, sizeof(error),
                 "nopass would admit clients without a certificate: with tls-auth-clients-user a "
                 "user without passwords (resetpass) logs in by certificate alone");
    reply_error(c, "ERR %s", error);
    user_unref(u);
    return NULL;
}

void cmd_acl_setuser(struct call *c)
{
    const char *why;
    if (!name_allowed(c) || !may_begin(c))
        return;
    struct user *u = changed_user(c);
    struct users *users = u != NULL ? users_with(c->front->users, u, &why) : NULL;
    if (u == NULL)
        return;
    if (users == NULL) {
        reply_error(c, "ERR %s", why);
    } else if (may_be_stored(c, users) && keeps_admin(c, users)) {
        if (!cluster_look_clustered(c)) {
            publish(c, users, -1);
            return;
        }
        set_in_cluster(c, u, on_set);
        users_unref(users);
    }
}

void cmd_acl_deluser(struct call *c)
{
    for (int i = 2; i < c->argc; i++) {
        if (slice_equal(call_arg(c, i), slice_str(USERS_DEFAULT))) {
            reply_error(c, "ERR The 'default' user cannot be removed");
            return;
        }
    }
    if (!may_begin(c))
        return;
    struct users *users = users_ref(c->front->users);
    int64_t deleted = 0;
    for (int i = 2; i < c->argc; i++) {
        const struct user *u = users_find(users, call_arg(c, i));
        if (u == NULL)
            continue;
        struct users *rest = users_without(users, u);
        users_unref(users);
        users = rest;
        deleted++;
    }
    if (deleted == 0) {
        users_unref(users);
        reply_int(c, 0);
    } else if (keeps_admin(c, users)) {
        if (!cluster_look_clustered(c)) {
            publish(c, users, deleted);
            return;
        }
        drop_in_cluster(c, users, on_dropped);
        users_unref(users);
    }
}

/* The cluster log changes one user at a time. So this makes the next change, and the command runs
 * again after it. Users are dropped last: the client's own may be among them. */
static void load_in_cluster(struct call *c, const struct users *wanted)
{
    const struct users *now = c->front->users;
    const struct user *next = NULL;
    unsigned changes = 0;
    for (unsigned i = 0; i < wanted->count; i++) {
        const struct user *u = wanted->of[i], *was = users_find(now, slice_str(u->name));
        if (was != NULL && user_equal(was, u))
            continue;
        next = next != NULL ? next : u;
        changes++;
    }
    unsigned drops = 0;
    for (unsigned i = 0; i < now->count; i++)
        drops += users_find(wanted, slice_str(now->of[i]->name)) == NULL;
    if (changes + drops == 0)
        reply_ok(c);
    else if (front_wall_ms(c->front) > c->now_ms + LOAD_MS_MAX)
        reply_error(c, "ERR %u users are not loaded yet: run ACL LOAD again, on one node only",
                    changes + drops);
    else if (next != NULL)
        set_in_cluster(c, next, changes + drops > 1 ? on_step : on_set);
    else
        drop_in_cluster(c, wanted, on_set);
}

/* Reads the file on this thread, as CONFIG SET reads certificates: the shards have to be held when
 * the users are replaced. */
void cmd_acl_load(struct call *c)
{
    const struct node_hooks *hooks = &c->node->hooks;
    char error[CONFIG_ERROR_BYTES];
    struct users *users;
    if (hooks->users_read == NULL) { /* no users file, so nothing to reload */
        reply_ok(c);
        return;
    }
    if (c->in_exec) {
        reply_error(c, "ERR users can't be changed inside a transaction: run ACL LOAD by itself");
        return;
    }
    if (!may_begin(c))
        return;
    if (hooks->users_read(hooks->ctx, &users, error, sizeof(error)) < 0) {
        reply_error(c, "ERR %s", error);
    } else if (may_be_stored(c, users) && keeps_admin(c, users)) {
        if (!cluster_look_clustered(c)) {
            publish(c, users, -1);
            return;
        }
        load_in_cluster(c, users);
        users_unref(users);
    }
}

#include "command/access/auth.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "call/handlers.h"
#include "cluster/view/cluster_view.h"
#include "command/access/audit.h"
#include "command/access/permit.h"
#include "command/admit.h"
#include "command/dispatch.h"
#include "command/pending.h"
#include "command/unconfirmed.h"

struct auth_check {
    struct work work;
    struct list_node link; /* front->auth_waiting */
    struct front *front;
    struct call *call; /* NULL: the client is gone */
    auth_then_fn *then;
    int arg;
    const struct node *node;
    char *user;
    struct buffer hashes; /* any of which will do; each ends with a zero */
    const char *matched;  /* NULL: none */
    size_t len;
    char password[];
};

/* In time that does not depend on where they differ. */
static bool secret_equal(struct slice given, const char *secret)
{
    size_t len = strlen(secret);
    unsigned differ = given.len != len;
    for (size_t i = 0; i < len; i++)
        differ |= (unsigned)(given.len > 0 ? given.data[i % given.len] : 0) ^ (uint8_t)secret[i];
    return differ == 0;
}

static void refuse(struct call *c, struct slice user)
{
    const struct denial_what what = {
        .reason = DENIED_LOGIN,
        .where = c->session->multi != NULL ? DENIED_IN_MULTI : DENIED_PLAINLY,
        .user = user,
        .object = c->argv[0],
    };
    denials_add(c->front, c->session, &what);
    bool known = users_find(c->front->users, user) != NULL;
    audit_login(c->session, known ? user : slice_str(USERS_UNKNOWN), false);
    if (unconfirmed_trust(c->front) == CLUSTER_STARTING)
        reply_error(c, LOADING_TEXT); /* the password may be newer than the stored users */
    else
        reply_error(c, "WRONGPASS invalid username-password pair or user is disabled.");
}

/* false: the error is replied. */
static bool let_in(struct call *c, const struct user *u)
{
    bool noted = audit_login(c->session, slice_str(u->name), true);
    if (noted)
        permit_login(c->session, u);
    else
        reply_error(c, AUDIT_REFUSED_TEXT);
    return noted;
}

/* The setting `password` if it applies to the user, else NULL. */
static const char *secret_for(const char *secret, const struct users *users, const struct user *u)
{
    return u == users->preset && u->no_password && users->shared == NULL ? secret : NULL;
}

static const char *own_secret(const struct call *c, const struct user *u)
{
    return secret_for(call_settings(c)->password, c->front->users, u);
}

/* In an emergency the setting `password` lets in whoever is on this machine, whatever rules say. */
static bool may_rescue(const struct call *c, struct slice name)
{
    const struct settings *settings = call_settings(c);
    return settings->emergency_login && settings->password[0] != '\0' && c->session->peer_local &&
           slice_equal(name, slice_str(USERS_DEFAULT));
}

/* --- hashes --- */

static void check_free(struct auth_check *check)
{
    explicit_bzero(check->password, check->len);
    free(check->user);
    buffer_free(&check->hashes);
    free(check);
}

/* The one that is of the password; NULL: none. It takes its time. */
static const char *matching_hash(const struct node *node, const struct buffer *hashes,
                                 struct slice password)
{
    const char *hash = (const char *)hashes->data, *end = hash + hashes->len;
    for (; hash < end; hash += strlen(hash) + 1)
        if (node->hooks.password_matches(hash, password))
            return hash;
    return NULL;
}

static void check_run(struct work *work) /* on a background thread */
{
    struct auth_check *check = container_of(work, struct auth_check, work);
    check->matched =
        matching_hash(check->node, &check->hashes, slice_make(check->password, check->len));
}

static struct auth_check *first_to_wait(struct front *f)
{
    list_foreach (node, &f->auth_waiting) {
        struct auth_check *check = list_entry(node, struct auth_check, link);
        if (!check->call->session->ops->ended(check->call->session->host))
            return check;
    }
    struct list_node *node = list_first(&f->auth_waiting);
    return node != NULL ? list_entry(node, struct auth_check, link) : NULL;
}

static void check_next(struct front *f)
{
    struct auth_check *check = f->auth_running == NULL ? first_to_wait(f) : NULL;
    if (check == NULL)
        return;
    list_remove(&check->link);
    f->auth_running = check;
    f->shard->env->ops->work(f->shard->env, &f->auth_running->work);
}

/* Whether the password that was right is so still: it may have been changed meanwhile. */
static const struct user *still_matched(const struct auth_check *check)
{
    const struct call *c = check->call;
    const struct user *u = users_find(check->front->users, slice_str(check->user));
    if (check->matched != NULL && may_rescue(c, slice_str(check->user)) &&
        strcmp(call_settings(c)->password, check->matched) == 0)
        return c->front->rescuer;
    if (check->matched == NULL || u == NULL || !u->on)
        return NULL;
    const char *secret = own_secret(c, u);
    bool counts = secret != NULL && strcmp(secret, check->matched) == 0;
    const struct user_items *passwords = &users_login(check->front->users, u)->passwords;
    for (unsigned i = 0; i < passwords->count; i++)
        counts |= strcmp(passwords->at[i].text, check->matched) == 0;
    return counts ? u : NULL;
}

static void check_done(struct work *work)
{
    struct auth_check *check = container_of(work, struct auth_check, work);
    struct front *f = check->front;
    struct call *c = check->call;
    f->auth_running = NULL;
    if (c != NULL) {
        c->suspended = false;
        c->pending->cancel = NULL;
        const struct user *u = still_matched(check);
        if (u == NULL)
            refuse(c, slice_str(check->user));
        else if (let_in(c, u))
            check->then(c, check->arg);
        if (!c->suspended)
            dispatch_resumed(c->session);
    }
    check_free(check);
    check_next(f);
}

static void check_cancel(struct call *c)
{
    struct auth_check *check = c->pending->impl;
    if (check->front->auth_running == check) {
        check->call = NULL;
        return;
    }
    list_remove(&check->link);
    check_free(check);
}

/* Takes the hashes. */
static void check_begin(struct call *c, const struct user *u, struct buffer *hashes,
                        struct slice password, int arg, auth_then_fn *then)
{
    struct auth_check *check = mem_zalloc(sizeof(*check) + password.len);
    check->work = (struct work){.run = check_run, .done = check_done, .klass = WORK_READ};
    list_node_init(&check->link);
    check->front = c->front;
    check->call = c;
    check->then = then;
    check->arg = arg;
    check->node = c->node;
    check->user = mem_strdup(u->name);
    check->hashes = *hashes;
    *hashes = (struct buffer){0};
    check->len = password.len;
    if (password.len > 0)
        memcpy(check->password, password.data, password.len);
    c->pending->impl = check;
    call_suspend(c, check_cancel);
    list_push_back(&c->front->auth_waiting, &check->link);
    check_next(c->front);
}

void auth_front_drain(struct front *f)
{
    list_foreach (node, &f->auth_waiting)
        session_kill(list_entry(node, struct auth_check, link)->call->session);
}

void auth_front_free(struct front *f)
{
    CHECK(list_empty(&f->auth_waiting));
    if (f->auth_running != NULL)
        check_free(f->auth_running);
}

/* --- the outside --- */

void auth_certificate(struct session *s, struct slice name)
{
    const struct users *users = s->front->users;
    const struct user *u = users_find(users, name);
    bool known = u != NULL && u->on && u != users->preset;
    const struct denial_what what = {
        .reason = DENIED_CERT, .user = name, .object = slice_str("tls")};
    s->certificate_refused = !known;
    if (!known)
        denials_add(s->front, s, &what);
    bool noted = audit_login(s, name, known);
    if (known && noted)
        permit_login(s, u);
    else if (known) /* else it would be `default` for as long as it stands */
        session_kill(s);
}

static const char *secret_of(const struct node *node)
{
    return ((const struct settings *)__atomic_load_n(&node->settings, __ATOMIC_ACQUIRE))->password;
}

bool auth_needed(const struct node *node)
{
    enum node_door door = __atomic_load_n(&node->door, __ATOMIC_RELAXED);
    return door == NODE_DOOR_SETTING ? secret_of(node)[0] != '\0' : door == NODE_DOOR_SHUT;
}

bool auth_known(const struct node *node)
{
    return !__atomic_load_n(&node->users_told, __ATOMIC_ACQUIRE);
}

bool auth_password_awaits_cluster(const struct call *c)
{
    const struct cluster_view *view = c->shard->view;
    return cluster_view_clustered(view) && view->cluster != 0 && node_upgrade_finished(c->node) &&
           !c->session->password_shared;
}

/* Those that take time to compare. */
static void slow_hashes(const struct user *u, const char *secret, struct buffer *out)
{
    if (secret != NULL && config_is_hash(slice_str(secret)))
        buffer_append(out, secret, strlen(secret) + 1);
    for (unsigned i = 0; i < u->passwords.count; i++)
        if (config_is_hash(slice_str(u->passwords.at[i].text)))
            buffer_append(out, u->passwords.at[i].text, u->passwords.at[i].len + 1);
}

const struct user *auth_user(const struct node *node, const struct users *users, struct slice name,
                             struct slice password)
{
    const struct user *u = users_find(users, name);
    BUFFER_AUTO struct buffer hashes = {0};
    if (u == NULL || !u->on || password.len > AUTH_PASSWORD_BYTES_MAX)
        return NULL;
    const char *secret = secret_for(secret_of(node), users, u);
    const struct user *login = users_login(users, u);
    bool plain = secret != NULL && secret[0] != '\0' && !config_is_hash(slice_str(secret));
    if ((plain && secret_equal(password, secret)) || user_password_is(login, password))
        return u;
    slow_hashes(login, secret, &hashes);
    return hashes.len > 0 && matching_hash(node, &hashes, password) != NULL ? u : NULL;
}

/* Takes the hashes. */
static enum auth_result try_hashes(struct call *c, const struct user *u, struct buffer *hashes,
                                   struct slice password, int arg, auth_then_fn *then)
{
    if (hashes->len == 0 || password.len > AUTH_PASSWORD_BYTES_MAX) {
        refuse(c, slice_str(u->name));
        return AUTH_NO;
    }
    if (node_loading(c->node)) { /* background work is the recovery's until then */
        reply_error(c, LOADING_TEXT);
        return AUTH_NO;
    }
    if (c->pending == NULL) {
        reply_error(c, "ERR a password that is kept as a hash is not checked inside a transaction");
        return AUTH_NO;
    }
    check_begin(c, u, hashes, password, arg, then);
    return AUTH_LATER;
}

enum auth_result auth_try(struct call *c, struct slice user, struct slice password, int arg,
                          auth_then_fn *then)
{
    const struct user *u = users_find(c->front->users, user);
    const char *setting = call_settings(c)->password;
    BUFFER_AUTO struct buffer hashes = {0};
    bool rescue = may_rescue(c, user), hashed = rescue && config_is_hash(slice_str(setting));
    if (rescue && !hashed && secret_equal(password, setting))
        return let_in(c, c->front->rescuer) ? AUTH_YES : AUTH_NO;
    if (u == NULL || (!u->on && !hashed)) {
        refuse(c, user);
        return AUTH_NO;
    }
    if (!u->on) { /* nothing but the setting lets in */
        buffer_append(&hashes, setting, strlen(setting) + 1);
        return try_hashes(c, u, &hashes, password, arg, then);
    }
    const char *secret = own_secret(c, u);
    const struct user *login = users_login(c->front->users, u);
    bool plain = secret != NULL && !config_is_hash(slice_str(secret));
    /* Named, and without any password. One for certificates would be open to who shows none. */
    bool open = secret == NULL && login->no_password &&
                (login != u || call_settings(c)->tls_auth_clients_user == TLS_USER_OFF);
    if (open || (plain && (secret[0] == '\0' || secret_equal(password, secret))) ||
        user_password_is(login, password))
        return let_in(c, u) ? AUTH_YES : AUTH_NO;
    slow_hashes(login, hashed ? setting : secret, &hashes);
    return try_hashes(c, u, &hashes, password, arg, then);
}

static void auth_ok(struct call *c, int arg)
{
    reply_ok(c);
}

void cmd_auth(struct call *c)
{
    if (c->argc > 3) {
        reply_syntax_error(c);
        return;
    }
    if (c->argc == 2 && permit_is_open(c->front)) {
        reply_error(c, "ERR AUTH <password> called without any password configured for the default "
                       "user. Are you sure your configuration is correct?");
        return;
    }
    struct slice user = c->argc == 3 ? call_arg(c, 1) : slice_str("default");
    if (auth_try(c, user, call_arg(c, c->argc - 1), 0, auth_ok) == AUTH_YES)
        reply_ok(c);
}

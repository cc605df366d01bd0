/* CONFIG, over the table of settings (node/config.h). SET runs with all shards held: it changes a
 * clone of the settings and publishes that as a whole, or nothing. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "acl/users.h"
#include "admin/cluster_change.h"
#include "admin/keyspace_limit.h"
#include "base/glob.h"
#include "base/mem.h"
#include "call/handlers.h"
#include "command/access/auth.h"
#include "command/admin.h"
#include "command/front_state.h"
#include "command/pending.h"
#include "node/hits.h"

#define HIDDEN "(redacted)"

/* --- GET --- */

/* Names found so far: each is replied once, however many patterns match it. An alias is a name of
 * its own. */
struct found {
    struct slice name[CONFIG_COUNT], alias[CONFIG_COUNT]; /* as replied; data NULL: not found */
    unsigned count;
};

static void find(struct found *found, struct slice *place, struct slice as)
{
    if (place->data != NULL)
        return;
    *place = as;
    found->count++;
}

static bool has_glob(struct slice pattern)
{
    for (size_t i = 0; i < pattern.len; i++)
        if (pattern.data[i] == '*' || pattern.data[i] == '?' || pattern.data[i] == '[')
            return true;
    return false;
}

/* As in Redis 7.0, a pattern does not find the encoding settings of later versions. */
static void find_matching(const struct call *c, struct slice pattern, struct found *found)
{
    for (unsigned i = 0; i < CONFIG_COUNT; i++) {
        const char *alias = config_alias(i);
        if ((i == CONFIG_INDEX_set_max_listpack_entries ||
             i == CONFIG_INDEX_set_max_listpack_value) &&
            !call_redis_74(c))
            continue;
        if (glob_match(pattern, slice_str(config_name(i)), true))
            find(found, &found->name[i], slice_str(config_name(i)));
        if (alias != NULL && glob_match(pattern, slice_str(alias), true))
            find(found, &found->alias[i], slice_str(alias));
    }
}

/* No client sees the cluster secret. Only a user with all rights sees the password, and only while
 * the setting is the cluster's. */
static bool is_hidden(const struct call *c, unsigned setting, struct slice value)
{
    const struct user *shared = c->front->users->shared;
    char digest[CLUSTER_DIGEST_BYTES];
    if (setting != CONFIG_INDEX_password)
        return config_secret(setting) && value.len > 0;
    password_digest(call_settings(c)->password, digest);
    if (shared != NULL &&
        strcmp(digest, shared->passwords.count > 0 ? shared->passwords.at[0].text : "") != 0)
        return true;
    return value.len > 0 && !c->session->user->unrestricted;
}

void cmd_config_get(struct call *c)
{
    struct found found = {0};
    for (int i = 2; i < c->argc; i++) {
        struct slice pattern = call_arg(c, i);
        int setting = has_glob(pattern) ? -1 : config_find(pattern);
        if (setting < 0) {
            find_matching(c, pattern, &found);
            continue;
        }
        /* By name: as it was written. */
        const char *alias = config_alias((unsigned)setting);
        bool by_alias = alias != NULL && glob_match(pattern, slice_str(alias), true);
        find(&found, by_alias ? &found.alias[setting] : &found.name[setting], pattern);
    }
    reply_map(c, found.count);
    for (unsigned i = 0; i < CONFIG_COUNT; i++) {
        char value[CONFIG_VALUE_BYTES_MAX];
        if (found.name[i].data == NULL && found.alias[i].data == NULL)
            continue;
        struct slice text = slice_make(value, config_format(call_settings(c), i, value));
        if (i == CONFIG_INDEX_notify_keyspace_events) { /* a cluster's, too */
            event_classes_format(notices_wanted(c->front), value);
            text = slice_str(value);
        }
        if (i == CONFIG_INDEX_cluster_command_bytes_max) {
            snprintf(value, sizeof(value), "%" PRIu64, large_command_bytes_max(c->node));
            text = slice_str(value);
        }
        if (i == CONFIG_INDEX_maxmemory_policy && keyspace_limit_policy(c) != NULL)
            text = slice_str(keyspace_limit_policy(c));
        if (is_hidden(c, i, text))
            text = slice_str(HIDDEN);
        if (found.name[i].data != NULL) {
            reply_bulk(c, found.name[i]);
            reply_bulk(c, text);
        }
        if (found.alias[i].data != NULL) {
            reply_bulk(c, found.alias[i]);
            reply_bulk(c, text);
        }
    }
}

/* --- SET --- */

static void reply_set_error(struct call *c, int arg, const char *error)
{
    reply_error(c, "ERR CONFIG SET failed (possibly related to argument '%.*s') - %s",
                (int)call_arg(c, arg).len, (const char *)call_arg(c, arg).data, error);
}

/* The pair that the error, which begins with a setting's name, is about; `arg` where it names none.
 */
static int blamed(struct call *c, int arg, const char *error)
{
    int named = config_find(slice_make(error, strcspn(error, ":")));
    for (int i = 2; i < c->argc && named >= 0; i += 2)
        if (config_find(call_arg(c, i)) == named)
            return i;
    return arg;
}

/* The setting does not apply to a `default` that has passwords of its own. An OK would say that
 * those are revoked. */
static int set_password(const struct call *c, struct settings *s, struct slice value,
                        char error[CONFIG_ERROR_BYTES])
{
    const struct user *u = c->front->users->preset;
    if (slice_equal(value, slice_str(HIDDEN))) {
        snprintf(error, CONFIG_ERROR_BYTES, "that is what CONFIG GET shows in place of a password");
        return ST_INVALID;
    }
    if (u->no_password || u->passwords.count == 0 ||
        (u->passwords.count == 1 && user_password_is(u, value)))
        return config_set(s, CONFIG_INDEX_password, value, FROM_COMMAND, error);
    snprintf(error, CONFIG_ERROR_BYTES,
             "ACL rules have given the user default its passwords. To replace them: ACL SETUSER "
             "default resetpass >password");
    return ST_INVALID;
}

/* In a keyspace with a limit, maxmemory-policy takes only the value that it shows. */
static int set_value(const struct call *c, struct settings *s, unsigned setting, struct slice value,
                     char error[CONFIG_ERROR_BYTES])
{
    const char *policy = keyspace_limit_policy(c);
    if (setting == CONFIG_INDEX_password && auth_password_awaits_cluster(c)) {
        snprintf(error, CONFIG_ERROR_BYTES, "in a cluster it can't be set inside a transaction");
        return ST_INVALID;
    }
    if (setting == CONFIG_INDEX_password)
        return set_password(c, s, value, error);
    if (setting != CONFIG_INDEX_maxmemory_policy || policy == NULL)
        return config_set(s, setting, value, FROM_COMMAND, error);
    if (slice_is_word(value, policy))
        return 0;
    char number[4];
    const char *name = node_space_name(c->node, c->db, number);
    snprintf(
        error, CONFIG_ERROR_BYTES,
        "keyspace %s has a MAXSIZE with POLICY %s. To change that: KEYSPACE ALTER %s POLICY policy",
        name, policy, name);
    return ST_INVALID;
}

/* Puts the pairs into *s. false: the error was replied. */
static bool set_pairs(struct call *c, struct settings *s)
{
    bool seen[CONFIG_COUNT] = {0};
    char error[CONFIG_ERROR_BYTES];
    for (int i = 2; i < c->argc; i += 2) {
        int setting = config_find(call_arg(c, i));
        if (setting < 0) {
            reply_error(c, "ERR Unknown option or number of arguments for CONFIG SET - '%.*s'",
                        (int)call_arg(c, i).len, (const char *)call_arg(c, i).data);
            return false;
        }
        if (!config_live((unsigned)setting)) {
            reply_set_error(c, i, "can't set immutable config");
            return false;
        }
        if (seen[setting]) {
            reply_set_error(c, i, "duplicate parameter");
            return false;
        }
        seen[setting] = true;
    }
    for (int i = 2; i < c->argc; i += 2) {
        unsigned setting = (unsigned)config_find(call_arg(c, i));
        if (set_value(c, s, setting, call_arg(c, i + 1), error) < 0) {
            reply_set_error(c, i, error);
            return false;
        }
    }
    if (config_check(s, error) < 0) {
        reply_set_error(c, 2, error);
        return false;
    }
    const struct node_hooks *hooks = &c->node->hooks;
    for (int i = 2; hooks->config_check != NULL && i < c->argc; i += 2) {
        unsigned setting = (unsigned)config_find(call_arg(c, i));
        if (hooks->config_check(hooks->ctx, s, setting, error, sizeof(error)) < 0) {
            reply_set_error(c, blamed(c, i, error), error);
            return false;
        }
    }
    return true;
}

/* The command runs again, and sets this node's own setting for CONFIG GET and CONFIG REWRITE. */
static void on_password_shared(struct call *c, const struct cluster_result *result)
{
    c->session->password_shared = true;
    c->pending->again = true;
}

static void share_password(struct call *c)
{
    char error[CONFIG_ERROR_BYTES], digest[CLUSTER_DIGEST_BYTES];
    struct settings *fresh = settings_clone(call_settings(c));
    if (set_password(c, fresh, call_arg(c, 3), error) < 0 || config_check(fresh, error) < 0) {
        reply_set_error(c, 2, error);
    } else {
        password_digest(fresh->password, digest);
        const struct cluster_command command = {
            .code = CLUSTER_PASSWORD,
            .password = {.step = PASSWORD_SET, .digest = slice_str(digest)}};
        cluster_change_everywhere(c, &command, on_password_shared);
    }
    settings_unref(fresh);
}

/* The cluster log keeps the password and the events for all nodes. */
static void set_shared(struct call *c)
{
    uint32_t classes;
    if (cluster_look(c) == NULL) /* replied: it waits for its cluster */
        return;
    if (c->argc != 4)
        reply_set_error(c, 2,
                        "in a cluster requirepass and notify-keyspace-events are set for all "
                        "nodes, each alone");
    else if (config_find(call_arg(c, 2)) == CONFIG_INDEX_password)
        share_password(c);
    else if (event_classes_parse(call_arg(c, 3), &classes) < 0)
        reply_set_error(c, 2, EVENT_CLASSES_ERROR);
    else
        cluster_change_setting(c, CLUSTER_SETTING_NOTIFY_KEYSPACE_EVENTS, call_arg(c, 3));
}

void cmd_config_set(struct call *c)
{
    if (c->argc % 2 != 0) {
        reply_syntax_error(c);
        return;
    }
    if (c->pending != NULL) { /* relay_special.c */
        set_shared(c);
        return;
    }
    if (node_loading(c->node)) {
        reply_error(c, "LOADING settings can be changed once the log has been replayed");
        return;
    }
    struct settings *fresh = settings_clone(call_settings(c));
    if (!set_pairs(c, fresh)) {
        settings_unref(fresh);
        return;
    }
    front_group_publish(c->front->group, fresh);
    reply_ok(c);
}

/* --- the rest --- */

/* CONFIG REWRITE and ACL SAVE. The file may be on any disk, a slow one or one that hangs: it is
 * written in the background. */
struct rewrite {
    struct work work;
    const struct node_hooks *hooks;
    struct users *users; /* for acl-file; NULL: the settings are written */
    struct call *call;   /* NULL: the client is gone */
    int st;
    char error[CONFIG_ERROR_BYTES];
};

static void rewrite_run(struct work *work)
{
    struct rewrite *r = container_of(work, struct rewrite, work);
    r->st = r->users != NULL
                ? r->hooks->users_write(r->hooks->ctx, r->users, r->error, sizeof(r->error))
                : r->hooks->config_rewrite(r->hooks->ctx, r->error, sizeof(r->error));
}

static void rewrite_reply(struct call *c, const struct rewrite *r)
{
    if (r->st < 0)
        reply_error(c, "ERR %s%s", r->users != NULL ? "" : "Rewriting config file: ",
                    r->error[0] != '\0' ? r->error : status_text(r->st));
    else
        reply_ok(c);
}

static void rewrite_free(struct rewrite *r)
{
    users_unref(r->users);
    free(r);
}

static void rewrite_done(struct work *work)
{
    struct rewrite *r = container_of(work, struct rewrite, work);
    if (r->call != NULL) {
        r->call->state = NULL; /* it is not the call's to free */
        rewrite_reply(r->call, r);
        call_resume(r->call);
    }
    rewrite_free(r);
}

static void rewrite_cancel(struct call *c)
{
    ((struct rewrite *)c->state)->call = NULL;
    c->state = NULL;
}

/* Takes the reference to the users. */
static void rewrite_begin(struct call *c, struct users *users)
{
    struct rewrite *r = mem_zalloc(sizeof(*r));
    r->work = (struct work){.run = rewrite_run, .done = rewrite_done, .klass = WORK_READ};
    r->hooks = &c->node->hooks;
    r->users = users;
    if (c->pending == NULL ||
        node_loading(c->node)) { /* in EXEC; or background work is recovery's */
        rewrite_run(&r->work);
        rewrite_reply(c, r);
        rewrite_free(r);
        return;
    }
    r->call = c;
    c->state = r;
    call_suspend(c, rewrite_cancel);
    c->shard->env->ops->work(c->shard->env, &r->work);
}

void cmd_config_rewrite(struct call *c)
{
    if (call_settings(c)->file == NULL || c->node->hooks.config_rewrite == NULL)
        reply_error(c, "ERR The server is running without a config file");
    else
        rewrite_begin(c, NULL);
}

void cmd_acl_save(struct call *c)
{
    if (call_settings(c)->acl_file[0] == '\0' || c->node->hooks.users_write == NULL)
        reply_ok(c); /* each change is stored anyway */
    else
        rewrite_begin(c, users_ref(c->front->users));
}

void cmd_config_resetstat(struct call *c)
{
    for (unsigned i = 0; i < c->node->shards; i++) {
        struct front *f = call_front(c, i);
        if (f == NULL)
            continue;
        metrics_reset(&c->node->metrics[i]);
        timing_stats_reset(f);
        f->errors = (struct error_counts){0};
    }
    for (unsigned db = 0; db < NODE_SPACES; db++)
        hits_reset(c->node, db);
    reply_ok(c);
}

void cmd_config_help(struct call *c)
{
    reply_help(c);
}

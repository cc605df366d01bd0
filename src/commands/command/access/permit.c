#include "command/access/permit.h"

#include <stdio.h>

#include "acl/rights.h"
#include "base/number.h"
#include "call/db_number.h"
#include "command/access/audit.h"
#include "command/pubsub/pubsub.h"
#include "command/sentinel.h"
#include "command/tracking/tracker.h"
#include "command/unconfirmed.h"
#include "node/config.h"

/* --- refusals --- */

static void note(struct front *f, const struct session *s, const struct user *u,
                 enum denial_where where, enum rights rights, const struct command *cmd,
                 const struct slice *argv, int argc, int arg)
{
    bool named = rights == RIGHTS_NO_KEY || rights == RIGHTS_NO_CHANNEL;
    const struct denial_what what = {
        .reason = rights == RIGHTS_NO_COMMAND   ? DENIED_COMMAND
                  : rights == RIGHTS_NO_CHANNEL ? DENIED_CHANNEL
                                                : DENIED_KEY,
        .where = where,
        .user = slice_str(u->name),
        .object = !named                         ? slice_str(cmd->name)
                  : command_keys_sure(cmd, argc) ? argv[arg]
                                                 : slice_str("(redacted)"),
    };
    denials_add(f, s, &what);
}

uint64_t permit_rights_age_s(const struct front *f)
{
    return f->rights_since_us == 0 ? 0 : (front_now_us(f) - f->rights_since_us) / 1000000;
}

/* Whether this node's copy of the rights is too old to trust: they may have been revoked since. */
static bool is_stale(const struct front *f, const struct command *cmd, const struct slice *argv,
                     int argc, char error[PERMIT_TEXT_BYTES])
{
    uint64_t age_s = permit_rights_age_s(f), max_s = (uint64_t)f->settings->acl_stale_max;
    bool local = argc > 1 && slice_is_word(argv[0], "at") && slice_is_word(argv[1], "local");
    bool over = max_s > 0 && age_s >= max_s;
    if ((cmd->flags & CMD_NO_AUTH) || !(over || (local && age_s >= PERMIT_LOCAL_S)))
        return false;
    snprintf(error, PERMIT_TEXT_BYTES,
             "CLUSTERDOWN this node has not been able to confirm users' rights for %llu s%s",
             (unsigned long long)age_s,
             over ? ", longer than acl-stale-max allows"
                  : ": AT LOCAL is only for users with all rights");
    return true;
}

/* Which of SORT's options BY and GET comes first. */
static const char *first_pattern(const struct slice *argv, int argc)
{
    int i = 2;
    while (i < argc && !slice_is_word(argv[i], "by") && !slice_is_word(argv[i], "get"))
        i++;
    return i < argc && slice_is_word(argv[i], "by") ? "BY" : "GET";
}

static bool may_run(const struct user *u, const struct slice *argv, int argc)
{
    int arg;
    return rights_check(u, command_resolve(argv, argc), argv, argc, &arg) == RIGHTS_YES;
}

bool permit_keyspace(const struct front *f, const struct user *u, int db)
{
    const struct slice use[] = {slice_str("keyspace"), slice_str("use"), slice_str("any")};
    if (db == 0 || u->unrestricted || may_run(u, use, ARRAY_SIZE(use)))
        return true;
    if (db < 0)
        return false;
    char text[NUMBER_TEXT_MAX];
    unsigned number = db_number_shown(f->node, (unsigned)db);
    const struct slice select[] = {slice_str("select"),
                                   slice_make(text, number_format_i64(text, number))};
    return db_by_number(f->shard, number) == db && may_run(u, select, ARRAY_SIZE(select));
}

static int etcd_db(const struct front *f)
{
    const struct settings *settings = __atomic_load_n(&f->node->settings, __ATOMIC_ACQUIRE);
    return db_by_name(f->shard, slice_str(settings->etcd_keyspace));
}

bool permit_etcd_port(const struct front *f, const struct user *u, const struct command *cmd,
                      const struct slice *argv, int argc)
{
    return cmd->group != GROUP_ETCD || rights_by_name(u, cmd, argv, argc) ||
           permit_keyspace(f, u, etcd_db(f));
}

uint64_t permit_flushall_spares(const struct front *f, unsigned own_db)
{
    int db = etcd_db(f);
    return db > 0 && (unsigned)db != own_db ? UINT64_C(1) << db : 0;
}

/* The wording of Redis 7.4. */
static const char *denial_74(const char *prefix, const struct user *u, const struct command *cmd,
                             enum rights rights, char error[PERMIT_TEXT_BYTES])
{
    if (rights == RIGHTS_NO_COMMAND)
        snprintf(error, PERMIT_TEXT_BYTES, "%s User %s has no permissions to run the '%s' command",
                 prefix, u->name, cmd->name);
    else
        snprintf(error, PERMIT_TEXT_BYTES, "%s No permissions to access a %s", prefix,
                 rights == RIGHTS_NO_CHANNEL ? "channel" : "key");
    return error;
}

bool permit_command(struct session *s, const struct command *cmd, const struct slice *argv,
                    int argc, char error[PERMIT_TEXT_BYTES])
{
    int arg;
    if (s->authenticated && s->user->unrestricted)
        return true;
    if (unlikely(s->front->rights_since_us != 0) && is_stale(s->front, cmd, argv, argc, error))
        return false;
    if (unlikely(s->of_etcd_port) && cmd->does == DO_at)
        return true; /* the port adds AT LOCAL itself; inner_command() checks what follows */
    enum rights rights = rights_check(s->user, cmd, argv, argc, &arg);
    if (unlikely(s->of_etcd_port) && rights == RIGHTS_YES &&
        !permit_etcd_port(s->front, s->user, cmd, argv, argc))
        rights = RIGHTS_NO_COMMAND;
    switch (rights) {
    case RIGHTS_YES:
        return true;
    case RIGHTS_NO_COMMAND:
        snprintf(error, PERMIT_TEXT_BYTES,
                 "NOPERM this user has no permissions to run the '%s' command", cmd->name);
        break;
    case RIGHTS_NO_KEY:
    case RIGHTS_NO_CHANNEL:
        snprintf(error, PERMIT_TEXT_BYTES,
                 "NOPERM this user has no permissions to access one of the %s used as arguments",
                 rights == RIGHTS_NO_KEY ? "keys" : "channels");
        break;
    case RIGHTS_NO_WHOLE:
        if (command_asks_for_keys(cmd, argv, argc)) {
            snprintf(error, PERMIT_TEXT_BYTES,
                     "ERR %s option of SORT denied due to insufficient ACL permissions.",
                     first_pattern(argv, argc));
            break;
        }
        snprintf(error, PERMIT_TEXT_BYTES,
                 "NOPERM '%s' reaches keys that this user has no permissions to access: it needs "
                 "~*%s",
                 cmd->name,
                 cmd->does == DO_monitor ? ", or %R~*"
                 : rights_lists_keys(cmd)
                     ? ", or has to stay within one pattern, as SCAN 0 MATCH app:* does in ~app:*"
                     : "");
        break;
    }
    if (rights != RIGHTS_NO_WHOLE && settings_redis_74(s->front->settings))
        denial_74("NOPERM", s->user, cmd, rights, error);
    note(s->front, s, s->user, s->multi != NULL ? DENIED_IN_MULTI : DENIED_PLAINLY, rights, cmd,
         argv, argc, arg);
    audit_denied(s, cmd, argv, argc);
    return false;
}

void permit_note_refused(struct session *s, const struct command *cmd, const struct slice *argv,
                         int argc)
{
    note(s->front, s, s->user, s->multi != NULL ? DENIED_IN_MULTI : DENIED_PLAINLY,
         RIGHTS_NO_COMMAND, cmd, argv, argc, 0);
    audit_denied(s, cmd, argv, argc);
}

const char *permit_called(const struct call *outer, struct audit_calls *calls,
                          const struct command *cmd, const struct slice *argv, int argc,
                          char error[PERMIT_TEXT_BYTES])
{
    int arg;
    if (likely(outer->caller == NULL))
        return NULL;
    const struct user *u = outer->caller->user;
    enum rights rights = rights_check(u, cmd, argv, argc, &arg);
    audit_called(outer, calls, cmd, argv, argc, rights == RIGHTS_YES);
    if (rights == RIGHTS_YES)
        return NULL;
    note(outer->front, outer->session, u, DENIED_IN_SCRIPT, rights, cmd, argv, argc, arg);
    if (call_redis_74(outer))
        return denial_74("ERR ACL failure in script:", u, cmd, rights, error);
    return rights == RIGHTS_NO_COMMAND
               ? "ERR The user executing the script can't run this command or subcommand"
           : rights == RIGHTS_NO_CHANNEL
               ? "ERR The user executing the script can't publish to the channel mentioned in the "
                 "command"
               : "ERR The user executing the script can't access at least one of the keys "
                 "mentioned "
                 "in the command arguments";
}

/* --- a connection's user --- */

bool permit_is_open(const struct front *f)
{
    const struct settings *settings = __atomic_load_n(&f->node->settings, __ATOMIC_ACQUIRE);
    const struct users *users = f->users;
    return users->preset->on && users_login(users, users->preset)->no_password &&
           (users->shared != NULL || settings->password[0] == '\0');
}

void permit_choose_path(struct session *s)
{
    s->unrestricted = s->authenticated && s->user->unrestricted &&
                      !(s->front->audits & AUDIT_COMMANDS) && !tracker_options(s).on;
}

static void be(struct session *s, const struct user *u, bool authenticated)
{
    bool other = u != s->user;
    s->user = u;
    s->caller.user = u;
    s->caller.peer = s->peer;
    s->authenticated = authenticated;
    s->internal = false;
    permit_choose_path(s);
    if (other)
        tracker_user_changed(s);
}

void permit_begin(struct session *s, bool authenticated)
{
    be(s, s->front->users->preset, authenticated || permit_is_open(s->front));
    s->resp.limits.unauthenticated = !s->authenticated;
    s->provisional_login = unconfirmed_trust(s->front) != CLUSTER_CONFIRMED;
}

/* Whether the connection's user could have subscribed to its patterns. A guest needs no right for
 * `*` (command/sentinel.h), which after a login would bring it the messages of all channels. */
static bool patterns_allowed(const struct session *s)
{
    if (!s->subscribed)
        return true;
    list_foreach (node, &s->pubsub->subscriber.subscriptions[TOPIC_PATTERN]) {
        const struct subscription *sub = list_entry(node, struct subscription, subscriber_link);
        struct slice argv[] = {slice_str("psubscribe"), sub->topic->pattern.text};
        int arg;
        if (rights_check(s->user, command_find(argv[0]), argv, 2, &arg) != RIGHTS_YES)
            return false;
    }
    return true;
}

void permit_login(struct session *s, const struct user *u)
{
    bool guest = !s->authenticated;
    be(s, u, true);
    s->overfills = false;
    if (guest && !patterns_allowed(s))
        s->closing = true;
    s->resp.limits.unauthenticated = false;
    s->provisional_login = unconfirmed_trust(s->front) != CLUSTER_CONFIRMED;
    s->certificate_refused = false;
}

void permit_internal(struct session *s, const struct user *u)
{
    permit_login(s, u);
    s->internal = s->unrestricted = true;
}

/* --- the users of a shard --- */

static bool subscriptions_allowed(const struct session *s)
{
    if (!s->subscribed || s->unrestricted)
        return true;
    for (unsigned kind = 0; kind < TOPIC_KINDS; kind++) {
        list_foreach (node, &s->pubsub->subscriber.subscriptions[kind]) {
            const struct subscription *sub = list_entry(node, struct subscription, subscriber_link);
            if (!rights_channel(s->user, sub->topic->pattern.text, kind == TOPIC_PATTERN) &&
                !sentinel_guest_subscribes(s, sub->topic->pattern.text, kind == TOPIC_PATTERN))
                return false;
        }
    }
    return true;
}

static bool monitor_allowed(const struct session *s)
{
    struct slice name = slice_str("monitor");
    int arg;
    return !s->monitors || rights_check(s->user, command_find(name), &name, 1, &arg) == RIGHTS_YES;
}

static void follow(struct session *s, const struct users *users, struct session *self)
{
    const struct user *rescuer = s->front->rescuer;
    if (s->internal)
        return;
    const struct user *u =
        s->user == rescuer ? rescuer : users_find(users, slice_str(s->user->name));
    bool stays = u != NULL;
    be(s, stays ? u : s->front->nobody, s->authenticated);
    if (stays && subscriptions_allowed(s) && monitor_allowed(s))
        return;
    if (s == self)
        s->closing = true; /* close after the reply is sent */
    else
        session_kill(s);
}

/* Publishes the state of the users to other threads. */
static void tell_node(const struct front *f, struct users *users)
{
    const struct user *u = users->preset;
    enum node_door door = !u->on || !users_login(users, u)->no_password ? NODE_DOOR_SHUT
                          : users->shared != NULL                       ? NODE_DOOR_OPEN
                                                                        : NODE_DOOR_SETTING;
    __atomic_store_n(&f->node->door, (uint8_t)door, __ATOMIC_RELAXED);
    __atomic_store_n(&f->node->users_told, !users_untouched(users), __ATOMIC_RELEASE);
    if (f->shard->id == 0 && f->node->hooks.users_changed != NULL)
        f->node->hooks.users_changed(f->node->hooks.ctx, users);
}

void permit_follow(struct front *f, struct users *users, struct session *self)
{
    struct users *before = f->users;
    f->users = users_ref(users);
    list_foreach (node, &f->sessions)
        follow(list_entry(node, struct session, link), users, self);
    tell_node(f, users);
    users_unref(before);
}

struct user *permit_almighty(const char *name)
{
    struct slice rules[] = {slice_str("on"), slice_str("~*"), slice_str("&*"), slice_str("+@all")};
    struct user *u = user_create(slice_str(name));
    char error[USER_ERROR_BYTES];
    CHECK(user_set(u, rules, ARRAY_SIZE(rules), error) == 0);
    return u;
}

void permit_front_init(struct front *f)
{
    denials_init(&f->denials);
    audit_front_init(f);
    f->nobody = user_create(slice_str("(deleted)"));
    f->rescuer = permit_almighty("(emergency)");
    f->users = users_ref(f->group->users);
    tell_node(f, f->users);
}

void permit_front_free(struct front *f)
{
    denials_clear(&f->denials);
    user_unref(f->nobody);
    user_unref(f->rescuer);
    users_unref(f->users);
}

/* The ACL subcommands that inspect users and their rules, with the replies of Redis 7.0.
 * acl_change.c has those that change users. */
#include <stdlib.h>

#include "acl/rights.h"
#include "base/mem.h"
#include "call/handlers.h"
#include "catalog/category.h"
#include "command/access/permit.h"
#include "command/admin.h"
#include "command/cluster_call.h"
#include "command/inner.h"

#define PASSWORD_BITS     256
#define PASSWORD_BITS_MAX 4096
#define LOG_COUNT         10
#define SHOWN_BYTES       128 /* the most of an argument that an error quotes */

/* --- listing --- */

/* Copies the user for display. If the setting `password` or the cluster's password applies, the
 * default user's copy includes it, as Redis does with requirepass. */
static struct user *user_shown(const struct call *c, const struct user *u)
{
    BUFFER_AUTO struct buffer text = {0}, rule = {0};
    char error[USER_ERROR_BYTES], digest[CLUSTER_DIGEST_BYTES];
    user_text(u, &text);
    struct user *copy = user_read(slice_str(u->name), buffer_slice(&text));
    if (u != c->front->users->preset || !u->no_password)
        return copy;
    password_digest(call_settings(c)->password, digest);
    struct user *setting = password_user(digest, "");
    const struct user *login = c->front->users->shared != NULL ? c->front->users->shared : setting;
    for (unsigned i = 0; i < login->passwords.count; i++) {
        buffer_clear(&rule);
        buffer_printf(&rule, "#%s", login->passwords.at[i].text);
        struct slice word = buffer_slice(&rule);
        CHECK(user_set(copy, &word, 1, error) == 0);
    }
    user_unref(setting);
    return copy;
}

static void reply_buffer(struct call *c, const char *name, struct buffer *text)
{
    reply_text(c, name);
    reply_bulk(c, buffer_slice(text));
    buffer_clear(text);
}

static void reply_part(struct call *c, const struct user_part *part)
{
    BUFFER_AUTO struct buffer text = {0};
    user_commands_text(part, &text);
    reply_buffer(c, "commands", &text);
    user_keys_text(part, &text);
    reply_buffer(c, "keys", &text);
    user_channels_text(part, &text);
    reply_buffer(c, "channels", &text);
}

static void reply_flags(struct call *c, const struct user *u)
{
    reply_set(c, 1u + u->no_password + (u->sanitize || u->skip_sanitize));
    reply_text(c, u->on ? "on" : "off");
    if (u->no_password)
        reply_text(c, "nopass");
    if (u->sanitize || u->skip_sanitize)
        reply_text(c, u->sanitize ? "sanitize-payload" : "skip-sanitize-payload");
}

void cmd_acl_getuser(struct call *c)
{
    const struct user *found = users_find(c->front->users, call_arg(c, 2));
    if (found == NULL) {
        reply_null(c);
        return;
    }
    struct user *u = user_shown(c, found);
    reply_map(c, 6);
    reply_text(c, "flags");
    reply_flags(c, u);
    reply_text(c, "passwords");
    reply_array(c, u->passwords.count);
    for (unsigned i = 0; i < u->passwords.count; i++)
        reply_text(c, u->passwords.at[i].text);
    reply_part(c, &u->parts[0]);
    reply_text(c, "selectors");
    reply_array(c, u->part_count - 1);
    for (unsigned i = 1; i < u->part_count; i++) {
        reply_map(c, 3);
        reply_part(c, &u->parts[i]);
    }
    user_unref(u);
}

static void reply_users(struct call *c, bool with_setting)
{
    BUFFER_AUTO struct buffer text = {0};
    const struct users *users = c->front->users;
    reply_array(c, users->count);
    for (unsigned i = 0; i < users->count; i++) {
        struct user *shown = with_setting ? user_shown(c, users->of[i]) : NULL;
        const struct user *u = shown != NULL ? shown : users->of[i];
        buffer_clear(&text);
        buffer_printf(&text, "user %s ", u->name);
        user_text(u, &text);
        reply_bulk(c, buffer_slice(&text));
        user_unref(shown);
    }
}

void cmd_acl_list(struct call *c)
{
    reply_users(c, true);
}

/* The right to make backups does not include the hashes of passwords. */
void cmd_backup_users(struct call *c)
{
    const struct slice list[] = {slice_str("ACL"), slice_str("LIST")};
    int arg;
    if (rights_check(c->session->user, command_resolve(list, 2), list, 2, &arg) == RIGHTS_YES)
        reply_users(c, false);
    else
        reply_error(c, "NOPERM this user has no permissions to run the 'acl|list' command");
}

void cmd_acl_users(struct call *c)
{
    const struct users *users = c->front->users;
    reply_array(c, users->count);
    for (unsigned i = 0; i < users->count; i++)
        reply_text(c, users->of[i]->name);
}

void cmd_acl_whoami(struct call *c)
{
    reply_text(c, c->session->user->name);
}

void cmd_acl_cat(struct call *c)
{
    if (c->argc > 3) {
        reply_subcommand_error(c);
        return;
    }
    if (c->argc == 2) {
        reply_array(c, CATEGORY_COUNT);
        for (int i = 0; i < CATEGORY_COUNT; i++)
            reply_text(c, category_name((enum category)i));
        return;
    }
    struct slice name = call_arg(c, 2);
    int category = category_find(name);
    if (category < 0) {
        reply_error(c, "ERR Unknown category '%.*s'",
                    (int)(name.len < SHOWN_BYTES ? name.len : SHOWN_BYTES),
                    (const char *)name.data);
        return;
    }
    unsigned count = 0;
    for (unsigned i = 0; i < command_table_len; i++)
        count += command_table[i].categories >> category & 1;
    reply_array(c, count);
    for (unsigned i = 0; i < command_table_len; i++)
        if (command_table[i].categories >> category & 1)
            reply_text(c, command_table[i].name);
}

/* --- DRYRUN and GENPASS --- */

/* Returns false, and replies with the reason, if the user may not run `asked`. */
static bool is_allowed(struct call *c, const struct user *u, const struct call *asked)
{
    const struct command *cmd = asked->command;
    int arg;
    enum rights rights = rights_check(u, cmd, asked->argv, asked->argc, &arg);
    BUFFER_AUTO struct buffer text = {0};
    if (call_redis_74(c))
        buffer_printf(&text, "User %s", u->name);
    else
        buffer_append_str(&text, "This user");
    switch (rights) {
    case RIGHTS_YES:
        return true;
    case RIGHTS_NO_COMMAND:
        buffer_printf(&text, " has no permissions to run the '%s' command", cmd->name);
        break;
    case RIGHTS_NO_KEY:
    case RIGHTS_NO_CHANNEL:
        buffer_append_str(&text, " has no permissions to access the '");
        buffer_append_slice(&text, asked->argv[arg]);
        buffer_append_str(&text, rights == RIGHTS_NO_KEY ? "' key" : "' channel");
        break;
    case RIGHTS_NO_WHOLE:
        buffer_printf(&text, " has no permissions to access all keys that '%s' reaches", cmd->name);
        break;
    }
    reply_bulk(c, buffer_slice(&text));
    return false;
}

/* Returns false, and replies with an error, for an unknown command or a wrong argument count. */
static bool is_command(struct call *c, struct call *asked)
{
    struct slice line = asked->argc > 0 ? asked->argv[0] : slice_str("");
    asked->command = asked->argc > 0 ? command_resolve(asked->argv, asked->argc) : NULL;
    if (asked->command == NULL)
        reply_error(c, "ERR Command '%.*s' not found",
                    (int)(line.len < SHOWN_BYTES ? line.len : SHOWN_BYTES),
                    (const char *)line.data);
    else if (!command_arity_ok(asked->command, asked->argc) || asked->command->does == DO_none)
        reply_error(c, "ERR wrong number of arguments for '%s' command", asked->command->name);
    else
        return true;
    return false;
}

/* For AT, RECEIPT and REQ, also checks the wrapped command, as a real run does. */
void cmd_acl_dryrun(struct call *c)
{
    struct slice name = call_arg(c, 2);
    const struct user *u = users_find(c->front->users, name);
    struct call asked = *c;
    int inside = 3;
    if (u == NULL) {
        reply_error(c, "ERR User '%.*s' not found",
                    (int)(name.len < SHOWN_BYTES ? name.len : SHOWN_BYTES),
                    (const char *)name.data);
        return;
    }
    do {
        asked.argv += inside;
        asked.argc -= inside;
        if (!is_command(c, &asked) || !is_allowed(c, u, &asked))
            return;
        inside = inner_from(&asked);
    } while (inside > 0);
    if (inside == 0)
        reply_ok(c);
    else
        c->errors = asked.errors;
}

void cmd_acl_genpass(struct call *c)
{
    int64_t bits = PASSWORD_BITS;
    char text[PASSWORD_BITS_MAX / 4 + 1];
    struct env *env = c->shard->env;
    _Static_assert(PASSWORD_BITS_MAX == 4096, "the text says so");
    if (c->argc > 3) {
        reply_subcommand_error(c);
        return;
    }
    if (c->argc == 3 && !call_arg_i64(c, 2, &bits))
        return;
    if (bits <= 0 || bits > PASSWORD_BITS_MAX) {
        reply_error(c, "ERR ACL GENPASS argument must be the number of bits for the output "
                       "password, a positive number up to 4096");
        return;
    }
    size_t digits = ((size_t)bits + 3) / 4;
    for (size_t i = 0; i < digits; i++)
        text[i] = "0123456789abcdef"[env->ops->random(env) & 15];
    reply_bulk(c, slice_make(text, digits));
}

/* --- ACL LOG --- */

static void reply_denial(struct call *c, const struct denial *d)
{
    static const char *const reasons[] = {"command", "key", "channel", "auth", "tls-cert"};
    static const char *const places[] = {"toplevel", "multi", "lua"};
    uint64_t age_ms = (front_now_us(c->front) - d->at_us) / 1000;
    reply_map(c, call_redis_74(c) ? 10 : 7);
    reply_field_int(c, "count", (int64_t)d->count);
    reply_field(c, "reason", reasons[d->reason]);
    reply_field(c, "context", places[d->where]);
    reply_text(c, "object");
    reply_bulk(c, slice_make(d->object, d->object_len));
    reply_field(c, "username", d->user);
    reply_text(c, "age-seconds");
    reply_double(c, (double)age_ms / 1000);
    reply_field(c, "client-info", d->client);
    if (!call_redis_74(c))
        return;
    reply_field_int(c, "entry-id", (int64_t)d->id);
    reply_field_int(c, "timestamp-created", (int64_t)d->created_ms);
    reply_field_int(c, "timestamp-last-updated",
                    (int64_t)(d->created_ms + (d->at_us - d->first_us) / 1000));
}

struct logged {
    struct denial denial; /* a shallow copy */
    uint64_t shards;      /* whose entries it sums up, a bit each */
};

static int latest_first(const void *a, const void *b)
{
    const struct denial *x = &((const struct logged *)a)->denial,
                        *y = &((const struct logged *)b)->denial;
    return x->at_us != y->at_us ? (x->at_us > y->at_us ? -1 : 1) : 0;
}

/* Adds `older` to the same denial of other shards. Returns false if `list` has none. */
static bool merge(struct logged *list, unsigned count, const struct logged *older)
{
    for (struct logged *l = list; l < list + count; l++) {
        if (l->shards == older->shards || !denial_same(&l->denial, &older->denial))
            continue;
        l->shards |= older->shards;
        l->denial.count += older->denial.count;
        if (older->denial.first_us < l->denial.first_us) {
            l->denial.first_us = older->denial.first_us;
            l->denial.created_ms = older->denial.created_ms;
            l->denial.id = older->denial.id;
        }
        return true;
    }
    return false;
}

/* Lists the denials of all shards, newest first. All shards are held. */
void cmd_acl_log(struct call *c)
{
    int64_t count = LOG_COUNT;
    unsigned found = 0;
    if (c->argc > 3) {
        reply_subcommand_error(c);
        return;
    }
    bool reset = c->argc == 3 && call_arg_is(c, 2, "reset");
    if (c->argc == 3 && !reset && !call_arg_i64(c, 2, &count))
        return;
    struct logged *all = mem_alloc(c->node->shards * DENIALS_MAX * sizeof(*all));
    for (unsigned i = 0; i < c->node->shards; i++) {
        struct front *f = call_front(c, i);
        if (f == NULL)
            continue;
        if (reset)
            denials_clear(&f->denials);
        list_foreach (node, &f->denials.list)
            all[found++] = (struct logged){.denial = *list_entry(node, struct denial, link),
                                           .shards = UINT64_C(1) << i};
    }
    qsort(all, found, sizeof(*all), latest_first);
    if (reset) {
        reply_ok(c);
    } else {
        unsigned shown = 0;
        for (unsigned i = 0; i < found; i++)
            if (!merge(all, shown, &all[i]) && shown < count)
                all[shown++] = all[i];
        reply_array(c, shown);
        for (unsigned i = 0; i < shown; i++)
            reply_denial(c, &all[i].denial);
    }
    free(all);
}

void cmd_acl_help(struct call *c)
{
    reply_help(c);
}

/* COMMAND and its subcommands: the table of commands as clients read it, in Redis 7.0's shapes. */
#include <stdio.h>
#include <string.h>

#include "admin/syntax.h"
#include "base/glob.h"
#include "call/call.h"
#include "call/handlers.h"
#include "catalog/category.h"
#include "command/cluster_call.h"

#define FLAG_NAMES_MAX 16

static bool is_listed(const struct command *cmd)
{
    return !cmd->is_sub && !cmd->disabled;
}

static struct slice name_of(const struct command *cmd)
{
    return slice_make(cmd->name, cmd->name_len);
}

/* --- facts of a command --- */

static unsigned flag_names(const struct command *cmd, const char **names)
{
    static const struct {
        uint64_t flag;
        const char *name;
    } table[] = {
        {CMD_WRITE, "write"},         {CMD_READONLY, "readonly"}, {CMD_DENYOOM, "denyoom"},
        {CMD_ADMIN, "admin"},         {CMD_PUBSUB, "pubsub"},     {CMD_NOSCRIPT, "noscript"},
        {CMD_BLOCKING, "blocking"},   {CMD_LOADING, "loading"},   {CMD_STALE, "stale"},
        {CMD_FAST, "fast"},           {CMD_NO_AUTH, "no_auth"},   {CMD_NO_MULTI, "no_multi"},
        {CMD_MOVABLE, "movablekeys"},
    };
    unsigned count = 0;
    for (size_t i = 0; i < ARRAY_SIZE(table); i++)
        if (cmd->flags & table[i].flag)
            names[count++] = table[i].name;
    if (cmd->flags & CMD_SCRIPT) {
        names[count++] = "skip_monitor";
        names[count++] = "no_mandatory_keys";
        names[count++] = "movablekeys";
    }
    return count;
}

static void reply_statuses(struct call *c, const char *const *names, unsigned count)
{
    reply_set(c, count);
    for (unsigned i = 0; i < count; i++)
        reply_status(c, names[i]);
}

static void reply_categories(struct call *c, uint32_t categories)
{
    char name[32];
    reply_set(c, (uint64_t)__builtin_popcount(categories));
    for (; categories != 0; categories &= categories - 1) {
        snprintf(name, sizeof(name), "@%s",
                 category_name((enum category)__builtin_ctz(categories)));
        reply_status(c, name);
    }
}

/* The words of one part of cmd->access: "RO access". */
static void reply_access(struct call *c, const char *part, size_t len)
{
    unsigned count = 0;
    for (size_t i = 0; i < len; i++)
        count += part[i] != ' ' && (i == 0 || part[i - 1] == ' ');
    reply_set(c, count);
    for (size_t at = 0; at < len;) {
        size_t end = at;
        while (end < len && part[end] != ' ')
            end++;
        char word[32];
        CHECK(end - at < sizeof(word));
        memcpy(word, part + at, end - at);
        word[end - at] = '\0';
        if (end > at)
            reply_status(c, word);
        at = end + 1;
    }
}

/* --- key specs --- */

/* Channels of the sharded commands are shown as keys that are none. */
static int first_shown(const struct command *cmd)
{
    return strcmp(cmd->access, "not_key") == 0 ? 1 : cmd->first;
}

static unsigned spec_count(const struct command *cmd)
{
    if (first_shown(cmd) == 0)
        return 0;
    unsigned count = 1;
    for (const char *p = cmd->access; *p != '\0'; p++)
        count += *p == '|';
    return count;
}

/* Part n of cmd->access. */
static const char *spec_access(const struct command *cmd, unsigned n, size_t *ret_len)
{
    const char *part = cmd->access;
    for (; n > 0; n--)
        part = strchr(part, '|') + 1;
    *ret_len = strcspn(part, "|");
    return part;
}

/* Where the search for keys begins, and how they are found from there. */
struct key_spec {
    enum { SPEC_RANGE, SPEC_KEYNUM, SPEC_UNKNOWN } find;
    const char *keyword; /* that is searched for from `index` on; NULL: it begins at `index` */
    int index;
    int last_key, limit; /* of SPEC_RANGE; a limit of 2 takes the first half */
};

/* These describe to clients what command_keys() does. */
static struct key_spec spec_of(const struct command *cmd, unsigned n)
{
    int index = first_shown(cmd) + (int)n * cmd->step;
    if (!(cmd->flags & (CMD_SCRIPT | CMD_MOVABLE))) {
        bool last = n + 1 == spec_count(cmd);
        int last_key = !last ? 0 : cmd->last < 0 ? cmd->last : cmd->last - index;
        return (struct key_spec){SPEC_RANGE, .index = index, .last_key = last_key};
    }
    if (index == 1)
        return (struct key_spec){SPEC_RANGE, .index = 1};
    switch (cmd->does) {
    case DO_xread:
    case DO_xreadgroup:
        return (struct key_spec){SPEC_RANGE, "STREAMS", index - 1, .last_key = -1, .limit = 2};
    case DO_georadius:
    case DO_georadiusbymember:
        return (struct key_spec){SPEC_RANGE, n == 1 ? "STORE" : "STOREDIST", .index = -cmd->arity};
    case DO_sort:
    case DO_sort_ro:
        return (struct key_spec){.find = SPEC_UNKNOWN};
    default: /* the count stands before the first key, or after a destination */
        return (struct key_spec){SPEC_KEYNUM, .index = n == 0 ? index - 1 : index};
    }
}

static void reply_number_field(struct call *c, const char *name, int value)
{
    reply_text(c, name);
    reply_int(c, value);
}

/* The fields follow. */
static void reply_search(struct call *c, const char *name, const char *type, unsigned fields)
{
    reply_text(c, name);
    reply_map(c, 2);
    reply_field(c, "type", type);
    reply_text(c, "spec");
    reply_map(c, fields);
}

static void reply_spec(struct call *c, const struct command *cmd, unsigned n)
{
    struct key_spec spec = spec_of(cmd, n);
    size_t len;
    const char *access = spec_access(cmd, n, &len);
    reply_map(c, 3);
    reply_text(c, "flags");
    reply_access(c, access, len);
    if (spec.find == SPEC_UNKNOWN) {
        reply_search(c, "begin_search", "unknown", 0);
        reply_search(c, "find_keys", "unknown", 0);
        return;
    }
    if (spec.keyword != NULL) {
        reply_search(c, "begin_search", "keyword", 2);
        reply_field(c, "keyword", spec.keyword);
        reply_number_field(c, "startfrom", spec.index);
    } else {
        reply_search(c, "begin_search", "index", 1);
        reply_number_field(c, "index", spec.index);
    }
    if (spec.find == SPEC_KEYNUM) {
        reply_search(c, "find_keys", "keynum", 3);
        reply_number_field(c, "keynumidx", 0);
        reply_number_field(c, "firstkey", 1);
        reply_number_field(c, "keystep", cmd->step);
    } else {
        reply_search(c, "find_keys", "range", 3);
        reply_number_field(c, "lastkey", spec.last_key);
        reply_number_field(c, "keystep", cmd->step);
        reply_number_field(c, "limit", spec.limit);
    }
}

/* --- COMMAND, COMMAND INFO --- */

static void reply_info(struct call *c, const struct command *cmd)
{
    const char *names[FLAG_NAMES_MAX];
    reply_array(c, 10);
    reply_bulk(c, name_of(cmd));
    reply_int(c, cmd->arity);
    reply_statuses(c, names, flag_names(cmd, names));
    bool moves = (cmd->flags & (CMD_SCRIPT | CMD_MOVABLE)) != 0 && cmd->first != 1;
    reply_int(c, moves ? 0 : first_shown(cmd));
    reply_int(c, moves ? 0 : cmd->last);
    reply_int(c, moves ? 0 : cmd->step);
    reply_categories(c, cmd->categories);
    reply_set(c, 0); /* tips */
    unsigned specs = spec_count(cmd);
    reply_set(c, specs);
    for (unsigned i = 0; i < specs; i++)
        reply_spec(c, cmd, i);
    if (cmd->sub_count == 0) {
        reply_set(c, 0);
        return;
    }
    reply_array(c, cmd->sub_count);
    for (unsigned i = 0; i < cmd->sub_count; i++)
        reply_info(c, &cmd->subs[i]);
}

static unsigned top_level_count(void)
{
    unsigned count = 0;
    for (unsigned i = 0; i < command_table_len; i++)
        count += is_listed(&command_table[i]);
    return count;
}

void cmd_command(struct call *c)
{
    reply_array(c, top_level_count());
    for (unsigned i = 0; i < command_table_len; i++)
        if (is_listed(&command_table[i]))
            reply_info(c, &command_table[i]);
}

void cmd_command_count(struct call *c)
{
    reply_int(c, top_level_count());
}

void cmd_command_info(struct call *c)
{
    if (c->argc == 2) {
        cmd_command(c);
        return;
    }
    reply_array(c, (uint64_t)c->argc - 2);
    for (int i = 2; i < c->argc; i++) {
        const struct command *cmd = command_if_enabled(command_find_full(call_arg(c, i)));
        if (cmd == NULL)
            reply_null(c);
        else
            reply_info(c, cmd);
    }
}

void cmd_command_help(struct call *c)
{
    reply_help(c);
}

/* --- COMMAND LIST --- */

enum filter { FILTER_NONE, FILTER_PATTERN, FILTER_CATEGORY, FILTER_MODULE };

static bool filter_takes(enum filter filter, struct slice with, const struct command *cmd)
{
    int category;
    if (cmd->disabled)
        return false;
    switch (filter) {
    case FILTER_NONE:
        return true;
    case FILTER_PATTERN:
        return glob_match(with, name_of(cmd), true);
    case FILTER_CATEGORY:
        category = category_find(with);
        return category >= 0 && (cmd->categories >> category & 1) != 0;
    case FILTER_MODULE:
        return false; /* there are none */
    }
    return false;
}

void cmd_command_list(struct call *c)
{
    enum filter filter = FILTER_NONE;
    struct slice with = {0};
    if (c->argc > 2) {
        if (c->argc != 5 || !call_arg_is(c, 2, "filterby")) {
            reply_syntax_error(c);
            return;
        }
        with = call_arg(c, 4);
        if (call_arg_is(c, 3, "module"))
            filter = FILTER_MODULE;
        else if (call_arg_is(c, 3, "aclcat"))
            filter = FILTER_CATEGORY;
        else if (call_arg_is(c, 3, "pattern"))
            filter = FILTER_PATTERN;
        if (filter == FILTER_NONE) {
            reply_syntax_error(c);
            return;
        }
    }
    unsigned count = 0;
    for (unsigned i = 0; i < command_table_len; i++)
        count += filter_takes(filter, with, &command_table[i]);
    reply_array(c, count);
    for (unsigned i = 0; i < command_table_len; i++)
        if (filter_takes(filter, with, &command_table[i]))
            reply_bulk(c, name_of(&command_table[i]));
}

/* --- COMMAND DOCS --- */

static const char *type_name(const struct syntax_node *node)
{
    static const char *const names[] = {
        [SYNTAX_STRING] = "string",   [SYNTAX_KEY] = "key",
        [SYNTAX_INTEGER] = "integer", [SYNTAX_UNIX_TIME] = "unix-time",
        [SYNTAX_PATTERN] = "pattern", [SYNTAX_PURE_TOKEN] = "pure-token",
        [SYNTAX_ONEOF] = "oneof",     [SYNTAX_BLOCK] = "block",
        [SYNTAX_DOUBLE] = "double",
    };
    return names[node->type];
}

/* The spec of the command's n-th key argument. SORT's second spec is for its patterns. */
static unsigned spec_of_key(const struct command *cmd, unsigned n)
{
    unsigned last = spec_count(cmd) > 0 ? spec_count(cmd) - 1 : 0;
    return n > last || (n > 0 && cmd->does == DO_sort) ? last : n;
}

/* *keys counts the key arguments. */
static void reply_arguments(struct call *c, const struct command *cmd, const struct syntax *syntax,
                            int first, unsigned *keys)
{
    unsigned count = 0;
    for (int i = first; i >= 0; i = syntax->node[i].next)
        count++;
    reply_array(c, count);
    for (int i = first; i >= 0; i = syntax->node[i].next) {
        const struct syntax_node *node = &syntax->node[i];
        bool key = node->type == SYNTAX_KEY, token = node->token.len > 0;
        unsigned flags = (unsigned)node->optional + (unsigned)node->multiple;
        reply_map(c, 2 + key + token + (flags > 0) + (node->child >= 0));
        reply_text(c, "name");
        reply_bulk(c, slice_make(node->name, node->name_len));
        reply_field(c, "type", type_name(node));
        if (key)
            reply_number_field(c, "key_spec_index", (int)spec_of_key(cmd, (*keys)++));
        if (token) {
            reply_text(c, "token");
            reply_bulk(c, node->token);
        }
        if (flags > 0) {
            reply_text(c, "flags");
            reply_set(c, flags);
            if (node->optional)
                reply_status(c, "optional");
            if (node->multiple)
                reply_status(c, "multiple");
        }
        if (node->child >= 0) {
            reply_text(c, "arguments");
            reply_arguments(c, cmd, syntax, node->child, keys);
        }
    }
}

static void reply_docs(struct call *c, const struct command *cmd)
{
    struct syntax syntax;
    unsigned keys = 0;
    bool arguments = cmd->syntax[0] != '\0' && syntax_parse(slice_str(cmd->syntax), &syntax) == 0;
    reply_bulk(c, name_of(cmd));
    reply_map(c, 4u + arguments + (cmd->sub_count > 0));
    reply_field(c, "summary", cmd->summary);
    reply_field(c, "since", cmd->since);
    reply_field(c, "group", command_group_name(cmd->group));
    reply_field(c, "complexity", cmd->complexity);
    if (arguments) {
        reply_text(c, "arguments");
        reply_arguments(c, cmd, &syntax, syntax.first, &keys);
    }
    if (cmd->sub_count > 0) {
        reply_text(c, "subcommands");
        reply_map(c, cmd->sub_count);
        for (unsigned i = 0; i < cmd->sub_count; i++)
            reply_docs(c, &cmd->subs[i]);
    }
}

void cmd_command_docs(struct call *c)
{
    if (c->argc == 2) {
        reply_map(c, top_level_count());
        for (unsigned i = 0; i < command_table_len; i++)
            if (is_listed(&command_table[i]))
                reply_docs(c, &command_table[i]);
        return;
    }
    unsigned known = 0;
    for (int i = 2; i < c->argc; i++)
        known += command_if_enabled(command_find_full(call_arg(c, i))) != NULL;
    reply_map(c, known);
    for (int i = 2; i < c->argc; i++) {
        const struct command *cmd = command_if_enabled(command_find_full(call_arg(c, i)));
        if (cmd != NULL)
            reply_docs(c, cmd);
    }
}

/* --- COMMAND GETKEYS --- */

/* The command that argv[2..] calls; replies the error and returns NULL. */
static const struct command *called(struct call *c)
{
    const struct command *cmd = command_if_enabled(command_resolve(c->argv + 2, c->argc - 2));
    if (cmd == NULL) {
        reply_error(c, "ERR Invalid command specified");
        return NULL;
    }
    if (cmd->first == 0) {
        reply_error(c, "ERR The command has no key arguments");
        return NULL;
    }
    if (!command_arity_ok(cmd, c->argc - 2)) {
        reply_error(c, "ERR Invalid number of arguments specified for command");
        return NULL;
    }
    return cmd;
}

static void getkeys(struct call *c, bool with_flags)
{
    const struct command *cmd = called(c);
    if (cmd == NULL)
        return;
    unsigned count = 0, n = 0;
    command_foreach_key (k, cmd, c->argv + 2, c->argc - 2)
        count++;
    bool counted = spec_of(cmd, spec_count(cmd) - 1).find == SPEC_KEYNUM;
    if ((cmd->flags & CMD_MOVABLE) && count < (counted ? spec_count(cmd) : 1)) {
        reply_error(c, "ERR Invalid arguments specified for command");
        return;
    }
    reply_array(c, count);
    command_foreach_key (k, cmd, c->argv + 2, c->argc - 2) {
        int i = k.at;
        if (!with_flags) {
            reply_bulk(c, call_arg(c, i + 2));
            continue;
        }
        size_t len;
        const char *access = spec_access(cmd, spec_of_key(cmd, n++), &len);
        reply_array(c, 2);
        reply_bulk(c, call_arg(c, i + 2));
        reply_access(c, access, len);
    }
}

void cmd_command_getkeys(struct call *c)
{
    getkeys(c, false);
}

void cmd_command_getkeysandflags(struct call *c)
{
    getkeys(c, true);
}

#include "cli/verbs.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "backup/backup.h"
#include "backup/restore.h"
#include "base/check.h"
#include "bench/bench.h"
#include "cli/certs.h"
#include "cli/cluster_run.h"
#include "cli/etcd_init.h"
#include "cli/screen.h"
#include "cli/top.h"
#include "cli/watch.h"
#include "client/layout.h"
#include "transfer/export.h"
#include "transfer/import.h"

#define SYNTAX_COLUMNS 33   /* in the help, a longer syntax gets its own line */
#define LIST_COLUMNS   100  /* in a narrower window, so does each syntax of a group */
#define WATCHED        (-1) /* see verbs.def */

static const struct verb {
    enum args_action action;
    const char *first, *second;
    int words_max;
    const char *syntax, *help, *example, *exit_codes;
} verbs[] = {
#define X(...) {__VA_ARGS__},
#include "cli/verbs.def"
#undef X
};

/* Counts the words before the first option. */
static int words_of(int argc, char *const *argv)
{
    int count = 0;
    while (count < argc && (argv[count][0] != '-' || argv[count][1] == '\0'))
        count++;
    return count;
}

/* Matches `backup --help` or `cluster --help`. After a second word, --help may be an argument of a
 * server command, as in `cluster keyslot --help`. */
static bool asks_for_help(const struct verb *v, int words, int argc, char *const *argv)
{
    for (int i = words; i < argc && (words == 1 || v->action == ARGS_BACKUP); i++)
        if (strcmp(argv[i], "--help") == 0)
            return true;
    return false;
}

static bool has_watch(int argc, char *const *argv)
{
    for (int i = 0; i < argc; i++)
        if (strcmp(argv[i], "--watch") == 0)
            return true;
    return false;
}

static const struct verb *find(int argc, char *const *argv, bool *ret_help)
{
    int words = words_of(argc, argv);
    *ret_help = false;
    for (size_t i = 0; i < ARRAY_SIZE(verbs); i++) {
        const struct verb *v = &verbs[i];
        if (strcasecmp(argv[0], v->first) != 0 || (v->words_max > 0 && words > v->words_max))
            continue;
        if (v->words_max == WATCHED && !has_watch(argc, argv))
            continue;
        if (v->second[0] == '\0' || (words > 1 && strcasecmp(argv[1], v->second) == 0))
            return v;
        *ret_help = *ret_help || asks_for_help(v, words, argc, argv);
    }
    return NULL;
}

enum args_action verbs_find(int argc, char *const *argv)
{
    bool help;
    const struct verb *v = find(argc, argv, &help);
    return v != NULL ? v->action : help ? ARGS_HELP : ARGS_COMMAND;
}

bool verbs_is_server_help(struct slice first, struct slice second, struct slice word)
{
    return slice_is_word(first, "cluster") && !slice_is_word(second, "keyslot") &&
           slice_is_word(word, "--help");
}

static void name_of(const struct verb *v, char ret_name[VERBS_NAME_BYTES])
{
    snprintf(ret_name, VERBS_NAME_BYTES, "%s%s%s", v->first, v->second[0] ? " " : "", v->second);
}

void verbs_name(int argc, char *const *argv, char ret_name[VERBS_NAME_BYTES])
{
    bool help;
    const struct verb *v = find(argc, argv, &help);
    ret_name[0] = '\0';
    if (v != NULL)
        name_of(v, ret_name);
}

/* Whether the verb checks the server's release. A user that makes backups or watches the cluster
 * may lack +info, and each denial would be logged and counted. A restore sends INFO anyway. */
static bool refuses_old(const struct args *args, const struct client *client)
{
    if (args->action == ARGS_BACKUP && strcasecmp(args->operands[0], "restore") == 0)
        return true;
    return (args->action == ARGS_BACKUP || args->action == ARGS_CLUSTER ||
            args->action == ARGS_TOP) &&
           (client->user == NULL || client->user[0] == '\0');
}

static int run(const struct args *args, struct client *client)
{
    switch (args->action) {
    case ARGS_IMPORT:
        return import_run(args, client);
    case ARGS_EXPORT:
        return export_run(args, client);
    case ARGS_RESTORE:
        return restore_run(args);
    case ARGS_WATCH:
        return watch_run(args, client);
    case ARGS_BENCH:
        return bench_run(args, client);
    case ARGS_BACKUP:
        return backup_run(args, client);
    case ARGS_CLUSTER:
        return cluster_run(args, client);
    case ARGS_ETCD:
        return etcd_init_run(args, client);
    case ARGS_CERTS:
        return certs_run(args);
    case ARGS_TOP:
        return top_run(args, client);
    default:
        CHECK(false);
        return CLI_ERROR;
    }
}

int verbs_run(const struct args *args, struct client *client)
{
    client->refuses_old = refuses_old(args, client);
    int code = run(args, client);
    client->refuses_old = false; /* the prompt goes on with this client */
    return code;
}

bool verbs_append_help(struct slice topic, const char *start, struct buffer *out)
{
    bool any = false;
    for (size_t i = 0; i < ARRAY_SIZE(verbs); i++) {
        const struct verb *v = &verbs[i];
        char words[160];
        if (v->action == ARGS_WATCH && start[0] == '\0') /* not listed at the prompt */
            continue;
        int len =
            snprintf(words, sizeof(words), "%s%s%s", v->first, v->second[0] ? " " : "", v->second);
        CHECK((size_t)len < sizeof(words));
        bool whole =
            (size_t)len == topic.len || words[topic.len < sizeof(words) ? topic.len : 0] == ' ';
        if (topic.len > 0 && (topic.len > (size_t)len || !whole ||
                              strncasecmp(words, (const char *)topic.data, topic.len) != 0))
            continue;
        len = snprintf(words + len, sizeof(words) - (size_t)len, " %s", v->syntax) + len;
        buffer_printf(out, "  %s%-*s", start, SYNTAX_COLUMNS, words);
        if (topic.len > 0 && screen_width() > 0 && screen_width() < LIST_COLUMNS)
            buffer_append_str(out, "\n      ");
        else if (len >= SYNTAX_COLUMNS)
            buffer_printf(out, "\n  %*s", (int)strlen(start) + SYNTAX_COLUMNS, "");
        buffer_printf(out, "%s\n", v->help);
        any = true;
    }
    return any;
}

option_set verbs_unused_options(enum args_action action)
{
    if (action == ARGS_CLUSTER)
        return OPTION_BIT(OPTION_KEYSPACE) | OPTION_BIT(OPTION_CONSISTENCY);
    return action == ARGS_ETCD || action == ARGS_WATCH ? OPTION_BIT(OPTION_CONSISTENCY) : 0;
}

static void append_page(const struct verb *v, const char *name, struct buffer *out)
{
    BUFFER_AUTO struct buffer own = {0};
    buffer_printf(out, "torc %s: %s\n\n  torc %s %s\n", name, v->help, name, v->syntax);
    if (v->action == ARGS_BACKUP)
        buffer_append_str(out, "\nDIRECTORY is on this machine, or is s3://BUCKET/PREFIX.\n");
    if (v->words_max == WATCHED)
        buffer_append_str(out, "\nWithout --watch, it prints the server's reply at once.\n");
    buffer_printf(out, "\nExample:\n  torc %s%s%s\n", name, v->example[0] ? " " : "", v->example);
    options_append_own(name, verbs_unused_options(v->action), &own);
    if (own.len > 0)
        buffer_printf(out, "\nOptions:\n%.*s", (int)own.len, (const char *)own.data);
    buffer_printf(out, "\nExit codes:\n%s", v->exit_codes);
    buffer_append_str(
        out, "\n`torc --help` lists the general options: server, login, TLS and output.\n");
}

bool verbs_append_page(struct slice topic, struct buffer *out)
{
    const char *group = NULL;
    if (slice_is_word(topic, "add-backup")) {
        buffer_append_str(out, "torc add-backup: add a backup node to a primary's cluster\n\n"
                               "  torc add-backup --primary HOST:PORT --backup HOST:PORT\n\n"
                               "It sends ADD_BACKUP to the primary: see `torc help add_backup`.\n");
        return true;
    }
    for (size_t i = 0; i < ARRAY_SIZE(verbs); i++) {
        char name[VERBS_NAME_BYTES];
        name_of(&verbs[i], name);
        if (slice_is_word(topic, name)) {
            append_page(&verbs[i], name, out);
            return true;
        }
        if (slice_is_word(topic, verbs[i].first))
            group = verbs[i].first;
    }
    if (group == NULL)
        return false;
    BUFFER_AUTO struct buffer list = {0};
    verbs_append_help(topic, "torc ", &list);
    layout_fit(&list, screen_width(), out);
    buffer_printf(
        out, "\n`torc %s VERB --help` shows a verb's options, an example and its exit codes.\n",
        group);
    if (strcmp(group, "cluster") == 0)
        buffer_append_str(
            out, "\nOther words, such as keep, set and weight, are server commands.\n"
                 "`torc cluster WORD --help` asks the server about one; `torc help cluster` lists "
                 "all.\n");
    return true;
}

void verbs_complete(struct slice before, void (*found)(void *ctx, const char *word), void *ctx)
{
    const char *last = "";
    for (size_t i = 0; i < ARRAY_SIZE(verbs); i++) {
        const struct verb *v = &verbs[i];
        size_t len = strlen(v->first);
        if (before.len == 0 && strcmp(last, v->first) != 0)
            found(ctx, v->first);
        else if (v->second[0] != '\0' && before.len == len + 1 && before.data[len] == ' ' &&
                 strncasecmp(v->first, (const char *)before.data, len) == 0)
            found(ctx, v->second);
        last = v->first;
    }
}

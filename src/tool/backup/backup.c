#include "backup/backup.h"

#include <inttypes.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/resource.h>
#include <time.h>

#include "backup/backup_choice.h"
#include "backup/backup_create.h"
#include "backup/backup_partial.h"
#include "backup/backup_points.h"
#include "backup/backup_prune.h"
#include "backup/backup_replay.h"
#include "backup/backup_report.h"
#include "backup/backup_restore.h"
#include "backup/backup_trees.h"
#include "base/json_text.h"
#include "base/plural.h"
#include "base/utc.h"
#include "client/fields.h"
#include "client/interrupt.h"
#include "client/keyspaces.h"
#include "client/layout.h"
#include "client/print.h"
#include "client/progress.h"

struct asked {
    const struct args *args;
    struct client *client;
    struct store *store;
    const char *name; /* the backup's name; NULL: the latest backup */
    bool incomplete;  /* the command finished, but left out some rows */
    bool partial;     /* the backup lacks partitions */
};

static void print(const struct buffer *text)
{
    print_buffer(stdout, text);
}

/* --- create --- */

#define CLUSTER_NICE 5 /* a third of a normal process's share */

/* Lowers this process's priority, so that nodes on this machine get the CPU first, and with most
 * I/O schedulers the disk. Later threads inherit that. A scheduling policy that the user has chosen
 * is kept. The backup of a cluster must not starve: it starts over whenever a node is lost. */
static int give_way(struct client *client, struct failure *failure)
{
    struct backup_origin origin;
    if (sched_getscheduler(0) != SCHED_OTHER)
        return 0;
    int st = backup_origin_get(client, failure, &origin);
    if (st < 0)
        return st;
    if (!backup_origin_is_cluster(&origin))
        sched_setscheduler(0, SCHED_IDLE, &(struct sched_param){0});
    else if (getpriority(PRIO_PROCESS, 0) == 0)
        setpriority(PRIO_PROCESS, 0, CLUSTER_NICE);
    backup_origin_free(&origin);
    return 0; /* also if the priority could not be changed */
}

static int follow(struct asked *a, struct failure *failure)
{
    struct backup_origin origin;
    bool is_new;
    int st = backup_origin_get(a->client, failure, &origin);
    if (st < 0)
        return st;
    st = backup_origin_follow(a->store, &origin, failure, &is_new);
    backup_origin_free(&origin);
    return st;
}

/* Suggests --partial at once if partitions are down. */
static void advise_partial(struct client *client)
{
    struct failure ignored; /* only the advice is lost */
    struct resp_reply hello, status;
    if (client->user != NULL) /* a backup user may be denied this, which raises an alert */
        return;
    if (client_call_words(client, &ignored, &hello, 1, (const char *[]){"HELLO"}) < 0)
        return;
    bool in_cluster = client_hello_clustered(&hello);
    resp_reply_free(&hello);
    if (!in_cluster || /* a standalone node would count the command as an error */
        client_call_words(client, &ignored, &status, 2, (const char *[]){"CLUSTER", "STATUS"}) < 0)
        return;
    const struct resp_reply *counts = fields_get(&status, "partitions");
    if (fields_int(counts, "without_majority", 0) > 0 ||
        fields_int(counts, "without_leader", 0) > 0)
        fputs("torc: partitions are down: waiting up to a minute for them. `torc backup create "
              "--partial` leaves them out.\n",
              stderr);
    resp_reply_free(&status);
}

static int create(struct asked *a, struct failure *failure)
{
    struct backup_manifest m;
    struct backup_made made;
    BUFFER_AUTO struct buffer text = {0};
    int st = give_way(a->client, failure);
    if (st == 0 && a->args->new_cluster)
        st = follow(a, failure);
    if (st < 0)
        return st;
    if (!a->args->partial)
        advise_partial(a->client);
    st = backup_create(a->client, a->store, (struct backup_wish){.partial = a->args->partial},
                       failure, &m, &made);
    if (st < 0)
        return st;
    uint64_t rows = backup_manifest_rows(&m);
    if (a->args->output == OUTPUT_JSON) {
        buffer_printf(
            &text,
            "{\"name\":\"%s\",\"moment_ms\":%" PRIu64 ",\"keys\":%" PRIu64
            ",\"stored_bytes\":%" PRIu64 ",\"new_bytes\":%" PRIu64 ",\"still_us\":%" PRIu64,
            made.name, m.moment_ms, rows, backup_manifest_bytes(&m), made.new_bytes, m.still_us);
        backup_partial_json(&m, &text);
        buffer_append_str(&text, "}\n");
    } else {
        buffer_printf(&text, "backup %s: ", made.name);
        progress_append_number(&text, rows);
        buffer_append_str(&text, rows == 1 ? " key, " : " keys, ");
        layout_bytes(&text, backup_manifest_bytes(&m));
        buffer_append_str(&text, ", of which ");
        layout_bytes(&text, made.new_bytes);
        buffer_printf(&text, " are new; writes waited for %.1f ms\n", (double)m.still_us / 1000);
    }
    print(&text);
    fflush(stdout);
    a->partial = backup_partial_warn(made.name, &m);
    if (a->partial) /* a partial backup is reported as a failure */
        backup_report_failed(a->client, false);
    backup_report_made(a->client, &m);
    backup_manifest_free(&m);
    return 0;
}

/* --- points in time --- */

#define EVERY_MS 60000

static int archive(struct asked *a, struct failure *failure)
{
    return backup_archive(a->client, a->store, a->args->every_ms > 0 ? a->args->every_ms : EVERY_MS,
                          a->args->output == OUTPUT_JSON, failure);
}

static int mark(struct asked *a, struct failure *failure)
{
    struct backup_point point;
    if (a->name == NULL || a->name[0] == '\0')
        return failure_set(failure, ST_INVALID,
                           "say how the moment is to be called: torc backup mark DIRECTORY NAME");
    int st = backup_point_make(a->client, a->store, a->name, failure, &point);
    if (st == 0)
        backup_report_marked(a->client, &point);
    if (st == 0 && a->args->output == OUTPUT_JSON)
        printf("{\"name\":\"%s\",\"moment_ms\":%" PRIu64 "}\n", point.label, point.moment_ms);
    else if (st == 0)
        printf("point in time %s\n", point.name);
    return st;
}

static void append_point(struct buffer *out, const struct asked *a,
                         const struct backup_point *first, const struct backup_point *last,
                         size_t count)
{
    char from[UTC_BYTES], to[UTC_BYTES];
    utc_text(first->moment_ms, from);
    utc_text(last->moment_ms, to);
    if (a->args->output == OUTPUT_JSON)
        buffer_printf(
            out, "{\"points\":%zu,\"from_ms\":%" PRIu64 ",\"to_ms\":%" PRIu64 ",\"name\":\"%s\"}\n",
            count, first->moment_ms, last->moment_ms, first->label);
    else if (first->label[0] != '\0')
        buffer_printf(out, "  point in time  %s  %s\n", from, first->label);
    else
        buffer_printf(out, "  %zu point%s in time from %s to %s\n", count, count == 1 ? "" : "s",
                      from, to);
}

/* Prints each named point, and the unnamed ones as contiguous time spans. */
static int list_points(struct asked *a, const char *backup, struct failure *failure)
{
    BUFFER_AUTO struct buffer named = {0}, spans = {0};
    struct backup_point *all;
    const struct backup_point *first = NULL, *last = NULL;
    size_t count, span = 0;
    int st = backup_points_list(a->store, backup, failure, &all, &count);
    if (st < 0)
        return st;
    for (size_t i = 0; i < count; i++) {
        const struct backup_point *p = &all[i];
        if (p->label[0] != '\0') {
            append_point(&named, a, p, p, 1);
            continue;
        }
        if (last != NULL && p->moment_ms - last->moment_ms > BACKUP_GAP_MS) {
            append_point(&spans, a, first, last, span);
            first = NULL;
        }
        span = first == NULL ? 1 : span + 1;
        first = first == NULL ? p : first;
        last = p;
    }
    if (first != NULL)
        append_point(&spans, a, first, last, span);
    print(&spans);
    print(&named);
    free(all);
    return 0;
}

/* --- list --- */

static void append_row(struct buffer *out, const struct asked *a, const char *name,
                       const struct backup_manifest *m, bool verified)
{
    char moment[UTC_BYTES];
    utc_text(m->moment_ms, moment);
    if (a->args->output == OUTPUT_JSON) {
        buffer_printf(out,
                      "{\"name\":\"%s\",\"moment_ms\":%" PRIu64 ",\"keys\":%" PRIu64
                      ",\"stored_bytes\":%" PRIu64 ",\"restored\":%s,\"cluster\":\"%s\"",
                      name, m->moment_ms, backup_manifest_rows(m), backup_manifest_bytes(m),
                      verified ? "true" : "false", m->cluster);
        backup_partial_json(m, out);
        buffer_append_str(out, "}\n");
        return;
    }
    buffer_printf(out, "%-20s  %s  ", name, moment);
    progress_append_number(out, backup_manifest_rows(m));
    buffer_append_str(out, PLURAL(backup_manifest_rows(m), " key  ", " keys  "));
    layout_bytes(out, backup_manifest_bytes(m));
    buffer_append_str(out, verified ? "  test-restored\n" : "  never test-restored\n");
    backup_partial_say(m, out);
}

static int list(struct asked *a, struct failure *failure)
{
    struct store_list all, verified;
    unsigned bad = 0;
    int st = backup_partial_list_all(a->store, failure, &all);
    if (st < 0)
        return st;
    st = store_list(a->store, BACKUP_VERIFIED, failure, &verified);
    if (st < 0) {
        store_list_free(&all);
        return st;
    }
    for (size_t i = 0; i < all.count; i++) {
        BUFFER_AUTO struct buffer text = {0};
        const char *name = all.items[i].name + BACKUP_FOLDER_BYTES;
        struct backup_manifest m;
        char mark[STORE_NAME_BYTES_MAX + 1];
        if (backup_manifest_get(a->store, name, failure, &m) < 0) {
            failure_print(failure); /* the other backups are still listed */
            bad++;
            continue;
        }
        snprintf(mark, sizeof(mark), BACKUP_VERIFIED "%.40s", name);
        append_row(&text, a, name, &m, store_list_find(&verified, mark) != NULL);
        print(&text);
        backup_manifest_free(&m);
        if (list_points(a, name, failure) < 0) {
            failure_print(failure);
            bad++;
        }
    }
    if (all.count == 0 && a->args->output != OUTPUT_JSON)
        puts("no backups");
    store_list_free(&all);
    store_list_free(&verified);
    return bad == 0 ? 0 : failure_set(failure, ST_CORRUPT, "%u of the backups can't be read.", bad);
}

/* --- verify, restore --- */

/* Loads the manifest of the named backup, or else of the latest complete one. */
static int choose(struct asked *a, struct failure *failure, char name[BACKUP_NAME_BYTES],
                  struct backup_manifest *ret_manifest)
{
    char partial[BACKUP_NAME_BYTES] = "";
    int st = a->name == NULL ? backup_partial_last_whole(a->store, failure, name, partial) : 0;
    if (st == 0 && a->name == NULL)
        backup_partial_tell_later(name, partial);
    if (st == 0)
        st = backup_manifest_get(a->store, a->name != NULL ? a->name : name, failure, ret_manifest);
    if (st == 0 && a->name != NULL)
        snprintf(name, BACKUP_NAME_BYTES, "%s", a->name);
    if (st == 0)
        a->partial = backup_partial_warn(name, ret_manifest);
    return st;
}

/* Also verifies the base backup of the latest point, if that is not the latest backup
 * (backup/backup_points.h). Restoring the latest moment needs it. */
static int verify_ground(struct asked *a, const char *last_name, uint64_t last_ms,
                         struct failure *failure)
{
    struct backup_point *points, latest = {.moment_ms = last_ms};
    struct backup_manifest m = {0};
    size_t count;
    int st = backup_points_list_beside(a->store, last_name, failure, &points, &count);
    if (st < 0)
        return st;
    for (size_t i = 0; i < count; i++)
        if (points[i].moment_ms > latest.moment_ms)
            latest = points[i];
    free(points);
    if (latest.backup[0] == '\0' || strcmp(latest.backup, last_name) == 0)
        return 0;
    st = backup_manifest_get(a->store, latest.backup, failure, &m);
    if (st == 0)
        st = backup_verify_pages(a->store, &m, failure);
    if (st == 0)
        st = backup_verify_points(a->store, latest.backup, failure);
    backup_manifest_free(&m);
    if (st < 0)
        return failure_set(failure, st, "the latest point in time rests on backup %s: %.420s",
                           latest.backup, failure->text);
    if (a->args->output != OUTPUT_JSON)
        printf("backup %s, on which the latest point in time rests, is whole\n", latest.backup);
    return 0;
}

static int verify(struct asked *a, struct failure *failure)
{
    struct backup_manifest m;
    char name[BACKUP_NAME_BYTES], mark[STORE_NAME_BYTES_MAX + 1];
    uint64_t siblings_left = 0;
    int st = choose(a, failure, name, &m);
    if (st < 0)
        return st;
    st = backup_verify_pages(a->store, &m, failure);
    if (st == 0)
        st = backup_trees_verify(a->store, &m, failure);
    if (st == 0)
        st = backup_verify_points(a->store, name, failure);
    if (st == 0 && a->name == NULL)
        st = verify_ground(a, name, m.moment_ms, failure);
    if (st == 0 && a->args->restore) {
        st = backup_verify_restore(a->store, &m, failure, &siblings_left);
        if (st == 0 && siblings_left > 0)
            st =
                failure_set(failure, ST_LIMIT,
                            "backup %s is undamaged, but a restore would leave out %" PRIu64
                            " %s of the keys named above. Merge the siblings of each with VGET and "
                            "VSET, then make a new backup.",
                            name, COUNTED(siblings_left, "value", "values"));
        snprintf(mark, sizeof(mark), BACKUP_VERIFIED "%s", name);
        if (st == 0)
            st = store_touch(a->store, mark, failure);
    }
    if (st == 0 && a->args->output == OUTPUT_JSON) {
        printf("{\"name\":\"%s\",\"keys\":%" PRIu64 ",\"whole\":%s,\"restored\":%s}\n", name,
               backup_manifest_rows(&m), a->partial ? "false" : "true",
               a->args->restore ? "true" : "false");
    } else if (st == 0) {
        BUFFER_AUTO struct buffer text = {0};
        buffer_printf(&text, "backup %s is %s: ", name,
                      a->partial ? "partial, and undamaged" : "whole");
        progress_append_number(&text, backup_manifest_rows(&m));
        buffer_append_str(&text, PLURAL(backup_manifest_rows(&m), " key", " keys"));
        buffer_append_str(&text, a->args->restore ? ", equal once restored\n" : "\n");
        print(&text);
    }
    if (st == 0)
        backup_report_sound(a->client, &m, a->args->restore);
    backup_manifest_free(&m);
    return st;
}

/* at: it was a point in time, or the user gave --at. */
static void print_restored(const struct backup_restore_options *o, const struct backup_point *point,
                           bool at, const struct backup_restored *done)
{
    BUFFER_AUTO struct buffer text = {0};
    char moment[UTC_BYTES];
    utc_text(point->moment_ms, moment);
    buffer_append_str(&text, o->dry_run ? "would restore " : "restored ");
    if (at)
        buffer_printf(&text, "what was there on %s", moment);
    else
        buffer_printf(&text, "backup %s", point->backup);
    /* Scripts read the time at the end of the line of a whole restore. */
    if (!at || o->dry_run || !backup_selection_is_all(&o->only)) {
        buffer_append_str(&text, ": ");
        progress_append_number(&text, done->rows);
        buffer_append_str(&text, done->rows == 1 ? " key" : " keys");
    }
    if (o->only.match != NULL)
        buffer_printf(&text, " matching %s", o->only.match);
    if (o->only.keyspace != NULL)
        buffer_printf(&text, " of keyspace %s", o->only.keyspace);
    if (o->only.into != NULL)
        buffer_printf(&text, " into %s", o->only.into);
    if (done->libraries > 0)
        buffer_printf(&text, ", %" PRIu64 " %s", COUNTED(done->libraries, "library", "libraries"));
    if (done->users > 0)
        buffer_printf(&text, ", %u user%s", done->users, done->users == 1 ? "" : "s");
    if (o->only.missing)
        buffer_printf(&text, "; %" PRIu64 " existing %s kept", COUNTED(done->kept, "key", "keys"));
    if (done->expired > 0 && !at)
        buffer_printf(&text, "; %" PRIu64 " %s expired since",
                      COUNTED(done->expired, "has", "have"));
    if (done->missing.pages + done->damaged > 0)
        buffer_printf(&text, "; %" PRIu64 " %s missing, as the backup is damaged",
                      COUNTED(done->missing.rows + done->damaged, "is", "are"));
    if (done->siblings_left > 0)
        buffer_printf(&text, "; %" PRIu64 " %s left out, as keys had too many siblings",
                      COUNTED(done->siblings_left, "value was", "values were"));
    buffer_append_str(&text, o->dry_run ? "; nothing was changed\n" : "\n");
    print(&text);
}

static void print_restored_json(const struct backup_restore_options *o,
                                const struct backup_point *point,
                                const struct backup_restored *done)
{
    BUFFER_AUTO struct buffer text = {0};
    buffer_append_str(&text, "{\"name\":");
    json_text_append_bytes(&text, slice_str(point->backup));
    buffer_printf(&text,
                  ",\"moment_ms\":%" PRIu64 ",\"keys\":%" PRIu64 ",\"missing\":%" PRIu64
                  ",\"users\":%u,\"dry_run\":%s",
                  point->moment_ms, done->rows,
                  done->missing.rows + done->damaged + done->siblings_left, done->users,
                  o->dry_run ? "true" : "false");
    if (o->only.missing)
        buffer_printf(&text, ",\"kept\":%" PRIu64, done->kept);
    if (done->evicted > 0)
        buffer_printf(&text, ",\"evicted\":%" PRIu64, done->evicted);
    buffer_append_str(&text, "}\n");
    print(&text);
}

static int restore_with(struct asked *a, const struct backup_restore_options *options,
                        struct failure *failure)
{
    const char *at = a->args->at;
    struct backup_point point = {0};
    struct backup_restored done = {0};
    if (at != NULL && a->name != NULL)
        return failure_set(
            failure, ST_INVALID,
            "a backup and --at are two ways to say what to restore: give one of them.");
    if (options->merge && options->only.missing)
        return failure_set(failure, ST_INVALID,
                           "--merge overwrites existing keys, and --missing keeps them: give one.");
    if (options->only.replace && (options->merge || options->only.missing))
        return failure_set(failure, ST_INVALID,
                           "--replace deletes the existing keys: leave out --merge and --missing.");
    if (options->only.replace && options->skip_damaged)
        return failure_set(failure, ST_INVALID,
                           "--replace would delete keys that a damaged backup can't bring back: "
                           "use --skip-damaged with --merge.");
    if (options->with_users && options->without_users)
        return failure_set(failure, ST_INVALID, "give --with-users or --without-users, not both.");
    int st = backup_selection_check(&options->only, options->with_users, failure);
    if (st == 0 && a->name != NULL)
        snprintf(point.backup, sizeof(point.backup), "%s", a->name);
    else if (st == 0)
        st = at != NULL
                 ? backup_choice_at(a->store, at, failure, &point)
                 : backup_choice_newest(a->client, a->store, &options->only, failure, &point);
    if (st == 0)
        st = backup_restore_at(a->client, a->store, &point, options, failure, &done);
    if (st < 0)
        return st;
    a->partial = done.partial;
    a->incomplete = done.missing.pages > 0 || done.damaged > 0 || done.missing.differs ||
                    done.siblings_left > 0;
    if (options->json)
        print_restored_json(options, &point, &done);
    else
        print_restored(options, &point, at != NULL || point.name[0] != '\0', &done);
    if (options->only.match != NULL && done.rows + done.kept + done.expired == 0 &&
        !a->incomplete) {
        fflush(stdout);
        fprintf(stderr, "torc: no key of the backup matches %s%s%s.\n", options->only.match,
                options->only.keyspace != NULL ? " in keyspace " : "",
                options->only.keyspace != NULL ? options->only.keyspace : "");
        a->incomplete = true;
    }
    if (options->only.missing && done.rows == 0 && at == NULL && a->name == NULL)
        fputs("torc: if the last backup is from after the keys were deleted, add --at with an "
              "earlier time.\n",
              stderr);
    return 0;
}

/* -n names a keyspace of the backup, which the server may not have. So a restore has a connection
 * of its own, which also leaves a session at the prompt in its keyspace. */
static int restore(struct asked *a, struct failure *failure)
{
    const struct args *args = a->args;
    char keyspace[CLIENT_KEYSPACE_BYTES_MAX + 1];
    const struct backup_restore_options options = {
        .only = {.keyspace = args->keyspace_given ? keyspaces_current(a->client, keyspace) : NULL,
                 .into = args->into,
                 .match = args->match,
                 .missing = args->missing,
                 .replace = args->replace},
        .asker = args->asker,
        .merge = args->merge,
        .dry_run = args->dry_run,
        .json = args->output == OUTPUT_JSON,
        .skip_damaged = args->skip_damaged,
        .with_users = args->with_users,
        .without_users = args->without_users,
        .newest = a->name == NULL && args->at == NULL};
    struct client *session = a->client, own = *session;
    own.connection = NULL;
    own.interactive = false;
    own.keyspace = 0;
    own.keyspace_name[0] = '\0';
    a->client = &own;
    int st = restore_with(a, &options, failure);
    a->client = session;
    client_disconnect(&own);
    return st;
}

/* --- prune --- */

/* `names`: see backup_prune_dry(). */
static void print_pruned(const struct args *args, const struct buffer *names,
                         const struct backup_pruned *done)
{
    BUFFER_AUTO struct buffer text = {0};
    bool json = args->output == OUTPUT_JSON;
    if (json)
        buffer_printf(&text, "{\"removed\":%" PRIu64 ",\"removed_bytes\":%" PRIu64 "%s",
                      done->backups, done->bytes,
                      args->dry_run ? ",\"dry_run\":true,\"names\":[" : "");
    for (size_t at = 0; at < names->len; at += strlen((char *)names->data + at) + 1)
        buffer_printf(&text, json ? "%s\"%s\"" : "%swould remove backup %s\n",
                      json && at > 0 ? "," : "", (char *)names->data + at);
    if (json) {
        buffer_append_str(&text, args->dry_run ? "]}\n" : "}\n");
    } else {
        buffer_printf(&text, "%s %" PRIu64 " %s and ", args->dry_run ? "would remove" : "removed",
                      COUNTED(done->backups, "backup", "backups"));
        layout_bytes(&text, done->bytes);
        buffer_printf(&text, " of rows that no other has%s\n",
                      args->dry_run ? "; nothing was changed" : "");
    }
    print(&text);
}

static int prune(struct asked *a, struct failure *failure)
{
    BUFFER_AUTO struct buffer names = {0};
    struct backup_pruned done;
    const struct backup_keep keep = {.count = a->args->keep, .ms = a->args->keep_ms};
    if (keep.count == 0 && keep.ms == 0)
        return failure_set(failure, ST_INVALID,
                           "say how many backups stay, or for how long: torc backup prune "
                           "DIRECTORY --keep 14d");
    int st = a->args->dry_run ? backup_prune_dry(a->store, keep, failure, &names, &done)
                              : backup_prune(a->store, keep, failure, &done);
    if (st == 0)
        print_pruned(a->args, &names, &done);
    return st;
}

static const struct verb {
    const char *name;
    int (*run)(struct asked *a, struct failure *failure);
    bool creates, names;
} verbs[] = {
    {"create", create, true, false}, {"list", list, false, false},
    {"verify", verify, false, true}, {"restore", restore, false, true},
    {"prune", prune, false, false},  {"archive", archive, true, false},
    {"mark", mark, true, true},
};

static int run(const struct args *args, struct client *client, struct failure *failure,
               bool *ret_incomplete)
{
    struct asked a = {.args = args, .client = client};
    const char *word = args->operands[0];
    const struct verb *verb = NULL;
    for (size_t i = 0; i < sizeof(verbs) / sizeof(verbs[0]); i++)
        if (strcasecmp(verbs[i].name, word) == 0)
            verb = &verbs[i];
    if (verb == NULL || args->operand_count < 2 || args->operand_count > 2 + verb->names)
        return failure_set(failure, ST_INVALID, "torc backup %s needs a DIRECTORY%s.", word,
                           verb != NULL && verb->names ? ", and may be given the NAME of a backup"
                                                       : " and nothing more");
    a.name = args->operand_count == 3 ? args->operands[2] : NULL;
    struct store_key key;
    int st = args->key_file != NULL ? store_key_read(args->key_file, failure, &key) : 0;
    if (st == 0)
        st = store_open(args->operands[1],
                        &(struct store_options){.create = verb->creates,
                                                .key = args->key_file != NULL ? &key : NULL,
                                                .endpoint_url = args->endpoint_url,
                                                .timeout_ms = args->timeout_ms,
                                                .warn = failure_print,
                                                .with_users = args->with_users},
                        failure, &a.store);
    if (st == 0)
        st = verb->run(&a, failure);
    bool told = verb->run == create || (verb->run == verify && !a.partial) ||
                (verb->run == archive && st == ST_EXISTS); /* another cluster's store */
    if (st < 0 && told && !interrupt_pending())
        backup_report_failed(client, verb->run == verify);
    if (st < 0 && verb->run == archive && !interrupt_pending())
        backup_report_archive_failed(client);
    store_close(a.store);
    *ret_incomplete = a.incomplete || a.partial;
    return st;
}

int backup_run(const struct args *args, struct client *client)
{
    struct failure failure;
    bool incomplete = false;
    interrupt_defer_exit(); /* locks, images and temporary files must be removed first */
    int st = run(args, client, &failure, &incomplete);
    if (st < 0)
        failure_print(&failure);
    interrupt_allow_exit();
    if (st == 0)
        return incomplete ? CLI_NOT_FOUND : CLI_OK;
    return st == ST_AGAIN && interrupt_pending() ? CLI_INTERRUPTED : CLI_ERROR;
}

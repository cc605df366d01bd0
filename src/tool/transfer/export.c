#include "transfer/export.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/json_text.h"
#include "base/plural.h"
#include "client/fields.h"
#include "client/interrupt.h"
#include "client/keyspaces.h"
#include "client/print.h"
#include "client/progress.h"
#include "client/quote.h"
#include "client/retry.h"
#include "file/replace.h"
#include "transfer/csv.h"
#include "transfer/export_libraries.h"
#include "transfer/follow/held.h"
#include "transfer/jsonl.h"
#include "transfer/left_behind.h"
#include "transfer/rdb_writer.h"
#include "transfer/scan.h"
#include "transfer/source.h"
#include "types/rdb_bytes.h"

#define WRITE_BYTES              (256u << 10)
#define HELD_BYTES_MAX           (16u << 20) /* of an unfinished key, if the output can't be truncated */
#define RDB_VERSION_REDIS_7_4    12
#define FUNCTION_DUMP_TAIL_BYTES 10 /* version and checksum */

struct export
{
    const struct args *args;
    const char *path;        /* NULL: the standard output */
    struct replacement file; /* its target is "" if the output is written in place */
    int fd;
    enum args_file_format format;
    struct csv_style style;
    struct rdb_writer rdb;
    bool lacks_number; /* the current keyspace can't be a database of that file */
    bool has_records, has_held_ttls;
    uint64_t failed;                /* keys that are missing, or lack their last part */
    uint64_t formulas;              /* rows with a cell that a spreadsheet would run */
    struct sink_mark first_formula; /* has the key of the first */
    struct buffer out;
    uint64_t written;    /* bytes before `out` */
    uint64_t key_offset; /* where the current key's records begin */
    bool had_records;    /* before that offset */
    struct scan_counts counts;
    const char *keyspace; /* of the keys that come, with --all; else NULL */
    struct progress progress;
    uint64_t estimate;
};

static int write_out(struct export *ex, struct failure *failure)
{
    if (args_format_is_table(ex->format) && isatty(ex->fd)) {
        BUFFER_AUTO struct buffer raw = ex->out;
        ex->out = (struct buffer){0};
        quote_append_lines(&ex->out, buffer_slice(&raw));
    } else if (isatty(ex->fd)) {
        json_text_make_printable(&ex->out, 0);
    }
    for (size_t at = 0; at < ex->out.len;) {
        ssize_t n = write(ex->fd, ex->out.data + at, ex->out.len - at);
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return failure_errno(failure, errno, "can't write",
                                 ex->path ? ex->path : "the standard output");
        at += (size_t)n;
    }
    ex->written += ex->out.len;
    buffer_clear(&ex->out);
    return 0;
}

static uint64_t exported(const struct export *ex)
{
    return ex->counts.strings + ex->counts.collections;
}

/* Keys of types that the format can't hold count too, unless the user has accepted their loss. */
static uint64_t lacking(const struct export *ex)
{
    uint64_t keys = ex->failed;
    for (size_t i = 0; !ex->args->partial && i < ex->counts.left_count; i++)
        keys += ex->counts.left[i].keys;
    return keys;
}

static void append_record(struct export *ex, const struct entry_view *entry)
{
    if (args_format_is_table(ex->format)) {
        if (csv_append(&ex->out, &ex->style, entry) && ex->formulas++ == 0)
            sink_mark_key(&ex->first_formula, entry->key);
    } else if (ex->format == FILE_JSON) {
        buffer_append_str(&ex->out, ex->has_records ? ",\n" : "\n");
        jsonl_append(&ex->out, entry);
        ex->out.len--; /* its line end follows the comma */
    } else {
        jsonl_append(&ex->out, entry);
    }
    ex->has_records = true;
}

static int on_rdb_bytes(void *ctx, struct slice bytes, struct failure *failure)
{
    struct export *ex = ctx;
    buffer_append_slice(&ex->out, bytes);
    return write_out(ex, failure);
}

static int begin_rdb(struct export *ex, struct client *client, struct failure *failure)
{
    REPLY_AUTO struct resp_reply dump = {0};
    if (isatty(ex->fd))
        return failure_set(failure, ST_INVALID, "RDB is binary: name a file, or pipe the output.");
    int st = retry_read_words(client, failure, &dump, 2, (const char *[]){"FUNCTION", "DUMP"});
    if (retry_helps(&dump))
        return failure_set(failure, ST_CLOSED, "the server refuses FUNCTION DUMP: %s",
                           (const char *)dump.data);
    if (dump.type == RESP_REPLY_ERROR && !client_error_is(&dump, "ERR unknown"))
        quote_fprintf(stderr, "torc: function libraries are left out: %s\n",
                      (const char *)dump.data);
    bool has_any = dump.type == RESP_REPLY_STRING && dump.len > FUNCTION_DUMP_TAIL_BYTES;
    if (has_any && ex->rdb.version != RDB_VERSION_VALKEY)
        st = export_libraries_check(resp_reply_text(&dump), ex->args->target != NULL, failure);
    rdb_writer_begin(&ex->rdb,
                     slice_make(dump.data, has_any ? dump.len - FUNCTION_DUMP_TAIL_BYTES : 0));
    return st;
}

/* A keyspace that is exported alone and by its name becomes database 0. */
static int select_rdb(struct export *ex, struct client *client, struct failure *failure)
{
    REPLY_AUTO struct resp_reply list = {0};
    int64_t database = client->keyspace;
    int st = 0;
    if (ex->args->all && client->keyspace_name[0] != '\0') {
        st = retry_read_words(client, failure, &list, 3,
                              (const char *[]){"KEYSPACE", "LIST", "DETAILS"});
        database = fields_int(keyspaces_details(client, &list), "db", -1);
    }
    ex->lacks_number = database < 0;
    ex->rdb.database = (uint64_t)database;
    return st;
}

static int append_rdb(struct export *ex, const struct entry_view *entry, struct failure *failure)
{
    if (ex->lacks_number)
        return failure_set(failure, ST_INVALID,
                           "RDB has only numbered databases: send KEYSPACE ALTER %s DB number, or "
                           "export each keyspace with -n.",
                           ex->keyspace);
    if (entry->is_sibling)
        return failure_set(failure, ST_INVALID,
                           "RDB can't hold siblings: resolve them, or export JSON Lines.");
    return rdb_writer_add(&ex->rdb, entry, failure);
}

static int on_item(void *ctx, const struct entry_view *item, struct failure *failure)
{
    struct export *ex = ctx;
    struct entry_view entry = *item;
    entry.keyspace = ex->keyspace;
    ex->has_held_ttls |= held_is(entry.expires_at_ms);
    if (entry.part.kind == PART_REFUSED) {
        struct sink_mark mark;
        sink_mark_key(&mark, entry.key);
        fprintf(stderr, "%storc: key %s: %.*s.\n", ex->progress.drawn_ms ? "\r\x1b[K" : "",
                mark.key, (int)entry.value.len, (const char *)entry.value.data);
        ex->failed++;
        return 0;
    }
    progress_update(&ex->progress, ex->counts.keys, ex->estimate, exported(ex));
    if (ex->format == FILE_RDB)
        return append_rdb(ex, &entry, failure);
    if (entry.part.number == 1) {
        ex->key_offset = ex->written + ex->out.len;
        ex->had_records = ex->has_records;
    }
    append_record(ex, &entry);
    bool holds = entry.part.more && ex->file.target[0] == '\0' && ex->key_offset >= ex->written;
    return ex->out.len >= (holds ? HELD_BYTES_MAX : WRITE_BYTES) ? write_out(ex, failure) : 0;
}

static bool on_retract(void *ctx)
{
    struct export *ex = ctx;
    if (ex->format == FILE_RDB) /* nothing is written before a key's last part */
        return true;
    if (ex->key_offset < ex->written) {
        if (ex->file.target[0] == '\0' || ftruncate(ex->fd, (off_t)ex->key_offset) < 0)
            return false;
        ex->written = ex->key_offset;
    }
    ex->out.len = ex->key_offset - ex->written;
    ex->has_records = ex->had_records;
    return true;
}

static bool is_stdout(const struct stat *info)
{
    struct stat out;
    return fstat(STDOUT_FILENO, &out) == 0 && out.st_dev == info->st_dev &&
           out.st_ino == info->st_ino;
}

/* Devices, FIFOs and what the standard output is already (/dev/stdout, in its many forms) are
 * written to; a file is replaced, and where the path is a link, the file that it leads to. */
static int open_output(struct export *ex, struct failure *failure)
{
    struct stat info;
    bool there = ex->path != NULL && stat(ex->path, &info) == 0;
    if (ex->path == NULL || (there && is_stdout(&info))) {
        ex->path = NULL;
        ex->fd = STDOUT_FILENO;
        return 0;
    }
    bool dangling = !there && lstat(ex->path, &info) == 0;
    if (dangling || (there && !S_ISREG(info.st_mode))) {
        ex->fd = open(ex->path, O_WRONLY | (dangling ? O_CREAT : 0) | O_NOCTTY | O_CLOEXEC, 0600);
        return ex->fd < 0 ? failure_errno(failure, errno, "can't write", ex->path) : 0;
    }
    interrupt_defer_exit(); /* the temporary file has to go first */
    int err = replace_begin(&ex->file, ex->path, 0600);
    ex->fd = ex->file.fd;
    if (err == ENAMETOOLONG)
        return failure_set(failure, ST_LIMIT, "the name %s is too long.", ex->path);
    const char *name = ex->file.temporary[0] != '\0' ? ex->file.temporary : ex->path;
    return err != 0 ? failure_errno(failure, err, "can't create", name) : 0;
}

/* An export that lacks keys must not replace an earlier one, or pass for a whole one. */
static int retarget_incomplete(struct export *ex, struct failure *failure)
{
    static const char suffix[] = ".incomplete";
    size_t len = strlen(ex->file.target);
    if (len + sizeof(suffix) > sizeof(ex->file.target))
        return failure_set(failure, ST_LIMIT, "the name %s is too long.", ex->path);
    memcpy(ex->file.target + len, suffix, sizeof(suffix));
    return 0;
}

/* Makes a file durable under its name, or removes it. */
static int close_output(struct export *ex, int st, struct failure *failure)
{
    if (ex->path == NULL || ex->fd < 0)
        return st;
    if (ex->file.target[0] == '\0') {
        if (st == 0 && fsync(ex->fd) < 0 && errno != EINVAL && errno != ENOTSUP)
            st = failure_errno(failure, errno, "can't sync", ex->path);
        if (close(ex->fd) < 0 && st == 0)
            st = failure_errno(failure, errno, "can't close", ex->path);
        return st;
    }
    if (st == 0 && lacking(ex) > 0)
        st = retarget_incomplete(ex, failure);
    if (st < 0) {
        replace_cancel(&ex->file);
        return st;
    }
    int err = replace_commit(&ex->file);
    return err != 0 ? failure_errno(failure, err, "can't write", ex->path) : 0;
}

static int export_current(struct export *ex, struct client *client, struct failure *failure)
{
    struct scan_repeats repeats = {.retry.timeout_ms = client->timeout_ms};
    const struct scan_from from = {.client = client,
                                   .repeats = client->retries ? &repeats : NULL,
                                   .name = "the server",
                                   .advice = client_advice,
                                   .is_torc = true,
                                   .retract = on_retract,
                                   .only_strings = args_format_is_table(ex->format)};
    int st = ex->format == FILE_RDB ? select_rdb(ex, client, failure) : 0;
    if (st == 0)
        st = scan_run(&from, ex->args->match, on_item, ex, &ex->counts, failure);
    buffer_free(&repeats.requests);
    return st;
}

/* All keyspaces that hold keys, one after the other. */
static int export_all(struct export *ex, struct client *client, struct failure *failure)
{
    struct keyspaces list;
    bool created;
    int st = keyspaces_list(client, false, failure, &list);
    if (st < 0)
        return st;
    for (size_t i = 0; st == 0 && i < list.count; i++) {
        ex->keyspace = list.rows[i].name;
        st = keyspaces_use(client, ex->keyspace, false, failure, &created);
        ex->estimate += ex->args->match || st < 0 ? 0 : scan_estimate(client);
        if (st == 0)
            st = export_current(ex, client, failure);
    }
    keyspaces_free(&list);
    return st;
}

static int export_one(struct export *ex, struct client *client, struct failure *failure)
{
    ex->estimate = ex->args->match ? 0 : scan_estimate(client);
    return export_current(ex, client, failure);
}

/* At the prompt, SELECT names a keyspace too. */
static int check_choice(const struct args *args, struct client *client, struct failure *failure)
{
    struct keyspaces in_use = {0};
    if (args->all || args->keyspace_given || client->keyspace != 0 ||
        client->keyspace_name[0] != '\0')
        return 0;
    int listed = keyspaces_list(client, true, failure, &in_use);
    int st = left_behind_refuse(listed, &in_use, "start torc with -n 0", failure);
    keyspaces_free(&in_use);
    return st;
}

static int run(struct export *ex, struct client *client, struct failure *failure)
{
    REPLY_AUTO struct resp_reply hello = {0};
    int st = client_call_words(client, failure, &hello, 1, (const char *[]){"HELLO"});
    /* A standalone server has no failover, and may return without its keys. */
    client->retries = client_hello_clustered(&hello);
    if (st == 0 && !client_error_is(&hello, "NOAUTH")) /* the scan says how to log in */
        st = check_choice(ex->args, client, failure);
    if (st == 0)
        st = open_output(ex, failure);
    if (st < 0)
        return st;
    if (args_format_is_table(ex->format))
        csv_append_header(&ex->out, &ex->style);
    buffer_append_str(&ex->out, ex->format == FILE_JSON ? "[" : "");
    st = ex->format == FILE_RDB ? begin_rdb(ex, client, failure) : 0;
    if (st == 0)
        st = ex->args->all ? export_all(ex, client, failure) : export_one(ex, client, failure);
    buffer_append_str(&ex->out, ex->format == FILE_JSON ? "\n]\n" : "");
    if (st == 0)
        st = ex->format == FILE_RDB ? rdb_writer_end(&ex->rdb, failure) : write_out(ex, failure);
    return close_output(ex, st, failure);
}

/* Keys of the types that the format lacks. */
static void append_left(const struct export *ex, struct buffer *text)
{
    for (size_t i = 0; i < ex->counts.left_count; i++)
        buffer_printf(text, "left: %s %" PRIu64 "\n", ex->counts.left[i].type,
                      ex->counts.left[i].keys);
    if (ex->counts.left_count > 0 && !ex->args->partial)
        buffer_printf(text, "%s. --partial leaves these keys out.\n",
                      args_format_is_table(ex->format)
                          ? "CSV holds only strings; JSON Lines holds collections too"
                          : "only a backup holds such keys");
}

static void print_summary(const struct export *ex)
{
    BUFFER_AUTO struct buffer text = {0};
    double seconds = progress_seconds(&ex->progress);
    append_left(ex, &text);
    if (lacking(ex) > 0) {
        buffer_printf(&text, "torc: the export lacks %" PRIu64 " %s, named above.\n",
                      COUNTED(lacking(ex), "key", "keys"));
        if (ex->file.target[0] != '\0')
            buffer_printf(&text, "torc: %s was not written. The other keys are in %s.\n", ex->path,
                          ex->file.target);
    } else if (ex->args->output == OUTPUT_JSON) { /* never among the records */
        fprintf(ex->path != NULL ? stdout : stderr, "{\"exported\":%" PRIu64 ",\"seconds\":%.3f}\n",
                exported(ex), seconds);
    } else {
        buffer_append_str(&text, "exported ");
        progress_append_number(&text, exported(ex));
        buffer_printf(&text, " record%s in %.1f s\n", exported(ex) == 1 ? "" : "s", seconds);
    }
    if (ex->has_held_ttls)
        buffer_append_str(&text,
                          "torc: keys expire after the year 3084, as during import --follow. End "
                          "that, or use import --release-ttls, and export again.\n");
    if (ex->rdb.has_two_forms)
        buffer_append_str(&text, "torc: a stream has a value of a length whose encoding changed in "
                                 "Redis 8.8 and Valkey 9.1. For these and later versions export "
                                 "with --target, and for earlier ones without.\n");
    if (ex->formulas > 0 && !ex->style.guard)
        buffer_printf(&text,
                      "torc: %" PRIu64
                      " %s a cell that a spreadsheet would run as a formula, first that of key %s. "
                      "For a spreadsheet, export with --guard-formulas.\n",
                      COUNTED(ex->formulas, "row has", "rows have"), ex->first_formula.key);
    if (text.len > 0)
        print_buffer(stderr, &text);
}

static int choose_rdb_version(struct export *ex, struct failure *failure)
{
    const char *target = ex->args->target;
    ex->rdb.write = on_rdb_bytes;
    ex->rdb.ctx = ex;
    if (target == NULL)
        ex->rdb.version = RDB_VERSION_WRITTEN;
    else if (ex->format != FILE_RDB)
        return failure_set(failure, ST_INVALID,
                           "--target is for RDB: leave it out, or say --format rdb.");
    else if (strcasecmp(target, "redis") == 0)
        ex->rdb.version = RDB_VERSION_REDIS_7_4;
    else if (strcasecmp(target, "valkey") == 0)
        ex->rdb.version = RDB_VERSION_VALKEY;
    else
        return failure_set(failure, ST_INVALID, "--target must be redis or valkey, not \"%s\".",
                           target);
    return 0;
}

static int choose_format(struct export *ex, struct failure *failure)
{
    ex->format = source_format(ex->args, ex->path ? ex->path : "-");
    const char *extension = ex->path ? strrchr(ex->path, '.') : NULL;
    if (ex->format == FILE_BY_NAME && extension != NULL && strcasecmp(extension, ".rdb") == 0)
        ex->format = FILE_RDB;
    ex->style = (struct csv_style){.separator = ex->format == FILE_TSV ? '\t' : ',',
                                   .keyspace = ex->args->all,
                                   .guard = ex->args->guard_formulas};
    if (ex->format == FILE_BY_NAME)
        return failure_set(failure, ST_INVALID,
                           "the name %s tells no format: say --format jsonl or --format csv.",
                           ex->path);
    if (ex->format == FILE_JSON_OBJECT)
        return failure_set(
            failure, ST_INVALID,
            "json-object can't hold TTLs and types, so it is only imported: say --format json.");
    if (ex->style.guard && !args_format_is_table(ex->format))
        return failure_set(
            failure, ST_INVALID,
            "--guard-formulas is for CSV and TSV: leave it out, or say --format csv.");
    return choose_rdb_version(ex, failure);
}

int export_run(const struct args *args, struct client *client)
{
    struct failure failure;
    struct export ex = {.args = args, .fd = -1};
    if (args->operand_count > 1) {
        failure_set(&failure, ST_INVALID, "export takes one FILE at most.");
        failure_print(&failure);
        return CLI_ERROR;
    }
    if (args->operand_count == 1 && strcmp(args->operands[0], "-") != 0)
        ex.path = args->operands[0];
    if (args->all && args->keyspace_given) {
        failure_set(&failure, ST_INVALID, "--all takes every keyspace: leave out --keyspace.");
        failure_print(&failure);
        return CLI_ERROR;
    }
    if (choose_format(&ex, &failure) < 0) {
        failure_print(&failure);
        return CLI_ERROR;
    }
    interrupt_install();
    signal(SIGPIPE, SIG_IGN);
    progress_start(&ex.progress, 0);
    int st = run(&ex, client, &failure);
    progress_end(&ex.progress);
    interrupt_allow_exit();
    rdb_writer_done(&ex.rdb);
    buffer_free(&ex.out);
    if (st < 0) {
        failure_print(&failure);
        return st == ST_AGAIN ? CLI_INTERRUPTED : CLI_ERROR;
    }
    print_summary(&ex);
    return lacking(&ex) > 0 ? CLI_ERROR : CLI_OK;
}

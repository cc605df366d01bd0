#include "transfer/import.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/glob.h"
#include "base/plural.h"
#include "base/utf8.h"
#include "client/interrupt.h"
#include "client/keyspaces.h"
#include "client/limits.h"
#include "client/now.h"
#include "client/print.h"
#include "client/progress.h"
#include "client/quote.h"
#include "client/retry.h"
#include "client/sink.h"
#include "transfer/bulk.h"
#include "transfer/dry_run.h"
#include "transfer/follow/move.h"
#include "transfer/import_libraries.h"
#include "transfer/label.h"
#include "transfer/migrate_redis.h"
#include "transfer/resume.h"
#include "transfer/seen.h"
#include "transfer/source.h"

#define SHOWN_ERRORS_MAX 10
#define SAVE_EVERY_MS    1000

struct import {
    const struct args *args;
    const char *path;
    struct client *client;
    struct source *source;
    struct input *input;       /* the source's */
    struct snapshot *snapshot; /* the source's; NULL: a text */
    struct sink *sink;
    struct bulk *bulk;
    struct import_libraries libraries;
    struct dry_run dry_run;
    struct buffer key;                            /* with its prefix */
    char keyspace[CLIENT_KEYSPACE_BYTES_MAX + 1]; /* that is written to */
    struct buffer default_keyspace;               /* of records that name none */

    /* Of the current key: */
    struct sink_mark mark;         /* its first line, and the place behind its latest part */
    uint64_t next_part;            /* 0: it is complete */
    int64_t ttl_ms, expires_at_ms; /* as its first line has them */
    bool has_expired;
    bool has_parts; /* a collection was begun in this run */

    struct seen seen;
    uint64_t seen_until; /* the place of the last key in it: after a reconnect keys come again */
    bool warned_of_expiry;
    unsigned warned_of_labels;

    struct resume_state state; /* place: everything before it is answered */
    uint64_t resumed;          /* records stored by earlier runs */
    uint64_t expired;          /* before this import, so not stored */
    uint64_t unsupported;      /* keys of a snapshot that --partial has left out */
    uint64_t shown_errors;
    struct retry retry;
    bool keeps_state;
    struct progress progress;
    uint64_t saved_ms;
};

/* A state that can't be written spoils nothing but a later --resume, so it is said once, then left.
 */
static void save_state(struct import *im)
{
    struct failure failure;
    if (!im->keeps_state)
        return;
    if (resume_save(im->path, &im->state, &failure) < 0) {
        im->keeps_state = false;
        progress_end(&im->progress);
        failure_print(&failure);
        fputs("torc: this import can't be resumed if it stops.\n", stderr);
    }
    im->saved_ms = now_ms();
}

static void advance(struct import *im, const struct sink_mark *mark)
{
    im->state.place = mark->behind;
    im->retry.failures = 0;
    progress_update(&im->progress, input_progress(im->input, mark->behind), im->state.file_bytes,
                    im->state.stored - im->resumed);
    if (im->keeps_state && now_ms() - im->saved_ms >= SAVE_EVERY_MS)
        save_state(im);
}

/* A line on stderr, in place of the progress bar. It may hold text of the file. */
static void tell(const struct import *im, const struct buffer *text)
{
    BUFFER_AUTO struct buffer line = {0};
    buffer_append_str(&line, im->progress.drawn_ms > 0 ? "\r\x1b[K" : "");
    quote_append_line(&line, buffer_slice(text));
    buffer_append_u8(&line, '\n');
    print_buffer(stderr, &line);
}

static void report(struct import *im, const struct sink_mark *mark, struct slice text)
{
    im->state.failed++;
    if (im->shown_errors++ >= SHOWN_ERRORS_MAX)
        return;
    BUFFER_AUTO struct buffer line = {0};
    if (im->snapshot != NULL)
        buffer_printf(&line, "key %s: ", mark->key);
    else
        buffer_printf(&line, "line %" PRIu64 ": ", mark->line);
    buffer_append_slice(&line, text);
    tell(im, &line);
    if (im->shown_errors == SHOWN_ERRORS_MAX)
        fputs("... further errors are only counted.\n", stderr);
}

static void on_stored(void *ctx, const struct sink_mark *mark)
{
    struct import *im = ctx;
    im->state.stored++;
    advance(im, mark);
}

static void on_refused(void *ctx, const struct sink_mark *mark, struct slice error)
{
    struct import *im = ctx;
    report(im, mark, error);
    advance(im, mark);
}

/* A record that is none is waited for in line, so that errors and progress keep the file's order:
 * what is before it must be answered before it may count as passed. */
static int reject(struct import *im, const struct sink_mark *mark, const char *reason,
                  struct failure *failure)
{
    struct failure why = {0};
    snprintf(why.text, sizeof(why.text), "%s", reason);
    int st = sink_finish(im->sink, failure);
    if (st < 0)
        return st;
    report(im, mark, slice_str(why.text));
    advance(im, mark);
    return 0;
}

/* The server refuses if the keyspace exists, or if it is no cluster. check_overwrites() then
 * notices the values that are lost. */
static int create_with_siblings(struct client *client, const char *name, struct failure *failure,
                                bool *ret_created)
{
    REPLY_AUTO struct resp_reply reply = {0};
    const char *words[] = {"KEYSPACE", "CREATE", name, "MODE", "quorum", "SIBLINGS"};
    int st = retry_call_words(client, failure, &reply, ARRAY_SIZE(words), words);
    if (st == 0)
        *ret_created = reply.type != RESP_REPLY_ERROR;
    return st;
}

/* Entries of an export of all keyspaces say which they are from. */
static int follow_keyspace(struct import *im, struct slice name, bool has_siblings,
                           struct failure *failure)
{
    bool created = false, created_with_siblings = false;
    if (!im->args->all || name.len == 0 || slice_equal(name, slice_str(im->keyspace)))
        return 0;
    if (name.len > CLIENT_KEYSPACE_BYTES_MAX)
        return failure_set(failure, ST_INVALID, "the name of a keyspace is longer than %d bytes",
                           CLIENT_KEYSPACE_BYTES_MAX);
    char text[CLIENT_KEYSPACE_BYTES_MAX + 1] = "";
    memcpy(text, name.data, name.len);
    int st = sink_finish(im->sink, failure);
    if (st == 0 && has_siblings && !im->args->dry_run)
        st = create_with_siblings(im->client, text, failure, &created_with_siblings);
    if (st == 0)
        st = im->args->dry_run ? dry_run_use(&im->dry_run, text, failure)
                               : keyspaces_use(im->client, text, true, failure, &created);
    if (st < 0)
        return st;
    if (created || created_with_siblings)
        keyspaces_tell_created(im->client);
    memcpy(im->keyspace, text, sizeof(text));
    return 0;
}

static bool is_selected(const struct import *im, struct slice key)
{
    struct slice pattern = slice_str(im->args->match != NULL ? im->args->match : "*");
    return glob_is_all(pattern) || glob_match(pattern, key, false);
}

/* A string or a part of the current key. */
static int store(struct import *im, const struct entry_view *entry, struct failure *failure)
{
    im->next_part = entry->part.more ? entry->part.number + 1 : 0;
    if (im->has_expired)
        return 0;
    im->has_parts |= entry->part.kind != PART_STRING && !im->args->dry_run;
    return bulk_store(im->bulk, buffer_slice(&im->key), entry, &im->mark, failure);
}

/* The current key fails if it lacks parts. */
static int close_key(struct import *im, struct failure *failure)
{
    char reason[100];
    if (im->next_part == 0)
        return 0;
    snprintf(reason, sizeof(reason),
             "part %" PRIu64 " of this key is missing or damaged, so the key is not stored",
             im->next_part);
    const struct entry_view entry = {.value = slice_str(reason),
                                     .part = {.kind = PART_REFUSED, .number = im->next_part}};
    return store(im, &entry, failure);
}

/* Names the current key if an earlier record had it. A snapshot has each key of a database once,
 * so its keys meet only where --keyspace puts all databases into one. */
static void check_overwrites(struct import *im)
{
    uint64_t place = im->snapshot != NULL ? im->mark.behind.line : im->mark.behind.offset;
    if (place <= im->seen_until || (im->snapshot != NULL && !im->args->keyspace_given) ||
        sink_adds_siblings(im->sink))
        return;
    im->seen_until = place;
    uint64_t earlier = seen_add(&im->seen, slice_str(im->keyspace), buffer_slice(&im->key),
                                im->snapshot != NULL ? place : im->mark.line);
    if (earlier == 0 || im->state.overwritten++ >= SHOWN_ERRORS_MAX)
        return;
    BUFFER_AUTO struct buffer text = {0};
    struct sink_mark named;
    sink_mark_key(&named, buffer_slice(&im->key));
    if (im->snapshot != NULL)
        buffer_printf(&text, "key %s: overwrites the same key of an earlier database", named.key);
    else
        buffer_printf(&text,
                      "line %" PRIu64 ": overwrites line %" PRIu64 ", which has the same key %s",
                      im->mark.line, earlier, named.key);
    tell(im, &text);
    if (im->state.overwritten == SHOWN_ERRORS_MAX)
        fputs("... further duplicate keys are only counted.\n", stderr);
}

static int take_entry(struct import *im, const struct entry_view *entry, struct slice keyspace,
                      const struct sink_mark *mark, struct failure *failure)
{
    const char *prefix = im->args->key_prefix ? im->args->key_prefix : "";
    if (im->next_part != 0 && entry->part.number == im->next_part &&
        slice_equal(entry->key, leaf_from(buffer_slice(&im->key), strlen(prefix)))) {
        im->mark.behind = mark->behind;
        struct entry_view part = *entry;
        part.ttl_ms = im->ttl_ms;
        part.expires_at_ms = im->expires_at_ms;
        return store(im, &part, failure);
    }
    int st = close_key(im, failure);
    if (st < 0 || !is_selected(im, entry->key))
        return st;
    if (entry->part.number > 1)
        return reject(im, mark, "an earlier part of this key is missing or damaged", failure);
    if (entry->part.kind == PART_REFUSED && im->args->partial) {
        im->unsupported++;
        return 0;
    }
    im->mark = *mark;
    im->ttl_ms = entry->ttl_ms;
    im->expires_at_ms = entry->expires_at_ms;
    im->has_expired = entry->expires_at_ms > 0 && entry->expires_at_ms <= (int64_t)wall_ms();
    im->expired += im->has_expired;
    buffer_clear(&im->key);
    buffer_reserve(&im->key, 1); /* the empty key is not NULL */
    buffer_append_str(&im->key, prefix);
    buffer_append_slice(&im->key, entry->key);
    st = im->has_expired ? 0 : follow_keyspace(im, keyspace, entry->keyspace_siblings, failure);
    bool would_be_sibling = im->dry_run.is_new && entry->keyspace_siblings;
    if (st == 0 && !im->has_expired && entry->part.kind != PART_REFUSED && !would_be_sibling)
        check_overwrites(im);
    return st < 0 ? st : store(im, entry, failure);
}

static int finish_writes(struct import *im, struct failure *failure)
{
    int st = close_key(im, failure);
    return st < 0 ? st : sink_finish(im->sink, failure);
}

static int on_snapshot_entry(void *ctx, const struct entry_view *entry, struct failure *failure)
{
    struct import *im = ctx;
    struct sink_mark mark = {.behind = im->snapshot->behind};
    sink_mark_key(&mark, entry->key);
    return take_entry(im, entry, slice_str(entry->keyspace), &mark, failure);
}

static void on_library(void *ctx, struct slice code)
{
    import_libraries_add(&((struct import *)ctx)->libraries, code);
}

static int run_snapshot(struct import *im, struct failure *failure)
{
    import_libraries_clear(&im->libraries);
    im->snapshot->on_library = on_library;
    int st = snapshot_read(im->snapshot, im->state.place.line, on_snapshot_entry, im, failure);
    if (st != 0 && st != ST_CORRUPT && st != ST_VERSION && st != ST_LIMIT && st != ST_INVALID)
        return st;
    int finished = finish_writes(im, failure); /* so that the summary has all keys before a fault */
    if (finished == 0 && st == 0)
        st = import_libraries_store(&im->libraries, im->args, im->client, failure);
    return finished < 0 ? finished : st;
}

static void warn_of_expiry(struct import *im, const struct sink_mark *mark, struct slice why)
{
    BUFFER_AUTO struct buffer text = {0};
    if (why.len == 0 || im->warned_of_expiry)
        return;
    im->warned_of_expiry = true;
    buffer_printf(&text, "line %" PRIu64 ", and any like it, gets no TTL from the file: %.*s",
                  mark->line, (int)why.len, (const char *)why.data);
    tell(im, &text);
}

static void warn_of_labels(struct import *im, const struct sink_mark *mark, unsigned labels)
{
    if (im->args->all || im->args->keyspace_given)
        labels &= ~(unsigned)LABEL_DATABASE;
    for (unsigned label = 1; label <= labels; label <<= 1) {
        if (!(labels & label & ~im->warned_of_labels))
            continue;
        BUFFER_AUTO struct buffer text = {0};
        buffer_printf(&text, "line %" PRIu64 ", and any like it, %s", mark->line,
                      label_warning(label));
        tell(im, &text);
    }
    im->warned_of_labels |= labels;
}

/* For --all. A field "keyspace" also holds for later records that name none. A field "db" holds for
 * its own record only, and --keyspace overrides it. */
static struct slice keyspace_of(struct import *im, const struct entry *entry,
                                char digits[NUMBER_TEXT_MAX])
{
    if (entry->keyspace.len > 0) {
        buffer_clear(&im->default_keyspace);
        buffer_append_slice(&im->default_keyspace, buffer_slice(&entry->keyspace));
    } else if (entry->has_database && !im->args->keyspace_given) {
        return slice_make(digits, number_format_u64(digits, entry->database));
    }
    return buffer_slice(&im->default_keyspace);
}

static int take_record(struct import *im, const struct entry *entry, const struct sink_mark *mark,
                       struct failure *failure)
{
    const struct entry_view view = {.key = buffer_slice(&entry->key),
                                    .value = buffer_slice(&entry->value),
                                    .ttl_ms = entry->ttl_ms,
                                    .expires_at_ms = entry->expires_at_ms,
                                    .keyspace_siblings = entry->keyspace_siblings,
                                    .part = entry->part};
    warn_of_expiry(im, mark, buffer_slice(&entry->unused_expiry));
    warn_of_labels(im, mark, entry->labels);
    char digits[NUMBER_TEXT_MAX];
    return take_entry(im, &view, keyspace_of(im, entry, digits), mark, failure);
}

static int run_records(struct import *im, struct failure *failure)
{
    for (;;) {
        const struct entry *entry;
        struct failure why;
        uint64_t line;
        int st = source_next(im->source, &why, &entry, &line);
        if (st == ST_CLOSED)
            return finish_writes(im, failure);
        if (st < 0) {
            int finished = st == ST_CORRUPT ? finish_writes(im, failure) : 0; /* it is cut off */
            if (finished < 0)
                return finished;
            *failure = why;
            return st;
        }
        if (interrupt_pending())
            return failure_set(failure, ST_AGAIN, "interrupted.");
        const struct sink_mark mark = {.line = line, .behind = input_place(im->input)};
        st = entry != NULL ? take_record(im, entry, &mark, failure) : close_key(im, failure);
        if (st == 0 && entry == NULL)
            st = reject(im, &mark, why.text, failure);
        if (st < 0)
            return st;
    }
}

/* A snapshot is always read from its beginning, which has its databases and its checksum. */
static int seek_unanswered(struct import *im, struct failure *failure)
{
    im->next_part = 0;
    return input_seek(im->input, im->snapshot ? (struct input_place){.line = 1} : im->state.place,
                      failure);
}

/* After a failure that the sink could not retry: back to the first record that was not answered. */
static int start_again(struct import *im, struct failure *failure)
{
    if (input_bytes(im->input) == 0 || !im->client->retries ||
        retry_reconnect(&im->retry, im->client, false, failure) < 0)
        return failure->status;
    sink_reset(im->sink);
    return seek_unanswered(im, failure);
}

static int run(struct import *im, struct failure *failure)
{
    for (;;) {
        int st = (im->snapshot != NULL ? run_snapshot : run_records)(im, failure);
        if (st == ST_CLOSED)
            st = start_again(im, failure);
        else
            return st;
        if (st < 0)
            return st;
    }
}

/* ---- beginning and end ---- */

static void append_option(struct buffer *out, const char *name, const char *value)
{
    if (value != NULL)
        buffer_printf(out, "%s--%s%s%s", out->len ? " " : "", name, value[0] ? " " : "", value);
}

/* The state is JSON, whose texts are UTF-8. What does not fit is cut between two characters. */
static void copy_text(char *to, size_t size, struct slice text)
{
    BUFFER_AUTO struct buffer valid = {0};
    quote_append_utf8(&valid, text);
    size_t len = utf8_valid_bytes(slice_make(valid.data, valid.len < size ? valid.len : size - 1));
    snprintf(to, size, "%.*s", (int)len, len > 0 ? (const char *)valid.data : "");
}

/* The options that change what is stored. */
static void describe_options(const struct args *args, char to[RESUME_OPTIONS_BYTES])
{
    BUFFER_AUTO struct buffer out = {0};
    static const char *const units[] = {NULL, "ms", "s", "none"};
    const char separator[] = {args->separator, '\0'};
    append_option(&out, "format", args_format_name(args->format));
    append_option(&out, "key-field", args->key_field);
    append_option(&out, "value-field", args->value_field);
    append_option(&out, "key-prefix", args->key_prefix);
    append_option(&out, "encoding", args->encoding);
    append_option(&out, "separator",
                  args->separator == '\t' ? "tab"
                  : separator[0]          ? separator
                                          : NULL);
    append_option(&out, "ttl-unit", units[args->ttl_unit]);
    append_option(&out, "utc", args->utc ? "" : NULL);
    append_option(&out, "no-header", args->no_header ? "" : NULL);
    append_option(&out, "keys-as-written", args->keys_as_written ? "" : NULL);
    append_option(&out, "no-quotes", args->no_quotes ? "" : NULL);
    append_option(&out, "match", args->match);
    append_option(&out, "all", args->all ? "" : NULL);
    copy_text(to, RESUME_OPTIONS_BYTES, buffer_slice(&out));
}

static int load_state(struct import *im, struct failure *failure)
{
    struct resume_state old;
    if (!im->args->resume)
        return 0;
    bool is_file = im->state.file_changed_ms != 0 && !im->args->dry_run;
    if (is_file && im->state.file_bytes == 0)
        return 0; /* nothing in it, nothing left of it */
    if (!im->keeps_state)
        return failure_set(failure, ST_INVALID, "only the import of a file can be resumed.");
    int st = resume_load(im->path, failure, &old);
    if (st < 0)
        return st;
    if (old.file_bytes != im->state.file_bytes || old.file_changed_ms != im->state.file_changed_ms)
        return failure_set(failure, ST_INVALID,
                           "%s has changed since its import stopped: import it from the beginning, "
                           "without --resume.",
                           im->path);
    if (strcmp(old.server, im->state.server) != 0 || old.keyspace != im->state.keyspace)
        return failure_set(failure, ST_INVALID,
                           "the import that stopped went to %s, keyspace %d: name that, or leave "
                           "out --resume.",
                           old.server, old.keyspace);
    if (strcmp(old.options, "?") != 0 && strcmp(old.options, im->state.options) != 0)
        return failure_set(
            failure, ST_INVALID,
            "the import that stopped had %s%.300s: %s, or leave out --resume to start over.",
            old.options[0] ? "the options " : "none of these options", old.options,
            old.options[0] ? "give them again" : "leave them out");
    snprintf(old.options, sizeof(old.options), "%s", im->state.options);
    im->state = old;
    im->resumed = old.stored;
    return seek_unanswered(im, failure);
}

/* Longer than what a server takes unless its settings were raised. */
static bool may_hold_long_ones(const struct import *im)
{
    return im->state.file_bytes == 0 || im->state.file_bytes > SOURCE_VALUE_BYTES_MAX;
}

static int begin(struct import *im, struct failure *failure)
{
    int st = source_open(im->args, im->path, failure, &im->source);
    if (st < 0)
        return st;
    im->input = source_input(im->source);
    im->snapshot = source_snapshot(im->source);
    if (input_bytes(im->input) > 0)
        sink_set_rereading(im->sink);
    BUFFER_AUTO struct buffer server = {0};
    address_append(&server, &im->client->address);
    if (im->client->keyspace_name[0] != '\0')
        buffer_printf(&server, "/%s", im->client->keyspace_name);
    copy_text(im->state.server, sizeof(im->state.server), buffer_slice(&server));
    im->state.keyspace = im->client->keyspace;
    im->state.file_bytes = input_bytes(im->input);
    im->state.file_changed_ms = input_changed_ms(im->input);
    im->state.place = input_place(im->input);
    im->keeps_state = !im->args->dry_run && strcmp(im->path, "-") != 0 && im->state.file_bytes > 0;
    describe_options(im->args, im->state.options);
    st = load_state(im, failure);
    if (st == 0 && im->snapshot != NULL && im->args->all && im->args->keyspace_given)
        fputs("torc: --keyspace has no effect: --all puts each database into the keyspace of its "
              "number.\n",
              stderr);
    if (st == 0)
        st = im->args->dry_run ? dry_run_begin(&im->dry_run, im->client, im->sink, failure)
                               : client_connect(im->client, failure);
    if (st == 0 && may_hold_long_ones(im)) {
        struct limits limits = im->args->dry_run ? im->dry_run.limits : limits_learn(im->client);
        source_limit(im->source, limits.value_bytes_max, limits.key_bytes_max);
    }
    buffer_append_str(&im->default_keyspace, keyspaces_current(im->client, im->keyspace));
    im->saved_ms = now_ms();
    progress_start(&im->progress, im->state.place.offset);
    return st;
}

static void append_left_out(const struct import *im, struct buffer *text)
{
    part_append_unclaimed(text, im->sink);
    if (im->seen.not_added > 0) {
        buffer_append_str(text, "duplicates were looked for only of the first ");
        progress_append_number(text, im->seen.keys);
        buffer_append_str(text, " keys\n");
    }
    if (im->unsupported > 0)
        buffer_printf(text, "left out, because Torc can't store them: %" PRIu64 " %s\n",
                      COUNTED(im->unsupported, "key", "keys"));
    buffer_append_slice(text, buffer_slice(&im->libraries.summary));
    if (im->snapshot != NULL && im->snapshot->module_records > 0)
        buffer_printf(text, "left out, because Torc has no modules: %" PRIu64 " %s of theirs\n",
                      COUNTED(im->snapshot->module_records, "record", "records"));
    if (im->snapshot != NULL && im->snapshot->slot_imports > 0)
        buffer_append_str(text, "slots were moving to this node, so their keys may be missing or "
                                "old: import the snapshot of their owner after this one\n");
}

/* Whether something is left out that only --partial accepts. */
static bool is_partial(const struct import *im)
{
    return im->state.overwritten > 0 || im->libraries.forbidden ||
           (im->snapshot != NULL && im->snapshot->slot_imports > 0);
}

static void print_summary(struct import *im, int status)
{
    uint64_t stored = im->state.stored - im->resumed;
    double seconds = progress_seconds(&im->progress);
    BUFFER_AUTO struct buffer text = {0};
    if (im->args->output == OUTPUT_JSON) {
        append_left_out(im, &text);
        if (text.len > 0)
            print_buffer(stderr, &text);
        printf("{\"complete\":%s,\"stored\":%" PRIu64 ",\"failed\":%" PRIu64
               ",\"seconds\":%.3f,\"expired\":%" PRIu64 ",\"overwritten\":%" PRIu64 "}\n",
               status == 0 && (im->args->partial || !is_partial(im)) ? "true" : "false", stored,
               im->state.failed, seconds, im->expired, im->state.overwritten);
        return;
    }
    buffer_append_str(&text, im->args->dry_run ? "would store " : "stored ");
    progress_append_number(&text, stored);
    buffer_append_str(&text, stored == 1 ? " record" : " records");
    if (im->resumed > 0) {
        buffer_append_str(&text, " after ");
        progress_append_number(&text, im->resumed);
        buffer_append_str(&text, " before");
    }
    buffer_append_str(&text, ", ");
    progress_append_number(&text, im->state.failed);
    buffer_printf(&text, " failed, in %.1f s\n", seconds);
    if (im->state.overwritten > 0) {
        buffer_append_str(&text, "overwritten by a later record with the same key: ");
        progress_append_number(&text, im->state.overwritten);
        buffer_append_u8(&text, '\n');
    }
    if (im->expired > 0) {
        buffer_append_str(&text, "left out, because they have expired: ");
        progress_append_number(&text, im->expired);
        buffer_append_u8(&text, '\n');
    }
    append_left_out(im, &text);
    print_buffer(stdout, &text);
}

static int finish(struct import *im, int status, const struct failure *failure)
{
    progress_end(&im->progress);
    if (status == 0 && im->keeps_state)
        resume_remove(im->path);
    if (status < 0) {
        save_state(im);
        BUFFER_AUTO struct buffer why = {0};
        quote_append_lines(&why, slice_str(failure->text));
        buffer_append_u8(&why, '\0');
        fprintf(stderr, "torc: stopped before %s %" PRIu64 ": %s\n",
                im->snapshot != NULL ? "key number" : "line", im->state.place.line,
                (char *)why.data);
        if (im->snapshot != NULL && status == ST_CORRUPT)
            fputs("torc: no key from there on was stored. No checksum has confirmed those that "
                  "were.\n",
                  stderr);
        else if (im->has_parts)
            fputs("torc: collections from there on may be stored in part.\n", stderr);
        if (im->keeps_state)
            fputs("torc: the same command with --resume goes on from there.\n", stderr);
    }
    print_summary(im, status);
    if (status < 0)
        return status == ST_AGAIN ? CLI_INTERRUPTED : CLI_ERROR;
    if (im->args->partial || !is_partial(im))
        return im->state.failed > 0 || im->libraries.failed ? CLI_ERROR : CLI_OK;
    fflush(stdout);
    fprintf(stderr, "torc: the import is incomplete. --partial accepts that.%s\n",
            im->state.overwritten > 0 && im->snapshot == NULL
                ? " Only a keyspace with SIBLINGS keeps several values of a key."
                : "");
    return CLI_ERROR;
}

int import_run(const struct args *args, struct client *client)
{
    struct failure failure;
    if (args->operand_count != 1) {
        failure_set(&failure, ST_INVALID, "import needs one FILE, or redis://host:port.");
        failure_print(&failure);
        return CLI_ERROR;
    }
    if (args->follow || args->verify || args->release_ttls)
        return move_run(args, client);
    if (strstr(args->operands[0], "://") != NULL)
        return migrate_redis_run(args, client);
    interrupt_install();
    client->retries = !args->dry_run;
    static const struct sink_ops ops = {.stored = on_stored, .refused = on_refused};
    struct import im = {
        .args = args,
        .path = args->operands[0],
        .client = client,
        .seen.keys_max = SEEN_KEYS_MAX,
        .retry.timeout_ms = client->timeout_ms,
    };
    im.sink = sink_create(client, &ops, &im);
    im.bulk = bulk_create(args->dry_run ? NULL : client, im.sink);
    int code = CLI_ERROR;
    int st = begin(&im, &failure);
    if (st < 0) {
        failure_print(&failure);
    } else {
        st = run(&im, &failure);
        code = finish(&im, st, &failure);
    }
    bulk_free(im.bulk);
    sink_free(im.sink);
    source_close(im.source);
    seen_done(&im.seen);
    import_libraries_clear(&im.libraries);
    buffer_free(&im.key);
    buffer_free(&im.default_keyspace);
    return code;
}

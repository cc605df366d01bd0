#include "transfer/migrate_redis.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/buffer.h"
#include "base/plural.h"
#include "client/interrupt.h"
#include "client/options.h"
#include "client/print.h"
#include "client/progress.h"
#include "client/quote.h"
#include "client/sink.h"
#include "transfer/bulk.h"
#include "transfer/dry_run.h"
#include "transfer/import_libraries.h"
#include "transfer/left_behind.h"
#include "transfer/overlap.h"
#include "transfer/redis_source.h"

#define SHOWN_ERRORS_MAX  10
#define SHOWN_SKIPPED_MAX 100

struct migration {
    const struct args *args;
    struct redis_source *source;
    struct client *target;
    struct sink *sink;
    struct bulk *bulk;
    struct scan_counts counts;
    struct progress progress;
    struct buffer key; /* with its prefix */
    char database[16]; /* that the address names */
    uint64_t estimate, stored, failed;
    bool has_parts; /* a collection was begun */
    struct import_libraries libraries;
    struct dry_run dry_run;
    bool others_hidden; /* the source's user may not list the other databases */
    uint64_t skipped;   /* keys of types that Torc lacks */
};

static void on_stored(void *ctx, const struct sink_mark *mark)
{
    struct migration *m = ctx;
    m->stored++;
}

static void on_refused(void *ctx, const struct sink_mark *mark, struct slice error)
{
    struct migration *m = ctx;
    if (m->failed++ < SHOWN_ERRORS_MAX) {
        fputs(m->progress.drawn_ms ? "\r\x1b[K" : "", stderr);
        quote_fprintf(stderr, "key %s: %.*s\n", mark->key, (int)error.len,
                      (const char *)error.data);
    }
    if (m->failed == SHOWN_ERRORS_MAX + 1)
        fputs("... further errors are only counted.\n", stderr);
}

static void on_skipped(void *ctx, struct slice key, const char *type)
{
    struct migration *m = ctx;
    const char *erase = m->progress.drawn_ms ? "\r\x1b[K" : "";
    struct sink_mark mark;
    sink_mark_key(&mark, key);
    if (m->skipped++ < SHOWN_SKIPPED_MAX) {
        fputs(erase, stderr);
        quote_fprintf(stderr, "key %s: skipped, because Torc has no type %s\n", mark.key, type);
    }
    if (m->skipped == SHOWN_SKIPPED_MAX + 1)
        fprintf(stderr, "%s... further skipped keys are only counted: SCAN with TYPE lists them.\n",
                erase);
}

static int on_item(void *ctx, const struct entry_view *item, struct failure *failure)
{
    struct migration *m = ctx;
    progress_update(&m->progress, m->counts.keys, m->estimate,
                    m->counts.strings + m->counts.collections);
    buffer_clear(&m->key);
    buffer_append_str(&m->key, m->args->key_prefix ? m->args->key_prefix : "");
    buffer_append_slice(&m->key, item->key);
    struct sink_mark mark = {0};
    sink_mark_key(&mark, buffer_slice(&m->key));
    if (item->is_sibling && !sink_adds_siblings(m->sink)) {
        on_refused(m, &mark,
                   slice_str("one of its concurrent values is left out: copy into a keyspace with "
                             "SIBLINGS"));
        return 0;
    }
    m->has_parts |= item->part.kind != PART_STRING;
    return bulk_store(m->bulk, buffer_slice(&m->key), item, &mark, failure);
}

static void append_left(const struct scan_counts *counts, bool json, struct buffer *out)
{
    for (size_t i = 0; i < counts->left_count; i++) {
        buffer_printf(out, json ? "%s\"%s\":%" PRIu64 : "%s%s %" PRIu64,
                      i ? (json ? "," : ", ") : "", counts->left[i].type, counts->left[i].keys);
    }
}

/* Databases that were not copied. JSON has only those whose keys the source has counted. */
static size_t append_others(const struct migration *m, bool json, struct buffer *out)
{
    size_t count = 0;
    for (size_t i = 0; !m->args->all && m->source && i < m->source->databases.count; i++) {
        const struct keyspaces_row *row = &m->source->databases.rows[i];
        if (strcmp(row->name, m->database) == 0 || (json && row->keys == 0))
            continue;
        buffer_printf(out, json ? "%s\"%s\":" : "%s%s", count++ ? (json ? "," : ", ") : "",
                      row->name);
        if (json)
            buffer_printf(out, "%" PRIu64, row->keys);
        else if (row->keys > 0)
            buffer_printf(out, " (%" PRIu64 " %s)", COUNTED(row->keys, "key", "keys"));
    }
    return count;
}

static void print_summary(const struct migration *m, bool complete)
{
    double seconds = progress_seconds(&m->progress);
    BUFFER_AUTO struct buffer text = {0}, others = {0};
    size_t other_count = append_others(m, false, &others);
    if (m->args->output == OUTPUT_JSON) {
        buffer_printf(&text,
                      "{\"complete\":%s,\"stored\":%" PRIu64 ",\"failed\":%" PRIu64
                      ",\"vanished\":%" PRIu64 ",\"seconds\":%.3f,\"left\":{",
                      complete ? "true" : "false", m->stored, m->failed, m->counts.vanished,
                      seconds);
        append_left(&m->counts, true, &text);
        buffer_append_str(&text, "},\"other_databases\":{");
        size_t counted = append_others(m, true, &text);
        buffer_printf(&text, "},\"pending_left_out\":%" PRIu64, sink_empty_replies(m->sink));
        if (m->source && m->source->slots_missing > 0)
            buffer_printf(&text, ",\"slots_missing\":%u", m->source->slots_missing);
        if (m->others_hidden || counted < other_count)
            buffer_append_str(&text, ",\"other_databases_hidden\":true");
        buffer_append_str(&text, "}\n");
    } else {
        buffer_append_str(&text, m->args->dry_run ? "would copy " : "copied ");
        progress_append_number(&text, m->stored);
        buffer_printf(&text, " %s%s, ", m->has_parts ? "key" : "string", m->stored == 1 ? "" : "s");
        progress_append_number(&text, m->failed);
        buffer_printf(&text, " failed, in %.1f s\n", seconds);
        if (m->counts.vanished > 0)
            buffer_printf(&text, "gone meanwhile: %" PRIu64 "\n", m->counts.vanished);
        part_append_unclaimed(&text, m->sink);
        if (m->counts.left_count > 0) {
            buffer_append_str(&text, "skipped, because Torc has no such type: ");
            append_left(&m->counts, false, &text);
            buffer_append_u8(&text, '\n');
        }
        if (other_count > 0)
            buffer_printf(&text,
                          "not copied: database %.*s; --all takes every one, /NUMBER after the "
                          "address another one\n",
                          (int)others.len, (char *)others.data);
        if (m->others_hidden)
            buffer_append_str(&text, "not checked: whether other databases hold keys; the source's "
                                     "user needs INFO, or SELECT and DBSIZE\n");
        if (m->source && m->source->slots_missing > 0)
            buffer_printf(&text, "not copied: %u %s of its cluster, which no node serves\n",
                          COUNTED(m->source->slots_missing, "slot", "slots"));
    }
    print_buffer(stdout, &text);
    if (m->libraries.summary.len > 0)
        print_buffer(m->args->output == OUTPUT_JSON ? stderr : stdout, &m->libraries.summary);
}

/* One database, of all nodes. */
static int copy_database(struct migration *m, const char *name, struct failure *failure)
{
    int st = 0;
    for (size_t i = 0; st == 0 && i < m->source->node_count; i++) {
        st = redis_source_use(m->source, i, name, failure);
        if (st == 0 && i > 0)
            st = sink_finish(m->sink, failure); /* the check uses the same connection */
        if (st == 0)
            st = overlap_check(m->args, &m->source->client, name,
                               m->args->dry_run ? m->dry_run.client : m->target, failure);
        if (st < 0)
            return st;
        struct scan_from from = redis_source_scan(m->source);
        from.skipped = on_skipped;
        from.owners = m->source->is_cluster ? m->source->owners : NULL;
        from.owner = (uint16_t)(i + 1);
        m->estimate += m->args->match ? 0 : scan_estimate(&m->source->client);
        st = scan_run(&from, m->args->match, on_item, m, &m->counts, failure);
        if (st == 0)
            st = redis_source_check_slots(m->source, failure);
    }
    return st < 0 ? st : sink_finish(m->sink, failure);
}

/* --all with --keyspace is clear only for a cluster with one database. */
static int copy_all_into_one(struct migration *m, struct failure *failure)
{
    const struct keyspaces *list = &m->source->databases;
    int st = m->source->is_cluster ? redis_source_list(m->source, false, failure) : 0;
    if (st < 0)
        return st;
    if (!m->source->is_cluster || list->count > 1)
        return failure_set(failure, ST_INVALID,
                           "--all copies each database into the keyspace of its number: leave out "
                           "--keyspace.");
    return list->count == 0 ? 0 : copy_database(m, list->rows[0].name, failure);
}

static int copy_all(struct migration *m, struct client *target, struct failure *failure)
{
    if (strcmp(m->database, "0") != 0)
        fprintf(stderr, "torc: /%s in the address has no effect: --all copies every database.\n",
                m->database);
    if (m->args->given & OPTION_BIT(OPTION_KEYSPACE))
        return copy_all_into_one(m, failure);
    int st = redis_source_list(m->source, false, failure);
    for (size_t i = 0; st == 0 && i < m->source->databases.count; i++) {
        const char *name = m->source->databases.rows[i].name;
        bool created = false;
        st = m->args->dry_run ? dry_run_use(&m->dry_run, name, failure)
                              : keyspaces_use(target, name, true, failure, &created);
        if (st == 0 && created)
            keyspaces_tell_created(target);
        if (st == 0)
            st = copy_database(m, name, failure);
    }
    return st;
}

/* For the summary. The copy is complete without this list. */
static void list_others(struct migration *m)
{
    struct failure why;
    int st = redis_source_list(m->source, true, &why);
    m->others_hidden = st == ST_UNSUPPORTED;
    if (st < 0 && !m->others_hidden)
        fprintf(stderr, "torc: which other databases hold keys is not known: %s\n", why.text);
}

static int copy(struct migration *m, const struct address_url *url, struct client *target,
                struct failure *failure)
{
    int st = m->args->dry_run ? dry_run_begin(&m->dry_run, target, m->sink, failure)
                              : client_connect(target, failure);
    if (st == 0)
        st = redis_source_open(url, m->args, m->args->timeout_ms, failure, &m->source);
    if (st == 0)
        st = redis_source_check_choice(m->source, m->args, failure);
    if (st < 0)
        return st;
    st = m->args->all ? copy_all(m, target, failure) : copy_database(m, m->database, failure);
    if (st == 0)
        st = import_libraries_fetch(&m->libraries, &m->source->client, failure);
    if (st == 0)
        st = import_libraries_store(&m->libraries, m->args, target, failure);
    if (st == 0 && !m->args->all)
        list_others(m);
    if (st == 0 && m->source->slots_moved)
        return failure_set(failure, ST_INVALID,
                           "the cluster of Redis moved slots during the copy, so keys may be "
                           "missing: copy again when that is done.");
    if (st == 0 && m->counts.foreign > 0 && m->source->hides_migrations)
        return failure_set(
            failure, ST_INVALID,
            "a master has keys of another master's slots, so keys may be missing. "
            "Allow the source's user CLUSTER NODES, which shows whether they migrate.");
    if (st == 0 && m->counts.foreign > 0)
        fprintf(stderr,
                "torc: left out, because their master does not own their slot, and no client can "
                "read them: %" PRIu64 " %s\n",
                COUNTED(m->counts.foreign, "key", "keys"));
    return st;
}

int migrate_redis_run(const struct args *args, struct client *target)
{
    struct failure failure;
    struct address_url url;
    int st = address_parse_url(args->operands[0], &failure, &url);
    if (st == 0 && (args->resume || args_describe_text(args)))
        st = failure_set(&failure, ST_INVALID,
                         "that option is for files: a copy from Redis always starts from the "
                         "beginning, and may be repeated.");
    if (st < 0) {
        failure_print(&failure);
        return CLI_ERROR;
    }
    interrupt_install();
    target->retries = !args->dry_run;
    static const struct sink_ops ops = {.stored = on_stored, .refused = on_refused};
    struct migration m = {
        .args = args,
        .target = target,
    };
    snprintf(m.database, sizeof(m.database), "%d", url.keyspace);
    m.sink = sink_create(target, &ops, &m);
    m.bulk = bulk_create(args->dry_run ? NULL : target, m.sink);
    progress_start(&m.progress, 0);
    st = copy(&m, &url, target, &failure);
    progress_end(&m.progress);
    if (st < 0)
        failure_print(&failure);
    if (st < 0 && m.has_parts && !args->dry_run)
        fputs("torc: the collections that were under way may be incomplete: copy again.\n", stderr);
    bool is_partial = st == 0 && !args->partial &&
                      (m.skipped > 0 || m.source->slots_missing > 0 || m.libraries.forbidden);
    if (st == 0 || m.counts.keys > 0)
        print_summary(&m, st == 0 && !is_partial);
    if (st == 0 && args->match == NULL)
        left_behind_tell(&m.source->client, target);
    bool failed = m.failed > 0 || m.libraries.failed;
    if (is_partial) {
        fflush(stdout);
        fputs("torc: the copy is incomplete. --partial accepts that.\n", stderr);
        failed = true;
    }
    redis_source_close(m.source);
    bulk_free(m.bulk);
    sink_free(m.sink);
    buffer_free(&m.key);
    import_libraries_clear(&m.libraries);
    return st == ST_AGAIN ? CLI_INTERRUPTED : st < 0 || failed ? CLI_ERROR : CLI_OK;
}

#include "transfer/compare.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/plural.h"
#include "client/fields.h"
#include "client/now.h"
#include "client/progress.h"
#include "client/quote.h"
#include "transfer/follow/held.h"
#include "types/hyperloglog.h"

#define SHOWN_MAX        100
#define FIELD_TTL_MS_MIN 5000 /* a field with less could expire between the two reads */

/* The parts of a value that have a digest each. The first one that differs is named. */
enum aspect {
    STRING,
    ELEMENTS,
    SCORES,
    FIELD_TTLS,
    ENTRIES,
    LAST_ID,
    COUNTERS,
    GROUPS,
    PENDING,
    ASPECTS
};

static const char *const differences[ASPECTS] = {
    [STRING] = "has another value",
    [ELEMENTS] = "has another value: its elements differ",
    [SCORES] = "has another value: its scores differ",
    [FIELD_TTLS] = "has another value: its field TTLs differ",
    [ENTRIES] = "has another value: its entries differ",
    [LAST_ID] = "has another value: its last-generated-id differs",
    [COUNTERS] = "has another value: its entries-added or max-deleted-entry-id differs",
    [GROUPS] = "has another value: its groups, or their last-delivered-id, differ",
    [PENDING] = "has another value: its pending entries differ",
};

struct digest {
    bool exists, is_unreadable;
    uint64_t held_fields;
    enum head_type type;
    uint64_t sums[ASPECTS];
    int64_t expires_at_ms; /* 0: never */
};

struct page {
    const struct resp_reply *keys; /* sorted */
    struct digest *digests;
    int64_t began_ms;
};

struct comparison {
    const struct args *args;
    struct scan_from source, target;
    char key_title[CLIENT_KEYSPACE_BYTES_MAX + 16]; /* names the current database */
    bool has_exact_times; /* Redis 6 tells and replicates only relative ones */
    bool lacks_counters;  /* of streams. They came with Redis 7.0, as PEXPIRETIME did */
    uint64_t keys, different, held;
    struct progress progress;
};

/* --- digests --- */

static uint64_t mix(uint64_t seed, struct slice bytes)
{
    return hash_bytes(seed, bytes.data, bytes.len);
}

static uint64_t digest_string(struct slice value)
{
    if (hyperloglog_is(value)) {
        struct hyperloglog h = {0};
        if (hyperloglog_merge(&h, value))
            return hash_bytes(1, h.registers, sizeof(h.registers));
    }
    return mix(0, value);
}

static uint64_t digest_words(uint64_t seed, struct slice *row, unsigned count)
{
    for (struct slice word; count > 0 && leaf_take_word(row, &word); count--)
        seed = mix(seed, word);
    return seed;
}

/* Rows are added up, since servers scan in different orders. Only a list's rows are chained. */
static void digest_row(const struct page *page, struct digest *d, enum part_kind kind,
                       struct slice row)
{
    if (kind == PART_HASH) {
        uint64_t pair = digest_words(kind, &row, 2);
        int64_t stored_ms = part_take_number(&row), at_ms = held_true_time(stored_ms);
        d->held_fields += held_is(stored_ms);
        if (at_ms != 0 && at_ms < page->began_ms + FIELD_TTL_MS_MIN)
            return;
        d->sums[ELEMENTS] += pair;
        d->sums[FIELD_TTLS] += hash_bytes(pair, &at_ms, sizeof(at_ms));
    } else if (kind == PART_LIST) {
        d->sums[ELEMENTS] = mix(d->sums[ELEMENTS], row);
    } else if (kind == PART_ZSET) {
        uint64_t member = digest_words(kind, &row, 1);
        uint64_t score = part_take_score(&row);
        d->sums[ELEMENTS] += member;
        d->sums[SCORES] += hash_bytes(member, &score, sizeof(score));
    } else if (kind == PART_COUNTERS) {
        d->sums[LAST_ID] = digest_words(kind, &row, 1);
        d->sums[COUNTERS] = mix(kind, row);
    } else if (kind == PART_GROUPS) {
        d->sums[GROUPS] += digest_words(kind, &row, 2);
    } else if (kind == PART_PENDING) {
        d->sums[PENDING] += digest_words(kind, &row, 3);
    } else if (kind != PART_CONSUMERS) {
        d->sums[kind == PART_ENTRIES ? ENTRIES : ELEMENTS] += mix(kind, row);
    }
    d->exists = true;
}

static int order_keys(const void *a, const void *b)
{
    return slice_compare(resp_reply_text(a), resp_reply_text(b));
}

static struct digest *digest_of(const struct page *page, struct slice key)
{
    const struct resp_reply wanted = {.data = (uint8_t *)key.data, .len = key.len};
    const struct resp_reply *found =
        bsearch(&wanted, page->keys->items, page->keys->count, sizeof(wanted), order_keys);
    CHECK(found != NULL);
    return &page->digests[found - page->keys->items];
}

static void on_skipped(void *ctx, struct slice key, const char *type)
{
    digest_of(ctx, key)->is_unreadable = true;
}

static int on_entry(void *ctx, const struct entry_view *entry, struct failure *failure)
{
    struct digest *d = digest_of(ctx, entry->key);
    enum part_kind kind = entry->part.kind;
    if (kind == PART_REFUSED || entry->is_sibling) {
        d->is_unreadable = true;
        return 0;
    }
    d->exists |= kind == PART_STRING;
    d->type = part_forms[kind].type;
    d->expires_at_ms = entry->expires_at_ms;
    if (kind == PART_STRING)
        d->sums[STRING] = digest_string(entry->value);
    for (struct slice rows = entry->value, row; kind != PART_STRING && leaf_take_word(&rows, &row);)
        digest_row(ctx, d, kind, row);
    return 0;
}

/* --- keys --- */

static bool is_gone(const struct digest *d)
{
    return !d->exists ||
           (d->expires_at_ms != 0 && held_true_time(d->expires_at_ms) <= (int64_t)wall_ms());
}

/* NULL: they are equal. */
static const char *difference(const struct comparison *c, const struct digest *source,
                              const struct digest *target)
{
    if (source->is_unreadable || target->is_unreadable)
        return "can't be compared: it changes, or only one side supports its type";
    if (is_gone(source) && is_gone(target))
        return NULL;
    if (!source->exists || !target->exists)
        return source->exists ? "is missing in Torc" : "is only in Torc";
    if (source->type != target->type)
        return "has another type";
    for (enum aspect i = 0; i < ASPECTS; i++)
        if (source->sums[i] != target->sums[i] && !(i == COUNTERS && c->lacks_counters))
            return differences[i];
    int64_t a = held_true_time(source->expires_at_ms), b = held_true_time(target->expires_at_ms);
    return (c->has_exact_times ? a != b : !a != !b) ? "has another expiry time" : NULL;
}

static void tell(struct comparison *c, const char *what, struct slice name, const char *why)
{
    struct sink_mark mark;
    const char *erase = c->progress.drawn_ms ? "\r\x1b[K" : "";
    sink_mark_key(&mark, name);
    if (c->different++ < SHOWN_MAX)
        fprintf(stderr, "%s%s %s %s\n", erase, what, mark.key, why);
    if (c->different == SHOWN_MAX + 1)
        fprintf(stderr, "%s... further differences are only counted.\n", erase);
}

static int compare_keys(void *ctx, struct resp_reply *keys, struct failure *failure)
{
    struct comparison *c = ctx;
    if (keys->count == 0)
        return 0;
    MEM_AUTO struct digest *digests = mem_zalloc(2 * keys->count * sizeof(*digests));
    struct page source = {keys, digests, (int64_t)wall_ms()};
    struct page target = {keys, digests + keys->count, source.began_ms};
    qsort(keys->items, keys->count, sizeof(*keys->items), order_keys);
    int st = scan_keys(&c->source, keys, on_entry, &source, failure);
    if (st == 0)
        st = scan_keys(&c->target, keys, on_entry, &target, failure);
    for (size_t i = 0; st == 0 && i < keys->count; i++) {
        const char *why = difference(c, &source.digests[i], &target.digests[i]);
        c->held += held_is(target.digests[i].expires_at_ms) + target.digests[i].held_fields;
        if (why != NULL)
            tell(c, c->key_title, resp_reply_text(&keys->items[i]), why);
    }
    c->keys += keys->count;
    progress_update(&c->progress, c->keys, 0, c->keys);
    return st;
}

/* Of a page of Torc's keys, compares those that the source lacks. */
static int compare_extra_keys(void *ctx, struct resp_reply *keys, struct failure *failure)
{
    struct comparison *c = ctx;
    MEM_AUTO struct resp_reply *items = mem_alloc(keys->count * sizeof(*items));
    struct resp_reply extra = {.items = items};
    for (size_t i = 0; i < keys->count; i++)
        connection_queue(c->source.client->connection, 2,
                         (struct slice[]){slice_str("EXISTS"), resp_reply_text(&keys->items[i])});
    for (size_t i = 0; i < keys->count; i++) {
        struct resp_reply exists;
        int st = scan_receive(&c->source, "EXISTS", RESP_REPLY_INTEGER, failure, &exists);
        if (st < 0)
            return st;
        if (exists.integer == 0)
            items[extra.count++] = keys->items[i];
    }
    return compare_keys(c, &extra, failure);
}

/* --- databases --- */

static int compare_database(struct comparison *c, struct redis_source *source, const char *name,
                            struct failure *failure)
{
    bool created;
    snprintf(c->key_title, sizeof(c->key_title), "database %s: key", name);
    int st = redis_source_use(source, 0, name, failure);
    if (st == 0 && c->args->all)
        st = keyspaces_use(c->target.client, name, false, failure, &created);
    if (st == 0)
        st = scan_names(&c->source, c->args->match, compare_keys, c, failure);
    return st < 0 ? st : scan_names(&c->target, c->args->match, compare_extra_keys, c, failure);
}

/* The source's databases, and those of 0 to 15 that hold keys in Torc. */
static int compare_all(struct comparison *c, struct redis_source *source, struct failure *failure)
{
    struct keyspaces own = {0}, *list = &source->databases;
    int st = redis_source_list(source, true, failure);
    if (st == 0)
        st = keyspaces_list(c->target.client, true, failure, &own);
    for (size_t i = 0; i < own.count; i++)
        if (keyspaces_is_numbered(own.rows[i].name))
            keyspaces_add(list, own.rows[i].name, 0);
    keyspaces_free(&own);
    for (size_t i = 0; st == 0 && i < list->count; i++)
        st = compare_database(c, source, list->rows[i].name, failure);
    return st;
}

static int compare_one(struct comparison *c, struct redis_source *source, struct failure *failure)
{
    char name[NUMBER_TEXT_MAX];
    struct failure ignored; /* the comparison is complete without the list */
    snprintf(name, sizeof(name), "%d", source->url.keyspace);
    redis_source_list(source, true, &ignored);
    for (size_t i = 0; i < source->databases.count; i++)
        if (strcmp(source->databases.rows[i].name, name) != 0)
            fprintf(stderr, "torc: database %s is not compared; --all takes every one.\n",
                    source->databases.rows[i].name);
    return compare_database(c, source, name, failure);
}

/* Torc may have more libraries, such as those of another source. */
static int compare_libraries(struct comparison *c, struct failure *failure)
{
    REPLY_AUTO struct resp_reply source = {0}, target = {0};
    const char *list[] = {"FUNCTION", "LIST", "WITHCODE"};
    int st = client_call_words(c->source.client, failure, &source, ARRAY_SIZE(list), list);
    if (source.type == RESP_REPLY_ERROR && !client_error_is(&source, "ERR unknown"))
        quote_fprintf(stderr, "torc: the source's libraries are not compared: %s\n",
                      (const char *)source.data);
    if (st == 0 && source.count > 0)
        st = client_call_words(c->target.client, failure, &target, ARRAY_SIZE(list), list);
    for (size_t i = 0; st == 0 && i < source.count; i++) {
        const char *code = fields_text(&source.items[i], "library_code");
        bool found = false;
        for (size_t k = 0; k < target.count; k++)
            found |= strcmp(code, fields_text(&target.items[k], "library_code")) == 0;
        if (!found)
            tell(c, "library", slice_str(fields_text(&source.items[i], "library_name")),
                 "is missing in Torc, or has other code");
    }
    return st;
}

static void print_summary(const struct comparison *c)
{
    if (c->held > 0)
        fprintf(stderr,
                "torc: %" PRIu64 " %s held by --follow. If that no longer runs, use "
                "--release-ttls.\n",
                COUNTED(c->held, "TTL is", "TTLs are"));
    if (c->args->output == OUTPUT_JSON)
        printf("{\"equal\":%s,\"compared\":%" PRIu64 ",\"different\":%" PRIu64 ",\"held\":%" PRIu64
               "}\n",
               c->different == 0 ? "true" : "false", c->keys, c->different, c->held);
    else
        printf("%s: compared %" PRIu64 " %s, %" PRIu64 " %s%s\n",
               c->different == 0 ? "equal" : "different", COUNTED(c->keys, "key", "keys"),
               COUNTED(c->different, "difference", "differences"),
               c->held > 0 ? "; TTLs are held, so keys don't expire yet" : "");
}

int compare_run(const struct args *args, struct redis_source *source, struct client *target,
                struct failure *failure, bool *ret_equal)
{
    REPLY_AUTO struct resp_reply probe = {0};
    struct comparison c = {
        .args = args,
        .source = redis_source_scan(source),
        .target = {.client = target, .name = "Torc", .advice = client_advice},
    };
    c.source.skipped = c.target.skipped = on_skipped;
    client_disconnect(target); /* both may have been idle for long */
    client_disconnect(&source->client);
    int st = client_connect(target, failure);
    if (st == 0)
        st = redis_source_use(source, 0, "0", failure);
    if (st == 0)
        st = client_call_words(&source->client, failure, &probe, 2,
                               (const char *[]){"PEXPIRETIME", "torc:none"});
    c.has_exact_times = probe.type == RESP_REPLY_INTEGER;
    c.lacks_counters = client_error_is(&probe, "ERR unknown");
    progress_start(&c.progress, 0);
    if (st == 0)
        st = (args->all ? compare_all : compare_one)(&c, source, failure);
    if (st == 0 && args->match == NULL)
        st = compare_libraries(&c, failure);
    progress_end(&c.progress);
    if (st < 0)
        return st;
    print_summary(&c);
    *ret_equal = c.different == 0;
    return 0;
}

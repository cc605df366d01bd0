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
#include "ring/slot.h"
#include "transfer/follow/held.h"
#include "types/hyperloglog.h"

#define SHOWN_MAX         100
#define FIELD_TTL_MS_MIN  5000 /* a field with less could expire between the two reads */
#define PENDING_BYTES_MAX ((size_t)64 << 20) /* of a page; further ones must be in Torc */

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
    uint64_t left_out;     /* excuse_pending() */
};

struct pending {
    struct digest *stream;
    struct stream_id id;
    uint64_t hash;
};

struct page {
    const struct resp_reply *keys; /* sorted */
    struct digest *digests;
    int64_t began_ms;
    struct buffer *pending; /* struct pending; NULL: they are not collected */
};

struct comparison {
    const struct args *args; /* NULL for compare_count_changed() */
    struct masters *source;
    struct scan_from target;
    const char *database;
    char key_title[CLIENT_KEYSPACE_BYTES_MAX + 16];    /* names it */
    char target_title[CLIENT_KEYSPACE_BYTES_MAX + 16]; /* for a key that only Torc has */
    enum scan_times times; /* Redis 6 lacks them, and also the counters of streams */
    uint64_t keys, different, held, excused, evicted, foreign;
    bool scans_target; /* the keys are those that Torc has listed */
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
        struct slice words = row;
        struct pending pending = {.stream = d, .hash = digest_words(kind, &words, 3)};
        d->sums[PENDING] += pending.hash;
        part_take_word(&row); /* the group */
        if (page->pending != NULL && page->pending->len < PENDING_BYTES_MAX &&
            stream_id_parse(part_take_word(&row), 0, &pending.id))
            buffer_append(page->pending, &pending, sizeof(pending));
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
        if (source->sums[i] != target->sums[i] &&
            !(i == COUNTERS && c->times == SCAN_TIMES_LACKING))
            return differences[i];
    int64_t a = held_true_time(source->expires_at_ms), b = held_true_time(target->expires_at_ms);
    return (c->times == SCAN_TIMES_TOLD ? a != b : !a != !b) ? "has another expiry time" : NULL;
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

/* An import can't create a pending entry whose stream entry is gone. For streams whose pending
 * entries differ, this takes such ones out of the source's digest. */
static int excuse_pending(const struct scan_from *from, const struct page *source,
                          const struct page *target, struct failure *failure)
{
    struct pending *list = (void *)source->pending->data;
    size_t count = 0;
    int st = 0;
    for (size_t i = 0; i < source->pending->len / sizeof(*list); i++)
        if (list[i].stream->sums[PENDING] !=
            target->digests[list[i].stream - source->digests].sums[PENDING])
            list[count++] = list[i];
    for (size_t i = 0, sent = 0; st == 0 && i < count; i++) {
        REPLY_AUTO struct resp_reply entries = {0};
        for (; sent < count && sent < i + PART_ROWS_MAX; sent++) {
            char text[STREAM_ID_TEXT_MAX];
            struct slice id = stream_id_format(text, list[sent].id);
            const struct resp_reply *key =
                &source->keys->items[list[sent].stream - source->digests];
            scan_queue(from, 4,
                       (struct slice[]){slice_str("XRANGE"), resp_reply_text(key), id, id});
        }
        st = scan_next(from, failure, &entries);
        if (entries.type == RESP_REPLY_ARRAY && entries.count == 0) {
            list[i].stream->sums[PENDING] -= list[i].hash;
            list[i].stream->left_out++;
        }
    }
    return st;
}

static void judge(struct comparison *c, size_t node, struct slice key, const struct digest *source,
                  const struct digest *target)
{
    struct sink_mark mark;
    const char *why = difference(c, source, target);
    bool is_extra = why != NULL && !source->exists && !source->is_unreadable;
    if (is_extra && !c->scans_target) /* it is judged once, when Torc lists it */
        return;
    c->keys++;
    c->held += held_is(target->expires_at_ms) + target->held_fields;
    if (c->args == NULL) {
        c->different += why != NULL && !is_gone(source);
    } else if (is_extra && c->source->evictions[node] > 0) {
        c->source->evictions[node]--;
        c->evicted++;
    } else if (why != NULL) {
        tell(c, is_extra ? c->target_title : c->key_title, key, why);
    } else if (source->left_out > 0 && c->excused++ < SHOWN_MAX) {
        sink_mark_key(&mark, key);
        fprintf(stderr,
                "%s%s %s: left out, because the stream no longer has the entry: %" PRIu64
                " pending\n",
                c->progress.drawn_ms ? "\r\x1b[K" : "", c->key_title, mark.key, source->left_out);
    }
}

static int compare_at(void *ctx, struct masters_batch *batch, struct failure *failure)
{
    struct comparison *c = ctx;
    struct resp_reply *keys = &batch->keys;
    BUFFER_AUTO struct buffer pending = {0};
    MEM_AUTO struct digest *digests = mem_zalloc(2 * keys->count * sizeof(*digests));
    struct page source = {keys, digests, (int64_t)wall_ms(), &pending};
    struct page target = {keys, digests + keys->count, source.began_ms, NULL};
    int st = 0;
    batch->from.skipped = c->target.skipped = on_skipped;
    qsort(keys->items, keys->count, sizeof(*keys->items), order_keys);
    if (c->times == SCAN_TIMES_UNASKED)
        st = scan_ask_times(&batch->from, resp_reply_text(keys->items), failure, &c->times);
    if (st == 0)
        st = scan_keys(&batch->from, keys, on_entry, &source, failure);
    if (st == 0)
        st = scan_keys(&c->target, keys, on_entry, &target, failure);
    if (st == 0)
        st = excuse_pending(&batch->from, &source, &target, failure);
    if (st == 0 && c->scans_target)
        c->source->evictions[batch->node] +=
            redis_source_count_evictions(c->source->nodes[batch->node]);
    for (size_t i = 0; st == 0 && i < keys->count; i++)
        judge(c, batch->node, resp_reply_text(&keys->items[i]), &source.digests[i],
              &target.digests[i]);
    progress_update(&c->progress, c->keys, 0, c->keys);
    return st;
}

/* Of some of Torc's keys, compares those that the source lacks. */
static int compare_extra_at(void *ctx, struct masters_batch *batch, struct failure *failure)
{
    int st = masters_keep_missing(batch, failure);
    return st < 0 || batch->keys.count == 0 ? st : compare_at(ctx, batch, failure);
}

static int compare_extra_keys(void *ctx, struct resp_reply *keys, struct failure *failure)
{
    struct comparison *c = ctx;
    return masters_read(c->source, c->database, keys, compare_extra_at, c, failure);
}

int compare_count_changed(struct masters *source, const char *database, struct client *target,
                          struct resp_reply *keys, uint64_t *count, struct failure *failure)
{
    struct comparison c = {.target = {.client = target, .name = "Torc", .advice = client_advice}};
    int st = masters_read(source, database, keys, compare_at, &c, failure);
    *count += c.different;
    return st;
}

/* --- databases --- */

/* Moves the keys that clients can read at `node` to the front, and returns only those. */
static struct resp_reply without_foreign(struct comparison *c, size_t node, struct resp_reply *all)
{
    const struct masters_map *map = &c->source->map;
    struct resp_reply own = {.items = all->items};
    for (size_t i = 0; i < all->count; i++) {
        const struct resp_reply key = all->items[i];
        size_t slot = slot_of(resp_reply_text(&key));
        if (map->owner[slot] != node && map->importer[slot] != node)
            continue;
        all->items[i] = all->items[own.count];
        all->items[own.count++] = key;
    }
    c->foreign += all->count - own.count;
    return own;
}

static int compare_node(struct comparison *c, size_t node, struct failure *failure)
{
    struct masters_cursor cursor = {"0"};
    int st;
    do {
        REPLY_AUTO struct resp_reply page = {0};
        st = masters_scan(c->source, node, c->database, "MATCH", c->args->match, &cursor, failure,
                          &page);
        if (st < 0)
            return st;
        struct resp_reply keys = without_foreign(c, node, &page.items[1]);
        st = masters_read(c->source, c->database, &keys, compare_at, c, failure);
    } while (st == 0 && strcmp(cursor.text, "0") != 0);
    return st;
}

/* A migrating key would escape if its importer were scanned before its owner. So importers come
 * last, and a slot that migrates from one of them to an earlier one is stale. */
static int compare_nodes(struct comparison *c, struct failure *failure)
{
    struct masters *m = c->source;
    bool imports[REDIS_SOURCE_NODES_MAX] = {0};
    int st = 0;
    for (size_t slot = 0; slot < REDIS_SOURCE_SLOTS; slot++)
        imports[m->map.importer[slot]] |= m->map.importer[slot] != m->map.owner[slot];
    for (size_t slot = 0; slot < REDIS_SOURCE_SLOTS; slot++)
        m->is_stale[slot] |=
            imports[m->map.owner[slot]] && m->map.importer[slot] < m->map.owner[slot];
    for (size_t i = 0; st == 0 && i < m->count; i++)
        st = m->map.serves[i] && !imports[i] ? compare_node(c, i, failure) : 0;
    for (size_t i = 0; st == 0 && i < m->count; i++)
        st = imports[i] ? compare_node(c, i, failure) : 0;
    return st;
}

static int compare_database(struct comparison *c, const char *name, struct failure *failure)
{
    bool created;
    c->database = name;
    snprintf(c->key_title, sizeof(c->key_title), "database %s: key", name);
    int st = c->args->all ? keyspaces_use(c->target.client, name, false, failure, &created) : 0;
    if (st == ST_DENIED && strstr(failure->text, ": ERR ") != NULL) {
        tell(c, "database", slice_str(name), "is missing in Torc");
        return 0;
    }
    const struct client *target = c->target.client;
    if (c->args->all || target->keyspace_name[0] != '\0')
        snprintf(c->target_title, sizeof(c->target_title), "database %s: key",
                 c->args->all ? name : target->keyspace_name);
    else
        snprintf(c->target_title, sizeof(c->target_title), "database %d: key", target->keyspace);
    c->scans_target = false;
    if (st == 0)
        st = compare_nodes(c, failure);
    c->scans_target = true;
    return st < 0 ? st : scan_names(&c->target, c->args->match, compare_extra_keys, c, failure);
}

static int list_databases(struct masters *source, struct keyspaces *list, struct failure *failure)
{
    int st = 0;
    for (size_t i = 0; st == 0 && i < source->count; i++) {
        struct redis_source *node = source->nodes[i];
        if (!source->map.serves[i])
            continue;
        st = masters_use(source, i, NULL, failure);
        if (st == 0)
            st = redis_source_list(node, true, failure);
        for (size_t k = 0; k < node->databases.count; k++)
            keyspaces_add(list, node->databases.rows[k].name, 0);
    }
    return st;
}

static bool has_name(const struct keyspaces *list, const char *name)
{
    for (size_t i = 0; i < list->count; i++)
        if (strcmp(list->rows[i].name, name) == 0)
            return true;
    return false;
}

/* Adds the databases above 15 that hold keys in Torc, if the source has such a number. */
static int add_high_databases(struct comparison *c, const struct keyspaces *own,
                              struct keyspaces *list, struct failure *failure)
{
    REPLY_AUTO struct resp_reply details = {0};
    size_t node = c->source->map.owner[0];
    int st = client_call_words(c->target.client, failure, &details, 3,
                               (const char *[]){"KEYSPACE", "LIST", "DETAILS"});
    for (size_t i = 0; st == 0 && i < details.count; i++) {
        const char *name = fields_text(&details.items[i], "name");
        int number = (int)fields_int(&details.items[i], "db", -1);
        if (number < KEYSPACES_NUMBERED || !has_name(own, name) || has_name(list, name))
            continue;
        st = masters_use(c->source, node, NULL, failure);
        if (st == 0)
            st = redis_source_select(c->source->nodes[node], number, failure);
        if (st == 0)
            keyspaces_add(list, c->source->nodes[node]->database, 0);
        else if (st == ST_NOTFOUND || st == ST_DENIED) /* no import could have read it */
            st = 0;
    }
    return st;
}

/* The source's databases, and those that hold keys in Torc. */
static int compare_all(struct comparison *c, struct keyspaces *list, struct failure *failure)
{
    struct keyspaces own = {0};
    int st = list_databases(c->source, list, failure);
    if (st == 0)
        st = keyspaces_list(c->target.client, true, failure, &own);
    for (size_t i = 0; i < own.count; i++)
        if (keyspaces_is_numbered(own.rows[i].name))
            keyspaces_add(list, own.rows[i].name, 0);
    if (st == 0)
        st = add_high_databases(c, &own, list, failure);
    keyspaces_free(&own);
    for (size_t i = 0; st == 0 && i < list->count; i++)
        st = compare_database(c, list->rows[i].name, failure);
    return st;
}

static int compare_one(struct comparison *c, struct keyspaces *list, struct failure *failure)
{
    char name[NUMBER_TEXT_MAX];
    struct failure ignored; /* the comparison is complete without the list */
    snprintf(name, sizeof(name), "%d", c->source->seed->url.keyspace);
    list_databases(c->source, list, &ignored);
    for (size_t i = 0; i < list->count; i++)
        if (strcmp(list->rows[i].name, name) != 0)
            fprintf(stderr, "torc: database %s is not compared; --all takes every one.\n",
                    list->rows[i].name);
    return compare_database(c, name, failure);
}

/* Torc may have more libraries, such as those of another source. */
static int compare_libraries(struct comparison *c, size_t node, struct failure *failure)
{
    REPLY_AUTO struct resp_reply source = {0}, target = {0};
    const char *list[] = {"FUNCTION", "LIST", "WITHCODE"};
    int st = masters_call(c->source, node, ARRAY_SIZE(list), list, failure, &source);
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
    if (c->evicted > 0)
        fprintf(stderr,
                "torc: %" PRIu64 " %s only in Torc, and accepted: the source has evicted at least "
                "as many meanwhile.\n",
                COUNTED(c->evicted, "key is", "keys are"));
    if (c->foreign > 0)
        fprintf(stderr,
                "torc: not compared, because their master does not own their slot: %" PRIu64
                " %s\n",
                COUNTED(c->foreign, "key", "keys"));
    char evicted[40] = "";
    if (c->evicted > 0)
        snprintf(evicted, sizeof(evicted), ",\"evicted\":%" PRIu64, c->evicted);
    if (c->args->output == OUTPUT_JSON)
        printf("{\"equal\":%s,\"compared\":%" PRIu64 ",\"different\":%" PRIu64 ",\"held\":%" PRIu64
               "%s}\n",
               c->different == 0 ? "true" : "false", c->keys, c->different, c->held, evicted);
    else
        printf("%s: compared %" PRIu64 " %s, %" PRIu64 " %s%s\n",
               c->different == 0 ? "equal" : "different", COUNTED(c->keys, "key", "keys"),
               COUNTED(c->different, "difference", "differences"),
               c->held > 0 ? "; TTLs are held, so keys don't expire yet" : "");
}

int compare_run(const struct args *args, struct masters *source, struct client *target,
                struct failure *failure, bool *ret_equal)
{
    struct keyspaces databases = {0};
    struct comparison c = {
        .args = args,
        .source = source,
        .target = {.client = target, .name = "Torc", .advice = client_advice},
    };
    client_disconnect(target); /* it may have been idle for long */
    int st = client_connect(target, failure);
    if (st == 0)
        st = masters_refresh(source, failure);
    memset(source->is_stale, false, sizeof(source->is_stale));
    if (st == 0)
        masters_count_evictions(source);
    progress_start(&c.progress, 0);
    if (st == 0)
        st = (args->all ? compare_all : compare_one)(&c, &databases, failure);
    keyspaces_free(&databases);
    uint64_t of_keys = c.different; /* a library that all masters have is named once */
    for (size_t i = 0; st == 0 && c.different == of_keys && i < source->count; i++)
        st = args->match == NULL && source->map.serves[i] ? compare_libraries(&c, i, failure) : 0;
    progress_end(&c.progress);
    if (st == 0)
        st = masters_refresh(source, failure);
    if (st < 0)
        return st;
    if (masters_has_stale(source))
        return failure_set(failure, ST_INVALID,
                           "the cluster of Redis moved slots during the comparison, so keys may "
                           "have been missed: run --verify again when that is done.");
    print_summary(&c);
    *ret_equal = c.different == 0;
    return 0;
}

#include "cli/backup_restore.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>

#include "base/check.h"
#include "base/map.h"
#include "base/mem.h"
#include "cli/backup_target.h"
#include "cli/backup_users.h"
#include "cli/interrupt.h"
#include "cli/keyspaces.h"
#include "cli/progress.h"
#include "cli/quote.h"
#include "cli/sink.h"

#define LANES            4 /* pages are read and written side by side */
#define KEY_SHOWN_BYTES  60
#define DIFFERS_TEXT     "the pages of keyspace %s do not hold the rows that it had."
#define SESSION_AHEAD_MS 60000 /* a session may say that it was begun so much later than it was */

/* --- pages --- */

/* Gets all rows of a page. Called by several threads at once, each with a lane of its own. */
typedef int page_fn(void *ctx, unsigned lane, const struct backup_keyspace *k,
                    const struct backup_page *page, struct slice rows, struct failure *failure);

/* Pages of a keyspace on their way to it, in any order. A store may be far away, and a server takes
 * more of several clients than of one. */
struct reading {
    struct store *store;
    const struct backup_keyspace *keyspace;
    page_fn *take;
    void *ctx;
    char **damage; /* what is wrong with each page; NULL: the first that is damaged ends all */
    atomic_size_t next;
    pthread_mutex_t lock;  /* of the failure */
    struct failure failed; /* the first one; status 0: none */
};

struct reader {
    struct reading *of;
    unsigned lane;
    pthread_t thread;
};

static int read_page(struct reading *r, const struct backup_page *page, struct buffer *rows,
                     struct failure *failure)
{
    if (interrupt_pending())
        return failure_set(failure, ST_AGAIN, "interrupted.");
    return backup_page_get(r->store, page, r->keyspace->name, failure, rows);
}

static bool is_damage(int st)
{
    return st == ST_CORRUPT || st == ST_NOTFOUND || st == ST_IO;
}

static void *read_some(void *ctx)
{
    BUFFER_AUTO struct buffer rows = {0};
    const struct reader *reader = ctx;
    struct reading *r = reader->of;
    const struct backup_keyspace *k = r->keyspace;
    struct failure failure;
    int st = 0;
    for (size_t n; st == 0 && (n = atomic_fetch_add(&r->next, 1)) < k->page_count;) {
        st = read_page(r, &k->pages[n], &rows, &failure);
        if (st == 0)
            st = r->take(r->ctx, reader->lane, k, &k->pages[n], buffer_slice(&rows), &failure);
        if (r->damage != NULL && is_damage(st)) {
            r->damage[n] = mem_strdup(failure.text);
            st = 0;
        }
    }
    if (st < 0) {
        pthread_mutex_lock(&r->lock);
        if (r->failed.status == 0)
            r->failed = failure;
        pthread_mutex_unlock(&r->lock);
        atomic_store(&r->next, k->page_count); /* all end */
    }
    return NULL;
}

/* The first lane is the caller's thread, which is enough if there are no others. */
static int read_pages(struct store *store, const struct backup_keyspace *k, page_fn *take,
                      void *ctx, char **damage, struct failure *failure)
{
    struct reading r = {.store = store,
                        .keyspace = k,
                        .take = take,
                        .ctx = ctx,
                        .damage = damage,
                        .lock = PTHREAD_MUTEX_INITIALIZER};
    struct reader readers[LANES];
    unsigned count = 1;
    for (unsigned i = 0; i < LANES; i++)
        readers[i] = (struct reader){.of = &r, .lane = i};
    while (count < LANES && count < k->page_count &&
           pthread_create(&readers[count].thread, NULL, read_some, &readers[count]) == 0)
        count++;
    read_some(&readers[0]);
    while (count > 1)
        pthread_join(readers[--count].thread, NULL);
    if (r.failed.status < 0)
        *failure = r.failed;
    return r.failed.status;
}

struct tally { /* of the rows that a lane has read */
    struct backup_sum sum;
    struct backup_longest longest;
};

/* Whether all lanes together have read the rows that the keyspace had. */
static bool tallies_end(const struct tally tallies[LANES], const struct backup_keyspace *k,
                        struct backup_longest *longest)
{
    struct backup_sum sum = {0};
    for (const struct tally *t = tallies; t < tallies + LANES; t++) {
        backup_sum_join(&sum, &t->sum);
        backup_longest_add(longest, t->longest.key_bytes, t->longest.value_bytes);
    }
    return backup_sum_equal(&sum, &k->sum);
}

static int add_rows(void *ctx, unsigned lane, const struct backup_keyspace *k,
                    const struct backup_page *page, struct slice rows, struct failure *failure)
{
    struct tally *tally = (struct tally *)ctx + lane;
    struct backup_item item;
    while (backup_page_next(&rows, &item)) {
        backup_sum_add(&tally->sum, &item);
        backup_longest_add(&tally->longest, item.key.len, item.value.len);
    }
    return rows.len == 0 ? 0
                         : failure_set(failure, ST_CORRUPT,
                                       "rows of keyspace %s, partition %u, make no sense.", k->name,
                                       page->partition);
}

/* Reads on behind the first damaged page, from that keyspace on. So all of them are noted, and the
 * next backup uses none. */
static void find_damage(struct store *store, const struct backup_manifest *m, size_t first)
{
    struct failure ignored; /* the first one is told */
    int st = 0;
    for (size_t i = first; i < m->keyspace_count && st == 0; i++) {
        const struct backup_keyspace *k = &m->keyspaces[i];
        struct tally tallies[LANES] = {0};
        MEM_AUTO char **damage = mem_zalloc((k->page_count + 1) * sizeof(*damage));
        st = read_pages(store, k, add_rows, tallies, damage, &ignored);
        for (size_t n = 0; n < k->page_count; n++)
            free(damage[n]);
    }
}

int backup_verify_pages(struct store *store, struct backup_manifest *m, struct failure *failure)
{
    for (size_t i = 0; i < m->keyspace_count; i++) {
        const struct backup_keyspace *k = &m->keyspaces[i];
        struct tally tallies[LANES] = {0};
        int st = read_pages(store, k, add_rows, tallies, NULL, failure);
        if (st == ST_CORRUPT || st == ST_NOTFOUND)
            find_damage(store, m, i);
        if (st < 0)
            return st;
        if (!tallies_end(tallies, k, &m->longest))
            return failure_set(failure, ST_CORRUPT, DIFFERS_TEXT, k->name);
    }
    return 0;
}

/* The pages without damage stay, in their order. */
static void leave_out(struct backup_keyspace *k, char **damage, struct backup_missing *missing)
{
    size_t kept = 0;
    for (size_t i = 0; i < k->page_count; i++) {
        if (damage[i] == NULL) {
            k->pages[kept++] = k->pages[i];
            continue;
        }
        fprintf(stderr, "torc: %s\n", damage[i]);
        missing->pages++;
        missing->rows += k->pages[i].rows;
        free(damage[i]);
    }
    k->page_count = kept;
}

int backup_skip_damaged(struct store *store, struct backup_manifest *m, struct failure *failure,
                        struct backup_missing *ret_missing)
{
    struct backup_missing missing = {0};
    size_t whole = 0;
    for (size_t i = 0; i < m->keyspace_count; i++) {
        struct backup_keyspace *k = &m->keyspaces[i];
        struct tally tallies[LANES] = {0};
        uint64_t before = missing.pages;
        MEM_AUTO char **damage = mem_zalloc((k->page_count + 1) * sizeof(*damage));
        int st = read_pages(store, k, add_rows, tallies, damage, failure);
        for (size_t n = 0; st < 0 && n < k->page_count; n++)
            free(damage[n]);
        if (st < 0)
            return st;
        leave_out(k, damage, &missing);
        bool equal = tallies_end(tallies, k, &m->longest);
        if (missing.pages == before && m->later == NULL && !equal) {
            fprintf(stderr, "torc: " DIFFERS_TEXT "\n", k->name);
            missing.differs = true;
        }
        whole += k->page_count;
    }
    if (whole == 0 && missing.pages > 0)
        return failure_set(failure, ST_CORRUPT, "no page of the backup is whole.");
    *ret_missing = missing;
    return 0;
}

/* --- rows --- */

/* A connection that rows are written by. */
struct lane {
    struct restore *of;
    struct client own, *client; /* the first one is the caller's */
    struct sink *sink;
    uint64_t expired;
    char refused[500]; /* the first write that was; "": none */
};

struct restore {
    struct client *client;
    struct lane lanes[LANES];
    uint64_t total;
    uint64_t ahead_ms; /* this machine's clock, of the target's; 0 where it is behind */
    atomic_uint_fast64_t stored;
    struct backup_target target;
    bool rows_only;                     /* as the options say */
    bool checks;                        /* rows are only compared with the target's limits */
    const char *name;                   /* of the keyspace at hand */
    struct backup_target_keyspace kind; /* what it is in the target */
    struct map *seen; /* its keys that have changed since the backup; NULL: none */
    struct progress progress;
};

static void on_stored(void *ctx, const struct sink_mark *mark)
{
    const struct lane *lane = ctx;
    struct restore *r = lane->of;
    uint64_t rows = atomic_fetch_add_explicit(&r->stored, 1, memory_order_relaxed) + 1;
    if (lane == r->lanes)
        progress_update(&r->progress, rows, r->total, rows);
}

static void on_refused(void *ctx, const struct sink_mark *mark, struct slice error)
{
    struct lane *lane = ctx;
    BUFFER_AUTO struct buffer key = {0};
    if (lane->refused[0] != '\0')
        return;
    quote_append(&key, slice_str(mark->key));
    snprintf(lane->refused, sizeof(lane->refused), "%.*s: %.*s", (int)key.len,
             (const char *)key.data, (int)error.len, (const char *)error.data);
}

static void lanes_begin(struct restore *r)
{
    static const struct sink_ops ops = {.stored = on_stored, .refused = on_refused};
    for (unsigned i = 0; i < LANES; i++) {
        struct lane *lane = &r->lanes[i];
        lane->of = r;
        lane->client = i == 0 ? r->client : &lane->own;
        lane->sink = sink_create(lane->client, &ops, lane);
    }
}

/* All are in the keyspace that the caller's client is in. */
static void lanes_follow(struct restore *r)
{
    for (unsigned i = 1; i < LANES; i++) {
        struct lane *lane = &r->lanes[i];
        client_disconnect(&lane->own);
        lane->own = *r->client;
        lane->own.connection = NULL;
        lane->own.interactive = false;
    }
}

static int lanes_finish(struct restore *r, const struct backup_keyspace *k, struct failure *failure)
{
    int st = 0;
    for (unsigned i = 0; i < LANES && st == 0; i++) {
        const struct lane *lane = &r->lanes[i];
        st = sink_finish(lane->sink, failure);
        if (st == 0 && lane->refused[0] != '\0')
            st = failure_set(failure, ST_DENIED,
                             "keyspace %s: the server refused a row, of key %s. Mend that, and "
                             "restore again with --merge.",
                             k->name, lane->refused);
    }
    return st;
}

static void lanes_end(struct restore *r, struct backup_restored *ret_counts)
{
    *ret_counts = (struct backup_restored){.rows = r->stored};
    for (unsigned i = 0; i < LANES; i++) {
        ret_counts->expired += r->lanes[i].expired;
        sink_free(r->lanes[i].sink);
        client_disconnect(&r->lanes[i].own);
    }
}

/* A later row of the key came before. later: this one is among those. */
static bool is_outdated(const struct restore *r, struct slice key, bool later)
{
    if (r->seen == NULL)
        return false;
    return (later ? map_put(r->seen, key, r->seen) : map_get(r->seen, key)) != NULL;
}

static int put_item(struct lane *lane, const struct backup_item *item, struct failure *failure)
{
    const struct restore *r = lane->of;
    if (r->checks)
        return backup_target_check(&r->target, r->name, r->kind.write > 0, item, failure);
    const struct sink_write write = {
        .key = item->key,
        .value = item->value,
        .expires_at_ms = (int64_t)item->expire_ms,
        .for_good = r->kind.ttl_s > 0 && item->expire_ms == 0,
    };
    struct sink_mark mark = {0};
    memcpy(mark.key, item->key.data,
           item->key.len < KEY_SHOWN_BYTES ? item->key.len : KEY_SHOWN_BYTES);
    uint64_t part_bytes = backup_target_part_bytes(&r->target, item->key);
    return item->value.len <= part_bytes
               ? sink_put(lane->sink, &write, &mark, failure)
               : sink_put_parts(lane->sink, &write, part_bytes, &mark, failure);
}

static uint64_t wall_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return (uint64_t)now.tv_sec * 1000;
}

/* A row is left out only if it has expired by both clocks. 0 where the target does not say. */
static uint64_t find_ahead_ms(struct client *client)
{
    struct resp_reply reply = {0};
    struct failure ignored;
    uint64_t own_ms = wall_ms(), its_ms = own_ms;
    if (client_call_words(client, &ignored, &reply, 1, (const char *[]){"TIME"}) == 0 &&
        reply.type == RESP_REPLY_ARRAY && reply.count == 2 && reply.items[0].data != NULL)
        its_ms = strtoull((const char *)reply.items[0].data, NULL, 10) * 1000;
    resp_reply_free(&reply);
    return own_ms > its_ms ? own_ms - its_ms : 0;
}

static int put_page(struct lane *lane, struct slice rows, bool later, struct failure *failure)
{
    const struct restore *r = lane->of;
    struct backup_item item;
    uint64_t now_ms = wall_ms() - r->ahead_ms;
    int st = 0;
    while (st == 0 && backup_page_next(&rows, &item)) {
        bool expired = item.expire_ms != 0 && item.expire_ms <= now_ms;
        if (is_outdated(r, item.key, later))
            continue;
        if (expired)
            lane->expired += !later && !r->checks;
        else
            st = put_item(lane, &item, failure);
    }
    return st;
}

static int say(struct client *client, struct failure *failure, size_t argc, const char *const *argv)
{
    struct resp_reply reply = {0};
    int st = client_call_words(client, failure, &reply, argc, argv);
    if (st == 0 && reply.type == RESP_REPLY_ERROR)
        st = failure_set(failure, ST_DENIED, "%s %s %s: %.*s%s", argv[0], argv[1], argv[2],
                         (int)reply.len, reply.data, client_advice(&reply));
    resp_reply_free(&reply);
    return st;
}

/* As it was, where there are nodes for that. */
static int create_keyspace(struct restore *r, const struct backup_keyspace *k,
                           struct failure *failure)
{
    char replicas[12], read[12], write[12];
    snprintf(replicas, sizeof(replicas), "%u", k->replicas);
    snprintf(read, sizeof(read), "%u", k->read);
    snprintf(write, sizeof(write), "%u", k->write);
    const char *words[] = {"KEYSPACE", "CREATE", k->name, "REPLICAS", replicas, "MODE",
                           "quorum",   "READ",   read,    "WRITE",    write};
    return say(r->client, failure, k->write > 0 ? 11 : k->replicas > 0 ? 5 : 3, words);
}

static int use_keyspace(struct restore *r, const struct backup_keyspace *k, struct failure *failure)
{
    struct failure why;
    bool created;
    if (keyspaces_use(r->client, k->name, false, &why, &created) == 0)
        return 0;
    if (!r->rows_only && create_keyspace(r, k, &why) < 0)
        fprintf(stderr, "torc: keyspace %s is made as others are here: %s\n", k->name, why.text);
    return keyspaces_use(r->client, k->name, true, failure, &created);
}

/* Only now: before, a write without a life of its own would have got it. */
static int set_ttl(struct restore *r, const struct backup_keyspace *k, struct failure *failure)
{
    char seconds[24];
    if (k->ttl_ms == 0)
        return 0;
    snprintf(seconds, sizeof(seconds), "%" PRIu64, (k->ttl_ms + 999) / 1000);
    return say(r->client, failure, 5,
               (const char *[]){"KEYSPACE", "ALTER", k->name, "TTL", seconds});
}

static int put_now(void *ctx, unsigned lane, const struct backup_keyspace *k,
                   const struct backup_page *page, struct slice rows, struct failure *failure)
{
    struct restore *r = ctx;
    return put_page(&r->lanes[lane], rows, false, failure);
}

static int put_later(struct restore *r, struct backup_later *later, const struct backup_keyspace *k,
                     struct failure *failure)
{
    BUFFER_AUTO struct buffer rows = {0};
    int st = 0;
    uint64_t seed;
    CHECK(getrandom(&seed, sizeof(seed), 0) == sizeof(seed));
    r->seen = map_create(seed);
    while (st == 0 && (st = later->next(later, k, failure, &rows)) == 0) {
        st = put_page(&r->lanes[0], buffer_slice(&rows), true, failure);
        if (st == 0 && interrupt_pending())
            st = failure_set(failure, ST_AGAIN, "interrupted.");
    }
    return st == ST_NOTFOUND ? 0 : st;
}

static int put_rows(struct restore *r, struct store *store, const struct backup_keyspace *k,
                    struct backup_later *later, struct failure *failure)
{
    r->name = k->name;
    int st = later != NULL ? put_later(r, later, k, failure) : 0;
    lanes_follow(r);
    if (st == 0)
        st = read_pages(store, k, put_now, r, NULL, failure);
    map_free(r->seen);
    r->seen = NULL;
    return st;
}

static int restore_keyspace(struct restore *r, struct store *store, const struct backup_keyspace *k,
                            struct backup_later *later, struct failure *failure)
{
    int st = use_keyspace(r, k, failure);
    if (st == 0)
        st = backup_target_keyspace(r->client, k->name, failure, &r->kind);
    if (st == 0)
        st = put_rows(r, store, k, later, failure);
    if (st == 0)
        st = lanes_finish(r, k, failure);
    return st == 0 ? set_ttl(r, k, failure) : st;
}

/* Before anything is written. Pages are read once more only where a row may be too long: it counts
 * only if it has not expired, and no later one replaces it. */
static int check_target(struct restore *r, struct store *store, const struct backup_manifest *m,
                        struct failure *failure)
{
    int st = 0;
    r->target = backup_target_learn(r->client);
    r->checks = !backup_target_takes(&r->target, &m->longest);
    for (size_t i = 0; i < m->keyspace_count && st == 0; i++) {
        const struct backup_keyspace *k = &m->keyspaces[i];
        st = backup_target_keyspace(r->client, k->name, failure, &r->kind);
        if (st == 0)
            backup_target_compare(&r->target, k, &r->kind);
        if (st == ST_DENIED) { /* it will be made */
            r->kind = (struct backup_target_keyspace){.write = r->target.clustered ? k->write : 0};
            st = 0;
        }
        if (st == 0 && r->checks)
            st = put_rows(r, store, k, m->later, failure);
    }
    r->checks = false;
    return st;
}

/* The backup has what numbered requests (REQ) wrote, but not which of them were carried out: one
 * that is sent again would be carried out twice. So sessions begun before the backup are ended. All
 * keyspaces are made first, as some have partitions of their own, with sessions of their own. */
static int end_sessions(struct restore *r, const struct backup_manifest *m, struct failure *failure)
{
    char before[24];
    struct resp_reply reply = {0};
    snprintf(before, sizeof(before), "%" PRIu64, m->moment_ms + SESSION_AHEAD_MS);
    int st = 0;
    for (size_t i = 0; i < m->keyspace_count && st == 0; i++)
        st = use_keyspace(r, &m->keyspaces[i], failure);
    if (st == 0)
        st = client_call_words(r->client, failure, &reply, 3,
                               (const char *[]){"BACKUP", "ENDSESSIONS", before});
    if (st < 0)
        return st;
    if (client_error_is(&reply, "ERR") || client_error_is(&reply, "NOPERM"))
        fprintf(stderr,
                "torc: a numbered request (REQ) from before the backup may be carried out again if "
                "its client sends it again: %.*s\n",
                (int)reply.len, (const char *)reply.data);
    else if (reply.type == RESP_REPLY_ERROR)
        st = failure_set(failure, ST_DENIED, "nothing was restored: %.*s%s", (int)reply.len,
                         (const char *)reply.data, client_advice(&reply));
    resp_reply_free(&reply);
    return st;
}

static int check_empty(struct client *client, struct failure *failure)
{
    struct keyspaces list;
    int st = keyspaces_list(client, true, failure, &list);
    if (st < 0)
        return st;
    for (size_t i = 0; i < list.count && st == 0; i++)
        if (list.rows[i].keys > 0)
            st =
                failure_set(failure, ST_EXISTS,
                            "the server holds keys already (keyspace %s: %" PRIu64
                            "). Restore into an empty one, or say --merge: then keys of the backup "
                            "take the place of those of the same name.",
                            list.rows[i].name, list.rows[i].keys);
    keyspaces_free(&list);
    return st;
}

int backup_restore(struct client *client, struct store *store, const struct backup_manifest *m,
                   const struct backup_restore_options *options, struct failure *failure,
                   struct backup_restored *ret_restored)
{
    struct restore r = {
        .client = client, .rows_only = options->rows_only, .total = backup_manifest_rows(m)};
    struct backup_restored counts;
    unsigned users = 0;
    if (options->with_users && m->users.len == 0)
        return failure_set(failure, ST_NOTFOUND,
                           "the backup has no users: leave out --with-users. `torc backup create "
                           "--with-users` stores them.");
    int st = options->merge ? client_connect(client, failure) : check_empty(client, failure);
    if (st < 0)
        return st;
    r.ahead_ms = find_ahead_ms(client);
    lanes_begin(&r);
    progress_start(&r.progress, 0);
    st = check_target(&r, store, m, failure);
    if (st == 0)
        st = end_sessions(&r, m, failure);
    for (size_t i = 0; i < m->keyspace_count && st == 0; i++)
        st = restore_keyspace(&r, store, &m->keyspaces[i], m->later, failure);
    progress_end(&r.progress);
    lanes_end(&r, &counts);
    if (st == 0 && options->with_users) /* last: they may change what this client may do */
        st = backup_users_put(client, buffer_slice(&m->users), failure, &users);
    counts.users = users;
    if (st == 0)
        *ret_restored = counts;
    return st;
}

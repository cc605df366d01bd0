/* A restore's passes over the rows of a keyspace, on parallel connections. */
#include <stdio.h>
#include <string.h>
#include <sys/random.h>

#include "backup/backup_restore_private.h"
#include "base/check.h"
#include "client/now.h"
#include "client/quote.h"

/* VSET's limits for one key, as in replica/siblings.h. */
#define KEY_VALUES_MAX 64u
#define KEY_BYTES_MAX  (1u << 20)

static void on_stored(void *ctx, const struct sink_mark *mark)
{
    const struct lane *lane = ctx;
    struct restore *r = lane->of;
    uint64_t rows = atomic_fetch_add_explicit(&r->stored, 1, memory_order_relaxed) + 1;
    if (lane == r->lanes)
        progress_update(&r->progress, rows, r->total, rows);
}

static void on_skipped(void *ctx, const struct sink_mark *mark)
{
    struct lane *lane = ctx;
    lane->kept++;
    on_stored(ctx, mark); /* for the progress; backup_restore_end_lanes() subtracts it */
}

/* Counts a value that does not fit into its key, and names the key once. */
static void leave_sibling(struct lane *lane, const struct sink_mark *mark)
{
    BUFFER_AUTO struct buffer key = {0};
    lane->siblings_left++;
    if (lane->has_named && strcmp(lane->named.key, mark->key) == 0)
        return;
    lane->has_named = true;
    lane->named = *mark;
    quote_append(&key, slice_str(mark->key));
    fprintf(stderr,
            "torc: WARNING: keyspace %s: a part of key %.*s %s restored, as the key would have too "
            "many values or bytes.\n",
            lane->of->plan->name, (int)key.len, (const char *)key.data,
            lane->of->options->rows_only ? "can't be" : "is not");
}

static void on_refused(void *ctx, const struct sink_mark *mark, struct slice error)
{
    struct lane *lane = ctx;
    BUFFER_AUTO struct buffer key = {0};
    if (lane->refused[0] != '\0')
        return;
    quote_append(&key, slice_str(mark->key));
    struct slice words = error;
    if (!slice_is_word(slice_word(&words), "SIBLINGS"))
        snprintf(lane->refused, sizeof(lane->refused), "%.*s: %.*s", (int)key.len,
                 (const char *)key.data, (int)error.len, (const char *)error.data);
    else
        leave_sibling(lane, mark);
}

static int on_reconnected(void *ctx, struct failure *failure)
{
    const struct lane *lane = ctx;
    return lane->of->plan->overfills ? backup_limits_overfill(lane->client, true, failure) : 0;
}

void backup_restore_begin_lanes(struct restore *r)
{
    static const struct sink_ops ops = {.stored = on_stored,
                                        .refused = on_refused,
                                        .skipped = on_skipped,
                                        .reconnected = on_reconnected};
    CHECK(getrandom(r->token, sizeof(r->token), 0) == sizeof(r->token));
    for (unsigned i = 0; i < BACKUP_LANES; i++) {
        struct lane *lane = &r->lanes[i];
        lane->of = r;
        lane->client = i == 0 ? r->client : &lane->own;
        lane->sink = sink_create(lane->client, &ops, lane);
        lane->batch = (struct backup_batch){
            .sink = lane->sink, .token = r->token, .only_missing = r->options->only.missing};
    }
}

/* Switches all lanes to the keyspace of the caller's client. */
static void lanes_follow(struct restore *r)
{
    for (unsigned i = 1; i < BACKUP_LANES; i++) {
        struct lane *lane = &r->lanes[i];
        client_disconnect(&lane->own);
        lane->own = *r->client;
        lane->own.connection = NULL;
        lane->own.interactive = false;
    }
}

static int lanes_finish(struct restore *r, struct failure *failure)
{
    int st = 0;
    for (unsigned i = 0; i < BACKUP_LANES && st == 0; i++) {
        struct lane *lane = &r->lanes[i];
        st = backup_batch_send(&lane->batch, failure);
        if (st == 0)
            st = sink_finish(lane->sink, failure);
        lane->has_named = false;
        if (st == 0 && lane->refused[0] != '\0')
            st =
                failure_set(failure, ST_DENIED, "keyspace %s: the server refused a row, of key %s.",
                            r->plan->name, lane->refused);
    }
    return st;
}

void backup_restore_end_lanes(struct restore *r, struct backup_restored *ret_counts)
{
    *ret_counts = (struct backup_restored){.rows = r->stored};
    for (unsigned i = 0; i < BACKUP_LANES; i++) {
        ret_counts->rows -= r->lanes[i].kept;
        ret_counts->kept += r->lanes[i].kept;
        ret_counts->expired += r->lanes[i].expired;
        ret_counts->siblings_left += r->lanes[i].siblings_left;
        sink_free(r->lanes[i].sink);
        backup_batch_done(&r->lanes[i].batch);
        backup_probe_free(&r->lanes[i].probe);
        client_disconnect(&r->lanes[i].own);
    }
}

/* The longest of a row's siblings, as a string. */
static struct backup_item longest_sibling(const struct backup_item *item)
{
    struct backup_item longest = {.key = item->key};
    struct slice left = item->value, value;
    for (uint64_t expire_ms; backup_sibling_take(&left, &value, &expire_ms);)
        longest.value = value.len > longest.value.len ? value : longest.value;
    return longest;
}

static int plan_item(struct lane *lane, const struct backup_item *item, struct failure *failure)
{
    const struct restore *r = lane->of;
    const struct backup_item sent = item->form == BACKUP_SIBLINGS ? longest_sibling(item) : *item;
    int st =
        backup_target_check(&r->target, r->plan->name, r->plan->kind.write > 0, &sent, failure);
    lane->planned++;
    backup_weight_add(&lane->weight, item);
    if (st == 0 && r->plan->probes)
        st = backup_probe_add(&lane->probe, lane->client, item->key, failure);
    return st;
}

static int put_string(struct lane *lane, const struct backup_item *item, struct failure *failure)
{
    const struct restore *r = lane->of;
    const struct sink_write write = {
        .key = item->key,
        .value = item->value,
        .expires_at_ms = (int64_t)item->expire_ms,
        .for_good = r->plan->kind.ttl_s > 0 && item->expire_ms == 0,
    };
    const struct sink_mark mark = backup_batch_mark(item->key);
    if (r->options->only.missing)
        return sink_put_missing(lane->sink, &write, &mark, failure);
    uint64_t part_bytes = backup_target_part_bytes(&r->target, item->key);
    bool evicts = backup_limit_evicts(&r->plan->kind.limit);
    return item->value.len <= part_bytes
               ? sink_put(lane->sink, &write, &mark, failure)
               : sink_put_parts(lane->sink, &write, part_bytes, evicts, &mark, failure);
}

uint64_t backup_restore_expired_ms(const struct restore *r)
{
    return wall_ms() / 1000 * 1000 - r->ahead_ms;
}

/* The key is counted with its first value. */
static int put_siblings(struct lane *lane, const struct backup_item *item, struct failure *failure)
{
    const struct sink_mark mark = backup_batch_mark(item->key);
    struct backup_item one = {.key = item->key};
    struct sink_write write = {.key = item->key};
    struct slice left = item->value;
    int st = 0;
    while (st == 0 && backup_sibling_take(&left, &one.value, &one.expire_ms)) {
        if (one.expire_ms != 0 && backup_item_expired(&one, backup_restore_expired_ms(lane->of)))
            continue;
        write.value = one.value;
        write.expires_at_ms = (int64_t)one.expire_ms;
        write.for_good = one.expire_ms == 0;
        st = sink_put(lane->sink, &write, &mark, failure);
        write.uncounted = true;
    }
    if (st == 0 && left.len > 0)
        return failure_set(failure, ST_CORRUPT, "keyspace %s: the siblings of a key are damaged.",
                           lane->of->plan->name);
    return st;
}

/* A trial's server has no siblings, so this works out which VSETs an empty key would refuse. */
static void try_siblings(struct lane *lane, const struct backup_item *item)
{
    const struct sink_mark mark = backup_batch_mark(item->key);
    struct backup_item one = {.key = item->key};
    size_t values = 0, bytes = 0;
    for (struct slice left = item->value; backup_sibling_take(&left, &one.value, &one.expire_ms);) {
        if (one.expire_ms != 0 && backup_item_expired(&one, backup_restore_expired_ms(lane->of)))
            continue;
        if (values == KEY_VALUES_MAX || bytes + one.value.len > KEY_BYTES_MAX) {
            leave_sibling(lane, &mark);
        } else {
            values++;
            bytes += one.value.len;
        }
    }
}

static int put_key(void *ctx, unsigned lane_index, const struct backup_item *item, bool later,
                   struct failure *failure)
{
    struct restore *r = ctx;
    struct lane *lane = &r->lanes[lane_index];
    bool head = item->form == BACKUP_HEAD;
    if (!backup_selection_has_key(&r->options->only, item->key) ||
        (head && backup_trees_is_damaged(r->plan->trees, item->key)))
        return 0;
    if (item->expire_ms != 0 && backup_item_expired(item, backup_restore_expired_ms(r))) {
        /* counted once, by the last pass */
        lane->expired += !later && r->plans_only == r->options->dry_run;
        return 0;
    }
    if (r->plans_only)
        return plan_item(lane, item, failure);
    if (item->form == BACKUP_SIBLINGS && !r->options->rows_only)
        return put_siblings(lane, item, failure);
    if (item->form == BACKUP_SIBLINGS)
        try_siblings(lane, item);
    return head ? backup_batch_head(&lane->batch, item, failure) : put_string(lane, item, failure);
}

static int put_node(void *ctx, unsigned lane, const struct backup_item *item, bool later,
                    struct failure *failure)
{
    struct restore *r = ctx;
    struct slice key;
    uint64_t number;
    bool gone = item->expire_ms != 0; /* on a tree node, an expiry only marks a deletion */
    if (gone || !backup_trees_owner(r->plan->trees, item, &key, &number))
        return 0;
    return backup_batch_node(&r->lanes[lane].batch, key, number, item->value, failure);
}

int backup_restore_rows(struct restore *r, size_t i, bool nodes, struct failure *failure)
{
    const struct backup_walk walk = {.nodes = nodes, .row = nodes ? put_node : put_key, .ctx = r};
    r->plan = &r->plans[i];
    lanes_follow(r);
    int st = 0;
    for (unsigned n = 0; n < BACKUP_LANES && r->plan->overfills && st == 0; n++)
        st = backup_limits_overfill(r->lanes[n].client, true, failure);
    if (st == 0)
        st = backup_walk(r->store, r->m, &r->m->keyspaces[i], &walk, failure);
    if (st == 0)
        st = lanes_finish(r, failure);
    return st == 0 && r->plan->overfills ? backup_limits_overfill(r->client, false, failure) : st;
}

#include "backup/backup_restore.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>

#include "backup/backup_batch.h"
#include "backup/backup_keyspaces.h"
#include "backup/backup_limits.h"
#include "backup/backup_probe.h"
#include "backup/backup_replace.h"
#include "backup/backup_settings.h"
#include "backup/backup_trees.h"
#include "backup/backup_unfinished.h"
#include "backup/backup_users.h"
#include "backup/backup_walk.h"
#include "base/check.h"
#include "base/json_text.h"
#include "base/mem.h"
#include "base/utc.h"
#include "client/keyspaces.h"
#include "client/now.h"
#include "client/progress.h"
#include "client/quote.h"
#include "client/sink.h"
#include "types/dump_libraries.h"

#define SESSION_AHEAD_MS 60000 /* how far ahead a client may date the start of its SESSION */
/* VSET's limits for one key, as in replica/siblings.h. */
#define KEY_VALUES_MAX 64u
#define KEY_BYTES_MAX  (1u << 20)

/* --- rows --- */

/* One of the parallel connections that write rows. */
struct lane {
    struct restore *of;
    struct client own, *client; /* lane 0 uses the caller's client */
    struct sink *sink;
    struct backup_batch batch;
    struct backup_probe probe;
    struct backup_weight weight; /* of the planned rows */
    uint64_t planned, expired, kept, siblings_left;
    bool has_named;         /* `named` is set for this keyspace */
    struct sink_mark named; /* the last key reported as losing siblings */
    char refused[500];      /* the first refused write's error; "": none */
};

/* How one keyspace of the backup will be restored. */
struct plan {
    const char *name;
    struct backup_target_keyspace kind; /* its current or planned settings */
    bool exists;
    bool gets_home;                   /* it exists, and is altered to PARTITIONS 1 */
    bool gets_number;                 /* it gets the backup's DB number */
    bool gets_history;                /* it gets the backup's HISTORY setting, without events */
    bool gets_atomic;                 /* it gets ATOMIC yes */
    bool gets_limit;                  /* it gets the backup's MAXSIZE and POLICY */
    bool limit_last;                  /* but only after its keys, which exceed it */
    bool overfills;                   /* see backup/backup_limits.h */
    bool probes;                      /* count_rows() asks which keys exist */
    bool unused;                      /* no key of it matches, so it is left alone */
    uint64_t rows, overwritten, kept; /* set only by count_rows() */
    struct backup_load load;
    struct backup_trees *trees;
};

struct restore {
    struct client *client;
    struct store *store;
    const struct backup_manifest *m;
    const struct backup_restore_options *options;
    bool whole; /* all keys are restored */
    bool is_rerun;
    struct lane lanes[BACKUP_LANES];
    uint64_t total;
    uint64_t ahead_ms; /* the local clock's lead over the target's; 0 if behind */
    atomic_uint_fast64_t stored;
    struct backup_target target;
    struct plan *plans;                /* one for each keyspace of the manifest */
    const struct plan *plan;           /* of the current keyspace */
    bool plans_only;                   /* rows are counted and checked, not written */
    uint8_t token[BACKUP_TOKEN_BYTES]; /* new per run, to protect existing collections */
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

static void on_skipped(void *ctx, const struct sink_mark *mark)
{
    struct lane *lane = ctx;
    lane->kept++;
    on_stored(ctx, mark); /* for the progress; lanes_end() subtracts it */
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
    if (lane->batch.only_missing && slice_equal(error, slice_str("ERR syntax error")))
        error = slice_str("a node is too old to restore collections with --missing. Upgrade it");
    struct slice words = error;
    if (!slice_is_word(slice_word(&words), "SIBLINGS"))
        snprintf(lane->refused, sizeof(lane->refused), "%.*s: %.*s", (int)key.len,
                 (const char *)key.data, (int)error.len, (const char *)error.data);
    else
        leave_sibling(lane, mark);
}

static void lanes_begin(struct restore *r)
{
    static const struct sink_ops ops = {
        .stored = on_stored, .refused = on_refused, .skipped = on_skipped};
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

static void lanes_end(struct restore *r, struct backup_restored *ret_counts)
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

/* Returns how far the local clock is ahead of the target's, or 0 if unknown. A row is left out only
 * if it has expired by both clocks. */
static uint64_t find_ahead_ms(struct client *client)
{
    struct resp_reply reply = {0};
    struct failure ignored;
    uint64_t own_ms = wall_ms() / 1000 * 1000, its_ms = own_ms;
    if (client_call_words(client, &ignored, &reply, 1, (const char *[]){"TIME"}) == 0 &&
        reply.type == RESP_REPLY_ARRAY && reply.count == 2 && reply.items[0].data != NULL)
        its_ms = strtoull((const char *)reply.items[0].data, NULL, 10) * 1000;
    resp_reply_free(&reply);
    return own_ms > its_ms ? own_ms - its_ms : 0;
}

/* Keys that expire at or before the returned time are left out. */
static uint64_t expired_ms(const struct restore *r)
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
        if (one.expire_ms != 0 && backup_item_expired(&one, expired_ms(lane->of)))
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
        if (one.expire_ms != 0 && backup_item_expired(&one, expired_ms(lane->of)))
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
    if (item->expire_ms != 0 && backup_item_expired(item, expired_ms(r))) {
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

/* Writes the tree nodes or the keys of the manifest's keyspace i, and waits for all replies. They
 * go to the current keyspace of the caller's client. */
static int put_rows(struct restore *r, size_t i, bool nodes, struct failure *failure)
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

/* --- before anything is written --- */

static int count_rows(struct restore *r, size_t i, struct failure *failure)
{
    struct plan *p = &r->plans[i];
    bool created;
    int st = p->exists ? keyspaces_use(r->client, p->name, false, failure, &created) : 0;
    r->plans_only = true;
    if (st == 0)
        st = put_rows(r, i, false, failure);
    r->plans_only = false;
    for (struct lane *lane = r->lanes; lane < r->lanes + BACKUP_LANES && st == 0; lane++) {
        st = backup_probe_finish(&lane->probe, lane->client, failure,
                                 r->options->only.missing ? &p->kept : &p->overwritten);
        p->rows += lane->planned;
        p->load.weight.bytes += lane->weight.bytes;
        p->load.weight.lasting_bytes += lane->weight.lasting_bytes;
        lane->weight = (struct backup_weight){0};
        lane->planned = 0;
    }
    p->rows -= p->kept;
    return st;
}

static void print_plan(const struct restore *r, const struct plan *p)
{
    BUFFER_AUTO struct buffer kind = {0}, text = {0};
    backup_keyspace_describe(&p->kind, &kind);
    if (r->options->json) {
        buffer_append_str(&text, "{\"keyspace\":");
        json_text_append(&text, slice_str(p->name));
        buffer_printf(&text,
                      ",\"created\":%s,\"kind\":\"%.*s\",\"keys\":%" PRIu64
                      ",\"overwritten\":%" PRIu64 "}",
                      p->exists ? "false" : "true", (int)kind.len, (const char *)kind.data, p->rows,
                      p->overwritten);
    } else {
        buffer_printf(&text, "keyspace %s: ", p->name);
        if (!p->exists)
            buffer_printf(&text, "would be created (%.*s); ", (int)kind.len,
                          (const char *)kind.data);
        progress_append_number(&text, p->rows);
        buffer_printf(&text, " key%s would be written, ", p->rows == 1 ? "" : "s");
        progress_append_number(&text, p->overwritten);
        buffer_append_str(&text, " of them overwritten");
    }
    printf("%.*s\n", (int)text.len, (const char *)text.data);
}

/* Collections are read once more, to know the key of each node. */
static int plan_collections(struct restore *r, size_t i, struct failure *failure)
{
    const struct backup_keyspace *k = &r->m->keyspaces[i];
    struct plan *p = &r->plans[i];
    p->trees = backup_trees_create();
    if (!k->collections)
        return 0;
    int st = backup_trees_read(p->trees, r->store, r->m, k, &r->options->only, expired_ms(r),
                               r->options->skip_damaged, failure);
    const struct backup_trees_summary found = backup_trees_summary(p->trees);
    if (st < 0 || found.whole == 0)
        return st;
    st = backup_target_check_collections(r->client, p->name, k->field_ttls, &p->kind, failure);
    const struct backup_item longest = {
        .form = BACKUP_NODE, .key = found.longest_key, .value.len = found.longest_bytes};
    return st == 0 ? backup_target_check(&r->target, p->name, false, &longest, failure) : st;
}

/* Whether the target may keep keys that the restore does not write. */
static bool keeps_keys(const struct backup_restore_options *o)
{
    return o->merge || o->only.missing || o->only.match != NULL;
}

/* A limit is set only where it can't evict keys that the target had before. */
static int plan_limit(const struct restore *r, const struct backup_keyspace *k, struct plan *p,
                      struct failure *failure)
{
    bool lacks_limit = k->limit.bytes != 0 && p->kind.limit.bytes == 0;
    p->gets_limit = lacks_limit && (!p->exists || (r->whole && !keeps_keys(r->options)));
    if (p->gets_limit)
        p->kind.limit = k->limit;
    else if (lacks_limit)
        fprintf(stderr,
                "torc: keyspace %s has a size limit in the backup, and stays without one. To set "
                "it: `torc keyspace alter %s maxsize %" PRIu64 " policy %s`.\n",
                p->name, p->name, k->limit.bytes, k->limit.policy);
    if (p->kind.limit.bytes == 0 || p->load.weight.bytes == 0)
        return 0;
    p->load.own_limit_bytes = k->limit.bytes;
    p->load.adds_to_others =
        keeps_keys(r->options) && p->rows > 0 && p->kind.keys > p->overwritten + p->kept;
    p->load.by_script =
        r->options->only.missing && p->kind.ttl_s > 0 && p->load.weight.lasting_bytes > 0;
    int st = backup_limits_check(r->client, &p->load, &p->kind, failure, &p->overfills);
    p->limit_last = p->gets_limit && !p->overfills && p->load.weight.bytes > k->limit.bytes;
    return p->limit_last && st == ST_LIMIT ? 0 : st;
}

/* Rereads the pages only if rows must be counted, or a row may be too long. A long row matters only
 * if it has not expired and no later row replaces it. */
static int plan_keyspace(struct restore *r, size_t i, struct failure *failure)
{
    const struct backup_restore_options *o = r->options;
    const struct backup_keyspace *k = &r->m->keyspaces[i];
    struct plan *p = &r->plans[i];
    p->name = p->load.keyspace = backup_selection_target(&o->only, k->name);
    int st = backup_target_keyspace(r->client, p->name, failure, &p->kind);
    if (st < 0 && st != ST_NOTFOUND)
        return st;
    p->exists = st == 0;
    if (!p->exists)
        p->kind = backup_keyspace_fit(&r->target, k);
    uint64_t rows = k->sum.rows + k->sum.expiring_rows;
    if (k->siblings && !p->kind.siblings && rows > 0 && !o->rows_only)
        return failure_set(failure, ST_UNSUPPORTED,
                           "nothing was restored: keyspace %s has SIBLINGS in the backup, and "
                           "would lose concurrent values here. Restore it into a cluster, and name "
                           "a new keyspace or one with SIBLINGS with -n and --into.",
                           k->name);
    if (p->kind.spreading && !o->rows_only) /* the switch would drop half-restored collections */
        return failure_set(
            failure, ST_UNSUPPORTED,
            "nothing was restored: keyspace %s is spreading. Wait until `torc status` says done, "
            "or cancel that with `torc keyspace alter %s partitions 1 online`.",
            p->name, p->name);
    /* Setting PARTITIONS 1 flushes the keyspace. So it must be empty, with no concurrent writers
     * expected. It may be refused, so it is not tried once --replace has deleted keys. */
    p->gets_home = p->exists && k->one_partition && !p->kind.one_partition && p->kind.write == 0 &&
                   p->kind.keys == 0 && !keeps_keys(o) && !(o->only.replace && r->is_rerun);
    p->kind.one_partition |= p->gets_home;
    /* A copy under another name must not take the original's clients. */
    p->gets_number = k->number != 0 && p->kind.number == 0 && strcmp(p->name, k->name) == 0;
    p->kind.number = p->gets_number ? k->number : p->kind.number;
    p->gets_history = k->history_s != 0 && p->kind.history_s == 0 && !o->rows_only &&
                      (r->whole || !p->exists) && strcmp(p->name, k->name) == 0;
    p->kind.history_s = p->gets_history ? k->history_s : p->kind.history_s;
    p->gets_atomic = k->atomic && !p->kind.atomic && !o->rows_only && (r->whole || !p->exists);
    p->kind.atomic |= p->gets_atomic && r->target.clustered;
    st = plan_collections(r, i, failure);
    if (st < 0)
        return st;
    bool weighs =
        !o->rows_only && (k->limit.bytes != 0 || p->kind.limit.bytes != 0 || o->only.replace);
    p->probes = p->kind.keys > 0 && (o->dry_run || (p->kind.limit.bytes != 0 && keeps_keys(o)));
    bool counts = weighs || o->dry_run || o->only.match != NULL ||
                  !backup_target_takes(&r->target, &r->m->longest);
    st = counts ? count_rows(r, i, failure) : 0;
    r->total += counts ? p->rows + p->kept : rows;
    p->unused = o->only.match != NULL && p->rows + p->kept == 0;
    if (st < 0 || p->unused || o->rows_only)
        return st;
    st = plan_limit(r, k, p, failure);
    if (st < 0)
        return st;
    if (o->only.missing && p->kind.write > 0 && rows > 0)
        return failure_set(failure, ST_UNSUPPORTED,
                           "nothing was restored: keyspace %s has MODE quorum, where --missing "
                           "could overwrite a concurrent write. Choose a strong keyspace with -n, "
                           "or see \"Undo a flush\" in the manual.",
                           p->name);
    /* Databases 0 to 15 share mode and replicas, so comparing the first covers the empty ones. */
    if (!p->exists)
        backup_keyspace_tell_fit(&r->target, k, p->name);
    else if (i == 0 || rows > 0 || p->kind.ttl_s > 0 || k->one_partition ||
             !keyspaces_is_numbered(p->name))
        backup_target_compare(&r->target, k, p->name, r->whole, &p->kind);
    if (o->dry_run && (p->rows + p->kept > 0 || !p->exists))
        print_plan(r, p);
    return 0;
}

/* A rerun of an unfinished restore may overwrite the keys that it wrote. The target records only
 * one unfinished restore, and only a whole restore may replace another's record. */
static int check_allowed(struct restore *r, struct failure *failure)
{
    const struct backup_restore_options *o = r->options;
    struct backup_unfinished other;
    char moment[UTC_BYTES];
    int st = backup_unfinished_get(r->client, failure, &other);
    if (st < 0)
        return st;
    r->is_rerun = other.id == backup_selection_id(&o->only, r->m->moment_ms);
    if (r->is_rerun) {
        fprintf(stderr, "torc: this restore was begun before and has not finished: %s.\n",
                o->only.missing ? "it continues" : "all its keys are written again");
        return 0;
    }
    struct backup_selection plain = o->only;
    plain.replace = false;
    if (o->only.replace && (other.id == backup_selection_id(&o->only, other.moment_ms) ||
                            other.id == backup_selection_id(&plain, other.moment_ms)))
        return 0; /* it deletes all that the other one has written */
    utc_text(other.moment_ms, moment);
    /* Backups continue during a restore of selected keys, so a rerun may pick a newer backup. */
    if (!r->whole && other.id == backup_selection_id(&o->only, other.moment_ms))
        return failure_set(failure, ST_EXISTS,
                           "nothing was restored: a restore of these keys as of another moment, "
                           "%s, has not finished. Finish it with `--at %" PRIu64
                           "`, or give it up: `torc BACKUP REPORT DISMISSED`.",
                           moment, other.moment_ms);
    if (other.id != 0 && !r->whole)
        return failure_set(
            failure, ST_EXISTS,
            "nothing was restored: another restore, of keys of %s, has not finished. "
            "Wait for it, run it again, or give it up: `torc BACKUP REPORT DISMISSED`.",
            moment);
    st = o->merge || o->only.missing || o->only.replace
             ? 0
             : backup_keyspaces_check_empty(r->client, &o->only, failure);
    if (st == 0 && other.id != 0)
        fprintf(
            stderr,
            "torc: WARNING: another restore, of keys of %s, has not finished. This one takes its "
            "place in the server's status.\n",
            moment);
    return st;
}

static int plan_replace(struct restore *r, struct failure *failure)
{
    struct backup_replace replace = {.m = r->m,
                                     .options = r->options,
                                     .target = &r->target,
                                     .keys = r->total,
                                     .is_rerun = r->is_rerun};
    for (size_t i = 0; i < r->m->keyspace_count; i++) {
        const struct backup_keyspace *k = &r->m->keyspaces[i];
        const struct plan *p = &r->plans[i];
        unsigned copies = p->kind.replicas != 0 ? p->kind.replicas : r->target.replicas;
        copies = copies < r->target.members ? copies : r->target.members;
        for (size_t n = 0; n < k->page_count; n++)
            replace.stored_bytes += k->pages[n].stored_bytes * (copies != 0 ? copies : 1);
        replace.weight_bytes += p->load.weight.bytes;
        replace.has_ttls |= p->kind.ttl_s != 0 || k->ttl_ms != 0;
        replace.has_cache |= backup_limit_evicts(&p->kind.limit);
        replace.has_siblings |= p->kind.siblings;
    }
    return backup_replace_check(r->client, &replace, failure);
}

/* A dry run says what --merge would overwrite, and then fails as the restore would. */
static int plan(struct restore *r, struct failure *failure)
{
    struct failure refusal;
    int allowed = check_allowed(r, &refusal), st = 0;
    if (allowed == 0 || (allowed == ST_EXISTS && r->options->dry_run)) {
        r->ahead_ms = find_ahead_ms(r->client);
        r->target = backup_target_learn(r->client);
        r->target.conditional = r->options->only.missing;
        for (size_t i = 0; i < r->m->keyspace_count && st == 0; i++)
            st = plan_keyspace(r, i, failure);
        if (st == 0 && r->whole && !r->options->rows_only)
            st = backup_settings_tell(r->client, &r->target, r->m,
                                      r->options->json ? stderr : stdout, failure);
        if (st == 0 && allowed == 0 && r->options->only.replace)
            st = plan_replace(r, failure);
    }
    if (st == 0 && allowed < 0)
        *failure = refusal;
    return st < 0 ? st : allowed;
}

/* --- writing --- */

static int set_limit(struct restore *r, size_t i, bool last, struct failure *failure)
{
    struct plan *p = &r->plans[i];
    if (!p->gets_limit || p->limit_last != last)
        return 0;
    p->gets_limit = false;
    p->kind.limit = r->m->keyspaces[i].limit;
    return backup_keyspace_set_limit(r->client, p->name, &p->kind.limit, failure);
}

/* A whole restore sets TTLs after the rows, in set_ttl(). A restore of selected keys sets the TTL
 * at creation: it never alters an existing keyspace's TTL, so a rerun could not add it. */
static int create_keyspaces(struct restore *r, struct failure *failure)
{
    int st = 0;
    for (size_t i = 0; i < r->m->keyspace_count && st == 0; i++) {
        if (r->plans[i].gets_home)
            st = backup_keyspace_set_home(r->client, r->plans[i].name, failure);
        if (r->plans[i].exists || r->plans[i].unused)
            continue;
        st = backup_keyspace_create(r->client, &r->target, &r->m->keyspaces[i], r->plans[i].name,
                                    !r->whole, failure);
        if (st == 0)
            st = set_limit(r, i, false, failure);
    }
    for (size_t i = 0; i < r->m->keyspace_count && st == 0; i++)
        if (r->plans[i].gets_number && !r->plans[i].unused)
            st = backup_keyspace_set_number(r->client, r->plans[i].name, r->plans[i].kind.number,
                                            failure);
    for (size_t i = 0; i < r->m->keyspace_count && st == 0; i++)
        if (r->plans[i].gets_atomic && !r->plans[i].unused)
            st = backup_keyspace_set_atomic(r->client, r->plans[i].name, failure);
    /* Before the rows: keys that are older than the history have no event when they expire. */
    for (size_t i = 0; i < r->m->keyspace_count && st == 0; i++)
        if (r->plans[i].gets_history && !r->plans[i].unused)
            st = backup_keyspace_set_history(r->client, r->plans[i].name,
                                             r->plans[i].kind.history_s, failure);
    return st;
}

/* Called after the rows are written, or keys without a TTL would inherit the keyspace's. */
static int set_ttl(struct restore *r, const struct backup_keyspace *k, struct failure *failure)
{
    char seconds[24];
    struct resp_reply reply = {0};
    snprintf(seconds, sizeof(seconds), "%" PRIu64, (k->ttl_ms + 999) / 1000);
    int st = client_call_words(r->client, failure, &reply, 5,
                               (const char *[]){"KEYSPACE", "ALTER", k->name, "TTL", seconds});
    if (st == 0 && reply.type == RESP_REPLY_ERROR)
        st = failure_set(failure, ST_DENIED, "KEYSPACE ALTER %s: %.*s%s", k->name, (int)reply.len,
                         reply.data, client_advice(&reply));
    resp_reply_free(&reply);
    return st;
}

static int restore_keyspace(struct restore *r, size_t i, struct failure *failure)
{
    const struct backup_keyspace *k = &r->m->keyspaces[i];
    struct plan *p = &r->plans[i];
    bool created;
    int st = keyspaces_use(r->client, p->name, false, failure, &created);
    if (st == 0 && (!p->exists || p->kind.limit.bytes != 0))
        st = backup_target_keyspace(r->client, p->name, failure, &p->kind);
    if (st == 0 && k->collections)
        st = put_rows(r, i, true, failure);
    if (st == 0)
        st = put_rows(r, i, false, failure);
    return st == 0 && r->whole && k->ttl_ms != 0 ? set_ttl(r, k, failure) : st;
}

/* Ends the sessions begun before the backup. A backup has the writes of numbered requests (REQ),
 * but no record of which ones ran, so a resent request would run twice. Keyspaces must be created
 * first, since some have their own partitions and thus their own sessions. */
static int end_sessions(struct restore *r, struct failure *failure)
{
    char before[24];
    struct resp_reply reply = {0};
    snprintf(before, sizeof(before), "%" PRIu64, r->m->moment_ms + SESSION_AHEAD_MS);
    int st = client_call_words(r->client, failure, &reply, 3,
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

static int put_libraries(struct restore *r, struct failure *failure)
{
    const struct slice argv[] = {slice_str("FUNCTION"), slice_str("RESTORE"),
                                 buffer_slice(&r->m->libraries), slice_str("REPLACE")};
    struct resp_reply reply = {0};
    int st = client_call(r->client, 4, argv, failure, &reply);
    if (st == 0 && reply.type == RESP_REPLY_ERROR)
        st = failure_set(failure, ST_DENIED,
                         "no key was restored, as the backup's function libraries were refused: "
                         "%.*s%s. With -n only keys are restored.",
                         (int)reply.len, (const char *)reply.data, client_advice(&reply));
    resp_reply_free(&reply);
    return st;
}

static int write_all(struct restore *r, struct failure *failure)
{
    const struct backup_selection *only = &r->options->only;
    bool recorded = false;
    int st = create_keyspaces(r, failure);
    if (st == 0 && r->whole)
        st = end_sessions(r, failure);
    if (st == 0 && r->whole && r->m->libraries_hash != 0)
        st = put_libraries(r, failure);
    if (st == 0 && !r->options->rows_only)
        st = backup_unfinished_begin(r->client, only, r->m->moment_ms, failure, &recorded);
    if (st < 0)
        return st;
    CHECK(recorded || !only->replace);
    st = only->replace ? backup_replace_delete(r->client, only, failure) : 0;
    for (size_t i = 0; i < r->m->keyspace_count && st == 0; i++)
        st = set_limit(r, i, false, failure);
    progress_start(&r->progress, 0);
    for (size_t i = 0; i < r->m->keyspace_count && st == 0; i++)
        st = r->plans[i].unused ? 0 : restore_keyspace(r, i, failure);
    progress_end(&r->progress);
    if (st == 0 && r->whole)
        st = backup_settings_put(r->client, &r->target, r->m, failure);
    for (size_t i = 0; i < r->m->keyspace_count && st == 0; i++)
        st = set_limit(r, i, true, failure);
    if (st == 0 && recorded)
        st = backup_unfinished_end(r->client, only, r->m->moment_ms, failure);
    if (st < 0 && !r->options->rows_only)
        fprintf(stderr,
                "torc: the restore has not finished. To finish it, run the same command again%s.\n",
                recorded || only->missing ? "" : ", with --merge");
    return st;
}

static unsigned count_users(const struct backup_manifest *m)
{
    unsigned lines = 0;
    for (size_t i = 0; i < m->users.len; i++)
        lines += m->users.data[i] == '\n';
    return lines;
}

int backup_restore(struct client *client, struct store *store, const struct backup_manifest *m,
                   const struct backup_restore_options *options, struct failure *failure,
                   struct backup_restored *ret_restored)
{
    MEM_AUTO struct plan *plans = mem_zalloc((m->keyspace_count + 1) * sizeof(*plans));
    struct restore r = {.client = client,
                        .store = store,
                        .m = m,
                        .options = options,
                        .whole = backup_selection_is_all(&options->only),
                        .plans = plans};
    struct backup_restored counts;
    CHECK(r.whole || !options->with_users);
    if (options->with_users && m->users.len == 0)
        return failure_set(failure, ST_NOTFOUND,
                           "the backup has no users: leave out --with-users. `torc backup create "
                           "--with-users` stores them.");
    lanes_begin(&r);
    int st = plan(&r, failure);
    if (st == 0 && !options->dry_run)
        st = write_all(&r, failure);
    lanes_end(&r, &counts);
    counts.libraries = r.whole ? dump_libraries_count(buffer_slice(&m->libraries)) : 0;
    for (size_t i = 0; i < m->keyspace_count && options->dry_run; i++) {
        counts.rows += plans[i].rows;
        counts.kept += plans[i].kept;
        counts.overwritten += plans[i].overwritten;
    }
    for (size_t i = 0; i < m->keyspace_count && plans[i].trees != NULL; i++) {
        const struct backup_trees_summary found = backup_trees_summary(plans[i].trees);
        counts.damaged += found.damaged;
        counts.trees_hash += found.hash;
        backup_trees_free(plans[i].trees);
    }
    for (size_t i = 0; i < m->keyspace_count && st == 0 && !options->dry_run; i++)
        counts.evicted += backup_limits_tell_evictions(client, &plans[i].load, &plans[i].kind);
    if (options->with_users && options->dry_run)
        counts.users = count_users(m);
    else if (options->with_users && st == 0)
        st = backup_users_put(client, buffer_slice(&m->users), failure, &counts.users);
    if (st == 0)
        *ret_restored = counts;
    return st;
}

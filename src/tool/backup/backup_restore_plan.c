/* What a restore checks and decides before it writes anything. A dry run does only this. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "backup/backup_keyspaces.h"
#include "backup/backup_replace.h"
#include "backup/backup_restore_private.h"
#include "backup/backup_settings.h"
#include "backup/backup_unfinished.h"
#include "base/json_text.h"
#include "base/utc.h"
#include "client/keyspaces.h"
#include "client/now.h"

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

static int count_rows(struct restore *r, size_t i, struct failure *failure)
{
    struct plan *p = &r->plans[i];
    bool created;
    int st = p->exists ? keyspaces_use(r->client, p->name, false, failure, &created) : 0;
    r->plans_only = true;
    if (st == 0)
        st = backup_restore_rows(r, i, false, failure);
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
    int st = backup_trees_read(p->trees, r->store, r->m, k, &r->options->only,
                               backup_restore_expired_ms(r), r->options->skip_damaged, failure);
    const struct backup_trees_summary found = backup_trees_summary(p->trees);
    if (st < 0 || found.whole == 0)
        return st;
    st = backup_target_check_collections(p->name, &p->kind, failure);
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
    if (r->by_number && o->only.replace && o->only.into == NULL && p->kind.number != k->number &&
        (p->kind.number != 0 || p->kind.keys > 0))
        return failure_set(failure, ST_INVALID,
                           "nothing was deleted or restored: database %u of the backup is keyspace "
                           "%s, which does not have that number here. Name the keyspace to replace "
                           "with --into.",
                           k->number, k->name);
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
        return backup_unfinished_refuse(&other, failure);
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
        replace.creates |= !p->exists;
        replace.alters |= p->gets_home || p->gets_number;
    }
    int st = backup_replace_check(r->client, &replace, failure);
    for (const struct plan *p = r->plans; p < r->plans + r->m->keyspace_count && st == 0; p++)
        if (p->rows > 0)
            st = backup_replace_try_writes(r->client, &r->target, p->name, &p->kind, p->exists,
                                           failure);
    return st == 0 ? backup_replace_confirm(r->client, &replace, failure) : st;
}

/* A dry run says what --merge would overwrite, and then fails as the restore would. */
int backup_restore_plan(struct restore *r, struct failure *failure)
{
    struct failure refusal;
    r->target = backup_target_learn(r->client);
    int allowed = check_allowed(r, &refusal), st = 0;
    if (allowed == 0 || (allowed == ST_EXISTS && r->options->dry_run)) {
        r->ahead_ms = find_ahead_ms(r->client);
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

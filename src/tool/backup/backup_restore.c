#include "backup/backup_restore.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "backup/backup_keyspaces.h"
#include "backup/backup_libraries.h"
#include "backup/backup_replace.h"
#include "backup/backup_restore_private.h"
#include "backup/backup_settings.h"
#include "backup/backup_unfinished.h"
#include "base/check.h"
#include "base/mem.h"
#include "client/keyspaces.h"
#include "client/retry.h"
#include "types/dump_libraries.h"

#define SESSION_AHEAD_MS 60000 /* how far ahead a client may date the start of its SESSION */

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
        if (st < 0 || r->plans[i].exists || r->plans[i].unused)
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
    int st = retry_call_words(r->client, failure, &reply, 5,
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
        st = backup_restore_rows(r, i, true, failure);
    if (st == 0)
        st = backup_restore_rows(r, i, false, failure);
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
    int st = retry_call_words(r->client, failure, &reply, 3,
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

static int write_all(struct restore *r, struct failure *failure)
{
    const struct backup_selection *only = &r->options->only;
    bool recorded = false;
    int st = create_keyspaces(r, failure);
    /* Again: keyspaces are new, and the question may have waited long for its answer. */
    for (size_t i = 0; i < r->m->keyspace_count && only->replace && st == 0; i++)
        if (r->plans[i].rows > 0)
            st = backup_replace_try_writes(r->client, &r->target, r->plans[i].name,
                                           &r->plans[i].kind, true, failure);
    if (st == 0 && r->whole)
        st = end_sessions(r, failure);
    if (st == 0 && r->whole && r->m->libraries_hash != 0)
        st =
            backup_libraries_put(r->client, buffer_slice(&r->m->libraries), only->replace, failure);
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

int backup_restore(struct client *client, struct store *store, const struct backup_manifest *m,
                   const struct backup_restore_options *options, struct failure *failure,
                   struct backup_restored *ret_restored)
{
    MEM_AUTO struct plan *plans = mem_zalloc((m->keyspace_count + 1) * sizeof(*plans));
    struct backup_restore_options named = *options;
    bool by_number =
        named.only.keyspace != NULL && strcmp(named.only.keyspace, m->keyspaces[0].name) != 0;
    if (by_number)
        named.only.keyspace = m->keyspaces[0].name;
    struct restore r = {.client = client,
                        .store = store,
                        .m = m,
                        .options = &named,
                        .whole = backup_selection_is_all(&options->only),
                        .by_number = by_number,
                        .plans = plans};
    struct backup_restored counts;
    backup_restore_begin_lanes(&r);
    int st = backup_restore_plan(&r, failure);
    if (st < 0 && options->only.replace)
        backup_replace_say_unchanged(failure);
    if (st == 0 && !options->dry_run)
        st = write_all(&r, failure);
    backup_restore_end_lanes(&r, &counts);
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
    if (st == 0)
        *ret_restored = counts;
    return st;
}

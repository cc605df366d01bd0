#include "transfer/follow/evictions.h"

#include <stdio.h>

#include "base/check.h"
#include "client/fields.h"
#include "client/keyspaces.h"
#include "client/retry.h"

static bool is_among(struct slice word, const char *const *names)
{
    while (*names != NULL && !slice_is_word(word, *names))
        names++;
    return *names != NULL;
}

bool evictions_write_builds(size_t argc, const struct slice *argv, struct buffer *deleted)
{
    /* These store a whole value, or leave a missing key missing. */
    static const char *const safe[] = {
        "set",  "setnx",  "getset",  "mset",      "msetnx",  "msetex",     "restore",
        "del",  "unlink", "flushdb", "pexpireat", "persist", "hpexpireat", "hpersist",
        "hdel", "srem",   "zrem",    "lpop",      "rpop",    "ltrim",      NULL};
    /* These store a whole value right after the DEL of their key, as in a snapshot. */
    static const char *const creating[] = {"hset", "hmset", "hsetex", "sadd",
                                           "zadd", "rpush", NULL};
    bool is_new = argc > 1 && deleted->len > 0 && slice_equal(argv[1], buffer_slice(deleted));
    buffer_clear(deleted);
    if (argc > 1 && slice_is_word(argv[0], "del"))
        buffer_append_slice(deleted, argv[1]);
    if (!is_among(argv[0], safe))
        return !is_new || !is_among(argv[0], creating);
    for (size_t i = 3; i < argc; i++)
        if (slice_is_word(argv[i], "keepttl"))
            return true;
    return false;
}

/* ST_NOTFOUND: Torc does not know the whole size yet. */
static int measure(struct evictions *e, struct applier *applier, int database, const char *name,
                   struct failure *failure)
{
    REPLY_AUTO struct resp_reply info = {0};
    const struct slice argv[] = {slice_str("KEYSPACE"), slice_str("INFO"), slice_str(name)};
    int st = applier_call(applier, database, ARRAY_SIZE(argv), argv, failure, &info);
    if (st < 0)
        return st;
    int64_t count = fields_int(&info, "evicted_keys", 0);
    e->has_exceeded |=
        count > e->count || fields_int(&info, "size", 0) > fields_int(&info, "maxsize", 0);
    e->count = count;
    if (e->has_exceeded || fields_int(&info, "size_known", 1) != 0)
        return 0;
    return failure_set(failure, ST_NOTFOUND,
                       "Torc does not know yet whether keyspace %s is within its MAXSIZE.", name);
}

int evictions_check(struct evictions *e, struct applier *applier, int database,
                    enum evictions_moment moment, struct failure *failure)
{
    REPLY_AUTO struct resp_reply list = {0};
    const struct slice argv[] = {slice_str("KEYSPACE"), slice_str("LIST"), slice_str("DETAILS")};
    struct retry retry = {.timeout_ms = applier->client->timeout_ms};
    int st = applier_call(applier, database, ARRAY_SIZE(argv), argv, failure, &list);
    if (st < 0)
        return st;
    const struct resp_reply *details = keyspaces_details(applier->client, &list);
    const char *name = fields_text(details, "name"), *policy = fields_text(details, "policy");
    e->is_cache = policy[0] != '\0' && strcmp(policy, "noeviction") != 0;
    do {
        st = e->is_cache && !e->has_exceeded ? measure(e, applier, database, name, failure) : 0;
    } while (st == ST_NOTFOUND && moment == EVICTIONS_END && retry_wait(&retry, failure) == 0);
    e->has_exceeded &= moment != EVICTIONS_BEGIN;
    if (st == ST_DENIED && e->has_built && moment == EVICTIONS_END)
        fprintf(stderr,
                "torc: keys may be wrong if keyspace %s has evicted during the move. This user may "
                "not run KEYSPACE INFO, which would tell: check with `torc import --verify`.\n",
                name);
    const char *outcome = "they may be wrong";
    if (e->has_built && e->has_exceeded && strstr(policy, "allkeys") != NULL) {
        REPLY_AUTO struct resp_reply reply = {0};
        const struct slice flush = slice_str("FLUSHDB");
        if (applier_call(applier, database, 1, &flush, failure, &reply) == 0)
            outcome = "it was flushed";
    }
    if (e->has_built && e->has_exceeded)
        return failure_set(
            failure, ST_LIMIT,
            "keyspace %s may have evicted keys that are written in several steps, so %s. "
            "Lift its MAXSIZE until the move is over: `torc keyspace alter %s maxsize 0`.",
            name, outcome, name);
    return st == ST_DENIED || (st == ST_NOTFOUND && moment != EVICTIONS_END) ? 0 : st;
}

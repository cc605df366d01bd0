#include "backup/backup_target.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "backup/backup_batch.h"
#include "base/hash.h"
#include "client/fields.h"
#include "client/keyspaces.h"
#include "client/quote.h"
#include "client/retry.h"

#define WORDS_BYTES     20 /* command overhead: SET, PXAT and a time */
#define KEY_SHOWN_BYTES 60

static void learn_cluster(struct client *client, struct backup_target *t)
{
    struct failure ignored;
    struct resp_reply reply;
    if (retry_read_words(client, &ignored, &reply, 2, (const char *[]){"CLUSTER", "STATUS"}) < 0)
        return;
    for (size_t i = 0; i < fields_count(&reply, "members"); i++) {
        const struct resp_reply *member = fields_item(&reply, "members", i);
        const char *state = fields_text(member, "state");
        bool holds = fields_int(member, "weight", 0) > 0 &&
                     (strcmp(state, "active") == 0 || strcmp(state, "joining") == 0);
        t->members += holds;
        t->members_alive += holds && strcmp(fields_text(member, "reach"), "alive") == 0;
    }
    int64_t partitions = fields_int(fields_get(&reply, "partitions"), "in_slots", 0);
    t->partitions = partitions > 0 && partitions <= HASH_SLOTS ? (unsigned)partitions : 0;
    resp_reply_free(&reply);
}

struct backup_target backup_target_learn(struct client *client)
{
    client->retries = true;
    struct backup_target t = {
        .limits = limits_learn(client), .clustered = true, .command_bytes_max = UINT64_MAX};
    struct failure ignored; /* the next request will fail too */
    struct resp_reply reply;
    if (retry_read_words(client, &ignored, &reply, 1, (const char *[]){"HELLO"}) < 0)
        return t;
    t.clustered = reply.type == RESP_REPLY_ERROR || client_hello_clustered(&reply);
    resp_reply_free(&reply);
    client->retries &= t.clustered;
    if (!t.clustered)
        return t;
    limits_learn_one(client, "cluster-command-bytes-max", &t.command_bytes_max);
    learn_cluster(client, &t);
    client->retries &= t.members == 0 || 2 * t.members_alive > t.members;
    struct backup_target_keyspace zero = {0};
    if (backup_target_keyspace(client, "0", &ignored, &zero) == 0) {
        t.replicas = zero.replicas;
        t.quorum = zero.write > 0;
    }
    return t;
}

static struct backup_limit limit_of(const struct resp_reply *info)
{
    struct backup_limit limit = {.bytes = (uint64_t)fields_int(info, "maxsize", 0)};
    snprintf(limit.policy, sizeof(limit.policy), "%s", fields_text(info, "policy"));
    return limit;
}

int backup_target_keyspace(struct client *client, const char *name, struct failure *failure,
                           struct backup_target_keyspace *ret_keyspace)
{
    struct resp_reply reply;
    int st =
        retry_read_words(client, failure, &reply, 3, (const char *[]){"KEYSPACE", "INFO", name});
    if (st < 0)
        return st;
    if (reply.type == RESP_REPLY_ERROR)
        st = failure_set(
            failure, client_error_is(&reply, "ERR there is no keyspace") ? ST_NOTFOUND : ST_DENIED,
            "keyspace %s: %.*s", name, (int)reply.len, (const char *)reply.data);
    else
        *ret_keyspace = (struct backup_target_keyspace){
            .replicas = (unsigned)fields_int(&reply, "replicas_wanted", 0),
            .read = (unsigned)fields_int(&reply, "read", 0),
            .write = (unsigned)fields_int(&reply, "write", 0),
            .ttl_s = (uint64_t)fields_int(&reply, "ttl", 0),
            .history_s = (uint64_t)fields_int(&reply, "history", 0),
            .keys = (uint64_t)fields_int(&reply, "keys", 0),
            .number = (unsigned)fields_int(&reply, "db", 0),
            .one_partition = fields_int(&reply, "partitions", 0) == 1,
            .atomic = fields_int(&reply, "atomic", 0) == 1,
            .spreading = strcmp(fields_text(&reply, "spreading"), "copying") == 0,
            .siblings = fields_int(&reply, "siblings", 0) == 1,
            .limit = limit_of(&reply),
            .size_bytes = (uint64_t)fields_int(&reply, "size", 0),
            .evictions = (uint64_t)fields_int(&reply, "evicted_keys", 0),
        };
    resp_reply_free(&reply);
    return st;
}

/* --- existing keyspaces --- */

static void compare_mode(const struct backup_keyspace *k, const char *name,
                         const struct backup_target_keyspace *there)
{
    const char *remedy =
        keyspaces_is_numbered(name)
            ? "Databases 0 to 15 have the mode that their cluster was bootstrapped with (--mode). "
              "With -n and --into, a new keyspace gets the backup's mode."
            : "To get it as it was, drop it (KEYSPACE DROP) and restore again.";
    if (k->write == 0 && there->write > 0)
        fprintf(
            stderr,
            "torc: WARNING: keyspace %s is strong in the backup, but stays of MODE quorum here: "
            "it has no transactions, and reads may be stale. %s\n",
            name, remedy);
    else if (k->write > 0 && there->write == 0)
        fprintf(stderr,
                "torc: WARNING: keyspace %s is of MODE quorum in the backup, but stays strong "
                "here. %s\n",
                name, remedy);
    else if (k->read != there->read || k->write != there->write)
        fprintf(stderr,
                "torc: keyspace %s has READ %u WRITE %u in the backup, but keeps READ %u WRITE %u "
                "here.\n",
                name, k->read, k->write, there->read, there->write);
}

static void compare_ttl(const struct backup_keyspace *k, const char *name, bool whole,
                        const struct backup_target_keyspace *there)
{
    uint64_t ttl_s = (k->ttl_ms + 999) / 1000;
    if (there->ttl_s == ttl_s)
        return;
    if (ttl_s == 0)
        fprintf(stderr,
                "torc: keyspace %s has no TTL in the backup, but keeps TTL %" PRIu64
                " here. Restored keys don't get it until they are written again; `KEYSPACE ALTER "
                "%s TTL 0` removes it.\n",
                name, there->ttl_s, name);
    else if (!whole)
        fprintf(stderr,
                "torc: keyspace %s has TTL %" PRIu64 " in the backup, but keeps TTL %" PRIu64
                " here.\n",
                name, ttl_s, there->ttl_s);
    else if (there->ttl_s != 0)
        fprintf(stderr,
                "torc: keyspace %s gets TTL %" PRIu64 " from the backup, in place of TTL %" PRIu64
                ".\n",
                name, ttl_s, there->ttl_s);
}

void backup_target_compare(const struct backup_target *t, const struct backup_keyspace *k,
                           const char *name, bool whole, const struct backup_target_keyspace *there)
{
    unsigned replicas = k->replicas != 0 ? k->replicas : t->replicas;
    compare_mode(k, name, there);
    if (t->clustered && replicas != 0 && replicas != there->replicas)
        fprintf(
            stderr,
            "torc: keyspace %s would have REPLICAS %u by the backup, but keeps REPLICAS %u here.\n",
            name, replicas, there->replicas);
    compare_ttl(k, name, whole, there);
    if (k->number != 0 && k->number != there->number && strcmp(k->name, name) == 0)
        fprintf(stderr,
                "torc: keyspace %s has DB %u in the backup, but does not get that number here.\n",
                name, k->number);
    if (k->atomic && !there->atomic && !there->one_partition && t->clustered)
        fprintf(stderr,
                "torc: keyspace %s has ATOMIC yes in the backup, but keeps ATOMIC no here.\n",
                name);
    if (k->one_partition != there->one_partition)
        fprintf(
            stderr,
            "torc: keyspace %s has PARTITIONS %s in the backup, but keeps PARTITIONS %s here.\n",
            name, k->one_partition ? "1" : "ALL", there->one_partition ? "1" : "ALL");
}

int backup_target_check_collections(const char *name, const struct backup_target_keyspace *there,
                                    struct failure *failure)
{
    if (there->write == 0)
        return 0;
    return failure_set(failure, ST_UNSUPPORTED,
                       "nothing was restored: keyspace %s is of MODE quorum here, and the "
                       "backup has hashes, lists, sets, sorted sets or streams for it, which "
                       "need a strong one. Name a new or strong keyspace with -n and --into.",
                       name);
}

/* --- lengths --- */

bool backup_target_takes(const struct backup_target *t, const struct backup_longest *longest)
{
    uint64_t words_bytes = t->conditional ? BACKUP_COMMAND_BYTES : WORDS_BYTES;
    return longest->key_bytes <= t->limits.key_bytes_max &&
           longest->value_bytes <= t->limits.value_bytes_max &&
           longest->key_bytes + longest->value_bytes + words_bytes <= t->command_bytes_max;
}

uint64_t backup_target_part_bytes(const struct backup_target *t, struct slice key)
{
    uint64_t taken = key.len + WORDS_BYTES;
    return t->command_bytes_max > taken ? t->command_bytes_max - taken : 1;
}

int backup_target_check(const struct backup_target *t, const char *keyspace, bool quorum,
                        const struct backup_item *item, struct failure *failure)
{
    BUFFER_AUTO struct buffer key = {0};
    const char *setting = "cluster-command-bytes-max";
    uint64_t limit = t->command_bytes_max, needed = item->value.len;
    if (item->form != BACKUP_STRING || t->conditional) /* these can't be written in parts */
        needed += item->key.len + BACKUP_COMMAND_BYTES;
    else if (quorum) /* quorum keyspaces have no APPEND */
        needed += item->key.len + WORDS_BYTES;
    if (item->key.len > t->limits.key_bytes_max) {
        setting = "key-bytes-max";
        limit = t->limits.key_bytes_max;
        needed = item->key.len;
    } else if (item->form == BACKUP_STRING && item->value.len > t->limits.value_bytes_max) {
        setting = "value-bytes-max";
        limit = t->limits.value_bytes_max;
        needed = item->value.len;
    }
    if (needed <= limit)
        return 0;
    bool cut = item->key.len > KEY_SHOWN_BYTES;
    quote_append(&key, slice_make(item->key.data, cut ? KEY_SHOWN_BYTES : item->key.len));
    return failure_set(failure, ST_LIMIT,
                       "nothing was restored: key %.*s%s of keyspace %s needs a %s of %" PRIu64
                       ", and the server has %" PRIu64 ". Raise it%s (`torc config set %s %" PRIu64
                       "`), and restore again.",
                       (int)key.len, (const char *)key.data, cut ? "..." : "", keyspace, setting,
                       needed, limit, t->clustered ? " on each node" : "", setting, needed);
}

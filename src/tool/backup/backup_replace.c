#include "backup/backup_replace.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/number.h"
#include "base/plural.h"
#include "base/utc.h"
#include "client/fields.h"
#include "client/keyspaces.h"
#include "client/retry.h"

#define UNCHANGED   "nothing was deleted or restored: "
#define UNCONFIRMED "the restore was not confirmed."
#define WORDS_MAX   6
#define SPACE_TIMES 2 /* a node compresses less than a backup, and needs space to compact */

/* --- rights --- */

/* The server checks a command when it queues it. The command is sent only after MULTI has
 * succeeded, and EXEC is never sent. */
static int try_command(struct client *client, const char *line, struct failure *failure)
{
    REPLY_AUTO struct resp_reply reply = {0};
    struct slice argv[WORDS_MAX];
    size_t argc = 0;
    for (struct slice rest = slice_str(line); rest.len > 0 && argc < WORDS_MAX;)
        argv[argc++] = slice_word(&rest);
    int st = client_call(client, argc, argv, failure, &reply);
    if (st < 0 || reply.type != RESP_REPLY_ERROR)
        return st;
    if (strcmp(line, "MULTI") != 0 && !client_error_is(&reply, "NOPERM") &&
        !client_error_is(&reply, "ERR unknown"))
        return 0;
    return failure_set(failure, ST_DENIED, UNCHANGED "--replace needs %.*s: %s%s",
                       (int)strcspn(line, " "), line, (const char *)reply.data,
                       client_advice(&reply));
}

static int check_rights(struct client *client, const struct backup_replace *r,
                        struct failure *failure)
{
    bool whole = backup_selection_is_all(&r->options->only), named = false, limited = false;
    bool in_parts = !backup_target_takes(r->target, &r->m->longest);
    for (const struct backup_keyspace *k = r->m->keyspaces;
         k < r->m->keyspaces + r->m->keyspace_count; k++) {
        named |= !keyspaces_is_numbered(backup_selection_target(&r->options->only, k->name));
        limited |= k->limit.bytes != 0;
    }
    const struct {
        const char *line;
        bool is_needed;
    } commands[] = {
        {"MULTI", true},
        {whole ? "FLUSHALL" : "FLUSHDB", true},
        {"BACKUP REPORT RESTORED 1", true},
        {"SET any-key value", true},
        {"RESTOREROWS any-key token HEAD head 0", backup_manifest_has_collections(r->m)},
        {"VSET any-key context value", r->has_siblings},
        {"PERSIST any-key", r->has_ttls || in_parts},
        {"SETRANGE any-key 0 value", in_parts},
        {"PEXPIREAT any-key 1", in_parts},
        {"APPEND any-key value", in_parts && r->has_cache},
        {"KEYSPACE USE 0", named},
        {"KEYSPACE CREATE 0", r->creates},
        {"KEYSPACE ALTER 0 TTL 0", r->alters || (whole && (r->has_ttls || limited))},
        {"FUNCTION RESTORE payload REPLACE", whole && r->m->libraries_hash != 0},
        {"ACL SETUSER default", r->options->with_users},
    };
    int st = 0;
    for (size_t i = 0; i < ARRAY_SIZE(commands) && st == 0; i++)
        if (commands[i].is_needed)
            st = try_command(client, commands[i].line, failure);
    client_disconnect(client); /* discards the transaction */
    return st;
}

/* --- space --- */

static int ask(struct client *client, const char *first, const char *second,
               struct failure *failure, struct resp_reply *reply)
{
    int st = retry_read_words(client, failure, reply, second != NULL ? 2 : 1,
                              (const char *[]){first, second});
    if (st == 0 && reply->type == RESP_REPLY_ERROR)
        st = failure_set(failure, ST_DENIED, UNCHANGED "the free space can't be checked: %s%s",
                         (const char *)reply->data, client_advice(reply));
    return st;
}

/* The number that follows `label`, with a unit as in STATUS ("1.50G"); -1: there is none. */
static int64_t number_after(const char *text, const char *label)
{
    static const char units[] = "KMGTP";
    const char *at = text != NULL ? strstr(text, label) : NULL;
    char *end;
    if (at == NULL)
        return -1;
    double number = strtod(at + strlen(label), &end);
    const char *unit = memchr(units, *end, strlen(units));
    number *= unit != NULL ? (double)(UINT64_C(1024) << (10 * (unit - units))) : 1;
    return number >= 0 && number < (double)INT64_MAX ? (int64_t)number : -1;
}

struct space {
    const char *node, *kind;
    int64_t used_bytes, free_bytes; /* negative: not measured yet */
    uint64_t needed_bytes;
    uint64_t freed_bytes; /* by the deletion, if that much is used */
};

static int check_node(struct space s, struct failure *failure)
{
    char needed[NUMBER_SIZE_TEXT_BYTES], left[NUMBER_SIZE_TEXT_BYTES];
    if (s.used_bytes < 0 || s.free_bytes < 0)
        return 0;
    uint64_t freed =
        s.freed_bytes < (uint64_t)s.used_bytes ? s.freed_bytes : (uint64_t)s.used_bytes;
    if (s.needed_bytes <= freed + (uint64_t)s.free_bytes)
        return 0;
    return failure_set(failure, ST_NOSPACE,
                       UNCHANGED "the backup needs about %s of free %s on %s, which has %s. "
                                 "Provide more, or restore one keyspace at a time with -n.",
                       number_format_size(needed, s.needed_bytes - freed), s.kind, s.node,
                       number_format_size(left, (uint64_t)s.free_bytes));
}

static int refuse_full(const char *node, struct failure *failure)
{
    return failure_set(failure, ST_NOSPACE,
                       UNCHANGED "the disk of %s is full. Free space there first.", node);
}

/* replaced: the deleted keys as a part of the restored ones, at most 1. */
static int check_members(struct client *client, const struct backup_replace *r, double replaced,
                         struct failure *failure)
{
    REPLY_AUTO struct resp_reply status = {0};
    double replicas = 0;
    int st = ask(client, "CLUSTER", "STATUS", failure, &status);
    for (size_t i = 0; i < fields_count(&status, "members"); i++)
        replicas += (uint32_t)fields_int(fields_item(&status, "members", i), "replicas", 0);
    for (size_t i = 0; i < fields_count(&status, "members") && replicas > 0 && st == 0; i++) {
        const struct resp_reply *member = fields_item(&status, "members", i);
        double bytes =
            (double)r->stored_bytes * (uint32_t)fields_int(member, "replicas", 0) / replicas;
        const struct space s = {.node = fields_text(member, "name"),
                                .kind = "disk space",
                                .used_bytes = fields_int(member, "disk_used_bytes", -1),
                                .free_bytes = fields_int(member, "disk_free_bytes", -1),
                                .needed_bytes = (uint64_t)(SPACE_TIMES * bytes),
                                .freed_bytes = (uint64_t)(replaced * bytes)};
        st = fields_int(member, "disk_short", 0) != 0 ? refuse_full(s.node, failure)
                                                      : check_node(s, failure);
    }
    return st;
}

static int check_standalone(struct client *client, const struct backup_replace *r, double replaced,
                            struct failure *failure)
{
    REPLY_AUTO struct resp_reply status = {0}, reply = {0};
    int st = ask(client, "STATUS", NULL, failure, &status);
    if (st == 0)
        st = ask(client, "INFO", NULL, failure, &reply);
    if (st < 0 || status.data == NULL || reply.data == NULL)
        return st;
    const char *info = (const char *)reply.data,
               *disk = strstr((const char *)status.data, "\ndisk ");
    int64_t maxmemory = number_after(info, "\nmaxmemory:");
    struct space s = {.node = "the server",
                      .kind = "disk space",
                      .used_bytes = number_after(disk, "disk"),
                      .free_bytes = number_after(disk, "used,"),
                      .needed_bytes = SPACE_TIMES * r->stored_bytes,
                      .freed_bytes = (uint64_t)(replaced * (double)r->stored_bytes)};
    if (strstr((const char *)status.data, "the disk is full") != NULL)
        return refuse_full(s.node, failure);
    if (number_after(info, "\naof_enabled:") == 0 && maxmemory > 0 &&
        strstr(info, "\nmaxmemory_policy:allkeys") == NULL) {
        s.kind = "memory";
        s.used_bytes = number_after(info, "\nused_memory:");
        s.free_bytes = maxmemory > s.used_bytes ? maxmemory - s.used_bytes : 0;
        s.needed_bytes = r->weight_bytes;
        s.freed_bytes = (uint64_t)(replaced * (double)r->weight_bytes);
    }
    return check_node(s, failure);
}

/* --- writes --- */

/* Queues one deletion for each partition. The keys have 128 random bits, so no client uses them. */
static void queue_deletions(struct connection *connection, unsigned partitions, bool siblings)
{
    MEM_AUTO bool *has_key = mem_zalloc(partitions * sizeof(*has_key));
    uint64_t random[2];
    char key[64];
    CHECK(getrandom(random, sizeof(random), 0) == sizeof(random));
    for (unsigned n = 0, left = partitions; left > 0; n++) {
        snprintf(key, sizeof(key), "%016" PRIx64 "%016" PRIx64 "%x", random[0], random[1], n);
        unsigned partition = crc16_slot(key, strlen(key)) * partitions / HASH_SLOTS;
        const struct slice argv[] = {slice_str(siblings ? "VDEL" : "DEL"), slice_str(key),
                                     slice_str("")};
        if (has_key[partition])
            continue;
        has_key[partition] = true;
        left--;
        connection_queue(connection, siblings ? 3 : 2, argv);
    }
}

/* *reply: the first refusal, if there is one. Later replies are then left unread. */
static int try_deletions(struct client *client, unsigned partitions, bool siblings,
                         struct failure *failure, struct resp_reply *reply)
{
    int st = client_connect(client, failure);
    if (st == 0)
        queue_deletions(client->connection, partitions, siblings);
    for (unsigned i = 0; i < partitions && st == 0 && reply->type != RESP_REPLY_ERROR; i++) {
        resp_reply_free(reply);
        *reply = (struct resp_reply){0};
        st = connection_receive(client->connection, failure, reply);
    }
    return st;
}

/* A keyspace may want more replicas than there are nodes. */
static unsigned nodes_needed(const struct backup_target *t,
                             const struct backup_target_keyspace *kind)
{
    unsigned replicas = kind->replicas < t->members ? kind->replicas : t->members;
    unsigned needed = kind->write > 0 ? kind->write : replicas / 2 + 1;
    return needed < t->members ? needed : t->members;
}

static int check_alive(const struct backup_target *t, const char *name, unsigned needed,
                       struct failure *failure)
{
    if (t->members_alive >= needed)
        return 0;
    return failure_set(failure, ST_DENIED,
                       UNCHANGED "keyspace %s would accept no writes: they need %u nodes, and only "
                                 "%u can be reached. `torc status` names the others.",
                       name, needed, t->members_alive);
}

int backup_replace_try_writes(struct client *client, const struct backup_target *t,
                              const char *name, const struct backup_target_keyspace *kind,
                              bool exists, struct failure *failure)
{
    unsigned partitions = kind->one_partition || t->partitions == 0 ? 1 : t->partitions;
    unsigned needed = nodes_needed(t, kind);
    bool created;
    if (!exists)
        return check_alive(t, name, needed, failure);
    int st = keyspaces_use(client, name, false, failure, &created);
    if (st < 0)
        return st;
    for (struct retry retry = {.timeout_ms = client->timeout_ms}; st == 0;) {
        REPLY_AUTO struct resp_reply reply = {0};
        st = try_deletions(client, partitions, kind->siblings, failure, &reply);
        if (st == 0 && reply.type != RESP_REPLY_ERROR)
            return 0;
        client_disconnect(client);
        if (client_error_is(&reply, "NOPERM")) /* the restore itself deletes no single key */
            return check_alive(t, name, needed, failure);
        bool may_pass = st == 0 ? retry_helps(&reply) : retry_is_loss(st);
        if (st == 0)
            st = failure_set(failure, ST_DENIED, "%.400s%s", (const char *)reply.data,
                             client_advice(&reply));
        if (may_pass && client->retries && t->members_alive >= needed)
            st = retry_reconnect(&retry, client, false, failure); /* a late deletion is harmless */
    }
    const struct failure why = *failure;
    return failure_set(failure, st, UNCHANGED "keyspace %s accepts no writes: %.500s", name,
                       why.text);
}

/* --- deleting --- */

/* name: NULL for all keyspaces. Fails if a partition is down. */
static int count_keys(struct client *client, const char *name, struct failure *failure,
                      uint64_t *ret_keys)
{
    struct backup_target_keyspace one = {0};
    struct keyspaces all = {0};
    int st = name != NULL ? backup_target_keyspace(client, name, failure, &one)
                          : keyspaces_list(client, true, failure, &all);
    if (st < 0 && st != ST_NOTFOUND)
        return st;
    *ret_keys = one.keys;
    for (size_t i = 0; i < all.count; i++)
        *ret_keys += all.rows[i].keys;
    keyspaces_free(&all);
    return 0;
}

int backup_replace_confirm(struct client *client, const struct backup_replace *r,
                           struct failure *failure)
{
    const char *name = backup_selection_target(&r->options->only, r->options->only.keyspace);
    uint64_t keys = r->deleted_keys;
    BUFFER_AUTO struct buffer text = {0};
    char moment[UTC_BYTES];
    buffer_printf(&text, "%s %" PRIu64 " %s of %s%s at ",
                  r->options->dry_run ? "would delete" : "This deletes",
                  COUNTED(keys, "key", "keys"), name != NULL ? "keyspace " : "all keyspaces",
                  name != NULL ? name : "");
    address_append(&text, &client->address);
    if (r->options->dry_run)
        fprintf(r->options->json ? stderr : stdout, "%.*s\n", (int)text.len,
                (const char *)text.data);
    bool is_seen = isatty(STDOUT_FILENO) || isatty(STDERR_FILENO);
    if (r->options->dry_run || keys == 0 || !isatty(STDIN_FILENO) || !is_seen)
        return 0;
    utc_text(r->m->moment_ms, moment);
    buffer_printf(&text, ", and restores %" PRIu64 " as of %s.", r->keys, moment);
    client_disconnect(client); /* the server may close an idle connection */
    if (question_confirm(r->options->asker, buffer_slice(&text)))
        return 0;
    return failure_set(failure, ST_AGAIN, UNCONFIRMED);
}

int backup_replace_check(struct client *client, struct backup_replace *r, struct failure *failure)
{
    const char *name = backup_selection_target(&r->options->only, r->options->only.keyspace);
    uint64_t keys = 0;
    if (r->m->lack_count > 0)
        return failure_set(failure, ST_INVALID,
                           UNCHANGED
                           "--replace would delete keys that a partial backup lacks. Use --merge.");
    struct retry retry = {.timeout_ms = client->timeout_ms};
    int st = check_rights(client, r, failure);
    while (retry_is_loss(st) && client->retries &&
           (st = retry_reconnect(&retry, client, false, failure)) == 0)
        st = check_rights(client, r, failure); /* from its MULTI, or a command would run */
    if (st == 0)
        st = count_keys(client, name, failure, &keys);
    double replaced = keys < r->keys ? (double)keys / (double)r->keys : 1;
    if (st == 0 && !r->is_rerun && keys > 0)
        st =
            (r->target->clustered ? check_members : check_standalone)(client, r, replaced, failure);
    r->deleted_keys = keys;
    return st;
}

void backup_replace_say_unchanged(struct failure *failure)
{
    const struct failure why = *failure;
    if (strstr(why.text, "nothing was") == NULL && strcmp(why.text, UNCONFIRMED) != 0)
        failure_set(failure, why.status, UNCHANGED "%.600s", why.text);
}

/* name: the keyspace to run it in; NULL: the current one. */
static int flush(struct client *client, const char *name, const char *command,
                 struct failure *failure)
{
    REPLY_AUTO struct resp_reply reply = {0};
    bool created;
    int st = name != NULL ? keyspaces_use(client, name, false, failure, &created) : 0;
    if (st == 0)
        st = retry_call_words(client, failure, &reply, 1, &command);
    if (st == 0 && reply.type == RESP_REPLY_ERROR)
        st = failure_set(failure, ST_DENIED, "%s: %s%s", command, (const char *)reply.data,
                         client_advice(&reply));
    return st;
}

int backup_replace_delete(struct client *client, const struct backup_selection *only,
                          struct failure *failure)
{
    const char *name = backup_selection_target(only, only->keyspace);
    struct keyspaces left = {0};
    CHECK(only->replace);
    CHECK(only->match == NULL);
    int st = flush(client, name, name != NULL ? "FLUSHDB" : "FLUSHALL", failure);
    if (st == 0 && name == NULL)
        st = keyspaces_list(client, true, failure, &left);
    for (size_t i = 0; st == 0 && i < left.count; i++) /* only there does it delete etcd's store */
        st = flush(client, left.rows[i].name, "FLUSHALL", failure);
    keyspaces_free(&left);
    return st;
}

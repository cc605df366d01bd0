/* A transaction in a cluster: whether the queued commands run on this node, in one group or in
 * several, and their encoding for machine/machine.h. */
#include "call/db_number.h"
#include "call/weight.h"
#include "command/atomic/functions.h"
#include "command/atomic/multi.h"
#include "command/atomic/multi_private.h"
#include "command/atomic/watch.h"
#include "machine/machine.h"

static enum multi_place refuse(struct session *s, struct call *c, const char *text,
                               const char *name)
{
    multi_discard(s);
    reply_error(c, text, name);
    return MULTI_REFUSED;
}

/* Stores the first partition seen in *at. Returns false if `partition` differs from it. */
static bool only_one(int *at, unsigned partition)
{
    if (*at < 0)
        *at = (int)partition;
    return *at == (int)partition;
}

uint64_t multi_dbs(const struct session *s, const struct machine_spaces *spaces)
{
    const struct multi *m = s->multi;
    struct spaces at = {.db = s->db, .session = s};
    uint64_t dbs = 0;
    list_foreach (node, &s->versions)
        dbs |= UINT64_C(1) << list_entry(node, struct watch_version, link)->db;
    for (int i = 0; i < m->count; i++) {
        const struct queued *q = &m->queue[i];
        if (multi_is_keyed(q))
            dbs |=
                machine_dbs_of(spaces, at.db, db_targets(s->shard, q->command, q->argv, q->argc));
        multi_spaces_follow(&at, q);
    }
    return dbs;
}

/* Inside EXEC, ACL LOAD, ACL SAVE and WAITAOF answer at once, and need no other shard. So does a
 * FUNCTION FLUSH with nothing to delete. */
static bool is_impossible(const struct front *f, const struct command *cmd)
{
    if (cmd->does == DO_function_flush)
        return functions_libraries(f).len > 0;
    return (cmd->flags & (CMD_ALL | CMD_ASYNC | CMD_KEYSPACES)) != 0 && cmd->does != DO_acl_load &&
           cmd->does != DO_acl_save && cmd->does != DO_waitaof;
}

static bool has_keys(const struct session *s)
{
    for (int i = 0; i < s->multi->count; i++)
        if (multi_is_keyed(&s->multi->queue[i]))
            return true;
    return s->multi->scripts || !list_empty(&s->versions);
}

/* Whether the command needs only this node's shards, which an EXEC without keys holds. */
static bool is_local(const struct front *f, const struct queued *q)
{
    const struct command *cmd = q->command;
    switch (cmd->does) {
    case DO_client_list:
    case DO_client_kill:
    case DO_client_unblock:
        return !settings_one_redis(f->settings);
    case DO_config_set:
        for (int i = 2; i < q->argc; i += 2)
            if (config_find(q->argv[i]) == CONFIG_INDEX_notify_keyspace_events)
                return false;
        return true;
    case DO_config_rewrite:
        return true;
    case DO_explain:
    case DO_script_exists:
    case DO_script_flush:
        return false;
    default:
        return !(cmd->flags & (CMD_ASYNC | CMD_KEYSPACES));
    }
}

enum multi_place multi_place(struct session *s, struct call *c, const struct machine_spaces *spaces,
                             uint16_t *ret_partition)
{
    const struct multi *m = s->multi;
    int at = -1;
    bool one = true;
    uint64_t keys = 0;
    if (m->spoiled)
        return MULTI_HOME;
    watch_fail_standalone(s);
    bool keyed = has_keys(s);
    unsigned partitions = c->node->partitions;
    struct spaces selected = {.db = s->db, .session = s};
    list_foreach (node, &s->versions) { /* the home may have changed since WATCH */
        const struct watch_version *v = list_entry(node, struct watch_version, link);
        one &= only_one(&at, machine_key_make(c->node, spaces, v->db, v->key).partition);
    }
    for (int i = 0; i < m->count; i++) {
        const struct queued *q = &m->queue[i];
        if (is_impossible(s->front, q->command) && (keyed || !is_local(s->front, q)))
            return refuse(s, c,
                          "EXECABORT Transaction discarded because of: '%s' can't be part of a "
                          "transaction in a cluster",
                          q->command->name);
        multi_spaces_follow(&selected, q);
        if (!multi_is_keyed(q))
            continue;
        one &=
            db_targets(s->shard, q->command, q->argv, q->argc) >> NODE_DBS == 0; /* db_number.h */
        command_foreach_key (k, q->command, q->argv, q->argc) {
            struct key key = machine_key_make(c->node, spaces, selected.db, q->argv[k.at]);
            one &= only_one(&at, key.partition);
            keys++;
        }
    }
    if (m->bytes + s->watch_bytes > large_command_bytes_max(c->node))
        return refuse(s, c, "EXECABORT Transaction discarded because it is longer than %s",
                      "cluster-command-bytes-max");
    if (!one && keys > weight_keys_max(c->node)) {
        char text[REFUSAL_EXEC_BYTES];
        weight_refusal(c->node, weight_copied_bytes_max(c->node), true, text);
        return refuse(s, c, "%s", text);
    }
    if (m->scripts && keys == 0)
        return MULTI_GROUPS; /* the scripts' keys are not known yet */
    if (at < 0)
        return MULTI_HOME;
    uint64_t dbs = multi_dbs(s, spaces);
    if (!one || __builtin_popcountll(dbs) != 1)
        return MULTI_GROUPS;
    *ret_partition =
        (uint16_t)slot_place(spaces->layer[__builtin_ctzll(dbs)], (unsigned)at, partitions);
    return MULTI_GROUP;
}

void multi_head(const struct session *s, const struct machine_spaces *spaces,
                struct machine_head *ret_head)
{
    const struct multi *m = s->multi;
    struct machine_head head = {
        .op = MACHINE_EXEC,
        .version = s->reply.version,
        .value_bytes_max = large_value_bytes_max(s->front->node),
        .bulk_bytes_max = (uint64_t)s->front->settings->proto_max_bulk_len,
        .dbs = multi_dbs(s, spaces),
        .spaces = spaces,
        .request = session_request(s),
    };
    list_foreach (node, &s->versions)
        head.conditions++;
    for (int i = 0; i < m->count; i++)
        head.commands += multi_is_keyed(&m->queue[i]);
    *ret_head = head;
}

void multi_write(const struct session *s, const struct machine_head *head, struct buffer *out)
{
    const struct multi *m = s->multi;
    machine_write_head(out, head);
    list_foreach (node, &s->versions) {
        const struct watch_version *v = list_entry(node, struct watch_version, link);
        machine_write_condition(
            out, &(struct machine_condition){
                     .db = v->db, .key = v->key, .counter = v->counter, .stamp = v->stamp});
    }
    struct spaces at = {.db = s->db, .session = s};
    for (int i = 0; i < m->count; i++) {
        const struct queued *q = &m->queue[i];
        if (multi_is_keyed(q))
            machine_write_command(out, at.db, q->argv, q->argc);
        multi_spaces_follow(&at, q);
    }
}

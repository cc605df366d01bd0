/* Decodes each command (item) of a log entry or a read, finds its keys, and runs its handler. */
#include "machine/machine_private.h"
#include "ring/slot.h"

#define ARGS_MAX     (1u << 20)
#define SCRATCH_KEEP (1u << 20)

/* Commands with these flags need more than their keys, so they cannot run on a group's rows. */
#define FLAGS_ELSEWHERE (CMD_SESSION | CMD_ALL | CMD_ASYNC | CMD_KEYSPACES)

struct key machine_key_make(const struct node *node, const struct machine_spaces *spaces,
                            unsigned db, struct slice bytes)
{
    return key_make_in(bytes, spaces->incarnation[db], spaces->home[db], node->partitions,
                       node->hash_seed);
}

bool machine_key_place(const struct node *node, const struct group *g,
                       const struct machine_spaces *spaces, unsigned db, struct key *inout_key)
{
    unsigned partition = inout_key->partition;
    if (g == NULL) {
        inout_key->partition = (uint16_t)slot_place(spaces->layer[db], partition, node->partitions);
        return true;
    }
    inout_key->partition = (uint16_t)group_id(g);
    return partition == slot_place_partition(group_id(g), node->partitions);
}

bool machine_key_in(const struct machine *m, const struct group *g, const struct machine_opened *o,
                    unsigned db, struct slice bytes, struct key *ret_key)
{
    const struct node *node = m->shard->node;
    if (db >= NODE_SPACES || !(o->dbs >> db & 1) || bytes.len > KEY_BYTES_MAX ||
        !slot_home_valid(o->spaces.home[db], node->partitions))
        return false;
    *ret_key = machine_key_make(node, &o->spaces, db, bytes);
    return machine_key_place(node, g, &o->spaces, db, ret_key);
}

bool machine_next_item(struct machine *m, const struct group *g, const struct machine_opened *o,
                       struct reader *r, struct machine_item *ret_item)
{
    const uint8_t *begin = r->left.data;
    struct machine_item i = {.db = reader_u8(r)};
    uint32_t argc = reader_u32(r);
    m->last.at = NULL;
    if (r->failed || argc == 0 || argc > ARGS_MAX || argc > r->left.len / 4 + 1)
        return false;
    buffer_clear(&m->argv);
    for (uint32_t n = 0; n < argc; n++) {
        struct slice arg = reader_bytes(r);
        buffer_append(&m->argv, &arg, sizeof(arg));
    }
    i.argv = (const struct slice *)m->argv.data;
    i.argc = (int)argc;
    i.command = r->failed ? NULL : command_resolve(i.argv, i.argc);
    /* Scripts never run on a group's rows, only on an overlay (txn_overlay.h). */
    uint64_t elsewhere = FLAGS_ELSEWHERE | (g != NULL ? CMD_SCRIPT : 0);
    if (i.command == NULL || i.command->does == DO_none || i.command->first == 0 ||
        (i.command->flags & elsewhere) != 0 || !command_arity_ok(i.command, i.argc))
        return false;
    buffer_clear(&m->keys);
    command_foreach_key (each, i.command, i.argv, i.argc) {
        struct call_key k = {.arg = each.at};
        if (!machine_key_in(m, g, o, i.db, i.argv[k.arg], &k.key))
            return false;
        buffer_append(&m->keys, &k, sizeof(k));
    }
    if ((i.command->flags & CMD_WRITE) && o->op == MACHINE_VERSIONS)
        return false;
    *ret_item = i;
    if (m->keys.len == 0 && !(i.command->flags & CMD_SCRIPT))
        return false;
    m->last.at = begin;
    m->last.rest = r->left;
    m->last.item = i;
    return true;
}

void machine_run_item(struct machine *m, struct call_place *place, const struct machine_item *i,
                      uint64_t now_ms, struct call *ret_call)
{
    struct call *c = ret_call;
    *c = (struct call){
        .command = i->command,
        .argv = i->argv,
        .argc = i->argc,
        .db = i->db,
        .now_ms = now_ms,
        .node = m->shard->node,
        .shard = m->shard,
        .reply = &m->reply,
        .keys = (struct call_key *)m->keys.data,
        .key_count = (int)(m->keys.len / sizeof(struct call_key)),
        .place = place,
        .notices = place->notices,
        .cold = &m->cold,
    };
    if (unlikely(m->cold.count > 0))
        cold_keys_clear(&m->cold);
    i->command->handler(c);
    if (m->scratch.cap > SCRATCH_KEEP)
        buffer_free(&m->scratch);
}

void machine_reply_move(struct machine *m, struct buffer *out)
{
    struct iovec iov;
    while (reply_iovec(&m->reply, m->reply.written, &iov, 1) > 0) {
        buffer_append(out, iov.iov_base, iov.iov_len);
        reply_sent(&m->reply, iov.iov_len);
    }
}

void machine_reply_drop(struct machine *m)
{
    struct iovec iov;
    while (reply_iovec(&m->reply, m->reply.written, &iov, 1) > 0)
        reply_sent(&m->reply, iov.iov_len);
}

void machine_result_bad(struct buffer *out)
{
    buffer_append_u8(out, MACHINE_BAD);
    buffer_append_str(out, "-ERR this command can't be run in its partition's group\r\n");
}

bool machine_each_need(struct machine *m, const struct group *g, const struct machine_opened *o,
                       machine_need_fn *need, void *ctx)
{
    struct reader r = o->rest;
    m->way = MACHINE_BY_ENTRY;
    for (unsigned n = 0; n < o->conditions; n++) {
        struct machine_condition condition;
        struct key key;
        if (!machine_next_condition(&r, &condition) ||
            !machine_key_in(m, g, o, condition.db, condition.key, &key))
            return false;
        key.header_only = o->op != MACHINE_WAIT; /* a condition compares stamps */
        need(ctx, &key);
    }
    for (uint32_t n = 0; n < o->commands; n++) {
        struct machine_item item;
        if (!machine_next_item(m, g, o, &r, &item))
            return false;
        if (unlikely(machine_way_of(item.command) > m->way))
            m->way = machine_way_of(item.command);
        const struct call_key *keys = (const struct call_key *)m->keys.data;
        bool headers = command_reads_headers(item.command, item.argv, item.argc);
        for (size_t k = 0; k < m->keys.len / sizeof(*keys); k++) {
            struct key key = keys[k].key;
            key.header_only = headers;
            need(ctx, &key);
        }
    }
    return !r.failed && (r.left.len == 0 || o->op == MACHINE_WAIT);
}

static void need_nothing(void *ctx, const struct key *key)
{
}

bool machine_is_sound(struct machine *m, const struct group *g, const struct machine_opened *o)
{
    return machine_each_need(m, g, o, need_nothing, NULL);
}

bool machine_frees(struct machine *m, struct group *g, struct slice command)
{
    struct machine_opened o;
    struct machine_condition condition;
    struct machine_item item;
    if (!machine_bytes_open(command, &o) || o.op == MACHINE_FILL)
        return false;
    for (unsigned n = 0; n < o.conditions; n++)
        machine_next_condition(&o.rest, &condition);
    for (uint32_t n = 0; n < o.commands; n++)
        if (!machine_next_item(m, g, &o, &o.rest, &item) ||
            (item.command->flags & (CMD_WRITE | CMD_FREES)) == CMD_WRITE ||
            (item.command->flags & CMD_SCRIPT))
            return false;
    return true;
}

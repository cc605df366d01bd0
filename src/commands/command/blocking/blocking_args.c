#include "command/blocking/blocking_args.h"

#include "call/args.h"
#include "call/etcd_read.h"
#include "call/stream_read.h"
#include "command/blocking/blocking.h"

static bool is_stream(const struct call *c)
{
    return c->command->group == GROUP_STREAM;
}

/* BLMPOP and BZMPOP: timeout numkeys key [key ...] end ... */
static bool counts_keys(const struct call *c)
{
    return (c->command->flags & CMD_MOVABLE) != 0 && !is_stream(c);
}

static bool parse_stream(const struct call *c, struct blocking_args *args)
{
    struct stream_read read;
    if (stream_read_parse(c->argv, c->argc, &read) != NULL || read.block == 0)
        return false;
    args->kind = read.group != 0 ? WAIT_FOR_GROUP : WAIT_FOR_STREAM;
    args->timeout_ms = read.block_ms;
    args->group = read.group;
    args->block = read.block;
    return read.keys == c->key_count && read.first_key == c->keys[0].arg;
}

static bool parse_pop(const struct call *c, struct blocking_args *args)
{
    struct slice timeout = c->argv[counts_keys(c) ? 1 : c->argc - 1];
    args->kind = c->command->group == GROUP_LIST ? WAIT_FOR_LIST : WAIT_FOR_ZSET;
    return c->keys[c->key_count - 1].arg < c->argc - 1 &&
           call_parse_timeout(timeout, c->now_ms, &args->timeout_ms) == NULL;
}

static bool parse_etcd(const struct call *c, struct blocking_args *args)
{
    struct etcd_read read;
    if (etcd_read_parse(c->argv, c->argc, &read) != NULL || !read.blocks)
        return false;
    args->kind = WAIT_FOR_ETCD;
    args->timeout_ms = read.block_ms;
    args->after.ms = (uint64_t)read.from.revision - 1;
    return true;
}

static bool parse_keys(const struct call *c, struct blocking_args *args)
{
    if (c->command->group == GROUP_ETCD)
        return parse_etcd(c, args);
    return is_stream(c) ? parse_stream(c, args) : parse_pop(c, args);
}

bool blocking_args_parse(const struct call *c, struct blocking_args *ret_args)
{
    struct blocking_args args = {.moves = (c->command->flags & CMD_PUSH) != 0};
    args.keys = args.moves ? 1 : (unsigned)c->key_count;
    CHECK(c->command->flags & CMD_BLOCKING);
    if (c->key_count == 0 || !parse_keys(c, &args))
        return false;
    *ret_args = args;
    return true;
}

bool blocking_refused(struct call *c, const char *carrier)
{
    struct blocking_args args;
    if (!(c->command->flags & CMD_BLOCKING) || !blocking_args_parse(c, &args))
        return false;
    reply_error(c, "ERR %s does not take a command that blocks: send it by itself", carrier);
    return true;
}

void blocking_args_all(struct call *c, const struct blocking_args *args, struct blocking_words *to)
{
    memcpy(to->argv, c->argv, (size_t)c->argc * sizeof(*c->argv));
    if (args->kind == WAIT_FOR_STREAM)
        to->argv[args->block] = slice_str(STREAM_READ_TRY);
    c->argv = to->argv;
}

void blocking_args_one(struct call *c, const struct blocking_args *args, unsigned key,
                       struct stream_id after, struct blocking_words *to)
{
    const struct slice *argv = c->argv;
    int first = c->keys[0].arg, chosen = c->keys[key].arg, argc = first;
    blocking_args_all(c, args, to);
    if (args->moves)
        return;
    to->argv[argc++] = argv[chosen];
    if (args->kind == WAIT_FOR_STREAM)
        to->argv[argc++] = stream_id_format(to->id, after);
    else if (args->kind == WAIT_FOR_GROUP)
        to->argv[argc++] = argv[chosen + c->key_count];
    for (int i = first + c->key_count; i < c->argc && !is_stream(c); i++)
        to->argv[argc++] = argv[i];
    if (counts_keys(c))
        to->argv[first - 1] = slice_str("1");
    to->key = (struct call_key){.key = c->keys[key].key, .arg = first};
    c->argc = argc;
    c->keys = &to->key;
    c->key_count = 1;
}

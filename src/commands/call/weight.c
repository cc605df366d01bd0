#include "call/weight.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/number.h"
#include "node/config.h"
#include "node/node.h"
#include "types/rdb_bytes.h"

#define KEY_WEIGHT_BYTES 256 /* a transaction needs four times as much for each key */
#define MEMORY_PART      4
#define COPIED_PART      8
#define COMMANDS_MIN     4 /* the weight of a GETSET, in values */
#define FEW_KEYS         8
#define RDB_STRING       0
#define RDB_LZF          0xc3

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* --- keys --- */

/* Valid until another key is added. */
static struct weight_key *key_of(struct weight *w, uint64_t hash)
{
    struct weight_key *keys = (struct weight_key *)(void *)w->keys.data;
    size_t count = w->keys.len / sizeof(*keys);
    for (size_t i = 0; i < count && i < FEW_KEYS; i++)
        if (keys[i].hash == hash)
            return &keys[i];
    if (count >= FEW_KEYS) {
        if (w->by_hash == NULL)
            w->by_hash = map64_create(hash);
        uintptr_t found = (uintptr_t)map64_get(w->by_hash, hash);
        if (found != 0)
            return &keys[found - 1];
        map64_put(w->by_hash, hash, (void *)(count + 1)); /* NOLINT(performance-no-int-to-ptr) */
    }
    buffer_append(&w->keys, &(struct weight_key){.hash = hash}, sizeof(*keys));
    return (struct weight_key *)(void *)w->keys.data + count;
}

/* A value is loaded before the first command runs, even if that one replaces it. */
static uint64_t load(struct weight *w, const struct key *key)
{
    struct weight_key *k = key_of(w, key->hash);
    if (k->loaded)
        return k->length;
    uint64_t stored = w->stored(w, key);
    k->loaded = true;
    k->length = k->replaced ? k->length : larger(k->length, stored);
    w->loaded_bytes += stored;
    return k->length;
}

/* The table may give a value that shrinks a new place, and another when it grows again. */
static void replace(struct weight_key *k)
{
    k->replaced = true;
    k->length = k->written = 0;
}

static void extend(const struct weight *w, struct weight_key *k, uint64_t bytes)
{
    bytes = smaller(bytes, w->value_bytes_max);
    k->floor = larger(k->floor, bytes);
    k->length = larger(k->length, bytes);
}

/* --- commands --- */

static void add_blind(struct weight *w, const struct command *cmd, const struct slice *argv,
                      int argc, const struct call_key *key)
{
    enum command_does does = cmd->does;
    bool timed = does == DO_setex || does == DO_psetex;
    int value = key->arg + 1 + timed;
    struct weight_key *k = key_of(w, key->key.hash);
    if (does == DO_del || does == DO_delex || does == DO_mset || (does == DO_set && argc == 3))
        replace(k);
    if (does != DO_del && value < argc)
        extend(w, k, argv[value].len);
}

static uint64_t range_bytes(const struct slice *argv, uint64_t length)
{
    int64_t start, end;
    if (number_parse_i64(argv[2], &start) < 0 || number_parse_i64(argv[3], &end) < 0 ||
        (start >= 0 && end >= 0 && end < start))
        return 0;
    if (start < 0) /* the value may be shorter than `length` */
        return smaller(length, -(uint64_t)start);
    return end < 0 ? length : smaller(length, (uint64_t)(end - start) + 1);
}

/* What the reply has of a key's value. */
static uint64_t replied_bytes(const struct command *cmd, const struct slice *argv, uint64_t length)
{
    switch (cmd->does) {
    case DO_get:
    case DO_mget:
    case DO_getset:
    case DO_getdel:
    case DO_getex:
    case DO_set:
    case DO_dump:
        return length;
    case DO_getrange:
        return range_bytes(argv, length);
    default:
        return 0;
    }
}

static uint64_t restored_bytes(struct slice payload)
{
    struct rdb_in in = {.ready = payload};
    if (rdb_read_fixed(&in, 1) != RDB_STRING || rdb_read_fixed(&in, 1) != RDB_LZF)
        return payload.len;
    rdb_read_length(&in); /* the packed length */
    return rdb_read_length(&in);
}

/* Changes the length of the key that the command writes. `longest`: of all its keys' values.
 * Returns false if it writes no long value. */
static bool rewrite(const struct weight *w, const struct command *cmd, const struct slice *argv,
                    int argc, uint64_t longest, struct weight_key *k)
{
    switch (cmd->does) {
    case DO_incr:
    case DO_decr:
    case DO_incrby:
    case DO_decrby:
    case DO_incrbyfloat:
    case DO_delex:
    case DO_delifeq:
        return false;
    case DO_getdel:
        replace(k);
        return false;
    case DO_append:
        k->added += argv[2].len;
        k->length = larger(k->length, smaller(k->length + argv[2].len, w->value_bytes_max));
        return true;
    case DO_getset:
        replace(k);
        extend(w, k, argv[2].len);
        return true;
    case DO_set:
        extend(w, k, argv[2].len);
        return true;
    case DO_cas:
        extend(w, k, argv[3].len);
        return true;
    case DO_restore:
        extend(w, k, restored_bytes(argv[3]));
        return true;
    case DO_rename:
    case DO_renamenx:
    case DO_copy:
    case DO_bitop:
        k->floor = larger(k->floor, longest);
        k->length = longest;
        return true;
    default:
        extend(w, k, refusal_extended_bytes(cmd, argv, argc));
        return true;
    }
}

void weight_add(struct weight *w, const struct command *cmd, const struct slice *argv, int argc,
                const struct call_key *keys, size_t key_count)
{
    bool writes = (cmd->flags & (CMD_WRITE | CMD_SCRIPT)) == CMD_WRITE && key_count > 0;
    if (command_reads_headers(cmd, argv, argc)) {
        for (size_t i = 0; writes && i < key_count; i++)
            add_blind(w, cmd, argv, argc, &keys[i]);
        return;
    }
    uint64_t longest = 0;
    for (size_t i = 0; i < key_count; i++) {
        uint64_t length = load(w, &keys[i].key);
        longest = larger(longest, length);
        w->reply_bytes += replied_bytes(cmd, argv, length);
    }
    if (!writes)
        return;
    bool second = cmd->does == DO_rename || cmd->does == DO_renamenx || cmd->does == DO_copy;
    struct weight_key *k = key_of(w, keys[second].key.hash);
    if (!rewrite(w, cmd, argv, argc, longest, k))
        return;
    CHECK(k->length >= k->written);
    w->written_bytes += k->length - k->written;
    k->written = k->length;
}

void weight_free(struct weight *w)
{
    buffer_free(&w->keys);
    map64_free(w->by_hash);
    w->by_hash = NULL;
}

/* --- the limit --- */

static uint64_t limit_of(const struct node *node, unsigned memory_part)
{
    uint64_t own = __atomic_load_n(&node->large.machine_bytes, __ATOMIC_RELAXED);
    uint64_t smallest = __atomic_load_n(&node->large.smallest_bytes, __ATOMIC_RELAXED);
    if (own == 0)
        return UINT64_MAX;
    uint64_t part = smaller(own, smallest != 0 ? smallest : own) / memory_part >> 20 << 20;
    const struct settings *s = __atomic_load_n(&node->settings, __ATOMIC_ACQUIRE);
    if (smallest == 0 && s->source[CONFIG_INDEX_value_bytes_max] != FROM_DEFAULT)
        part = larger(part, COMMANDS_MIN * (uint64_t)s->value_bytes_max);
    if (smallest == 0 && s->source[CONFIG_INDEX_multi_bytes_max] != FROM_DEFAULT)
        part = larger(part, (uint64_t)s->multi_bytes_max);
    return larger(part, COMMANDS_MIN * large_command_bytes_max(node));
}

uint64_t weight_bytes_max(const struct node *node)
{
    return limit_of(node, MEMORY_PART);
}

uint64_t weight_copied_bytes_max(const struct node *node)
{
    return limit_of(node, COPIED_PART);
}

uint64_t weight_keys_max(const struct node *node)
{
    return weight_copied_bytes_max(node) / KEY_WEIGHT_BYTES;
}

void weight_refusal(const struct node *node, uint64_t most, bool exec,
                    char ret_text[REFUSAL_EXEC_BYTES])
{
    bool member = __atomic_load_n(&node->large.smallest_bytes, __ATOMIC_RELAXED) != 0;
    snprintf(ret_text, REFUSAL_EXEC_BYTES,
             "%sthe values that it reads and writes need more memory at once than the limit of "
             "%" PRIu64 " MiB allows, so nothing was changed. Do less in one request, or raise the "
             "memory of %s machine or container",
             exec ? REFUSAL_EXEC_TEXT : "ERR the request is too large: ", most >> 20,
             member ? "the smallest member's" : "the node's");
}

/* --- on a standalone node --- */

static uint64_t stored_alone(struct weight *w, const struct key *key)
{
    const struct key header = key_for_header(key);
    struct call *c = container_of(w, struct weight_alone, weight)->call;
    struct record record;
    return call_read_any(c, &header, &record) == 0 ? record.value.len : 0;
}

struct weight_alone weight_alone_begin(struct call *c)
{
    return (struct weight_alone){
        .weight = {.stored = stored_alone, .value_bytes_max = call_value_bytes_max(c)}, .call = c};
}

bool weight_alone_exceeds(const struct weight_alone *a)
{
    const struct node *node = a->call->node;
    uint64_t resident = node->durable ? 0 : a->weight.loaded_bytes;
    return weight_bytes(&a->weight) - resident > weight_bytes_max(node);
}

bool weight_admits(struct call *c)
{
    if (c->place != NULL || c->in_exec || !c->node->durable)
        return true;
    char text[REFUSAL_EXEC_BYTES];
    struct weight_alone a = weight_alone_begin(c);
    weight_add(&a.weight, c->command, c->argv, c->argc, c->keys, (size_t)c->key_count);
    weight_free(&a.weight);
    if (!weight_alone_exceeds(&a))
        return c->status == 0;
    c->status = 0;
    weight_refusal(c->node, weight_bytes_max(c->node), false, text);
    call_refuse(c, REFUSAL_WRITE_BYTES, "%s", text);
    return false;
}

#include "call/key_use.h"

#include "call/host.h"
#include "call/place.h"
#include "store/engine_tally.h"

static const bool only_inspects[COMMANDS_MAX] = {
    [DO_exists] = true,
    [DO_type] = true,
    [DO_ttl] = true,
    [DO_pttl] = true,
    [DO_expiretime] = true,
    [DO_pexpiretime] = true,
    [DO_object_encoding] = true,
    [DO_object_freq] = true,
    [DO_object_idletime] = true,
    [DO_object_refcount] = true,
    [DO_memory_usage] = true,
};

static bool has_no_touch(const struct call *c)
{
    return (c->place != NULL && c->place->no_touch) ||
           (c->front != NULL && call_host(c)->no_touch(c));
}

void key_use_slow(const struct call *c, const struct key *key)
{
    if (only_inspects[c->command->does] || (has_no_touch(c) && c->command->does != DO_touch))
        return;
    if (c->node->shards == 1) {
        engine_note_use(c->shard->engine, key);
        return;
    }
    unsigned owner = node_shard_index(c->node, key->partition);
    /* A write buffer also has rows of shards that this thread may not access. */
    if (c->place == NULL || owner == c->shard->id || call_holds(c, owner))
        engine_note_use(node_shard(c->node, owner)->engine, key);
}

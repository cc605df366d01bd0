#include "script/tables.h"

#include <lua5.1/lua.h>
#include <string.h>

#include "base/prng.h"

#define SAMPLES 1024
#define SEEN    4096 /* a power of two */
#define STEP_NS 2    /* cost of one step along a collision chain */

struct node { /* as in Lua's lobject.h */
    uint64_t value;
    int32_t value_type;
    double key;
    int32_t key_type;
    void *next;
};

_Static_assert(sizeof(struct node) == TABLES_NODE_BYTES, "as Lua lays it out");

/* The bucket that Lua hashes a numeric key to. */
static uint32_t place(double key, size_t nodes)
{
    uint32_t words[2];
    memcpy(words, &key, sizeof(words));
    return (words[0] + words[1]) % (uint32_t)((nodes - 1) | 1);
}

uint64_t tables_move_ns(const void *vector, size_t nodes, size_t new_nodes, uint64_t seed)
{
    const struct node *from = vector;
    struct {
        uint32_t place, count;
    } seen[SEEN] = {0};
    uint64_t numbers = 0, pairs = 0; /* pairs: sample pairs that collide */
    struct prng random = prng_make(seed);
    for (int i = 0; i < SAMPLES; i++) {
        const struct node *node = &from[prng_below(&random, nodes)];
        if (node->value_type == LUA_TNIL || node->key_type != LUA_TNUMBER)
            continue;
        numbers++;
        uint32_t to = place(node->key, new_nodes), at = to % SEEN;
        while (seen[at].count > 0 && seen[at].place != to)
            at = (at + 1) % SEEN;
        seen[at].place = to;
        pairs += seen[at].count++;
    }
    if (numbers == 0)
        return 0;
    uint64_t keys = nodes * numbers / SAMPLES;
    return keys * keys / (numbers * numbers) * pairs * STEP_NS;
}

#include "load/mix.h"

#include "base/check.h"

const char *const mix_op_names[MIX_COUNT] = {
#define X(name, text) text,
    MIX_OPS(X)
#undef X
};

const struct mix mixes[] = {
    {"a", "half reads, half updates", {[MIX_READ] = 50, [MIX_UPDATE] = 50}, SPREAD_ZIPF},
    {"b", "95 % reads, 5 % updates", {[MIX_READ] = 95, [MIX_UPDATE] = 5}, SPREAD_ZIPF},
    {"c", "reads", {[MIX_READ] = 100}, SPREAD_ZIPF},
    {"d",
     "95 % reads of new keys, 5 % inserts",
     {[MIX_READ] = 95, [MIX_INSERT] = 5},
     SPREAD_LATEST},
    {"e", "95 % scans, 5 % inserts", {[MIX_SCAN] = 95, [MIX_INSERT] = 5}, SPREAD_ZIPF},
    {"f",
     "half reads, half reads and then updates",
     {[MIX_READ] = 50, [MIX_MODIFY] = 50},
     SPREAD_ZIPF},
    {"get", "reads", {[MIX_READ] = 100}, SPREAD_UNIFORM},
    {"set", "updates", {[MIX_UPDATE] = 100}, SPREAD_UNIFORM},
    {"incr", "increments", {[MIX_INCR] = 100}, SPREAD_UNIFORM},
    {0},
};

const struct mix *mix_find(struct slice name)
{
    for (const struct mix *m = mixes; m->name != NULL; m++)
        if (slice_is_word(name, m->name))
            return m;
    return NULL;
}

enum mix_op mix_pick(const struct mix *mix, unsigned roll)
{
    for (unsigned op = 0; op < MIX_COUNT; op++) {
        if (roll < mix->percent[op])
            return (enum mix_op)op;
        roll -= mix->percent[op];
    }
    CHECK(false);
    return MIX_READ;
}

#include "cluster/state/cluster_flushes.h"

#include "base/check.h"
#include "cluster/state/cluster_private.h"
#include "wire/version.h"

#define FORGOTTEN_MAX 65536 /* the most assigned ids that a power cut may lose */

bool cluster_stamps_on(const struct cluster_state *s)
{
    return (s->features >> WIRE_FEATURE_FLUSHES & 1) != 0;
}

/* --- ids --- */

bool cluster_ids_left(const struct cluster_state *s, unsigned count)
{
    unsigned step = cluster_stamps_on(s) ? CLUSTER_KEYSPACES_MAX : 1;
    uint32_t most =
        s->features >> WIRE_FEATURE_TYPES & 1 ? CLUSTER_TYPES_ID_END - 1 : CLUSTER_KEYSPACE_ID_MAX;
    return s->keyspace_last <= most && (most - s->keyspace_last) / step >= count;
}

uint32_t cluster_next_id(struct cluster_state *s, unsigned layer, unsigned place)
{
    uint32_t id = s->keyspace_last + 1;
    if (cluster_stamps_on(s) && cluster_state_is_quorum(s, layer))
        id += (place - id) % CLUSTER_KEYSPACES_MAX;
    s->keyspace_last = id;
    return id;
}

void cluster_ids_skip(struct cluster_state *s, bool always)
{
    if (!cluster_ids_left(s, 2 * FORGOTTEN_MAX))
        return;
    if (cluster_stamps_on(s))
        s->keyspace_last += FORGOTTEN_MAX * CLUSTER_KEYSPACES_MAX;
    else if (always || (s->features >> WIRE_FEATURE_RESHARD & 1))
        s->keyspace_last += FORGOTTEN_MAX;
}

/* --- flushes --- */

static uint64_t stamp_of(const struct cluster_state *s, const struct cluster_keyspace *k)
{
    return cluster_word(s, k->id, "flushed", UINT64_MAX);
}

void cluster_flush(struct cluster_state *s, struct cluster_keyspace *k, uint64_t stamp)
{
    uint64_t flushed = stamp_of(s, k), was = k->incarnation, since = s->keyspace_last;
    if (flushed != 0) {
        was = cluster_word(s, k->id, "was", UINT32_MAX);
        since = cluster_word(s, k->id, "since", UINT32_MAX);
    }
    if (stamp != 0 && stamp < flushed)
        stamp = flushed;
    if (stamp == 0)
        was = since = 0;
    const struct cluster_word words[] = {{"flushed", stamp}, {"was", was}, {"since", since}};
    if (cluster_stamps_on(s) && cluster_state_is_quorum(s, k->layer))
        cluster_words_put(s, k->id, words, ARRAY_SIZE(words));
    k->incarnation = cluster_next_id(s, k->layer, k->place);
}

static bool was_of(const struct cluster_state *s, const struct cluster_keyspace *k,
                   uint32_t incarnation)
{
    return incarnation < k->incarnation &&
           (incarnation == cluster_word(s, k->id, "was", UINT32_MAX) ||
            (incarnation % CLUSTER_KEYSPACES_MAX == k->place &&
             incarnation > cluster_word(s, k->id, "since", UINT32_MAX)));
}

uint32_t cluster_outlived(const struct cluster_state *s, unsigned layer, uint32_t incarnation,
                          uint64_t *ret_stamp)
{
    for (unsigned i = 0; i < s->keyspace_count && cluster_stamps_on(s); i++) {
        const struct cluster_keyspace *k = &s->keyspaces[i];
        uint64_t flushed = k->layer == layer ? stamp_of(s, k) : 0;
        if (flushed != 0 && was_of(s, k, incarnation)) {
            *ret_stamp = flushed;
            return k->incarnation;
        }
    }
    return 0;
}

uint32_t cluster_flushed(const struct cluster_state *s, unsigned layer, uint64_t stamp)
{
    uint32_t last = 0;
    for (unsigned i = 0; i < s->keyspace_count && cluster_stamps_on(s); i++) {
        const struct cluster_keyspace *k = &s->keyspaces[i];
        uint64_t flushed = k->layer == layer ? stamp_of(s, k) : 0;
        if (flushed != 0 && stamp > flushed && k->incarnation > last)
            last = k->incarnation;
    }
    return last;
}

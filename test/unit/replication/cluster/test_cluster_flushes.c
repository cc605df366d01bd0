/* Which records survive a flush, and which keyspace an old incarnation belonged to. Random
 * histories are checked against a model that remembers every incarnation. */
#include "cluster/state/cluster_flushes.h"

#include "base/check.h"
#include "base/mem.h"
#include "base/prng.h"
#include "cluster_check.h"

#define SEEDS    200
#define STEPS    120
#define PAST_MAX 4096
#define IDS_MAX  (1u << 17)

/* An incarnation that a keyspace of MODE QUORUM has, or had. */
struct past {
    uint32_t keyspace, incarnation;
    bool lost; /* followed by an unstamped flush, or the keyspace was dropped */
};

struct model {
    struct cluster_state *s;
    struct prng random;
    struct past past[PAST_MAX];
    unsigned count;
    uint64_t flushed[IDS_MAX]; /* per keyspace: highest stamp since an unstamped flush; 0: none */
    bool on;
};

static struct cluster_result obey(struct cluster_state *s, const struct cluster_command c)
{
    struct cluster_result result = apply(s, &c);
    assert_null(cluster_state_broken(s));
    return result;
}

static void switch_on(struct cluster_state *s, uint8_t feature)
{
    struct cluster_command c = {.code = CLUSTER_FEATURE, .feature = {feature}};
    assert_int_equal(obey(s, c).st, 0);
}

static struct cluster_state *make_state(void)
{
    struct cluster_state *s = cluster_state_create();
    assert_int_equal(obey(s, make_found(CHECK_PARTITIONS, 3, 3)).st, 0);
    for (uint64_t id = 1; id <= 5; id++) {
        struct cluster_command c = make_add(id);
        c.add.features = wire_versions.features;
        assert_int_equal(obey(s, c).st, 0);
    }
    switch_on(s, WIRE_FEATURE_LAYERS);
    switch_on(s, WIRE_FEATURE_QUORUM);
    return s;
}

static void remember(struct model *m, const struct cluster_keyspace *k)
{
    assert_true(m->count < PAST_MAX && k->id < IDS_MAX);
    m->past[m->count++] = (struct past){.keyspace = k->id, .incarnation = k->incarnation};
}

static void forget(struct model *m, uint32_t keyspace)
{
    m->flushed[keyspace] = 0;
    for (unsigned i = 0; i < m->count; i++)
        m->past[i].lost |= m->past[i].keyspace == keyspace;
}

/* Flushes one keyspace, or all if `keyspace` is 0. */
static void flush(struct model *m, uint32_t keyspace)
{
    uint64_t stamp = m->on && prng_below(&m->random, 8) > 0 ? 1 + prng_below(&m->random, 1000) : 0;
    struct cluster_command c = {.code = CLUSTER_KEYSPACE_FLUSH, .keyspace_flush = {keyspace, 0}};
    if (stamp != 0)
        c = (struct cluster_command){.code = CLUSTER_QUORUM_FLUSH,
                                     .quorum_flush = {keyspace, 0, stamp}};
    assert_int_equal(obey(m->s, c).st, 0);
    unsigned count;
    const struct cluster_keyspace *list = cluster_state_keyspaces(m->s, &count);
    for (unsigned i = 0; i < count; i++) {
        const struct cluster_keyspace *k = &list[i];
        if (!cluster_state_is_quorum(m->s, k->layer) || (keyspace != 0 && k->id != keyspace))
            continue;
        if (stamp == 0)
            forget(m, k->id);
        else if (stamp > m->flushed[k->id])
            m->flushed[k->id] = stamp;
        remember(m, k);
    }
}

static void advance(struct model *m)
{
    static const char *const names[] = {"3", "p", "q", "r", "s"};
    const char *name = names[prng_below(&m->random, ARRAY_SIZE(names))];
    const struct cluster_keyspace *k = cluster_state_keyspace(m->s, slice_str(name));
    uint64_t what = prng_below(&m->random, 12);
    if (k == NULL && what < 6) {
        struct cluster_command c = {.code = CLUSTER_QUORUM_CREATE,
                                    .quorum_create = {.name = slice_str(name), .replicas = 3}};
        if (what == 0) /* a strong keyspace */
            c = (struct cluster_command){
                .code = CLUSTER_KEYSPACE_CREATE,
                .keyspace_create = {.name = slice_str(name), .mode = RING_STRONG, .replicas = 3}};
        assert_int_equal(obey(m->s, c).st, 0);
        k = cluster_state_keyspace(m->s, slice_str(name));
        if (what != 0)
            remember(m, k);
    } else if (k != NULL && what == 0) {
        forget(m, k->id);
        struct cluster_command c = {.code = CLUSTER_KEYSPACE_DROP, .keyspace_drop = {k->id, 0}};
        assert_int_equal(obey(m->s, c).st, 0);
    } else if (k != NULL && what < 10) {
        flush(m, k->id);
    } else if (what == 10) {
        flush(m, 0);
    } else if (!m->on && what == 11) {
        switch_on(m->s, WIRE_FEATURE_FLUSHES);
        m->on = true;
    }
}

static void judge(const struct model *m)
{
    uint32_t last = 0;
    for (unsigned i = 0; i < m->count; i++) {
        const struct past *p = &m->past[i];
        const struct cluster_keyspace *k = NULL;
        unsigned count;
        const struct cluster_keyspace *list = cluster_state_keyspaces(m->s, &count);
        for (unsigned n = 0; n < count; n++)
            k = list[n].id == p->keyspace ? &list[n] : k;
        uint64_t flushed = m->flushed[p->keyspace];
        unsigned layer = k != NULL ? k->layer : 1;
        bool outlives = k != NULL && !p->lost && flushed != 0 && k->incarnation != p->incarnation;
        uint64_t stamp = 0;
        assert_int_equal(cluster_outlived(m->s, layer, p->incarnation, &stamp),
                         outlives ? k->incarnation : 0);
        assert_true(stamp == (outlives ? flushed : 0));
        if (k != NULL && flushed != 0 && flushed < 500 && k->incarnation > last)
            last = k->incarnation;
    }
    assert_int_equal(cluster_flushed(m->s, 1, 500), last);
}

static void test_histories(void **state)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct model *m = mem_zalloc(sizeof(*m));
        m->s = make_state();
        m->random = prng_make(seed);
        for (unsigned n = 0; n < STEPS; n++) {
            advance(m);
            judge(m);
        }
        cluster_state_free(m->s);
        free(m);
    }
}

/* Stamped flushes are refused until all members support them. */
static void test_feature_first(void **state)
{
    struct cluster_state *s = make_state();
    struct cluster_command c = {.code = CLUSTER_QUORUM_FLUSH, .quorum_flush = {0, 0, 5}};
    assert_int_equal(obey(s, c).st, ST_VERSION);
    switch_on(s, WIRE_FEATURE_FLUSHES);
    assert_int_equal(obey(s, c).st, 0);
    cluster_state_free(s);
}

/* A node that re-bootstraps a cluster may have lost the latest flushes but still hold their rows,
 * so their ids are not reused. This does not apply while older builds may read the command. */
static void test_founded_anew(void **state)
{
    for (unsigned on = 0; on < 2; on++) {
        struct cluster_state *s = make_state();
        if (on)
            switch_on(s, WIRE_FEATURE_FLUSHES);
        uint32_t last = cluster_state_keyspace_last(s);
        struct cluster_command c = {.code = CLUSTER_ANEW,
                                    .anew = {.cluster = 99,
                                             .node = 1,
                                             .self = 98,
                                             .features = wire_versions.features,
                                             .birth = 97,
                                             .replicas = UINT64_C(1) << 40}};
        assert_int_equal(obey(s, c).st, 0);
        if (on)
            assert_true(cluster_state_keyspace_last(s) > last + 1000000);
        else
            assert_int_equal(cluster_state_keyspace_last(s), last);
        cluster_state_free(s);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_histories),
        cmocka_unit_test(test_founded_anew),
        cmocka_unit_test(test_feature_first),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

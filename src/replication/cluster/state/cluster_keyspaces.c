/* Commands of the cluster log about keyspaces. Keyspaces of one mode and one number of replicas
 * share a layer of the map, and with it their partitions' groups. Which one stays the same for a
 * keyspace's whole life: so ALTER REPLICAS is for who has a layer alone, or for all of it. Layers
 * beside the first are a feature, so that no node is asked for groups that it knows nothing of; one
 * whose last keyspace was dropped is cleared, and stands for another number of replicas later. */
#include "base/check.h"
#include "base/number.h"
#include "base/planted.h"
#include "base/plural.h"
#include "base/status.h"
#include "cluster/state/cluster_private.h"
#include "cluster/state/cluster_reshard.h"
#include "ring/slot.h"
#include "wire/version.h"

static unsigned users_of(const struct cluster_state *s, unsigned layer)
{
    unsigned users = 0;
    for (unsigned i = 0; i < s->keyspace_count; i++)
        users += s->keyspaces[i].layer == layer;
    return users;
}

unsigned cluster_keyspace_place(const struct cluster_state *s, struct slice name)
{
    int number = cluster_keyspace_number(name);
    unsigned place = CLUSTER_FOUND_KEYSPACES_MAX;
    if (number >= 0)
        return (unsigned)number;
    while (place < CLUSTER_KEYSPACES_MAX && cluster_state_place(s, place) != NULL)
        place++;
    return place;
}

bool cluster_keyspace_number_fits(struct slice name, unsigned number)
{
    return number >= CLUSTER_FOUND_KEYSPACES_MAX && number <= CLUSTER_NUMBER_MAX &&
           cluster_keyspace_number(name) < 0;
}

/* SELECT takes names and numbers, so a name of digits and a number must not be two keyspaces. */
static int check_name_is_free(const struct cluster_state *s, struct slice name,
                              struct cluster_result *result)
{
    int64_t number;
    if (number_parse_i64(name, &number) < 0 || number <= 0 || number > CLUSTER_NUMBER_MAX)
        return 0;
    const struct cluster_keyspace *k = cluster_state_numbered(s, (unsigned)number);
    if (k != NULL)
        return cluster_refuse(result, ST_DENIED, "DB %u is keyspace %s: choose another name",
                              k->number, k->name);
    return 0;
}

static int check_ttl(uint64_t ttl_ms, struct cluster_result *result)
{
    if (ttl_ms > CLUSTER_TTL_MS_MAX)
        return cluster_refuse(result, ST_RANGE, "a TTL is %llu seconds at most",
                              (unsigned long long)CLUSTER_TTL_MS_MAX / 1000);
    return 0;
}

/* ids: so many are needed. */
static int check_ids(const struct cluster_state *s, unsigned ids, struct cluster_result *result)
{
    if (!cluster_ids_left(s, ids))
        return cluster_refuse(result, ST_LIMIT, "the ids of keyspaces are used up");
    return 0;
}

static int check_replicas(const struct cluster_state *s, bool follows, unsigned replicas,
                          struct cluster_result *result)
{
    unsigned members = cluster_eligible(s, 0);
    if (replicas < 1 || replicas > RING_REPLICAS_MAX)
        return cluster_refuse(result, ST_RANGE, "replicas are 1 to %u", RING_REPLICAS_MAX);
    if (replicas > members && !follows) /* cluster_layer_follows() */
        return cluster_refuse(result, ST_DENIED, "%u replicas are more than the %u %s", replicas,
                              COUNTED(members, "member", "members"));
    return 0;
}

bool cluster_layer_used(const struct cluster_state *s, unsigned layer)
{
    return users_of(s, layer) > 0;
}

/* A layer like that; else one that nobody uses any more; else none: returns how many there are. */
static unsigned find_layer(const struct cluster_state *s, uint8_t mode, unsigned replicas)
{
    unsigned layers = ring_map_layers(s->map), unused = layers;
    for (unsigned i = 0; i < layers; i++) {
        const struct ring_layer *layer = ring_map_layer(s->map, i);
        bool used = cluster_layer_used(s, i);
        if (used && layer->mode == mode && layer->replicas == replicas)
            return i;
        if (!used && layer->mode == mode && unused == layers)
            unused = i;
    }
    return unused;
}

unsigned cluster_state_layer_for(const struct cluster_state *s, unsigned replicas)
{
    return find_layer(s, RING_STRONG,
                      replicas != 0 ? replicas : ring_map_layer(s->map, 0)->replicas);
}

/* Whether the keyspace's rows may be in a layer that is not the first. */
static int check_layer(const struct cluster_state *s, unsigned layer, struct cluster_result *result)
{
    unsigned most = slot_layers(ring_map_partitions(s->map), RING_LAYERS_MAX);
    if (layer == most)
        return cluster_refuse(result, ST_LIMIT,
                              "keyspaces have %u different numbers of replicas already: use one of "
                              "those, or alter a keyspace",
                              most);
    if (layer > 0 && !(s->features >> WIRE_FEATURE_LAYERS & 1))
        return cluster_refuse(result, ST_DENIED,
                              "keyspaces with a number of replicas of their own are feature %u, "
                              "which is not on",
                              WIRE_FEATURE_LAYERS);
    return 0;
}

int cluster_do_keyspace_create(struct cluster_state *s, const struct cluster_keyspace_create *c,
                               struct cluster_result *result)
{
    if (!cluster_keyspace_name_ok(c->name))
        return cluster_refuse(result, ST_INVALID,
                              "the name of a keyspace has 1 to %u letters, digits, . _ : and -",
                              CLUSTER_KEYSPACE_BYTES_MAX);
    if (c->mode != RING_STRONG && c->mode != RING_QUORUM)
        return cluster_refuse(result, ST_INVALID, "a keyspace is strong or quorum");
    if (cluster_state_keyspace(s, c->name) != NULL)
        return cluster_refuse(result, ST_EXISTS, "the keyspace exists already");
    unsigned place = cluster_keyspace_place(s, c->name);
    if (place == CLUSTER_KEYSPACES_MAX)
        return cluster_refuse(result, ST_LIMIT, "there are %u keyspaces already",
                              CLUSTER_KEYSPACES_MAX);
    unsigned replicas = c->replicas != 0 ? c->replicas : ring_map_layer(s->map, 0)->replicas;
    unsigned layer = find_layer(s, c->mode, replicas);
    bool known =
        layer < ring_map_layers(s->map) && ring_map_layer(s->map, layer)->replicas == replicas;
    int st = check_replicas(s, known && cluster_layer_follows(s, layer), replicas, result);
    if (st == 0)
        st = check_ttl(c->ttl_ms, result);
    if (st == 0)
        st = check_name_is_free(s, c->name, result);
    if (st == 0)
        st = check_ids(s, 1, result);
    if (st == 0)
        st = check_layer(s, layer, result);
    if (st != 0)
        return st;
    cluster_begin(s);
    if (layer == ring_map_layers(s->map))
        CHECK(ring_map_add_layer(s->map, c->mode, (uint8_t)replicas, &layer) == 0);
    else if (ring_map_layer(s->map, layer)->replicas != replicas)
        CHECK(ring_map_set_replicas(s->map, layer, (uint8_t)replicas) == 0);
    struct cluster_keyspace *k = &s->keyspaces[s->keyspace_count++];
    *k = (struct cluster_keyspace){
        .id = cluster_next_id(s, layer, place),
        .epoch = ring_map_epoch(s->map),
        .ttl_ms = c->ttl_ms,
        .layer = (uint8_t)layer,
        .place = (uint8_t)place,
    };
    k->incarnation = k->id;
    cluster_copy_text(k->name, c->name);
    result->value = k->id;
    return 0;
}

int cluster_find_keyspace(struct cluster_state *s, uint32_t id, uint64_t epoch,
                          struct cluster_result *result, struct cluster_keyspace **ret_keyspace)
{
    const struct cluster_keyspace *k = cluster_keyspace_in(s, id);
    if (k == NULL)
        return cluster_refuse(result, ST_NOTFOUND, "there is no keyspace of id %u", id);
    if (epoch != 0 && epoch != k->epoch)
        return cluster_refuse(result, ST_AGAIN, "keyspace %s has changed meanwhile", k->name);
    *ret_keyspace = &s->keyspaces[k - s->keyspaces];
    return 0;
}

int cluster_do_keyspace_alter(struct cluster_state *s, const struct cluster_keyspace_alter *c,
                              struct cluster_result *result)
{
    struct cluster_keyspace *k;
    int st = cluster_find_keyspace(s, c->keyspace, c->epoch, result, &k);
    if (st == 0)
        st = check_ttl(c->ttl_ms, result);
    if (st != 0)
        return st;
    bool changes = c->replicas != 0 && c->replicas != ring_map_layer(s->map, k->layer)->replicas;
    unsigned users = users_of(s, k->layer);
    if (changes && users > 1 && c->together != 1)
        return cluster_refuse(result, ST_DENIED,
                              "keyspace %s shares its replicas with %u more: all change with "
                              "TOGETHER; or create another one with REPLICAS %u, and copy",
                              k->name, users - 1, c->replicas);
    for (unsigned i = 0; changes && i < s->keyspace_count; i++) {
        if (s->keyspaces[i].layer != k->layer)
            continue;
        st = check_replicas(s, cluster_layer_follows(s, k->layer), c->replicas, result);
        if (st != 0)
            return st;
    }
    cluster_begin(s);
    if (changes)
        CHECK(ring_map_set_replicas(s->map, k->layer, c->replicas) == 0);
    k->ttl_ms = c->ttl_ms;
    k->epoch = ring_map_epoch(s->map);
    return 0;
}

int cluster_do_keyspace_drop(struct cluster_state *s, const struct cluster_keyspace_drop *c,
                             struct cluster_result *result)
{
    struct cluster_keyspace *k;
    int st = cluster_find_keyspace(s, c->keyspace, c->epoch, result, &k);
    if (st != 0)
        return st;
    if (k->id == CLUSTER_KEYSPACE_ZERO)
        return cluster_refuse(result, ST_DENIED, "keyspace 0 can't be dropped: flush it instead");
    cluster_begin(s);
    if (PLANTED(cluster_keyspace_id_reused) && k->incarnation == s->keyspace_last)
        s->keyspace_last--;
    size_t behind = (size_t)(&s->keyspaces[--s->keyspace_count] - k);
    unsigned layer = k->layer;
    cluster_numbers_drop(s, k->id);
    memmove(k, k + 1, behind * sizeof(*k));
    if (!cluster_layer_used(s, layer))
        CHECK(ring_map_clear(s->map, layer) == 0);
    return 0;
}

static int flush(struct cluster_state *s, uint32_t keyspace, uint64_t epoch, uint64_t stamp,
                 struct cluster_result *result)
{
    struct cluster_keyspace *k = s->keyspaces;
    unsigned count = s->keyspace_count;
    int st = 0;
    if (keyspace != 0) {
        st = cluster_find_keyspace(s, keyspace, epoch, result, &k);
        count = 1;
    } else if (epoch != 0 && epoch != ring_map_epoch(s->map)) {
        st = cluster_refuse(result, ST_AGAIN, "the cluster has changed meanwhile");
    }
    if (st == 0)
        st = check_ids(s, count, result);
    if (st != 0)
        return st;
    cluster_begin(s);
    for (unsigned i = 0; i < count; i++) {
        k[i].cancelled = RESHARD_NOT_CANCELLED;
        cluster_reshard_end(&k[i], RESHARD_BY_FLUSH);
        cluster_flush(s, &k[i], stamp);
        k[i].epoch = ring_map_epoch(s->map);
    }
    result->value = k->incarnation;
    return 0;
}

int cluster_do_keyspace_flush(struct cluster_state *s, const struct cluster_keyspace_flush *c,
                              struct cluster_result *result)
{
    return flush(s, c->keyspace, c->epoch, 0, result);
}

int cluster_do_quorum_flush(struct cluster_state *s, const struct cluster_quorum_flush *c,
                            struct cluster_result *result)
{
    if (!(s->features >> WIRE_FEATURE_FLUSHES & 1))
        return cluster_refuse(result, ST_VERSION, "feature %u is not on", WIRE_FEATURE_FLUSHES);
    return flush(s, c->keyspace, c->epoch, c->stamp, result);
}

static int check_home(const struct cluster_state *s, uint16_t home, struct cluster_result *result)
{
    if (!(s->features >> WIRE_FEATURE_HOMES & 1))
        return cluster_refuse(result, ST_VERSION, "feature %u is not on", WIRE_FEATURE_HOMES);
    if (!slot_home_valid(home, ring_map_partitions(s->map)))
        return cluster_refuse(result, ST_RANGE, "there is no partition %u",
                              slot_home_partition(home));
    return 0;
}

int cluster_do_home_create(struct cluster_state *s, const struct cluster_home_create *c,
                           struct cluster_result *result)
{
    const struct cluster_keyspace_create create = {
        .name = c->name, .mode = RING_STRONG, .replicas = c->replicas, .ttl_ms = c->ttl_ms};
    int st = check_home(s, c->home, result);
    if (st == 0)
        st = cluster_do_keyspace_create(s, &create, result);
    if (st == 0)
        s->keyspaces[s->keyspace_count - 1].home = c->home;
    return st;
}

int cluster_do_home_flush(struct cluster_state *s, const struct cluster_home_flush *c,
                          struct cluster_result *result)
{
    struct cluster_keyspace *k;
    int st = check_home(s, c->home, result);
    if (st == 0)
        st = cluster_find_keyspace(s, c->keyspace, c->epoch, result, &k);
    if (st != 0)
        return st;
    if (cluster_state_is_quorum(s, k->layer))
        return cluster_refuse(result, ST_DENIED, "keyspace %s is not strong", k->name);
    if (k->history != 0 && k->home != c->home)
        return cluster_refuse(result, ST_DENIED,
                              "PARTITIONS can't be changed while keyspace %s has a HISTORY",
                              k->name);
    st = flush(s, k->id, 0, 0, result);
    if (st == 0)
        k->home = c->home;
    return st;
}

/* Whether the keyspace of that name may get the number. */
static int check_number(const struct cluster_state *s, struct slice name, unsigned number,
                        struct cluster_result *result)
{
    char digits[NUMBER_TEXT_MAX];
    if (!(s->features >> WIRE_FEATURE_NUMBERS & 1))
        return cluster_refuse(result, ST_VERSION, "feature %u is not on", WIRE_FEATURE_NUMBERS);
    if (!cluster_keyspace_number_fits(name, number))
        return cluster_refuse(result, ST_RANGE, "DB is %u to %u, for a keyspace with a name",
                              CLUSTER_FOUND_KEYSPACES_MAX, CLUSTER_NUMBER_MAX);
    const struct cluster_keyspace *k = cluster_state_numbered(s, number);
    if (k == NULL)
        k = cluster_state_keyspace(s, slice_make(digits, number_format_u64(digits, number)));
    if (k != NULL && !slice_equal(slice_str(k->name), name))
        return cluster_refuse(result, ST_DENIED, "DB %u is keyspace %s: choose another number",
                              number, k->name);
    return 0;
}

static int create_unnumbered(struct cluster_state *s, const struct cluster_number_create *c,
                             struct cluster_result *result)
{
    const struct cluster_quorum_create quorum = {c->name, c->replicas, c->read, c->write,
                                                 c->ttl_ms};
    const struct cluster_home_create homed = {c->name, c->replicas, c->ttl_ms, c->home};
    const struct cluster_keyspace_create plain = {c->name, c->mode, c->replicas, c->ttl_ms};
    if (c->mode == RING_QUORUM)
        return cluster_do_quorum_create(s, &quorum, result);
    return c->home != SLOT_NO_HOME ? cluster_do_home_create(s, &homed, result)
                                   : cluster_do_keyspace_create(s, &plain, result);
}

int cluster_do_number_create(struct cluster_state *s, const struct cluster_number_create *c,
                             struct cluster_result *result)
{
    int st = check_number(s, c->name, c->number, result);
    if (st == 0)
        st = create_unnumbered(s, c, result);
    if (st == 0)
        s->keyspaces[s->keyspace_count - 1].number = c->number;
    return st;
}

int cluster_do_siblings_create(struct cluster_state *s, const struct cluster_siblings_create *c,
                               struct cluster_result *result)
{
    const struct cluster_quorum_create quorum = {c->name, c->replicas, c->read, c->write,
                                                 c->ttl_ms};
    if (!(s->features >> WIRE_FEATURE_SIBLINGS & 1))
        return cluster_refuse(result, ST_VERSION, "feature %u is not on", WIRE_FEATURE_SIBLINGS);
    int st = c->number != 0 ? check_number(s, c->name, c->number, result) : 0;
    if (st == 0)
        st = cluster_do_quorum_create(s, &quorum, result); /* checks that a setting fits */
    if (st != 0)
        return st;
    struct cluster_keyspace *k = &s->keyspaces[s->keyspace_count - 1];
    k->number = c->number;
    cluster_words_put(s, k->id, &(struct cluster_word){"siblings", 1}, 1);
    return 0;
}

int cluster_do_number_alter(struct cluster_state *s, const struct cluster_number_alter *c,
                            struct cluster_result *result)
{
    struct cluster_keyspace *k;
    int st = cluster_find_keyspace(s, c->keyspace, c->epoch, result, &k);
    if (st == 0 && (c->number != 0 || k->number == 0))
        st = check_number(s, slice_str(k->name), c->number, result);
    if (st != 0)
        return st;
    cluster_begin(s);
    k->number = c->number;
    k->epoch = ring_map_epoch(s->map);
    return 0;
}

/* Finds a strong keyspace, for an option that also switches WIRE_FEATURE_TYPES on. */
static int find_for_types(struct cluster_state *s, uint32_t id, uint64_t epoch,
                          struct cluster_result *result, struct cluster_keyspace **ret_keyspace)
{
    int st = cluster_find_keyspace(s, id, epoch, result, ret_keyspace);
    if (st == 0)
        st = cluster_feature_check(s, WIRE_FEATURE_TYPES, result);
    if (st != 0)
        return st;
    const struct cluster_keyspace *k = *ret_keyspace;
    if (cluster_state_is_quorum(s, k->layer))
        return cluster_refuse(result, ST_DENIED, "keyspace %s is not strong", k->name);
    return 0;
}

int cluster_do_history(struct cluster_state *s, const struct cluster_history *c,
                       struct cluster_result *result)
{
    struct cluster_keyspace *k;
    if (!(s->features >> WIRE_FEATURE_HISTORY & 1))
        return cluster_refuse(result, ST_VERSION, "feature %u is not on", WIRE_FEATURE_HISTORY);
    if (c->seconds > CLUSTER_HISTORY_SECONDS_MAX)
        return cluster_refuse(result, ST_RANGE, "HISTORY is %u seconds at most",
                              CLUSTER_HISTORY_SECONDS_MAX);
    int st = find_for_types(s, c->keyspace, c->epoch, result, &k);
    if (st != 0)
        return st;
    if (k->inherited)
        return cluster_refuse(result, ST_AGAIN, CLUSTER_INHERITED_TEXT, k->name);
    if (c->seconds != 0 && size_limit_evicts(k->limit))
        return cluster_refuse(result, ST_DENIED, SIZE_LIMIT_HISTORY_TEXT);
    bool begins = c->seconds != 0 && k->history == 0;
    if (begins && s->keyspace_last + 1 >= CLUSTER_TYPES_ID_END)
        return cluster_refuse(result, ST_LIMIT, "the ids of keyspaces are used up");
    cluster_begin(s);
    if (begins)
        cluster_reshard_end(k, RESHARD_BY_HISTORY);
    s->features |= UINT64_C(1) << WIRE_FEATURE_TYPES;
    k->history = begins ? ++s->keyspace_last : c->seconds != 0 ? k->history : 0;
    k->history_seconds = c->seconds;
    k->epoch = ring_map_epoch(s->map);
    return 0;
}

int cluster_do_maxsize(struct cluster_state *s, const struct cluster_maxsize *c,
                       struct cluster_result *result)
{
    const struct size_limit limit = {c->bytes, c->policy};
    struct cluster_keyspace *k;
    if (!(s->features >> WIRE_FEATURE_MAXSIZE & 1))
        return cluster_refuse(result, ST_VERSION, "feature %u is not on", WIRE_FEATURE_MAXSIZE);
    if (!size_limit_valid(limit))
        return cluster_refuse(result, ST_RANGE, "MAXSIZE or POLICY is out of range");
    int st = find_for_types(s, c->keyspace, c->epoch, result, &k);
    if (st != 0)
        return st;
    if (size_limit_evicts(limit) && k->history != 0)
        return cluster_refuse(result, ST_DENIED, SIZE_LIMIT_HISTORY_TEXT);
    cluster_begin(s);
    s->features |= UINT64_C(1) << WIRE_FEATURE_TYPES;
    k->limit = limit;
    k->epoch = ring_map_epoch(s->map);
    return 0;
}

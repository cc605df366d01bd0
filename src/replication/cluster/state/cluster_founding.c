#include "cluster/state/cluster_founding.h"

#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/check.h"
#include "base/reader.h"
#include "base/status.h"
#include "cluster/state/cluster_homes.h"
#include "cluster/state/cluster_private.h"
#include "cluster/state/cluster_setting.h"
#include "ring/slot.h"
#include "wire/version.h"

/* --- the first command of the cluster log --- */

/* Reads a cluster's initial keyspaces from a FOUND command (cluster/state/cluster_commands.def). */
struct found_reader {
    struct reader left;
    struct slice numbers; /* the incarnations of "0", "1" ... */
};

static bool found_open(const struct cluster_found *c, struct found_reader *r)
{
    struct slice bytes = c->incarnations;
    size_t numbers =
        bytes.len < 4 * CLUSTER_FOUND_KEYSPACES_MAX ? bytes.len : 4 * CLUSTER_FOUND_KEYSPACES_MAX;
    r->numbers = slice_make(bytes.data, numbers);
    r->left.left = slice_make(bytes.data + numbers, bytes.len - numbers);
    r->left.failed = false;
    return numbers % 4 == 0;
}

/* Returns false at the end, or if the bytes are malformed (left.failed is then set). */
static bool found_next(struct found_reader *r, struct cluster_keyspace *k, struct slice *ret_name)
{
    struct reader *left = &r->left;
    if (left->left.len == 0 || left->failed)
        return false;
    uint8_t place = reader_u8(left);
    k->place = place & ~(CLUSTER_FOUND_HOME | CLUSTER_FOUND_NUMBER);
    k->id = reader_u32(left);
    k->incarnation = reader_u32(left);
    k->ttl_ms = reader_u64(left);
    *ret_name = reader_text(left);
    k->home = place & CLUSTER_FOUND_HOME ? reader_u16(left) : SLOT_NO_HOME;
    k->number = place & CLUSTER_FOUND_NUMBER ? reader_u16(left) : 0;
    bool history = (k->ttl_ms & CLUSTER_FOUND_HISTORY) != 0;
    bool limited = (k->ttl_ms & CLUSTER_FOUND_LIMIT) != 0;
    k->ttl_ms &= ~(CLUSTER_FOUND_HISTORY | CLUSTER_FOUND_LIMIT);
    k->history = history ? reader_u32(left) : 0;
    k->history_seconds = history ? reader_u32(left) : 0;
    k->limit = limited ? size_limit_read(left) : (struct size_limit){0};
    if (!cluster_keyspace_name_ok(*ret_name) || k->ttl_ms > CLUSTER_TTL_MS_MAX ||
        (history && (k->history == 0 || k->history_seconds == 0 ||
                     k->history_seconds > CLUSTER_HISTORY_SECONDS_MAX)) ||
        ((place & CLUSTER_FOUND_NUMBER) && !cluster_keyspace_number_fits(*ret_name, k->number)))
        left->failed = true;
    return !left->failed;
}

/* Refuses duplicate incarnations, ids and names. keyspace_last need not cover the numbered
 * keyspaces: found_keyspace() raises it. */
static int check_incarnations(const struct cluster_found *c, uint8_t mode,
                              struct cluster_result *result)
{
    struct found_reader r;
    bool sound = found_open(c, &r) && c->keyspace_last <= CLUSTER_KEYSPACE_ID_MAX / 2;
    size_t count = r.numbers.len / 4;
    for (size_t i = 0; sound && i < count; i++) {
        uint32_t id = bytes_get_u32(r.numbers.data + 4 * i);
        bool twice = id > CLUSTER_KEYSPACE_ID_MAX / 2;
        for (size_t j = 0; j < i; j++)
            twice = twice || bytes_get_u32(r.numbers.data + 4 * j) == id;
        if (twice)
            return cluster_refuse(result, ST_INVALID, "incarnation %u can't be given", id);
    }
    struct cluster_keyspace k;
    uint32_t last = CLUSTER_KEYSPACE_ZERO + CLUSTER_FOUND_KEYSPACES_MAX - 1;
    struct slice name;
    while (sound && found_next(&r, &k, &name)) {
        if (k.home != SLOT_NO_HOME &&
            (mode != RING_STRONG || !slot_home_valid(k.home, c->partitions)))
            return cluster_refuse(result, ST_INVALID, "a keyspace has a home that it can't have");
        if (k.history != 0 && (mode != RING_STRONG || k.history > c->keyspace_last ||
                               c->keyspace_last >= CLUSTER_TYPES_ID_END))
            return cluster_refuse(result, ST_INVALID,
                                  "a keyspace has a history that it can't have");
        if (k.limit.bytes != 0 &&
            (mode != RING_STRONG || c->keyspace_last >= CLUSTER_TYPES_ID_END ||
             (size_limit_evicts(k.limit) && k.history != 0)))
            return cluster_refuse(result, ST_INVALID,
                                  "a keyspace has a size limit that it can't have");
        int number = cluster_keyspace_number(name);
        if (number >= 0) { /* a numbered keyspace, listed again for its TTL */
            sound = bytes_get_u32(r.numbers.data + 4 * number) == k.incarnation;
            continue;
        }
        struct found_reader before;
        struct cluster_keyspace other;
        struct slice called;
        /* After SWAPDB an incarnation may be older than its keyspace. */
        sound = k.id > last && k.id <= c->keyspace_last && k.incarnation <= c->keyspace_last &&
                k.place >= CLUSTER_FOUND_KEYSPACES_MAX && k.place < CLUSTER_KEYSPACES_MAX;
        last = k.id;
        for (size_t i = 0; i < count; i++)
            sound = sound && bytes_get_u32(r.numbers.data + 4 * i) != k.incarnation;
        found_open(c, &before);
        while (sound && found_next(&before, &other, &called) &&
               called.data != name.data) /* stop at the current entry */
            sound = !slice_equal(called, name) && other.incarnation != k.incarnation &&
                    other.place != k.place && (k.number == 0 || other.number != k.number);
    }
    if (!sound || r.left.failed)
        return cluster_refuse(result, ST_INVALID, "a cluster begins with 1 to %u keyspaces",
                              CLUSTER_KEYSPACES_MAX);
    return 0;
}

static struct cluster_keyspace *found_keyspace(struct cluster_state *s, uint32_t incarnation,
                                               unsigned layer)
{
    struct cluster_keyspace *k = &s->keyspaces[s->keyspace_count];
    *k = (struct cluster_keyspace){
        .id = CLUSTER_KEYSPACE_ZERO + s->keyspace_count,
        .incarnation = incarnation,
        .epoch = ring_map_epoch(s->map),
        .layer = (uint8_t)layer,
        .place = (uint8_t)s->keyspace_count,
    };
    snprintf(k->name, sizeof(k->name), "%u", s->keyspace_count++);
    s->keyspace_last = k->id > s->keyspace_last ? k->id : s->keyspace_last;
    s->keyspace_last = incarnation > s->keyspace_last ? incarnation : s->keyspace_last;
    return k;
}

/* Adds the named keyspaces after the numbered ones. The command lists them in order of id. */
static void found_named(struct cluster_state *s, const struct cluster_found *c, unsigned layer)
{
    struct found_reader r;
    struct cluster_keyspace k;
    struct slice name;
    found_open(c, &r);
    while (found_next(&r, &k, &name)) {
        int number = cluster_keyspace_number(name);
        struct cluster_keyspace *to =
            number >= 0 ? &s->keyspaces[number] : found_keyspace(s, k.incarnation, layer);
        to->ttl_ms = k.ttl_ms;
        to->home = k.home;
        if (k.home != SLOT_NO_HOME)
            s->features |= UINT64_C(1) << WIRE_FEATURE_HOMES;
        to->history = k.history;
        to->history_seconds = k.history_seconds;
        if (k.history != 0)
            s->features |= UINT64_C(1) << WIRE_FEATURE_HISTORY | UINT64_C(1) << WIRE_FEATURE_TYPES;
        to->limit = k.limit;
        if (k.limit.bytes != 0)
            s->features |= UINT64_C(1) << WIRE_FEATURE_MAXSIZE | UINT64_C(1) << WIRE_FEATURE_TYPES;
        if (number >= 0)
            continue;
        to->number = k.number;
        if (k.number != 0)
            s->features |= UINT64_C(1) << WIRE_FEATURE_NUMBERS;
        to->id = k.id;
        to->place = k.place;
        cluster_copy_text(to->name, name);
    }
}

static int found(struct cluster_state *s, const struct cluster_found *c, uint8_t mode,
                 struct cluster_result *result)
{
    if (s->map != NULL)
        return cluster_refuse(result, ST_EXISTS, "the cluster is bootstrapped already");
    bool ascending = true;
    for (unsigned i = 1; i < c->founders.count; i++)
        ascending = ascending && c->founders.list[i - 1] < c->founders.list[i];
    if (c->cluster == 0 || !slot_partitions_valid(c->partitions) || c->replicas == 0 ||
        c->replicas > RING_REPLICAS_MAX)
        return cluster_refuse(result, ST_INVALID,
                              "a cluster has an id, a power of two of partitions, and 1 to %u "
                              "replicas",
                              RING_REPLICAS_MAX);
    if (!cluster_nodes_differ(&c->founders) || !ascending || c->founders.count > CLUSTER_VOTERS_MAX)
        return cluster_refuse(result, ST_INVALID, "a cluster has 1 to %u founders, ascending by id",
                              CLUSTER_VOTERS_MAX);
    int st = check_incarnations(c, mode, result);
    if (st != 0)
        return st;
    unsigned layer;
    s->map = ring_map_create(c->partitions);
    cluster_begin(s);
    s->id = c->cluster;
    s->voters = cluster_make_set(s, &c->founders, &s->voters, 0);
    s->voters_epoch = ring_map_epoch(s->map);
    CHECK(ring_map_add_layer(s->map, mode, c->replicas, &layer) == 0);
    s->keyspace_last = c->keyspace_last;
    if (c->incarnations.len == 0)
        found_keyspace(s, CLUSTER_KEYSPACE_ZERO, layer);
    for (size_t i = 0; i < c->incarnations.len / 4 && i < CLUSTER_FOUND_KEYSPACES_MAX; i++)
        found_keyspace(s, bytes_get_u32(c->incarnations.data + 4 * i), layer);
    found_named(s, c, layer);
    return 0;
}

int cluster_do_found(struct cluster_state *s, const struct cluster_found *c,
                     struct cluster_result *result)
{
    return found(s, c, RING_STRONG, result);
}

int cluster_do_quorum_found(struct cluster_state *s, const struct cluster_quorum_found *c,
                            struct cluster_result *result)
{
    const struct cluster_numbers numbers = {.read = c->read, .write = c->write};
    const struct cluster_found plain = {
        .cluster = c->cluster,
        .partitions = c->partitions,
        .replicas = c->replicas,
        .founders = c->founders,
        .keyspace_last = c->keyspace_last,
        .incarnations = c->incarnations,
    };
    if (c->read > c->replicas || c->write > c->replicas)
        return cluster_refuse(result, ST_RANGE, "of %u replicas %u can't answer", c->replicas,
                              c->read > c->replicas ? c->read : c->write);
    int st = found(s, &plain, RING_QUORUM, result);
    if (st != 0)
        return st;
    s->features |= UINT64_C(1) << WIRE_FEATURE_LAYERS | UINT64_C(1) << WIRE_FEATURE_QUORUM;
    for (unsigned i = 0; i < s->keyspace_count; i++)
        cluster_numbers_put(s, s->keyspaces[i].id, &numbers);
    return 0;
}

int cluster_do_timed_found(struct cluster_state *s, const struct cluster_timed_found *c,
                           struct cluster_result *result)
{
    const enum cluster_setting_id id = CLUSTER_SETTING_ELECTION_TIMEOUT;
    const struct cluster_found strong = {c->cluster,  c->partitions,    c->replicas,
                                         c->founders, c->keyspace_last, c->incarnations};
    const struct cluster_quorum_found quorum = {c->cluster,  c->partitions,    c->replicas,
                                                c->founders, c->keyspace_last, c->incarnations,
                                                c->read,     c->write};
    if (c->election_ms <= TIMING_ELECTION_MS || c->election_ms > TIMING_ELECTION_MS_MAX ||
        (c->mode != RING_STRONG && c->mode != RING_QUORUM))
        return cluster_refuse(result, ST_INVALID, "the mode or the election timeout is not valid");
    int st = c->mode == RING_QUORUM ? cluster_do_quorum_found(s, &quorum, result)
                                    : cluster_do_found(s, &strong, result);
    if (st != 0)
        return st;
    char value[32];
    cluster_setting_format(id, c->election_ms, value);
    cluster_put_setting(s, slice_str(cluster_setting_name(id)), slice_str(value));
    s->features |= UINT64_C(1) << WIRE_FEATURE_ELECTION_TIMEOUT;
    return 0;
}

/* --- bootstrap settings --- */

static struct cluster_founding normal(struct cluster_founding f)
{
    f.mode = f.mode == RING_STRONG ? 0 : f.mode;
    f.election_ms = cluster_founding_timed(f) ? f.election_ms : 0;
    return f;
}

bool cluster_founding_timed(struct cluster_founding f)
{
    return f.election_ms > TIMING_ELECTION_MS;
}

bool cluster_founding_equal(struct cluster_founding a, struct cluster_founding b)
{
    return normal(a).mode == normal(b).mode && a.replicas == b.replicas && a.read == b.read &&
           a.write == b.write && normal(a).election_ms == normal(b).election_ms;
}

void cluster_founding_put(struct buffer *out, struct cluster_founding f)
{
    f = normal(f);
    if (cluster_founding_equal(f, (struct cluster_founding){0}))
        return;
    buffer_append_u8(out, f.mode);
    buffer_append_u8(out, f.replicas);
    buffer_append_u8(out, f.read);
    buffer_append_u8(out, f.write);
    if (cluster_founding_timed(f))
        buffer_append_u16(out, f.election_ms);
}

struct cluster_founding cluster_founding_get(struct slice bytes)
{
    if (bytes.len < CLUSTER_FOUNDING_BYTES)
        return (struct cluster_founding){0};
    bool timed = bytes.len >= CLUSTER_FOUNDING_TIMED_BYTES;
    return (struct cluster_founding){bytes.data[0], bytes.data[1], bytes.data[2], bytes.data[3],
                                     timed ? bytes_get_u16(bytes.data + CLUSTER_FOUNDING_BYTES)
                                           : 0};
}

unsigned cluster_founding_replicas(struct cluster_founding f)
{
    return f.replicas != 0 ? f.replicas : CLUSTER_FOUND_REPLICAS;
}

bool cluster_founding_differs(struct cluster_founding f, const struct cluster_state *s,
                              char text[CLUSTER_HOLDS_BYTES])
{
    const struct cluster_keyspace *zero = cluster_keyspace_in(s, CLUSTER_KEYSPACE_ZERO);
    const struct ring_layer *layer = ring_map_layer(s->map, zero->layer);
    struct cluster_numbers n = cluster_numbers(s, zero);
    char numbers[48] = "";
    if ((f.mode == 0 || f.mode == layer->mode) &&
        (f.replicas == 0 || f.replicas == layer->replicas) && (f.read == 0 || f.read == n.read) &&
        (f.write == 0 || f.write == n.write))
        return false;
    if (layer->mode == RING_QUORUM)
        snprintf(numbers, sizeof(numbers), " READ %u WRITE %u", n.read, n.write);
    snprintf(text, CLUSTER_HOLDS_BYTES,
             "keyspace 0 of this cluster has MODE %s REPLICAS %u%s. The settings mode, replicas, "
             "read-quorum and write-quorum apply only at bootstrap, and change nothing here: "
             "KEYSPACE ALTER changes the numbers",
             layer->mode == RING_QUORUM ? "quorum" : "strong", layer->replicas, numbers);
    return true;
}

bool cluster_founding_timeout_differs(struct cluster_founding f, const struct cluster_state *s,
                                      char text[CLUSTER_HOLDS_BYTES])
{
    const enum cluster_setting_id id = CLUSTER_SETTING_ELECTION_TIMEOUT;
    char holds[32], given[32];
    if (f.election_ms == 0 || f.election_ms == cluster_setting(s, id))
        return false;
    cluster_setting_format(id, cluster_setting(s, id), holds);
    cluster_setting_format(id, f.election_ms, given);
    snprintf(text, CLUSTER_HOLDS_BYTES,
             "this cluster has election-timeout %s, and this node uses that. Its own setting, %s, "
             "applies only at bootstrap: CLUSTER SET election-timeout changes the value",
             holds, given);
    return true;
}

#include "cluster/state/cluster_state.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "cluster/state/cluster_private.h"
#include "ring/slot.h"
#include "store/record.h"
#include "wire/version.h"

struct cluster_state *cluster_state_create(void)
{
    return mem_zalloc(sizeof(struct cluster_state));
}

void cluster_state_free(struct cluster_state *s)
{
    if (s == NULL)
        return;
    ring_map_free(s->map);
    buffer_free(&s->users);
    buffer_free(&s->libraries);
    buffer_free(&s->library_senders);
    free(s->members);
    free(s->settings);
    free(s);
}

/* --- looking --- */

uint64_t cluster_state_id(const struct cluster_state *s)
{
    return s->id;
}

uint64_t cluster_state_epoch(const struct cluster_state *s)
{
    return s->map == NULL ? 0 : ring_map_epoch(s->map);
}

const struct ring_map *cluster_state_map(const struct cluster_state *s)
{
    return s->map;
}

const struct cluster_member *cluster_state_members(const struct cluster_state *s,
                                                   unsigned *ret_count)
{
    *ret_count = s->member_count;
    return s->members;
}

unsigned cluster_member_place(const struct cluster_state *s, uint64_t id)
{
    unsigned low = 0, high = s->member_count;
    while (low < high) {
        unsigned middle = (low + high) / 2;
        if (s->members[middle].id < id)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

const struct cluster_member *cluster_state_member(const struct cluster_state *s, uint64_t id)
{
    unsigned at = cluster_member_place(s, id);
    return at < s->member_count && s->members[at].id == id ? &s->members[at] : NULL;
}

struct cluster_member *cluster_find_member(struct cluster_state *s, uint64_t id)
{
    unsigned at = cluster_member_place(s, id);
    return at < s->member_count && s->members[at].id == id ? &s->members[at] : NULL;
}

const struct cluster_keyspace *cluster_state_keyspaces(const struct cluster_state *s,
                                                       unsigned *ret_count)
{
    *ret_count = s->keyspace_count;
    return s->keyspaces;
}

const struct cluster_keyspace *cluster_state_keyspace(const struct cluster_state *s,
                                                      struct slice name)
{
    for (unsigned i = 0; i < s->keyspace_count; i++) {
        if (slice_equal(slice_str(s->keyspaces[i].name), name))
            return &s->keyspaces[i];
    }
    return NULL;
}

const struct cluster_keyspace *cluster_state_numbered(const struct cluster_state *s,
                                                      unsigned number)
{
    CHECK(number != 0);
    for (unsigned i = 0; i < s->keyspace_count; i++) {
        if (s->keyspaces[i].number == number)
            return &s->keyspaces[i];
    }
    return NULL;
}

const struct cluster_keyspace *cluster_state_place(const struct cluster_state *s, unsigned place)
{
    for (unsigned i = 0; i < s->keyspace_count; i++) {
        if (s->keyspaces[i].place == place)
            return &s->keyspaces[i];
    }
    return NULL;
}

int cluster_keyspace_number(struct slice name)
{
    char text[4];
    for (int number = 0; number < (int)CLUSTER_FOUND_KEYSPACES_MAX; number++) {
        snprintf(text, sizeof(text), "%d", number);
        if (slice_equal(slice_str(text), name))
            return number;
    }
    return -1;
}

const struct cluster_keyspace *cluster_keyspace_in(const struct cluster_state *s, uint32_t id)
{
    for (unsigned i = 0; i < s->keyspace_count; i++) {
        if (s->keyspaces[i].id == id)
            return &s->keyspaces[i];
    }
    return NULL;
}

bool cluster_state_has_trees(const struct cluster_state *s)
{
    return (s->features >> WIRE_FEATURE_TYPES & 1) != 0;
}

bool cluster_state_dropped(const struct cluster_state *s, uint32_t incarnation)
{
    if (row_keyspace_is_nodes(incarnation) && cluster_state_has_trees(s))
        incarnation -= ROW_KEYSPACE_NODES;
    if (incarnation > s->keyspace_last)
        return false; /* perhaps of the future: this copy may be behind */
    for (unsigned i = 0; i < s->keyspace_count; i++) {
        if (s->keyspaces[i].incarnation == incarnation ||
            (incarnation != 0 &&
             (s->keyspaces[i].history == incarnation || s->keyspaces[i].next == incarnation)))
            return false;
    }
    return true;
}

uint64_t cluster_state_replica_last(const struct cluster_state *s)
{
    return s->replica_last;
}

const char *cluster_state_setting(const struct cluster_state *s, const char *name)
{
    for (unsigned i = 0; i < s->setting_count; i++) {
        if (strcmp(s->settings[i].name, name) == 0)
            return s->settings[i].value;
    }
    return NULL;
}

uint32_t cluster_state_keyspace_last(const struct cluster_state *s)
{
    return s->keyspace_last;
}

unsigned cluster_state_layers(const struct cluster_state *s)
{
    unsigned layers = 0;
    for (unsigned i = 0; i < s->keyspace_count; i++)
        layers |= 1u << s->keyspaces[i].layer;
    return layers;
}

bool cluster_state_is_quorum(const struct cluster_state *s, unsigned layer)
{
    const struct ring_layer *l = s->map != NULL ? ring_map_layer(s->map, layer) : NULL;
    return l != NULL && l->mode == RING_QUORUM;
}

uint64_t cluster_state_features(const struct cluster_state *s)
{
    return s->features;
}

const struct ring_set *cluster_state_voters(const struct cluster_state *s, uint64_t *ret_epoch)
{
    *ret_epoch = s->voters_epoch;
    return &s->voters;
}

uint16_t cluster_state_version(const struct cluster_state *s)
{
    uint16_t version = s->member_count == 0 ? 0 : UINT16_MAX;
    for (unsigned i = 0; i < s->member_count; i++) {
        if (s->members[i].version_max < version)
            version = s->members[i].version_max;
    }
    return version;
}

/* --- applying --- */

int cluster_refuse(struct cluster_result *result, int st, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(result->why, sizeof(result->why), format, args);
    va_end(args);
    return st;
}

void cluster_begin(struct cluster_state *s)
{
    ring_map_begin(s->map);
}

bool cluster_text_ok(struct slice text, unsigned most)
{
    if (text.len > most)
        return false;
    for (size_t i = 0; i < text.len; i++) {
        if (text.data[i] < 0x20 || text.data[i] == 0x7f)
            return false;
    }
    return true;
}

static bool letters_ok(struct slice text, size_t most, uint8_t also)
{
    if (text.len == 0 || text.len > most)
        return false;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i];
        if (!((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
              c == '.' || c == '_' || c == '-' || c == also))
            return false;
    }
    return true;
}

bool cluster_name_ok(struct slice text)
{
    return letters_ok(text, CLUSTER_NAME_BYTES_MAX, '-');
}

bool cluster_keyspace_name_ok(struct slice text)
{
    return letters_ok(text, CLUSTER_KEYSPACE_BYTES_MAX, ':');
}

void cluster_copy_text(char *to, struct slice text)
{
    if (text.len > 0)
        memcpy(to, text.data, text.len);
    to[text.len] = 0;
}

static int run(struct cluster_state *s, const struct cluster_command *c,
               struct cluster_result *result)
{
    if (s->map == NULL && c->code != CLUSTER_FOUND && c->code != CLUSTER_QUORUM_FOUND &&
        c->code != CLUSTER_TIMED_FOUND)
        return cluster_refuse(result, ST_CLOSED, "the cluster is not bootstrapped yet");
    if (s->map != NULL && ring_map_epoch(s->map) >= RING_EPOCH_MAX)
        return cluster_refuse(result, ST_LIMIT, "the cluster has used up its epochs");
    switch (c->code) {
#define X(number, NAME, name) \
    case number:              \
        return cluster_do_##name(s, &c->name, result);
        CLUSTER_COMMAND_TABLE(X)
#undef X
    }
    CHECK(false); /* decoding knows no other */
    return ST_INVALID;
}

void cluster_state_apply(struct cluster_state *s, struct slice command,
                         struct cluster_result *ret_result)
{
    struct cluster_result result = {0};
    struct cluster_command c;
    int st = cluster_command_decode(command, &c);
    if (st == ST_UNSUPPORTED)
        cluster_refuse(&result, st, "this version does not know the command");
    else if (st != 0)
        cluster_refuse(&result, st, "the command is malformed");
    else
        st = run(s, &c, &result);
    result.st = st;
    result.epoch = cluster_state_epoch(s);
    *ret_result = result;
}

/* --- the cluster --- */

int cluster_do_voters(struct cluster_state *s, const struct cluster_voters *c,
                      struct cluster_result *result)
{
    if (c->epoch != s->voters_epoch)
        return cluster_refuse(result, ST_AGAIN, "the voters have changed meanwhile");
    if (!cluster_nodes_differ(&c->voters) || c->voters.count > CLUSTER_VOTERS_MAX)
        return cluster_refuse(result, ST_INVALID, "the cluster log has 1 to %u different voters",
                              CLUSTER_VOTERS_MAX);
    struct ring_set wanted = {.count = c->voters.count};
    for (unsigned i = 0; i < c->voters.count; i++) {
        uint64_t id = c->voters.list[i];
        const struct ring_member *m = ring_map_member(s->map, id);
        bool has = ring_set_has_node(&s->voters, id);
        if (!has && (m == NULL || m->state > RING_ACTIVE))
            return cluster_refuse(result, m == NULL ? ST_NOTFOUND : ST_INVALID,
                                  "node %016llx is not a joining or active member",
                                  (unsigned long long)id);
        wanted.list[i].node = id;
    }
    if (!cluster_set_lives(s, &wanted, 0))
        return cluster_refuse(result, ST_DENIED,
                              "a majority of these voters of the cluster log is being removed");
    cluster_begin(s);
    s->voters = cluster_make_set(s, &c->voters, &s->voters, 0);
    s->voters_epoch = ring_map_epoch(s->map);
    return 0;
}

/* Where it is, or would be. */
static unsigned setting_at(const struct cluster_state *s, struct slice name, bool *ret_known)
{
    unsigned at = 0;
    while (at < s->setting_count && slice_compare(slice_str(s->settings[at].name), name) < 0)
        at++;
    *ret_known = at < s->setting_count && slice_equal(slice_str(s->settings[at].name), name);
    return at;
}

void cluster_put_setting(struct cluster_state *s, struct slice name, struct slice value)
{
    bool known;
    unsigned at = setting_at(s, name, &known);
    CHECK(known || s->setting_count < CLUSTER_SETTINGS_MAX);
    if (!known)
        s->settings = mem_realloc(s->settings, (s->setting_count + 1) * sizeof(*s->settings));
    struct cluster_setting *place = &s->settings[at];
    if (!known)
        memmove(place + 1, place, (s->setting_count++ - at) * sizeof(*place));
    cluster_copy_text(place->name, name);
    cluster_copy_text(place->value, value);
}

void cluster_drop_setting(struct cluster_state *s, struct slice name)
{
    bool known;
    unsigned at = setting_at(s, name, &known);
    if (!known)
        return;
    struct cluster_setting *place = &s->settings[at];
    memmove(place, place + 1, (--s->setting_count - at) * sizeof(*place));
}

int cluster_do_set(struct cluster_state *s, const struct cluster_set *c,
                   struct cluster_result *result)
{
    if (!cluster_name_ok(c->name) || c->present > 1 ||
        !cluster_text_ok(c->value, CLUSTER_VALUE_BYTES_MAX))
        return cluster_refuse(result, ST_INVALID,
                              "a setting has a name of 1 to %u letters and digits, and a value of "
                              "up to %u bytes",
                              CLUSTER_NAME_BYTES_MAX, CLUSTER_VALUE_BYTES_MAX);
    bool known;
    setting_at(s, c->name, &known);
    if (!known && c->present == 1 && s->setting_count == CLUSTER_SETTINGS_MAX)
        return cluster_refuse(result, ST_LIMIT, "there are %u settings already",
                              CLUSTER_SETTINGS_MAX);
    cluster_begin(s);
    if (c->present == 1)
        cluster_put_setting(s, c->name, c->value);
    else
        cluster_drop_setting(s, c->name);
    return 0;
}

const struct cluster_member *cluster_state_member_without(const struct cluster_state *s,
                                                          unsigned feature)
{
    for (unsigned i = 0; i < s->member_count; i++)
        if (!(s->members[i].features >> feature & 1))
            return &s->members[i];
    return NULL;
}

int cluster_feature_check(const struct cluster_state *s, unsigned feature,
                          struct cluster_result *result)
{
    if (feature >= CLUSTER_FEATURES_MAX)
        return cluster_refuse(result, ST_INVALID, "there is no feature %u", feature);
    for (unsigned i = 0; i < s->member_count; i++) {
        if ((s->members[i].features >> feature & 1) == 0)
            return cluster_refuse(result, ST_VERSION,
                                  "node %s does not know feature %u: upgrade it first",
                                  s->members[i].name, feature);
    }
    if (feature == WIRE_FEATURE_TYPES && s->keyspace_last >= CLUSTER_TYPES_ID_END)
        return cluster_refuse(result, ST_LIMIT,
                              "flushes have used up the keyspace ids that feature %u needs: "
                              "restore a backup into a new cluster",
                              feature);
    return 0;
}

int cluster_do_feature(struct cluster_state *s, const struct cluster_feature *c,
                       struct cluster_result *result)
{
    int st = cluster_feature_check(s, c->feature, result);
    if (st != 0)
        return st;
    uint64_t bit = UINT64_C(1) << c->feature;
    if ((s->features & bit) != 0)
        return cluster_refuse(result, ST_EXISTS, "feature %u is on already", c->feature);
    cluster_begin(s);
    s->features |= bit;
    return 0;
}

int cluster_do_anew(struct cluster_state *s, const struct cluster_anew *c,
                    struct cluster_result *result)
{
    const uint64_t feature = UINT64_C(1) << WIRE_FEATURE_ANEW;
    const struct cluster_member *found = cluster_state_member(s, c->node);
    if (c->cluster == 0 || c->cluster == s->id || c->self == 0 || ring_map_removed(s->map, c->self))
        return cluster_refuse(result, ST_INVALID, "a new cluster needs a new id");
    if (found == NULL)
        return cluster_refuse(result, ST_NOTFOUND, "there is no member %016llx",
                              (unsigned long long)c->node);
    if (c->replicas <= s->replica_last || c->replicas > UINT64_MAX / 2 ||
        (c->features & feature) == 0 || (s->features & ~c->features) != 0)
        return cluster_refuse(result, ST_INVALID,
                              "its replicas need new ids, and it has to know all features that are "
                              "on");
    struct cluster_member member = *found;
    unsigned partitions = ring_map_partitions(s->map);
    cluster_begin(s);
    s->id = c->cluster;
    s->features |= feature;
    s->replica_last = c->replicas + SLOT_PLACES_MAX;
    cluster_ids_skip(s, false);
    for (unsigned i = 0; i < s->keyspace_count; i++)
        s->keyspaces[i].inherited = s->keyspaces[i].next != 0;
    member.id = c->self;
    member.features = c->features;
    member.birth = c->birth;
    member.heir = member.lost_below = 0;
    s->members[0] = member;
    s->member_count = 1;
    CHECK(ring_map_alone(s->map, c->node, c->self, c->replicas) == 0);
    s->voters = (struct ring_set){.count = 1, .list = {{c->replicas + partitions, c->self}}};
    s->voters_epoch = ring_map_epoch(s->map);
    return 0;
}

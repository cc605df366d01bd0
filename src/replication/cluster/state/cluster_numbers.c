#include "cluster/state/cluster_numbers.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/number.h"
#include "base/plural.h"
#include "base/status.h"
#include "cluster/state/cluster_private.h"
#include "wire/version.h"

static unsigned majority(unsigned replicas)
{
    return replicas / 2 + 1;
}

/* --- the setting --- */

static void setting_name(uint32_t keyspace, char to[CLUSTER_NAME_BYTES_MAX + 1])
{
    snprintf(to, CLUSTER_NAME_BYTES_MAX + 1, "quorum.%u", keyspace);
}

/* Returns the number after "name=" in `text`, or 0 if it is missing or above `most`. */
static uint64_t word_of(const char *text, const char *name, uint64_t most)
{
    size_t len = strlen(name);
    for (; text != NULL && *text != '\0'; text += strcspn(text, " ")) {
        uint64_t value;
        text += strspn(text, " ");
        if (strncmp(text, name, len) != 0 || text[len] != '=')
            continue;
        const char *digits = text + len + 1;
        if (number_parse_u64(slice_make(digits, strcspn(digits, " ")), &value) == 0 &&
            value <= most)
            return value;
    }
    return 0;
}

uint64_t cluster_word(const struct cluster_state *s, uint32_t keyspace, const char *word,
                      uint64_t most)
{
    char name[CLUSTER_NAME_BYTES_MAX + 1];
    setting_name(keyspace, name);
    return word_of(cluster_state_setting(s, name), word, most);
}

/* Returns READ and WRITE as configured. 0 means a majority, whatever the number of replicas. */
static struct cluster_numbers given(const struct cluster_state *s, uint32_t keyspace)
{
    return (struct cluster_numbers){
        .read = (uint8_t)cluster_word(s, keyspace, "read", RING_REPLICAS_MAX),
        .write = (uint8_t)cluster_word(s, keyspace, "write", RING_REPLICAS_MAX)};
}

struct cluster_numbers cluster_numbers(const struct cluster_state *s,
                                       const struct cluster_keyspace *k)
{
    if (!cluster_state_is_quorum(s, k->layer))
        return (struct cluster_numbers){0};
    struct cluster_numbers n = given(s, k->id);
    n.replicas = ring_map_layer(s->map, k->layer)->replicas;
    n.siblings = cluster_word(s, k->id, "siblings", 1) == 1;
    n.read = n.read != 0 ? n.read : (uint8_t)majority(n.replicas);
    n.write = n.write != 0 ? n.write : (uint8_t)majority(n.replicas);
    return n;
}

void cluster_numbers_drop(struct cluster_state *s, uint32_t keyspace)
{
    char name[CLUSTER_NAME_BYTES_MAX + 1];
    setting_name(keyspace, name);
    cluster_drop_setting(s, slice_str(name));
}

static bool is_word(const char *text, const struct cluster_word *words, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        size_t len = strlen(words[i].name);
        if (strncmp(text, words[i].name, len) == 0 && text[len] == '=')
            return true;
    }
    return false;
}

void cluster_words_put(struct cluster_state *s, uint32_t keyspace, const struct cluster_word *words,
                       unsigned count)
{
    char name[CLUSTER_NAME_BYTES_MAX + 1], value[CLUSTER_VALUE_BYTES_MAX + 1] = "";
    size_t len = 0;
    setting_name(keyspace, name);
    for (unsigned i = 0; i < count; i++)
        if (words[i].value != 0)
            len += (size_t)snprintf(value + len, sizeof(value) - len, "%s%s=%" PRIu64,
                                    len > 0 ? " " : "", words[i].name, words[i].value);
    const char *text = cluster_state_setting(s, name);
    bool room = text != NULL || s->setting_count < CLUSTER_SETTINGS_MAX;
    for (size_t word; text != NULL && *text != '\0'; text += word) {
        text += strspn(text, " ");
        word = strcspn(text, " ");
        if (is_word(text, words, count) || len + word + 2 > sizeof(value))
            continue;
        len += (size_t)snprintf(value + len, sizeof(value) - len, "%s%.*s", len > 0 ? " " : "",
                                (int)word, text);
    }
    if (len > 0 && room)
        cluster_put_setting(s, slice_str(name), slice_str(value));
    else if (len == 0 && (s->features >> WIRE_FEATURE_FLUSHES & 1)) /* older builds don't drop it */
        cluster_drop_setting(s, slice_str(name));
}

void cluster_numbers_put(struct cluster_state *s, uint32_t keyspace,
                         const struct cluster_numbers *n)
{
    const struct cluster_word words[] = {{"read", n->read}, {"write", n->write}};
    cluster_words_put(s, keyspace, words, ARRAY_SIZE(words));
}

/* --- commands of the cluster log --- */

static int check(const char *keyspace, int keyspace_len, const struct cluster_numbers *n,
                 unsigned replicas, struct cluster_result *result)
{
    if (n->read <= replicas && n->write <= replicas)
        return 0;
    bool read = n->read > replicas;
    return cluster_refuse(result, ST_RANGE, "%s %u is more than the %u %s of keyspace %.*s",
                          read ? "READ" : "WRITE", read ? n->read : n->write,
                          COUNTED(replicas, "replica", "replicas"), keyspace_len, keyspace);
}

static int check_feature(const struct cluster_state *s, struct cluster_result *result)
{
    if (s->features >> WIRE_FEATURE_QUORUM & 1)
        return 0;
    return cluster_refuse(result, ST_VERSION, "feature %u is not on", WIRE_FEATURE_QUORUM);
}

static int check_room(const struct cluster_state *s, struct cluster_result *result)
{
    if (s->setting_count < CLUSTER_SETTINGS_MAX)
        return 0;
    return cluster_refuse(result, ST_LIMIT, "there are %u settings already", CLUSTER_SETTINGS_MAX);
}

int cluster_do_quorum_create(struct cluster_state *s, const struct cluster_quorum_create *c,
                             struct cluster_result *result)
{
    const struct cluster_numbers n = {.read = c->read, .write = c->write};
    const struct cluster_keyspace_create create = {
        .name = c->name,
        .mode = RING_QUORUM,
        .replicas = c->replicas != 0 ? c->replicas : ring_map_layer(s->map, 0)->replicas,
        .ttl_ms = c->ttl_ms,
    };
    int st = check_feature(s, result);
    if (st == 0)
        st = check_room(s, result);
    if (st == 0 && cluster_keyspace_name_ok(c->name)) /* a bad name is refused below */
        st = check((const char *)c->name.data, (int)c->name.len, &n, create.replicas, result);
    if (st == 0)
        st = cluster_do_keyspace_create(s, &create, result);
    if (st == 0)
        cluster_numbers_put(s, (uint32_t)result->value, &n);
    return st;
}

int cluster_do_quorum_alter(struct cluster_state *s, const struct cluster_quorum_alter *c,
                            struct cluster_result *result)
{
    const struct cluster_keyspace *k = cluster_keyspace_in(s, c->keyspace);
    const struct cluster_keyspace_alter alter = {
        .keyspace = c->keyspace,
        .epoch = c->epoch,
        .replicas = c->replicas,
        .together = c->together,
        .ttl_ms = c->ttl_ms,
    };
    int st = check_feature(s, result);
    if (st != 0)
        return st;
    if (k != NULL && !cluster_state_is_quorum(s, k->layer))
        return cluster_refuse(result, ST_INVALID,
                              "keyspace %s is strong: READ and WRITE are for keyspaces of MODE "
                              "quorum",
                              k->name);
    struct cluster_numbers n = given(s, c->keyspace);
    n.read = c->read != 0 ? c->read : n.read;
    n.write = c->write != 0 ? c->write : n.write;
    if (k != NULL)
        st = check_room(s, result);
    /* The layer's keyspaces share the replica count, so READ and WRITE of each must still fit
     * it. */
    for (unsigned i = 0; k != NULL && st == 0 && i < s->keyspace_count; i++) {
        const struct cluster_keyspace *other = &s->keyspaces[i];
        struct cluster_numbers theirs = other == k ? n : given(s, other->id);
        if (other->layer == k->layer)
            st = check(other->name, (int)strlen(other->name), &theirs,
                       c->replicas != 0 ? c->replicas : ring_map_layer(s->map, k->layer)->replicas,
                       result);
    }
    if (st == 0)
        st = cluster_do_keyspace_alter(s, &alter, result);
    if (st == 0)
        cluster_numbers_put(s, c->keyspace, &n);
    return st;
}

/* --- levels --- */

static const char *const levels[CLUSTER_LEVEL_COUNT] = {
    [CLUSTER_LEVEL_DEFAULT] = "default", [CLUSTER_LEVEL_ONE] = "one", [CLUSTER_LEVEL_TWO] = "two",
    [CLUSTER_LEVEL_QUORUM] = "quorum",   [CLUSTER_LEVEL_ALL] = "all",
};

int cluster_level_find(struct slice name)
{
    for (int i = 0; i < CLUSTER_LEVEL_COUNT; i++)
        if (slice_is_word(name, levels[i]))
            return i;
    return -1;
}

const char *cluster_level_name(enum cluster_level level)
{
    return levels[level];
}

unsigned cluster_level_replicas(enum cluster_level level, unsigned replicas)
{
    switch (level) {
    case CLUSTER_LEVEL_ONE:
        return 1;
    case CLUSTER_LEVEL_TWO:
        return 2;
    case CLUSTER_LEVEL_QUORUM:
        return majority(replicas);
    case CLUSTER_LEVEL_ALL:
        return replicas;
    default:
        return 0;
    }
}

/* --- status text --- */

void cluster_numbers_promise(const struct cluster_numbers *n, char text[CLUSTER_PROMISE_BYTES])
{
    bool fresh = n->read + n->write > n->replicas, ordered = 2 * n->write > n->replicas;
    snprintf(text, CLUSTER_PROMISE_BYTES, "%s. %s. Reads wait for %u of %u replicas, writes for %u",
             fresh ? "A read shows every write that was acknowledged before it, or a newer one"
                   : "A read may show an old value, as READ + WRITE is not above REPLICAS",
             n->siblings ? "Concurrent values are all kept, until a write names them in its context"
             : ordered   ? "Of two writes, one after the other, the later one wins"
                       : "Of two writes, one after the other, the earlier one may win where clocks "
                         "differ, as WRITE is not a majority",
             n->read, n->replicas, n->write);
}

/* The state of the cluster log as bytes, little endian; and what has to hold of it.
 *
 *   u8 format 2 | u8 founded | and when it is, also
 *   u64 cluster | u64 last replica | u32 last keyspace | u64 features
 *   u64 voters' epoch | u8 n | n x (u64 replica | u64 node)
 *   u16 n | n x member     as many as the map has, in its order
 *             u64 heir | u64 features | u64 birth | u64 lost below | u16 version min
 *             | u16 version max | text name
 *   u16 n | n x keyspace   ascending by id
 *             u32 id | u32 incarnation | u64 epoch | u64 ttl ms | u8 layer | u8 place | text name
 *             | u16 home     from format 4 on
 *             | u16 number   from format 5 on
 *             | u32 history | u32 seconds   from format 6 on
 *             | u32 next | u64 copier | u8 inherited | u8 cancelled | u16 former home
 *             | u64 sealed ms | u8 atomic   from format 7 on, which WIRE_FEATURE_RESHARD brings
 *             | size limit   in format 8, which WIRE_FEATURE_MAXSIZE brings
 *   u16 n | n x setting    ascending by name:  text name | text value
 *   u64 users' epoch | u32 length | users    from format 3 on: cluster/state/cluster_users.c
 *   u64 libraries' epoch | u32 length | libraries    if STATE_LIBRARIES is added to the format
 *             | u32 length | senders    cluster/state/cluster_libraries.h
 *   map                    the rest: ring/map_code.h
 *   text: u16 length | bytes
 *
 * Formats 4 to 8 may have no users: their epoch is 0 then. Format 2 has no users. Format 1 has no
 * places: keyspaces without a number have those behind the numbers, in their order.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "base/reader.h"
#include "base/status.h"
#include "cluster/state/cluster_homes.h"
#include "cluster/state/cluster_private.h"
#include "cluster/state/cluster_reshard.h"
#include "node/libraries.h"
#include "ring/map_code.h"
#include "ring/slot.h"
#include "wire/version.h"

#define STATE_FORMAT           8
#define STATE_FORMAT_RESHARD   7
#define STATE_FORMAT_HISTORIES 6
#define STATE_FORMAT_NUMBERS   5
#define STATE_FORMAT_HOMES     4
#define STATE_FORMAT_HOMELESS  3
#define STATE_FORMAT_USERLESS  2
#define STATE_FORMAT_PLACELESS 1
#define STATE_LIBRARIES        0x80

/* --- encoding --- */

static void put_text(struct buffer *out, const char *text)
{
    buffer_append_u16(out, (uint16_t)strlen(text));
    buffer_append_str(out, text);
}

static void put_keyspace(struct buffer *out, const struct cluster_keyspace *k, uint8_t format)
{
    buffer_append_u32(out, k->id);
    buffer_append_u32(out, k->incarnation);
    buffer_append_u64(out, k->epoch);
    buffer_append_u64(out, k->ttl_ms);
    buffer_append_u8(out, k->layer);
    if (format > STATE_FORMAT_PLACELESS)
        buffer_append_u8(out, k->place);
    put_text(out, k->name);
    if (format > STATE_FORMAT_HOMELESS)
        buffer_append_u16(out, k->home);
    if (format > STATE_FORMAT_HOMES)
        buffer_append_u16(out, k->number);
    if (format > STATE_FORMAT_NUMBERS) {
        buffer_append_u32(out, k->history);
        buffer_append_u32(out, k->history_seconds);
    }
    if (format > STATE_FORMAT_HISTORIES) {
        buffer_append_u32(out, k->next);
        buffer_append_u64(out, k->copier);
        buffer_append_u8(out, k->inherited);
        buffer_append_u8(out, k->cancelled);
        buffer_append_u16(out, k->former_home);
        buffer_append_u64(out, k->sealed_ms);
        buffer_append_u8(out, k->atomic);
    }
    if (format > STATE_FORMAT_RESHARD)
        size_limit_append(out, k->limit);
}

static void put_member(struct buffer *out, const struct cluster_member *m)
{
    buffer_append_u64(out, m->heir);
    buffer_append_u64(out, m->features);
    buffer_append_u64(out, m->birth);
    buffer_append_u64(out, m->lost_below);
    buffer_append_u16(out, m->version_min);
    buffer_append_u16(out, m->version_max);
    put_text(out, m->name);
}

/* Places are what format 1 makes of them. */
static bool places_follow(const struct cluster_state *s)
{
    unsigned place = CLUSTER_FOUND_KEYSPACES_MAX;
    for (unsigned i = 0; i < s->keyspace_count; i++) {
        const struct cluster_keyspace *k = &s->keyspaces[i];
        if (cluster_keyspace_number(slice_str(k->name)) < 0 && k->place != place++)
            return false;
    }
    return true;
}

/* The format that the keyspaces' options need; 0: any will do. */
static uint8_t format_of_options(const struct cluster_state *s)
{
    if (s->features >> WIRE_FEATURE_MAXSIZE & 1)
        return STATE_FORMAT;
    if (s->features >> WIRE_FEATURE_RESHARD & 1)
        return STATE_FORMAT_RESHARD;
    for (unsigned i = 0; i < s->keyspace_count; i++)
        if (s->keyspaces[i].history != 0)
            return STATE_FORMAT_HISTORIES;
    for (unsigned i = 0; i < s->keyspace_count; i++)
        if (s->keyspaces[i].number != 0)
            return STATE_FORMAT_NUMBERS;
    return cluster_has_homes(s) ? STATE_FORMAT_HOMES : 0;
}

/* The earliest format that will do: earlier versions know no other. */
void cluster_state_encode(struct buffer *out, const struct cluster_state *s)
{
    uint8_t format = format_of_options(s) != 0 ? format_of_options(s)
                     : s->users_epoch != 0     ? STATE_FORMAT_HOMELESS
                     : !places_follow(s)       ? STATE_FORMAT_USERLESS
                                               : STATE_FORMAT_PLACELESS;
    buffer_append_u8(out, format | (s->libraries_epoch != 0 ? STATE_LIBRARIES : 0));
    buffer_append_u8(out, s->map != NULL);
    if (s->map == NULL)
        return;
    buffer_append_u64(out, s->id);
    buffer_append_u64(out, s->replica_last);
    buffer_append_u32(out, s->keyspace_last);
    buffer_append_u64(out, s->features);
    buffer_append_u64(out, s->voters_epoch);
    buffer_append_u8(out, s->voters.count);
    for (unsigned i = 0; i < s->voters.count; i++) {
        buffer_append_u64(out, s->voters.list[i].id);
        buffer_append_u64(out, s->voters.list[i].node);
    }
    buffer_append_u16(out, (uint16_t)s->member_count);
    for (unsigned i = 0; i < s->member_count; i++)
        put_member(out, &s->members[i]);
    buffer_append_u16(out, (uint16_t)s->keyspace_count);
    for (unsigned i = 0; i < s->keyspace_count; i++)
        put_keyspace(out, &s->keyspaces[i], format);
    buffer_append_u16(out, (uint16_t)s->setting_count);
    for (unsigned i = 0; i < s->setting_count; i++) {
        put_text(out, s->settings[i].name);
        put_text(out, s->settings[i].value);
    }
    if (format > STATE_FORMAT_USERLESS) {
        buffer_append_u64(out, s->users_epoch);
        buffer_append_u32(out, (uint32_t)s->users.len);
        buffer_append_slice(out, buffer_slice(&s->users));
    }
    if (s->libraries_epoch != 0) {
        buffer_append_u64(out, s->libraries_epoch);
        buffer_append_u32(out, (uint32_t)s->libraries.len);
        buffer_append_slice(out, buffer_slice(&s->libraries));
        buffer_append_u32(out, (uint32_t)s->library_senders.len);
        buffer_append_slice(out, buffer_slice(&s->library_senders));
    }
    ring_map_encode(out, s->map);
}

/* --- decoding: the counts and texts; all else is looked at when all of it is there --- */

static void get_name(struct reader *r, char *to)
{
    struct slice name = reader_text(r);
    if (cluster_name_ok(name))
        cluster_copy_text(to, name);
    else
        r->failed = true;
}

static bool get_flag(struct reader *r)
{
    uint8_t flag = reader_u8(r);
    r->failed |= flag > 1;
    return flag == 1;
}

static void get_keyspace(struct reader *r, struct cluster_state *s, uint8_t format)
{
    bool placed = format > STATE_FORMAT_PLACELESS;
    struct cluster_keyspace *k = &s->keyspaces[s->keyspace_count];
    k->id = reader_u32(r);
    k->incarnation = reader_u32(r);
    k->epoch = reader_u64(r);
    k->ttl_ms = reader_u64(r);
    k->layer = reader_u8(r);
    k->place = placed ? reader_u8(r) : 0;
    struct slice name = reader_text(r);
    k->home = format > STATE_FORMAT_HOMELESS ? reader_u16(r) : SLOT_NO_HOME;
    k->number = format > STATE_FORMAT_HOMES ? reader_u16(r) : 0;
    k->history = format > STATE_FORMAT_NUMBERS ? reader_u32(r) : 0;
    k->history_seconds = format > STATE_FORMAT_NUMBERS ? reader_u32(r) : 0;
    if (format > STATE_FORMAT_HISTORIES) {
        k->next = reader_u32(r);
        k->copier = reader_u64(r);
        k->inherited = get_flag(r);
        k->cancelled = reader_u8(r);
        k->former_home = reader_u16(r);
        k->sealed_ms = reader_u64(r);
        k->atomic = get_flag(r);
    }
    if (format > STATE_FORMAT_RESHARD)
        k->limit = size_limit_read(r);
    unsigned place = placed ? k->place : cluster_keyspace_place(s, name);
    if (!cluster_keyspace_name_ok(name) || place >= CLUSTER_KEYSPACES_MAX) {
        r->failed = true;
        return;
    }
    k->place = (uint8_t)place;
    cluster_copy_text(k->name, name);
    s->keyspace_count++;
}

static unsigned get_count(struct reader *r, unsigned most)
{
    unsigned count = reader_u16(r);
    if (count <= most)
        return count;
    r->failed = true;
    return 0;
}

static void get_head(struct reader *r, struct cluster_state *s)
{
    s->id = reader_u64(r);
    s->replica_last = reader_u64(r);
    s->keyspace_last = reader_u32(r);
    s->features = reader_u64(r);
    s->voters_epoch = reader_u64(r);
    s->voters.count = reader_u8(r);
    if (s->voters.count > CLUSTER_VOTERS_MAX) {
        r->failed = true;
        s->voters.count = 0;
    }
    for (unsigned i = 0; i < s->voters.count; i++) {
        s->voters.list[i].id = reader_u64(r);
        s->voters.list[i].node = reader_u64(r);
    }
}

static void get_lists(struct reader *r, struct cluster_state *s, uint8_t format)
{
    s->member_count = get_count(r, RING_MEMBERS_MAX);
    s->members = mem_zalloc(s->member_count * sizeof(*s->members));
    for (unsigned i = 0; i < s->member_count && !r->failed; i++) {
        struct cluster_member *m = &s->members[i];
        m->heir = reader_u64(r);
        m->features = reader_u64(r);
        m->birth = reader_u64(r);
        m->lost_below = reader_u64(r);
        m->version_min = reader_u16(r);
        m->version_max = reader_u16(r);
        get_name(r, m->name);
    }
    for (unsigned left = get_count(r, CLUSTER_KEYSPACES_MAX); left > 0 && !r->failed; left--)
        get_keyspace(r, s, format);
    s->setting_count = get_count(r, CLUSTER_SETTINGS_MAX);
    s->settings = mem_zalloc(s->setting_count * sizeof(*s->settings));
    for (unsigned i = 0; i < s->setting_count && !r->failed; i++) {
        get_name(r, s->settings[i].name);
        struct slice value = reader_text(r);
        if (cluster_text_ok(value, CLUSTER_VALUE_BYTES_MAX))
            cluster_copy_text(s->settings[i].value, value);
        else
            r->failed = true;
    }
}

static void get_users(struct reader *r, struct cluster_state *s)
{
    s->users_epoch = reader_u64(r);
    struct slice users = reader_bytes(r);
    r->failed |=
        s->users_epoch == 0 ? users.len > 0 || format_of_options(s) == 0 : !cluster_users_ok(users);
    if (!r->failed)
        buffer_append_slice(&s->users, users);
}

static void get_libraries(struct reader *r, struct cluster_state *s)
{
    s->libraries_epoch = reader_u64(r);
    struct slice set = reader_bytes(r);
    r->failed |= s->libraries_epoch == 0 || !libraries_valid(set);
    if (!r->failed)
        buffer_append_slice(&s->libraries, set);
    buffer_append_slice(&s->library_senders, reader_bytes(r));
}

static int get_founded(struct reader *r, struct cluster_state *s, uint8_t format, bool libraries)
{
    get_head(r, s);
    get_lists(r, s, format);
    /* One state has one encoding. */
    r->failed |= format_of_options(s) != (format >= STATE_FORMAT_HOMES ? format : 0);
    if (format > STATE_FORMAT_USERLESS && !r->failed)
        get_users(r, s);
    if (libraries)
        get_libraries(r, s);
    if (r->failed)
        return ST_PROTOCOL;
    int st = ring_map_decode(r->left, &s->map);
    if (st != 0)
        return st;
    unsigned count;
    const struct ring_member *members = ring_map_members(s->map, &count);
    if (count != s->member_count)
        return ST_PROTOCOL;
    for (unsigned i = 0; i < count; i++)
        s->members[i].id = members[i].id;
    return cluster_state_broken(s) == NULL ? 0 : ST_PROTOCOL;
}

int cluster_state_decode(struct slice bytes, struct cluster_state **ret_state)
{
    struct reader r = {.left = bytes};
    uint8_t format = reader_u8(&r), founded = reader_u8(&r);
    if (r.failed)
        return ST_PROTOCOL;
    bool libraries = founded == 1 && (format & STATE_LIBRARIES);
    format -= libraries ? STATE_LIBRARIES : 0;
    if (format < STATE_FORMAT_PLACELESS || format > STATE_FORMAT)
        return ST_VERSION;
    struct cluster_state *s = cluster_state_create();
    int st;
    if (founded == 1)
        st = get_founded(&r, s, format, libraries);
    else
        st = founded == 0 && r.left.len == 0 ? 0 : ST_PROTOCOL;
    if (st != 0) {
        cluster_state_free(s);
        return st;
    }
    *ret_state = s;
    return 0;
}

/* --- what has to hold --- */

static int compare_u64(const void *left, const void *right)
{
    uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;
    return a < b ? -1 : a > b;
}

static const char *members_broken(const struct cluster_state *s)
{
    struct cluster_result unused;
    unsigned count;
    const struct ring_member *members = ring_map_members(s->map, &count);
    if (count != s->member_count)
        return "members are not those of the map";
    for (unsigned i = 0; i < count; i++) {
        const struct cluster_member *m = &s->members[i];
        if (m->id != members[i].id)
            return "members are not those of the map";
        if (m->heir != 0 && (members[i].state != RING_REMOVING || m->heir == m->id ||
                             cluster_state_member(s, m->heir) == NULL))
            return "a replacement that is not a member, or for a node that is not being removed";
        if (i == 0 && cluster_check_version(s, m->id, m->version_min, m->version_max, m->features,
                                            &unused) != 0)
            return "versions of the protocol have nothing in common";
        if (m->version_min == 0 || m->version_min > m->version_max ||
            (s->features & ~m->features) != 0)
            return "a member does not know a feature that is on";
        for (unsigned j = 0; j < i; j++) {
            if (strcmp(m->name, s->members[j].name) == 0)
                return "two members of one name";
        }
    }
    return NULL;
}

static const char *voters_broken(const struct cluster_state *s)
{
    const struct ring_set *v = &s->voters;
    if (v->count == 0 || v->count > CLUSTER_VOTERS_MAX || s->voters_epoch == 0 ||
        s->voters_epoch > ring_map_epoch(s->map))
        return "no voters, or too many";
    for (unsigned i = 0; i < v->count; i++) {
        if (v->list[i].id == 0 || v->list[i].id > s->replica_last || v->list[i].node == 0 ||
            ring_map_removed(s->map, v->list[i].node))
            return "a voter of no id, or that was removed";
        for (unsigned j = 0; j < i; j++) {
            if (v->list[i].id == v->list[j].id || v->list[i].node == v->list[j].node)
                return "a voter twice";
        }
    }
    return cluster_set_lives(s, v, 0) ? NULL : "the voters have no majority";
}

static bool history_fits(const struct cluster_state *s, const struct cluster_keyspace *k)
{
    if (k->history == 0)
        return k->history_seconds == 0;
    return k->history <= s->keyspace_last && k->history < CLUSTER_TYPES_ID_END &&
           k->history_seconds != 0 && k->history_seconds <= CLUSTER_HISTORY_SECONDS_MAX &&
           !cluster_state_is_quorum(s, k->layer) && cluster_state_has_trees(s) &&
           (s->features >> WIRE_FEATURE_HISTORY & 1);
}

static bool limit_fits(const struct cluster_state *s, const struct cluster_keyspace *k)
{
    return k->limit.bytes == 0 ||
           (!cluster_state_is_quorum(s, k->layer) && cluster_state_has_trees(s) &&
            !(size_limit_evicts(k->limit) && k->history != 0));
}

/* Keyspaces are few enough for a sort, and too many for pairs. */
static const char *keyspaces_broken(const struct cluster_state *s)
{
    MEM_AUTO uint64_t *incarnations = mem_alloc(CLUSTER_KEYSPACES_MAX * sizeof(*incarnations));
    if (s->keyspace_count == 0 || s->keyspaces[0].id != CLUSTER_KEYSPACE_ZERO)
        return "there is no keyspace 0";
    for (unsigned i = 0; i < s->keyspace_count; i++) {
        const struct cluster_keyspace *k = &s->keyspaces[i];
        if ((i > 0 && k->id <= s->keyspaces[i - 1].id) || k->id > s->keyspace_last ||
            k->incarnation > s->keyspace_last || k->epoch == 0 ||
            k->epoch > ring_map_epoch(s->map) || k->layer >= ring_map_layers(s->map))
            return "a keyspace of a wrong id, epoch or layer";
        if (k->home != SLOT_NO_HOME &&
            (!slot_home_valid(k->home, ring_map_partitions(s->map)) ||
             cluster_state_is_quorum(s, k->layer) || !(s->features >> WIRE_FEATURE_HOMES & 1)))
            return "a keyspace with a home that it can't have";
        if (k->number != 0 && (!cluster_keyspace_number_fits(slice_str(k->name), k->number) ||
                               cluster_state_numbered(s, k->number) != k ||
                               !(s->features >> WIRE_FEATURE_NUMBERS & 1)))
            return "a keyspace with a number that it can't have";
        if (!history_fits(s, k))
            return "a keyspace with a history that it can't have";
        if (!limit_fits(s, k))
            return "a keyspace with a size limit that it can't have";
        if (!cluster_reshard_fits(s, k))
            return "a keyspace that can't be spreading, or have spread";
        incarnations[i] = k->incarnation;
        int number = cluster_keyspace_number(slice_str(k->name));
        if (number >= 0 ? k->place != number
                        : k->place < CLUSTER_FOUND_KEYSPACES_MAX ||
                              k->place >= CLUSTER_KEYSPACES_MAX || k->ttl_ms > CLUSTER_TTL_MS_MAX)
            return "a keyspace in a place that is not its";
        for (unsigned j = 0; j < i; j++) {
            if (strcmp(k->name, s->keyspaces[j].name) == 0)
                return "two keyspaces of one name";
            if (k->place == s->keyspaces[j].place)
                return "two keyspaces in one place";
        }
    }
    qsort(incarnations, s->keyspace_count, sizeof(*incarnations), compare_u64);
    for (unsigned i = 1; i < s->keyspace_count; i++) {
        if (incarnations[i] == incarnations[i - 1])
            return "an incarnation of a keyspace twice";
    }
    if (s->users_epoch > ring_map_epoch(s->map))
        return "users of a later epoch";
    if (s->libraries_epoch > ring_map_epoch(s->map))
        return "libraries of a later epoch";
    for (unsigned i = 1; i < s->setting_count; i++) {
        if (strcmp(s->settings[i - 1].name, s->settings[i].name) >= 0)
            return "settings out of order";
    }
    return NULL;
}

static bool set_known(const struct cluster_state *s, const struct ring_set *set)
{
    for (unsigned i = 0; i < set->count; i++) {
        if (set->list[i].id > s->replica_last)
            return false;
    }
    return true;
}

static const char *rows_broken(const struct cluster_state *s)
{
    for (unsigned layer = 0; layer < ring_map_layers(s->map); layer++) {
        for (unsigned i = 0; i < ring_map_partitions(s->map); i++) {
            const struct ring_row *row = ring_map_row(s->map, layer, i);
            if (!set_known(s, &row->owners) || !set_known(s, &row->other))
                return "a replica of an id that was never given";
            if (!cluster_row_lives(s, row, 0))
                return "a partition without a majority";
        }
    }
    return NULL;
}

const char *cluster_state_broken(const struct cluster_state *s)
{
    if (s->map == NULL)
        return NULL;
    if (s->id == 0 || ring_map_epoch(s->map) == 0)
        return "a cluster without an id or an epoch";
    const char *broken = members_broken(s);
    if (broken == NULL)
        broken = voters_broken(s);
    if (broken == NULL)
        broken = keyspaces_broken(s);
    if (broken == NULL)
        broken = rows_broken(s);
    return broken;
}

#include "etcd/versions.h"

#include "base/check.h"
#include "etcd/proto.h"

#define EVENT_NAME_BYTES 12
#define ENDED_TAIL_BYTES 10   /* suffix of a 'V' name: 00 00, and the revision */
#define RUN_ENTRIES_MAX  16   /* after this many versions of one key, a scan seeks instead */
#define CHUNK_EVENTS_MAX 1024 /* the most events that one walk requests */

enum { LIVE, ENDED };

bool etcd_keys_are_open(struct etcd_keys keys)
{
    return keys.end.len == 1 && keys.end.data[0] == 0;
}

bool etcd_keys_have(struct etcd_keys keys, struct slice key)
{
    if (keys.end.len == 0)
        return slice_equal(keys.first, key);
    return slice_compare(keys.first, key) <= 0 &&
           (etcd_keys_are_open(keys) || slice_compare(key, keys.end) < 0);
}

/* --- names --- */

static struct slice live_name(struct etcd *e, struct slice key)
{
    etcd_name(e, 'K');
    return etcd_name_add(e, key);
}

/* A name that sorts before this key's 'V' entries, and after those of all lower keys. */
static struct slice ended_prefix(struct etcd *e, struct slice key)
{
    etcd_name(e, 'V');
    for (const uint8_t *zero; key.len > 0 && (zero = memchr(key.data, 0, key.len)) != NULL;) {
        size_t len = (size_t)(zero - key.data) + 1;
        etcd_name_add(e, slice_make(key.data, len));
        buffer_append_u8(&e->name, 0xff);
        key = leaf_from(key, len);
    }
    return etcd_name_add(e, key);
}

static struct slice ended_name(struct etcd *e, struct slice key, int64_t revision)
{
    ended_prefix(e, key);
    buffer_append_u16(&e->name, 0);
    return etcd_name_add_number(e, revision);
}

static struct slice unescape(struct slice escaped, struct buffer *to)
{
    if (memchr(escaped.data, 0, escaped.len) == NULL)
        return escaped;
    buffer_clear(to);
    for (size_t i = 0; i < escaped.len; i += escaped.data[i] == 0 ? 2 : 1)
        buffer_append_u8(to, escaped.data[i]);
    return buffer_slice(to);
}

static struct slice event_name(uint8_t to[EVENT_NAME_BYTES], int64_t revision, int64_t position)
{
    bytes_put_be64(to, (uint64_t)revision);
    bytes_put_be32(to + sizeof(uint64_t), (uint32_t)position);
    return slice_make(to, EVENT_NAME_BYTES);
}

static struct slice attached_name(struct etcd *e, int64_t lease, struct slice key)
{
    etcd_name(e, 'A');
    etcd_name_add_number(e, lease);
    return etcd_name_add(e, key);
}

/* --- values --- */

static struct slice version_encode(struct etcd *e, const struct etcd_version *v)
{
    const int64_t numbers[] = {v->place.revision, v->place.position, v->place.bytes,
                               v->created,        v->number,         v->lease};
    buffer_clear(&e->bytes);
    etcd_numbers_append(&e->bytes, numbers, ARRAY_SIZE(numbers));
    return buffer_slice(&e->bytes);
}

static bool version_decode(struct etcd *e, struct slice in, struct etcd_version *ret_version)
{
    int64_t n[6];
    if (!etcd_numbers_take(&in, n, ARRAY_SIZE(n)) || in.len > 0 || (uint64_t)n[2] > UINT32_MAX ||
        (uint64_t)n[4] > ETCD_REVISION_MAX) {
        nodes_corrupt(e->nodes, 0);
        return false;
    }
    *ret_version = (struct etcd_version){{n[0], n[1], n[2]}, n[3], n[4], n[5]};
    return true;
}

static bool change_decode(struct etcd *e, struct leaf_entry entry, struct etcd_change *ret_change)
{
    struct slice key, rest = entry.value;
    int64_t n[8];
    if (entry.key.len != EVENT_NAME_BYTES || !etcd_numbers_take(&rest, n, ARRAY_SIZE(n)) ||
        !leaf_take_word(&rest, &key) || (uint64_t)n[7] > UINT32_MAX ||
        bytes_get_be64(entry.key.data) > (uint64_t)etcd_revision(e)) {
        nodes_corrupt(e->nodes, 0);
        return false;
    }
    const struct etcd_place place = {(int64_t)bytes_get_be64(entry.key.data),
                                     bytes_get_be32(entry.key.data + sizeof(uint64_t)),
                                     (int64_t)rest.len};
    *ret_change = (struct etcd_change){.deleted = n[0] != 0,
                                       .time_ms = n[1],
                                       .key = key,
                                       .value = rest,
                                       .version = {place, n[2], n[3], n[4]},
                                       .ended = {n[5], n[6], n[7]}};
    return true;
}

/* --- reading --- */

bool etcd_version_get(struct etcd *e, struct slice key, struct etcd_version *ret_version)
{
    struct slice value;
    return etcd_entry_get(e, TREE_FIRST, live_name(e, key), &value) &&
           version_decode(e, value, ret_version);
}

bool etcd_change_get(struct etcd *e, struct etcd_place place, struct etcd_change *ret_change)
{
    uint8_t name[EVENT_NAME_BYTES];
    struct leaf_entry entry = {.key = event_name(name, place.revision, place.position)};
    if (etcd_entry_get(e, TREE_SECOND, entry.key, &entry.value))
        return change_decode(e, entry, ret_change);
    nodes_corrupt(e->nodes, 0); /* ignored if the cause was a cold node */
    return false;
}

void etcd_pair_append(struct buffer *out, unsigned field, struct slice key,
                      const struct etcd_version *version, struct slice value)
{
    size_t begun = proto_begin(out, field);
    proto_put_bytes(out, 1, key);
    proto_put_number(out, 2, version->created);
    proto_put_number(out, 3, version->place.revision);
    proto_put_number(out, 4, version->number);
    if (value.len > 0)
        proto_put_bytes(out, 5, value);
    proto_put_number(out, 6, version->lease);
    proto_end(out, begun);
}

void etcd_pair_append_at(struct etcd *e, struct buffer *out, unsigned field,
                         struct etcd_place place)
{
    struct etcd_change change;
    if (etcd_change_get(e, place, &change))
        etcd_pair_append(out, field, change.key, &change.version, change.value);
}

/* --- scans --- */

static bool see_live(struct etcd_scan *scan, struct leaf_entry entry)
{
    struct etcd_seen *seen = &scan->heads[LIVE];
    if (entry.key.len == 0)
        return nodes_corrupt(scan->store->nodes, 0);
    if (!version_decode(scan->store, entry.value, &seen->version))
        return false;
    seen->key = leaf_from(entry.key, 1);
    seen->visible = seen->version.place.revision <= scan->revision;
    return true;
}

/* A key may have any number of versions. After RUN_ENTRIES_MAX, the walk jumps to the version that
 * may be visible, or past the last one. */
static bool see_ended(struct etcd_scan *scan, struct leaf_entry entry)
{
    struct etcd *e = scan->store;
    struct etcd_seen *seen = &scan->heads[ENDED];
    if (entry.key.len <= ENDED_TAIL_BYTES)
        return nodes_corrupt(e->nodes, 0);
    if (!version_decode(e, entry.value, &seen->version))
        return false;
    struct slice escaped = slice_make(entry.key.data + 1, entry.key.len - 1 - ENDED_TAIL_BYTES);
    int64_t end = (int64_t)bytes_get_be64(entry.key.data + entry.key.len - sizeof(uint64_t));
    seen->key = unescape(escaped, &scan->key);
    seen->visible = seen->version.place.revision <= scan->revision && scan->revision < end;
    scan->run_count = slice_equal(escaped, scan->run) ? scan->run_count + 1 : 1;
    scan->run = escaped;
    if (scan->run_count >= RUN_ENTRIES_MAX) {
        int64_t next = end <= scan->revision ? scan->revision + 1 : INT64_MAX;
        uint64_t rank = etcd_entry_rank(e, TREE_FIRST, ended_name(e, seen->key, next));
        if (rank > scan->walks[ENDED].first)
            etcd_entry_walk(e, rank, scan->ended_end, &scan->walks[ENDED]);
    }
    return true;
}

static void begin_live(struct etcd_scan *scan, struct etcd_keys keys, struct slice from)
{
    struct etcd *e = scan->store;
    struct tree_path path;
    if (!tree_seek(e->nodes, TREE_FIRST, live_name(e, from), &path))
        return;
    if (keys.end.len == 0) {
        scan->live = scan->has[LIVE] = path.found && see_live(scan, path.entry);
        return;
    }
    struct slice end = etcd_keys_are_open(keys) ? etcd_name(e, 'K' + 1) : live_name(e, keys.end);
    etcd_entry_walk(e, path.rank, etcd_entry_rank(e, TREE_FIRST, end), &scan->walks[LIVE]);
    scan->live = scan->walks[LIVE].count;
    scan->taken[LIVE] = true;
}

static void begin_ended(struct etcd_scan *scan, struct etcd_keys keys, struct slice from)
{
    struct etcd *e = scan->store;
    uint64_t first = etcd_entry_rank(e, TREE_FIRST, ended_name(e, from, scan->revision + 1));
    struct slice end = keys.end.len == 0          ? ended_name(e, from, INT64_MAX)
                       : etcd_keys_are_open(keys) ? etcd_name(e, 'V' + 1)
                                                  : ended_prefix(e, keys.end);
    scan->ended_end = etcd_entry_rank(e, TREE_FIRST, end);
    etcd_entry_walk(e, first, scan->ended_end, &scan->walks[ENDED]);
    scan->ended = scan->walks[ENDED].count;
    scan->taken[ENDED] = true;
}

void etcd_scan_begin(struct etcd *e, struct etcd_keys keys, struct slice from, int64_t revision,
                     struct etcd_scan *scan)
{
    scan->store = e;
    scan->revision = revision;
    scan->live = scan->ended = scan->run_count = 0;
    scan->run = slice_str("");
    scan->key = (struct buffer){0};
    for (int i = LIVE; i <= ENDED; i++) {
        scan->has[i] = scan->taken[i] = false;
        etcd_entry_walk(e, 0, 0, &scan->walks[i]);
    }
    begin_live(scan, keys, from);
    bool settled = scan->has[LIVE] && scan->heads[LIVE].visible; /* single-key read, found */
    if (revision < etcd_revision(e) && !settled)
        begin_ended(scan, keys, from);
}

const struct etcd_seen *etcd_scan_next(struct etcd_scan *scan)
{
    struct leaf_entry entry;
    for (int i = LIVE; i <= ENDED; i++) {
        if (scan->taken[i])
            scan->has[i] = tree_walk_next(&scan->walks[i], &entry) &&
                           (i == LIVE ? see_live : see_ended)(scan, entry);
        scan->taken[i] = false;
    }
    if (!scan->has[LIVE] && !scan->has[ENDED])
        return NULL;
    bool live =
        scan->has[LIVE] &&
        (!scan->has[ENDED] || slice_compare(scan->heads[LIVE].key, scan->heads[ENDED].key) <= 0);
    scan->taken[live ? LIVE : ENDED] = true;
    return &scan->heads[live ? LIVE : ENDED];
}

void etcd_scan_end(struct etcd_scan *scan)
{
    buffer_free(&scan->key);
}

/* --- events in order --- */

void etcd_changes_begin(struct etcd *e, int64_t revision, int64_t position, uint64_t count_max,
                        struct etcd_changes *changes)
{
    uint8_t name[EVENT_NAME_BYTES];
    changes->store = e;
    changes->rank = etcd_entry_rank(e, TREE_SECOND, event_name(name, revision, position));
    uint64_t left = etcd_failed(e) ? 0 : tree_count(e->nodes, TREE_SECOND) - changes->rank;
    changes->left = left < count_max ? left : count_max;
    tree_walk(e->nodes, TREE_SECOND, 0, 0, false, &changes->walk);
}

/* At a cold node a walk requests its whole range. So each walk is limited to about one page of
 * average-sized events. */
bool etcd_changes_next(struct etcd_changes *changes, struct etcd_change *ret_change)
{
    struct etcd *e = changes->store;
    struct leaf_entry entry;
    if (changes->walk.count == 0 && changes->left > 0 && !etcd_failed(e)) {
        const struct leaf_ref *all = &e->nodes->head.roots[TREE_SECOND];
        uint64_t count = 1 + ETCD_PAGE_BYTES / (all->bytes / all->count + 1);
        count = count < CHUNK_EVENTS_MAX ? count : CHUNK_EVENTS_MAX;
        count = count < changes->left ? count : changes->left;
        tree_walk(e->nodes, TREE_SECOND, changes->rank, count, false, &changes->walk);
        changes->rank += count;
        changes->left -= count;
    }
    return tree_walk_next(&changes->walk, &entry) && change_decode(e, entry, ret_change);
}

bool etcd_changes_peek(const struct etcd_changes *changes, uint64_t ahead,
                       struct etcd_change *ret_change)
{
    struct etcd *e = changes->store;
    struct tree_path path;
    CHECK(ahead < changes->left);
    return tree_seek_rank(e->nodes, TREE_SECOND, changes->rank + ahead, &path) && path.found &&
           change_decode(e, path.entry, ret_change);
}

/* --- writing --- */

/* A NULL `value` deletes the key. */
static void write_version(struct etcd *e, struct slice key, const struct slice *value,
                          int64_t lease)
{
    BUFFER_AUTO struct buffer event = {0};
    uint8_t name[EVENT_NAME_BYTES];
    struct etcd_version old = {0}, next = {.place = {e->head.revision + 1, e->events, 0}};
    struct tree_path path;
    e->events++;
    if (!tree_seek(e->nodes, TREE_FIRST, live_name(e, key), &path) ||
        (path.found && !version_decode(e, path.entry.value, &old)))
        return;
    if (value == NULL && !path.found) {
        nodes_corrupt(e->nodes, 0);
        return;
    }
    if (value != NULL) {
        next.place.bytes = (int64_t)value->len;
        next.created = path.found ? old.created : next.place.revision;
        next.number = old.number + 1;
        next.lease = lease;
    }
    const int64_t numbers[] = {value == NULL,      e->now_ms,      next.created,
                               next.number,        next.lease,     old.place.revision,
                               old.place.position, old.place.bytes};
    etcd_numbers_append(&event, numbers, ARRAY_SIZE(numbers));
    leaf_append_word(&event, key);
    if (value != NULL)
        buffer_append_slice(&event, *value);

    if (value == NULL)
        tree_remove(&path);
    else if (path.found)
        tree_replace(&path, version_encode(e, &next));
    else
        tree_insert(&path, (struct leaf_entry){buffer_slice(&e->name), version_encode(e, &next)});
    etcd_entry_put(e, TREE_SECOND, event_name(name, next.place.revision, next.place.position),
                   buffer_slice(&event));
    if (old.number > 0 && old.place.revision < next.place.revision)
        etcd_entry_put(e, TREE_FIRST, ended_name(e, key, next.place.revision),
                       version_encode(e, &old));
    if (old.lease != next.lease && old.lease != 0)
        etcd_entry_remove(e, TREE_FIRST, attached_name(e, old.lease, key));
    if (old.lease != next.lease && next.lease != 0)
        etcd_entry_put(e, TREE_FIRST, attached_name(e, next.lease, key), slice_str(""));
}

void etcd_version_put(struct etcd *e, struct slice key, struct slice value, int64_t lease)
{
    write_version(e, key, &value, lease);
}

void etcd_version_delete(struct etcd *e, struct slice key)
{
    write_version(e, key, NULL, 0);
}

void etcd_change_forget(struct etcd *e, const struct etcd_change *change)
{
    uint8_t name[EVENT_NAME_BYTES];
    const struct etcd_place place = change->version.place, ended = change->ended;
    if (ended.revision != 0 && ended.revision < place.revision)
        etcd_entry_remove(e, TREE_FIRST, ended_name(e, change->key, place.revision));
    if (ended.revision != 0)
        etcd_entry_remove(e, TREE_SECOND, event_name(name, ended.revision, ended.position));
    if (change->deleted)
        etcd_entry_remove(e, TREE_SECOND, event_name(name, place.revision, place.position));
}

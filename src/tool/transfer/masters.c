#include "transfer/masters.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/plural.h"
#include "ring/slot.h"

#define REDIRECTIONS_MAX 16 /* of one key. Each halves its batch */
#define NO_NODE          UINT16_MAX

struct masters *masters_create(const struct redis_source *seed, bool is_cluster)
{
    struct masters *m = mem_zalloc(sizeof(*m));
    m->seed = seed;
    m->is_cluster = is_cluster;
    m->nodes[m->count++] = redis_source_at(seed, is_cluster ? &seed->url.address : &seed->nodes[0]);
    m->map.serves[0] = m->is_agreed = true;
    return m;
}

void masters_free(struct masters *m)
{
    for (size_t i = 0; m != NULL && i < m->count; i++)
        redis_source_close(m->nodes[i]);
    free(m);
}

int masters_use(struct masters *m, size_t node, const char *database, struct failure *failure)
{
    CHECK(node < m->count);
    struct redis_source *s = m->nodes[node];
    if (s->client.connection != NULL && connection_is_closed(s->client.connection))
        client_disconnect(&s->client);
    if (redis_source_use(s, 0, database != NULL ? database : s->database, failure) == 0)
        return 0;
    client_disconnect(&s->client);
    bool is_final = failure->status == ST_AGAIN ||
                    (failure->status == ST_DENIED && strstr(failure->text, ": NOPERM") != NULL);
    return is_final ? failure->status : (failure->status = ST_CLOSED);
}

int masters_call(struct masters *m, size_t node, size_t argc, const char *const *words,
                 struct failure *failure, struct resp_reply *ret_reply)
{
    int st = masters_use(m, node, NULL, failure);
    return st < 0 ? st
                  : client_call_words(&m->nodes[node]->client, failure, ret_reply, argc, words);
}

static int unexpected(struct masters *m, size_t node, const char *command,
                      const struct resp_reply *reply, struct failure *failure)
{
    const struct scan_from from = redis_source_scan(m->nodes[node]);
    return scan_unexpected(&from, command, reply, failure);
}

/* --- the map --- */

/* Finds or adds a node. NO_NODE: the port is invalid, or there are too many. */
static uint16_t node_at(struct masters *m, struct slice host, int64_t port)
{
    struct address at = m->seed->url.address;
    at.port = (uint16_t)port;
    if (host.len > 0 && host.data[0] != '?')
        snprintf(at.host, sizeof(at.host), "%.*s", (int)host.len, (const char *)host.data);
    for (size_t i = 0; i < m->count; i++)
        if (m->nodes[i]->url.address.port == port &&
            strcmp(m->nodes[i]->url.address.host, at.host) == 0)
            return (uint16_t)i;
    if (port < 1 || port > UINT16_MAX || m->count == REDIS_SOURCE_NODES_MAX)
        return NO_NODE;
    m->nodes[m->count] = redis_source_at(m->seed, &at);
    return (uint16_t)m->count++;
}

/* `entry`: [host, port, id ...]. An only master keeps the user's address, which may be a tunnel.
 * With several, that address may lead to another node each time. */
static uint16_t node_of(struct masters *m, const struct resp_reply *entry)
{
    if (entry->count < 3)
        return NO_NODE;
    if (m->seed->node_count == 1 &&
        slice_is_word(resp_reply_text(&entry->items[2]), m->seed->own_id))
        return 0;
    return node_at(m, resp_reply_text(&entry->items[0]), entry->items[1].integer);
}

/* `range`: [first slot, last slot, master, replicas ...]. A malformed one serves no slot. */
static void add_range(struct masters *m, struct masters_map *map, const struct resp_reply *range)
{
    uint16_t owner = range->count < 3 ? NO_NODE : node_of(m, &range->items[2]);
    if (owner == NO_NODE || range->items[0].integer < 0 ||
        range->items[1].integer >= REDIS_SOURCE_SLOTS)
        return;
    for (size_t i = 3; i < range->count; i++)
        node_of(m, &range->items[i]); /* it may be the only one left to ask */
    for (int64_t slot = range->items[0].integer; slot <= range->items[1].integer; slot++)
        map->owner[slot] = map->importer[slot] = owner;
    map->serves[owner] = true;
}

static int ask_cluster(struct masters *m, size_t node, const char *what, struct failure *failure,
                       struct resp_reply *reply)
{
    int st = masters_call(m, node, 2, (const char *[]){"CLUSTER", what}, failure, reply);
    return reply->type == RESP_REPLY_ERROR ? unexpected(m, node, "CLUSTER", reply, failure) : st;
}

/* Only its former owner may know that a slot is unassigned, so each master's reply is checked. */
static int ask_slots(struct masters *m, size_t node, struct failure *failure,
                     struct resp_reply *slots)
{
    unsigned missing = REDIS_SOURCE_SLOTS;
    int st = ask_cluster(m, node, "SLOTS", failure, slots);
    for (size_t i = 0; i < slots->count; i++)
        if (slots->items[i].count > 2)
            missing -= (unsigned)slots->items[i].items[1].integer -
                       (unsigned)slots->items[i].items[0].integer + 1;
    m->has_unserved = st == 0 && missing != 0;
    if (!m->has_unserved)
        return st;
    return failure_set(
        failure, ST_CLOSED,
        "no node serves %u %s of the source's cluster. Run `redis-cli --cluster fix`.",
        COUNTED(missing, "slot", "slots"));
}

static int ask_owners(struct masters *m, struct masters_map *map, struct failure *failure,
                      uint64_t *ret_layout)
{
    REPLY_AUTO struct resp_reply slots = {0};
    int st = ask_slots(m, m->asked, failure, &slots);
    if (st < 0)
        return st;
    memset(map->owner, 0xff, sizeof(map->owner));
    memset(map->serves, false, sizeof(map->serves));
    for (size_t i = 0; i < slots.count; i++)
        add_range(m, map, &slots.items[i]);
    for (size_t slot = 0; slot < REDIS_SOURCE_SLOTS; slot++)
        if (map->owner[slot] == NO_NODE)
            return unexpected(m, m->asked, "CLUSTER SLOTS", &slots, failure);
    *ret_layout = redis_source_layout(&slots);
    return 0;
}

/* CLUSTER SLOTS lacks a node that is importing its first slot. The redirection for a missing key
 * has its address, in the form that clients need. */
static int ask_importer(struct masters *m, struct masters_map *map, size_t slot,
                        struct failure *failure)
{
    REPLY_AUTO struct resp_reply reply = {0};
    char key[32];
    unsigned number = 0;
    do {
        snprintf(key, sizeof(key), "torc:none:%u", number++);
    } while (slot_of(slice_str(key)) != slot);
    int st = masters_call(m, map->owner[slot], 2, (const char *[]){"EXISTS", key}, failure, &reply);
    bool asks = reply.data != NULL && client_error_is(&reply, "ASK");
    const char *text = asks ? (const char *)reply.data : "";
    const char *space = strrchr(text, ' '), *colon = space != NULL ? strrchr(space, ':') : NULL;
    uint16_t node = NO_NODE;
    if (colon != NULL)
        node = node_at(m, slice_make(space + 1, (size_t)(colon - space - 1)),
                       strtol(colon + 1, NULL, 10));
    m->is_agreed &= node != NO_NODE; /* else the migration has just ended */
    if (node != NO_NODE) {
        map->importer[slot] = node;
        map->serves[node] = true;
    }
    return st;
}

/* Only a master itself shows the slots that are leaving it, as "[slot->-id]". */
static int ask_master(struct masters *m, struct masters_map *map, size_t node, uint64_t layout,
                      struct failure *failure)
{
    REPLY_AUTO struct resp_reply nodes = {0}, slots = {0};
    int st = ask_cluster(m, node, "NODES", failure, &nodes);
    for (char *at = (char *)nodes.data; st == 0 && at != NULL && (at = strchr(at, '[')) != NULL;) {
        size_t slot = strtoul(at + 1, &at, 10);
        if (strncmp(at, "->-", 3) == 0 && slot < REDIS_SOURCE_SLOTS)
            st = ask_importer(m, map, slot, failure);
    }
    if (st == 0)
        st = ask_slots(m, node, failure, &slots);
    m->is_agreed &= st == 0 && redis_source_layout(&slots) == layout;
    return st;
}

int masters_refresh(struct masters *m, struct failure *failure)
{
    if (!m->is_cluster)
        return 0;
    MEM_AUTO struct masters_map *map = mem_zalloc(sizeof(*map));
    uint64_t layout = 0;
    int st = ask_owners(m, map, failure, &layout);
    for (size_t tried = 1; (st == ST_CLOSED || st == ST_TIMEOUT) && tried < m->count; tried++) {
        m->asked = (m->asked + 1) % m->count;
        st = ask_owners(m, map, failure, &layout);
    }
    m->is_agreed = st == 0;
    for (size_t i = 0; st == 0 && i < m->count; i++)
        st = map->serves[i] ? ask_master(m, map, i, layout, failure) : 0;
    if (!m->is_agreed) /* that node may be cut off */
        m->asked = (m->asked + 1) % m->count;
    if (st < 0)
        return st;
    for (size_t slot = 0; slot < REDIS_SOURCE_SLOTS; slot++)
        m->is_stale[slot] |=
            map->owner[slot] != m->map.owner[slot] || map->importer[slot] != m->map.importer[slot];
    m->map = *map;
    return 0;
}

bool masters_has_stale(const struct masters *m)
{
    return memchr(m->is_stale, true, sizeof(m->is_stale)) != NULL;
}

void masters_count_evictions(struct masters *m)
{
    struct failure ignored; /* the next read reports a master that is down */
    for (size_t i = 0; i < m->count; i++)
        if (m->map.serves[i] && masters_use(m, i, NULL, &ignored) == 0)
            m->evictions[i] += redis_source_count_evictions(m->nodes[i]);
}

/* --- keys --- */

bool masters_take_cursor(const struct resp_reply *page, struct masters_cursor *ret_cursor)
{
    if (page->count != 2 || page->items[0].type != RESP_REPLY_STRING ||
        page->items[0].len >= sizeof(ret_cursor->text) || page->items[1].type != RESP_REPLY_ARRAY)
        return false;
    for (size_t i = 0; i < page->items[1].count; i++)
        if (page->items[1].items[i].type != RESP_REPLY_STRING)
            return false;
    memcpy(ret_cursor->text, page->items[0].data, page->items[0].len + 1);
    return true;
}

int masters_scan(struct masters *m, size_t node, const char *database, const char *filter,
                 const char *value, struct masters_cursor *cursor, struct failure *failure,
                 struct resp_reply *page)
{
    const char *scan[] = {"SCAN", cursor->text, "COUNT", "1000", filter, value};
    int st = masters_use(m, node, database, failure);
    if (st == 0)
        st = client_call_words(&m->nodes[node]->client, failure, page, value != NULL ? 6 : 4, scan);
    return st < 0 || masters_take_cursor(page, cursor) ? st
                                                       : unexpected(m, node, "SCAN", page, failure);
}

static void swap(struct resp_reply *a, struct resp_reply *b)
{
    const struct resp_reply first = *a;
    *a = *b;
    *b = first;
}

/* Narrows a batch to the keys for which EXISTS gives 0, or with `asks` gives ASK. */
static int keep_absent(struct masters_batch *b, bool asks, struct failure *failure)
{
    size_t count = b->keys.count;
    int st = 0;
    for (size_t i = 0; i < count; i++)
        scan_queue(&b->from, 2,
                   (struct slice[]){slice_str("EXISTS"), resp_reply_text(&b->keys.items[i])});
    b->keys.count = 0;
    for (size_t i = 0; st == 0 && i < count; i++) {
        REPLY_AUTO struct resp_reply reply = {0};
        st = scan_next(&b->from, failure, &reply);
        bool is_number = reply.type == RESP_REPLY_INTEGER;
        if (asks ? client_error_is(&reply, "ASK") : is_number && reply.integer == 0)
            swap(&b->keys.items[b->keys.count++], &b->keys.items[i]);
        else if (st == 0 && !is_number)
            st = scan_unexpected(&b->from, "EXISTS", &reply, failure);
    }
    return st;
}

int masters_keep_missing(struct masters_batch *batch, struct failure *failure)
{
    return keep_absent(batch, false, failure);
}

struct reading {
    struct masters *masters;
    const char *database;
    masters_visit visit;
    void *ctx;
    struct failure *failure;
};

static int visit_at(const struct reading *r, size_t node, bool is_asking, struct resp_reply *keys,
                    size_t count)
{
    struct masters_batch batch = {
        node, redis_source_scan(r->masters->nodes[node]), {.items = keys, .count = count}};
    batch.from.is_asking = is_asking;
    int st = masters_use(r->masters, node, r->database, r->failure);
    if (st == 0)
        st = r->visit(r->ctx, &batch, r->failure);
    if (st < 0)
        client_disconnect(batch.from.client); /* replies may be outstanding */
    return st;
}

static int count_migrated(void *ctx, struct masters_batch *batch, struct failure *failure)
{
    int st = keep_absent(batch, true, failure);
    *(size_t *)ctx = batch->keys.count;
    return st;
}

/* Visits one batch, which it moves to the front. Sets *size to its size, also on failure. */
static int read_batch(const struct reading *r, struct resp_reply *keys, size_t count, size_t *size)
{
    const struct masters_map *map = &r->masters->map;
    size_t first = slot_of(resp_reply_text(keys)), migrated = 0;
    size_t owner = map->owner[first], importer = map->importer[first];
    *size = 0;
    for (size_t i = 0; i < count; i++) {
        size_t slot = slot_of(resp_reply_text(&keys[i]));
        if (map->owner[slot] == owner && map->importer[slot] == importer)
            swap(&keys[(*size)++], &keys[i]);
    }
    const struct reading probe = {r->masters, r->database, count_migrated, &migrated, r->failure};
    int st = importer != owner ? visit_at(&probe, owner, false, keys, *size) : 0;
    if (st < 0 || migrated == 0)
        return st < 0 ? st : visit_at(r, owner, false, keys, *size);
    *size = migrated;
    return visit_at(r, importer, true, keys, migrated);
}

/* During a resharding a large batch may meet a redirection each time, hence the halves. */
static int read_keys(const struct reading *r, struct resp_reply *keys, size_t count, unsigned depth)
{
    int st = 0;
    for (size_t at = 0, size; st == 0 && at < count; at += size) {
        st = read_batch(r, keys + at, count - at, &size);
        if (st != SCAN_MOVED || depth == REDIRECTIONS_MAX)
            continue;
        st = masters_refresh(r->masters, r->failure);
        if (st == 0)
            st = read_keys(r, keys + at, size / 2, depth + 1);
        if (st == 0)
            st = read_keys(r, keys + at + size / 2, size - size / 2, depth + 1);
    }
    return st;
}

int masters_read(struct masters *m, const char *database, struct resp_reply *keys,
                 masters_visit visit, void *ctx, struct failure *failure)
{
    return read_keys(&(struct reading){m, database, visit, ctx, failure}, keys->items, keys->count,
                     0);
}

#include "cluster/status/cluster_usage.h"

#include "base/reader.h"
#include "cluster/status/cluster_hints.h"
#include "cluster/view/cluster_look.h"

#define ROW_BYTES      (1 + 1 + 4 + 8 + 8)
#define NUMBER_MAX     (UINT64_C(1) << 48) /* so that sums of all nodes do not overflow */
#define NO_INCARNATION UINT64_MAX

_Static_assert(NODE_LOAD_SPACES == NODE_SPACES, "one for each place");

/* --- reports --- */

void cluster_usage_store(struct node_load *load, unsigned place, struct node_usage usage)
{
    CHECK(place < NODE_LOAD_SPACES);
    set(&load->usage[place].keys, usage.keys);
    set(&load->usage[place].bytes, usage.bytes);
    set(&load->usage[place].estimated, usage.estimated);
    set(&load->usage[place].incarnation, usage.incarnation);
}

void cluster_usage_encode(const struct node_load *load, struct buffer *out)
{
    uint16_t count = 0;
    size_t at = out->len;
    if (!get(&load->has_usage))
        return;
    buffer_append_u16(out, 0);
    for (unsigned place = 0; place < NODE_LOAD_SPACES; place++) {
        const struct node_usage *u = &load->usage[place];
        if (get(&u->keys) == 0 && !get(&u->estimated))
            continue;
        buffer_append_u8(out, (uint8_t)place);
        buffer_append_u8(out, (uint8_t)get(&u->estimated));
        buffer_append_u32(out, (uint32_t)get(&u->incarnation));
        buffer_append_u64(out, get(&u->keys));
        buffer_append_u64(out, get(&u->bytes));
        count++;
    }
    bytes_put_u16(out->data + at, count);
}

struct slice cluster_usage_decode(struct slice bytes, struct node_load *load)
{
    struct node_usage all[NODE_LOAD_SPACES] = {0};
    const uint8_t *row;
    unsigned count;
    bool valid = take_rows(&bytes, ROW_BYTES, &count, &row);
    for (unsigned i = 0; valid && i < count; i++, row += ROW_BYTES) {
        struct reader in = {.left = slice_make(row, ROW_BYTES)};
        uint8_t db = reader_u8(&in);
        struct node_usage u = {.estimated = reader_u8(&in) != 0};
        u.incarnation = reader_u32(&in);
        u.keys = reader_u64(&in);
        u.bytes = reader_u64(&in);
        valid = db < NODE_LOAD_SPACES && u.keys < NUMBER_MAX && u.bytes < NUMBER_MAX;
        if (valid)
            all[db] = u;
    }
    for (unsigned place = 0; valid && place < NODE_LOAD_SPACES; place++)
        cluster_usage_store(load, place, all[place]);
    set(&load->has_usage, valid);
    return valid ? bytes : slice_str("");
}

void cluster_usage_note_local(struct node_load *load, const struct node_load *own)
{
    for (unsigned place = 0; place < NODE_LOAD_SPACES; place++) {
        const struct node_usage *u = &own->usage[place];
        set(&load->local[place].keys, get(&u->keys));
        set(&load->local[place].bytes, get(&u->bytes));
        set(&load->local[place].incarnation,
            get(&own->has_usage) ? get(&u->incarnation) : NO_INCARNATION);
    }
}

/* --- the sum --- */

struct part {
    uint64_t keys, bytes;
    unsigned replicas;
};

struct sum {
    struct part live, down; /* totals of the members that have reported */
    unsigned own_replicas;  /* 0 unless this node is among them */
    bool estimated, moves;
};

static unsigned partitions_of(const struct ring_map *map, const struct cluster_keyspace *k)
{
    return k->home != SLOT_NO_HOME ? 1 : ring_map_partitions(map);
}

static uint64_t scale(uint64_t value, uint64_t times, uint64_t parts)
{
    return (uint64_t)((double)value * (double)times / (double)parts + 0.5);
}

/* A member's last number, changed as this node's own has changed from `then` to `now`: a loss in
 * proportion, and a gain by the number of replicas. */
static uint64_t follow(uint64_t last, uint64_t then, uint64_t now, unsigned replicas,
                       unsigned own_replicas)
{
    return now < then ? scale(last, now, then) : last + scale(now - then, replicas, own_replicas);
}

static void add_down(const struct cluster_facts *f, const struct cluster_keyspace *k, uint64_t node,
                     unsigned owned, struct sum *sum)
{
    struct cluster_facts timeless = *f;
    timeless.now_us = 0; /* so that no report has expired */
    const struct node_load *load = cluster_load_of(&timeless, node);
    if (load == NULL || !get(&load->has_usage) || sum->own_replicas == 0)
        return;
    const struct node_usage *last = &load->usage[k->place], *then = &load->local[k->place];
    const struct node_usage *now = &f->node->loads[0].usage[k->place];
    if (get(&then->incarnation) != k->incarnation || get(&now->incarnation) != k->incarnation)
        return; /* the keyspace was created or flushed since */
    bool had_keys = get(&last->incarnation) == k->incarnation;
    sum->down.replicas += owned;
    sum->down.keys += follow(had_keys ? get(&last->keys) : 0, get(&then->keys), get(&now->keys),
                             owned, sum->own_replicas);
    sum->down.bytes += follow(had_keys ? get(&last->bytes) : 0, get(&then->bytes), get(&now->bytes),
                              owned, sum->own_replicas);
}

static void add_node(const struct cluster_facts *f, const struct cluster_keyspace *k, uint64_t node,
                     struct sum *sum)
{
    const struct ring_map *map = cluster_state_map(f->view->state);
    unsigned first = k->home != SLOT_NO_HOME ? slot_home_partition(k->home) : 0, owned = 0;
    for (unsigned i = 0; i < partitions_of(map, k); i++) {
        const struct ring_row *row = ring_map_row(map, k->layer, first + i);
        owned += row != NULL && ring_set_has_node(&row->owners, node);
        sum->moves |=
            row != NULL &&
            ring_set_has_node(&row->other, node) != ring_set_has_node(&row->owners, node) &&
            row->stage != RING_SETTLED;
    }
    if (owned == 0)
        return;
    const struct node_load *load = cluster_load_of(f, node);
    if (load == NULL || !get(&load->has_usage) || !cluster_look_live(f->view, node)) {
        sum->estimated |= k->home == SLOT_NO_HOME;
        add_down(f, k, node, owned, sum);
        return;
    }
    const struct node_usage *u = &load->usage[k->place];
    sum->live.replicas += owned;
    if (get(&u->incarnation) != k->incarnation) /* the keyspace was empty, or was flushed since */
        return;
    sum->live.keys += get(&u->keys);
    sum->live.bytes += get(&u->bytes);
    sum->estimated |= get(&u->estimated) != 0;
}

struct cluster_usage cluster_usage(const struct cluster_facts *f, const struct cluster_keyspace *k)
{
    const struct ring_map *map = cluster_state_map(f->view->state);
    unsigned count, partitions = partitions_of(map, k);
    const struct ring_member *members = ring_map_members(map, &count);
    struct sum sum = {0};
    add_node(f, k, f->view->self, &sum);
    sum.own_replicas = sum.live.replicas;
    for (unsigned i = 0; i < count && sum.own_replicas < partitions; i++)
        if (members[i].id != f->view->self)
            add_node(f, k, members[i].id, &sum);
    if (sum.live.replicas == 0)
        return (struct cluster_usage){0};
    if (sum.moves)
        sum.down = (struct part){0};
    unsigned replicas = sum.live.replicas + sum.down.replicas;
    return (struct cluster_usage){
        .known = true,
        .estimated = sum.estimated || sum.moves,
        .keys = scale(sum.live.keys + sum.down.keys, partitions, replicas),
        .bytes = scale(sum.live.bytes + sum.down.bytes, partitions, replicas)};
}

#include "cluster/status/cluster_usage.h"

#include "base/reader.h"
#include "cluster/status/cluster_hints.h"
#include "cluster/view/cluster_look.h"

#define ROW_BYTES  (1 + 1 + 4 + 8 + 8)
#define NUMBER_MAX (UINT64_C(1) << 48) /* so that sums of all nodes do not overflow */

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

/* --- the sum --- */

struct sum {
    struct cluster_usage usage; /* total over the replicas that have reported */
    unsigned replicas;          /* number of replicas that have reported */
    bool moves;
};

static unsigned partitions_of(const struct ring_map *map, const struct cluster_keyspace *k)
{
    return k->home != SLOT_NO_HOME ? 1 : ring_map_partitions(map);
}

static void add_node(const struct cluster_facts *f, const struct cluster_keyspace *k, uint64_t node,
                     bool takes_old, struct sum *sum)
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
        struct cluster_facts timeless = *f;
        timeless.now_us = 0; /* so that no report has expired */
        load = takes_old ? cluster_load_of(&timeless, node) : NULL;
        sum->usage.estimated |= k->home == SLOT_NO_HOME;
    }
    if (load == NULL || !get(&load->has_usage))
        return;
    const struct node_usage *u = &load->usage[k->place];
    sum->replicas += owned;
    if (get(&u->incarnation) != k->incarnation) /* the keyspace was empty, or was flushed since */
        return;
    sum->usage.keys += get(&u->keys);
    sum->usage.bytes += get(&u->bytes);
    sum->usage.estimated |= get(&u->estimated) != 0;
}

static uint64_t scale(uint64_t value, unsigned partitions, unsigned replicas)
{
    return (uint64_t)((double)value * partitions / replicas + 0.5);
}

static struct sum add_nodes(const struct cluster_facts *f, const struct cluster_keyspace *k,
                            bool takes_old)
{
    const struct ring_map *map = cluster_state_map(f->view->state);
    unsigned count;
    const struct ring_member *members = ring_map_members(map, &count);
    struct sum sum = {0};
    add_node(f, k, f->view->self, takes_old, &sum);
    bool whole = sum.replicas == partitions_of(map, k);
    for (unsigned i = 0; i < count && !whole; i++)
        if (members[i].id != f->view->self)
            add_node(f, k, members[i].id, takes_old, &sum);
    return sum;
}

struct cluster_usage cluster_usage(const struct cluster_facts *f, const struct cluster_keyspace *k)
{
    unsigned partitions = partitions_of(cluster_state_map(f->view->state), k);
    struct sum sum = add_nodes(f, k, false);
    if (sum.usage.estimated && !sum.moves && k->home == SLOT_NO_HOME)
        sum = add_nodes(f, k, true);
    if (sum.replicas == 0)
        return (struct cluster_usage){0};
    return (struct cluster_usage){.known = true,
                                  .estimated = sum.usage.estimated || sum.moves,
                                  .keys = scale(sum.usage.keys, partitions, sum.replicas),
                                  .bytes = scale(sum.usage.bytes, partitions, sum.replicas)};
}

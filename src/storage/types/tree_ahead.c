#include "types/tree_ahead.h"

#include "base/status.h"
#include "types/tree.h"

#define SEEKS_MIN    12
#define SEEK_BYTES   1024 /* a seek earns these bytes on each side, */
#define SEEK_ENTRIES 4    /* and this many entries of average size */
#define FIRST_SEEKS  4    /* the first read-ahead is limited to what these seeks earn */
#define GROWTH       7
#define VISIT_BYTES  128 /* the cost of a visit, so that resident nodes end a search too */

struct side {
    struct nodes *nodes;
    bool reverse;
    uint64_t bytes_left;
};

static uint64_t min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static unsigned slot_of(const struct tree_path *path)
{
    return (path->nodes->head.object[0] + (unsigned)path->tree) % TREE_AHEAD_SLOTS;
}

void tree_ahead_count(const struct tree_path *path)
{
    struct tree_ahead *ahead = path->nodes->rows->ahead;
    if (ahead != NULL)
        ahead->seeks[slot_of(path)]++;
}

/* Requests the cold nodes at and below `entries`, which are some of the parent's children. */
static void read_children(struct side *side, const struct tree_node *parent, struct slice entries)
{
    BUFFER_AUTO struct buffer list = {0};
    struct nodes *n = side->nodes;
    struct leaf_child child;
    struct tree_node node;
    while (side->bytes_left > 0 && leaf_take_child(&entries, &child))
        buffer_append(&list, &child.ref, sizeof(child.ref));
    const struct leaf_ref *refs = (const struct leaf_ref *)(const void *)list.data;
    size_t count = list.len / sizeof(*refs);
    for (size_t i = 0; i < count && !n->rows->stopped; i++) {
        struct leaf_ref ref = refs[side->reverse ? count - 1 - i : i];
        uint64_t bytes = parent->level == 1 ? ref.bytes : nodes_bytes_max(n);
        side->bytes_left -= min(VISIT_BYTES, side->bytes_left);
        if (bytes >= side->bytes_left) {
            side->bytes_left = 0;
            return;
        }
        if (!nodes_read_child(n, parent, ref, &node)) {
            side->bytes_left -= bytes;
            *n->rows->ahead->bytes += bytes + VISIT_BYTES;
        } else if (node.level > 0) {
            read_children(side, &node, node.entries);
        }
    }
}

void tree_ahead_read(const struct tree_path *path, unsigned depth)
{
    struct nodes *n = path->nodes;
    struct tree_ahead *ahead = n->rows->ahead;
    unsigned slot = slot_of(path);
    if (ahead == NULL || n->rows->status != ST_COLD || (ahead->missed >> slot & 1))
        return;
    ahead->missed |= 1u << slot;
    if (ahead->seeks[slot] < SEEKS_MIN || *ahead->bytes >= ahead->bytes_max)
        return;
    const struct leaf_ref *root = &path->steps[0].ref;
    uint64_t per_seek = SEEK_BYTES + SEEK_ENTRIES * (root->bytes / root->count);
    uint64_t earned = ahead->seeks[slot] * per_seek;
    uint64_t grown = FIRST_SEEKS * per_seek + GROWTH * *ahead->bytes;
    uint64_t bytes = min(min(earned, grown), (ahead->bytes_max - *ahead->bytes) / 2);
    struct side after = {.nodes = n, .bytes_left = bytes};
    struct side before = {.nodes = n, .bytes_left = bytes, .reverse = true};
    while (depth-- > 0) {
        const struct tree_step *step = &path->steps[depth];
        read_children(&after, &step->node, leaf_from(step->node.entries, step->end));
        read_children(&before, &step->node, slice_make(step->node.entries.data, step->offset));
    }
}

#include "etcd/state.h"

#include "base/check.h"

#define HEAD_NUMBERS (sizeof(struct etcd_head) / sizeof(int64_t))

/* --- the head --- */

bool etcd_head_decode(const struct head *head, struct etcd_head *ret_head)
{
    int64_t numbers[HEAD_NUMBERS];
    struct etcd_head h;
    if (head->fields_len != sizeof(numbers))
        return false;
    for (size_t i = 0; i < HEAD_NUMBERS; i++) {
        uint64_t number = bytes_get_u64(head->fields + i * sizeof(number));
        if (number > ETCD_REVISION_MAX + ETCD_REVISION_MAX / 2) /* so that sums can't overflow */
            return false;
        numbers[i] = (int64_t)number;
    }
    memcpy(&h, numbers, sizeof(h));
    if (h.revision < 1 || h.compacted > h.revision || h.floor > h.compacted ||
        h.pending > h.compacted || h.swept_revision > h.floor)
        return false;
    *ret_head = h;
    return true;
}

void etcd_head_encode(const struct etcd_head *from, struct head *head)
{
    int64_t numbers[HEAD_NUMBERS];
    memcpy(numbers, from, sizeof(numbers));
    for (size_t i = 0; i < HEAD_NUMBERS; i++)
        bytes_put_u64(head->fields + i * sizeof(*numbers), (uint64_t)numbers[i]);
    head->fields_len = sizeof(numbers);
}

void etcd_head_raise(struct etcd_head *head, int64_t revision)
{
    CHECK(revision > head->revision);
    head->revision = head->compacted = head->floor = revision;
    head->pending = head->pending_ms = 0;
}

void etcd_open(struct etcd *e, struct collection *c, uint64_t now_ms)
{
    struct nodes *n = &c->nodes;
    CHECK(n->head.type == TYPE_ETCD);
    *e = (struct etcd){.nodes = n,
                       .head = {.revision = 1},
                       .now_ms = (int64_t)now_ms,
                       .grace_ms = ETCD_GRACE_MS,
                       .body_bytes_max = ETCD_BODY_BYTES_MAX,
                       .page_entries = ETCD_PAGE_ENTRIES,
                       .step_bytes = UINT64_MAX};
    if (n->head.is_inline)
        nodes_new_object(n);
    else if (!etcd_head_decode(&n->head, &e->head))
        nodes_corrupt(n, 0);
}

void etcd_close(struct etcd *e)
{
    buffer_free(&e->name);
    buffer_free(&e->bytes);
}

void etcd_commit(struct etcd *e)
{
    struct etcd_head stored;
    e->head.revision = etcd_revision(e);
    e->events = 0;
    if (etcd_head_decode(&e->nodes->head, &stored) &&
        memcmp(&stored, &e->head, sizeof(stored)) == 0)
        return;
    nodes_touch(e->nodes);
    etcd_head_encode(&e->head, &e->nodes->head);
}

/* --- entries --- */

struct slice etcd_name(struct etcd *e, char kind)
{
    buffer_clear(&e->name);
    buffer_append_u8(&e->name, (uint8_t)kind);
    return buffer_slice(&e->name);
}

struct slice etcd_name_add(struct etcd *e, struct slice bytes)
{
    buffer_append_slice(&e->name, bytes);
    return buffer_slice(&e->name);
}

struct slice etcd_name_add_number(struct etcd *e, int64_t number)
{
    uint8_t bytes[sizeof(number)];
    bytes_put_be64(bytes, (uint64_t)number);
    return etcd_name_add(e, slice_make(bytes, sizeof(bytes)));
}

bool etcd_entry_get(struct etcd *e, enum head_tree tree, struct slice name, struct slice *ret_value)
{
    struct tree_path path;
    if (!tree_seek(e->nodes, tree, name, &path) || !path.found)
        return false;
    *ret_value = path.entry.value;
    return true;
}

void etcd_entry_put(struct etcd *e, enum head_tree tree, struct slice name, struct slice value)
{
    struct tree_path path;
    if (!tree_seek(e->nodes, tree, name, &path))
        return;
    if (path.found)
        tree_replace(&path, value);
    else
        tree_insert(&path, (struct leaf_entry){name, value});
}

void etcd_entry_remove(struct etcd *e, enum head_tree tree, struct slice name)
{
    struct tree_path path;
    if (!tree_seek(e->nodes, tree, name, &path))
        return;
    if (path.found)
        tree_remove(&path);
    else
        nodes_corrupt(e->nodes, 0);
}

uint64_t etcd_entry_rank(struct etcd *e, enum head_tree tree, struct slice name)
{
    struct tree_path path;
    return tree_seek(e->nodes, tree, name, &path) ? path.rank : 0;
}

void etcd_entry_walk(struct etcd *e, uint64_t first, uint64_t end, struct tree_walk *walk)
{
    uint64_t count = end > first && !etcd_failed(e) ? end - first : 0;
    tree_walk(e->nodes, TREE_FIRST, first, count, false, walk);
    walk->search = true;
    walk->passed = 0;
}

void etcd_numbers_append(struct buffer *out, const int64_t *numbers, size_t count)
{
    for (size_t i = 0; i < count; i++)
        buffer_append_varint(out, (uint64_t)numbers[i]);
}

bool etcd_numbers_take(struct slice *in, int64_t *ret_numbers, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        uint64_t number;
        if (!take_varint(in, &number))
            return false;
        ret_numbers[i] = (int64_t)number;
    }
    return true;
}

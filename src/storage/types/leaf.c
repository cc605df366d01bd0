#include "types/leaf.h"

#define ENTRY_BYTES_MIN 2

/* take_varint(), unrolled for the lengths that refs have. */
static inline bool take_number(struct slice *in, uint64_t *ret_value)
{
    uint64_t value = 0;
#pragma GCC unroll 4
    for (size_t i = 0; i < 4; i++) {
        if (i == in->len || in->data[i] == 0)
            break;
        value |= (uint64_t)(in->data[i] & 0x7f) << (7 * i);
        if (in->data[i] < 0x80) {
            *in = leaf_from(*in, i + 1);
            *ret_value = value;
            return true;
        }
    }
    return take_varint(in, ret_value);
}

bool leaf_take_ref(struct slice *in, struct leaf_ref *ret_ref)
{
    struct leaf_ref ref;
    if (!take_number(in, &ref.node) || !take_number(in, &ref.count) || !take_number(in, &ref.bytes))
        return false;
    if (ref.bytes > LEAF_BYTES_MAX || ref.count > ref.bytes / ENTRY_BYTES_MIN)
        return false;
    if (ref.node == 0 ? ref.bytes != 0 : ref.count == 0)
        return false;
    *ret_ref = ref;
    return true;
}

__attribute__((flatten)) bool leaf_take_child(struct slice *in, struct leaf_child *ret_child)
{
    struct leaf_entry entry;
    struct leaf_ref ref;
    if (!leaf_take(in, &entry) || !leaf_take_ref(&entry.value, &ref))
        return false;
    if (entry.value.len != 0 || ref.node == 0)
        return false;
    *ret_child = (struct leaf_child){.separator = entry.key, .ref = ref};
    return true;
}

void leaf_append(struct buffer *out, struct leaf_entry entry)
{
    buffer_append_varint(out, entry.key.len);
    buffer_append_varint(out, entry.value.len);
    buffer_append_slice(out, entry.key);
    buffer_append_slice(out, entry.value);
}

struct slice leaf_ref_encode(uint8_t to[LEAF_REF_BYTES_MAX], struct leaf_ref ref)
{
    size_t len = varint_put(to, ref.node);
    len += varint_put(to + len, ref.count);
    len += varint_put(to + len, ref.bytes);
    return slice_make(to, len);
}

void leaf_append_ref(struct buffer *out, struct leaf_ref ref)
{
    uint8_t bytes[LEAF_REF_BYTES_MAX];
    buffer_append_slice(out, leaf_ref_encode(bytes, ref));
}

void leaf_append_child(struct buffer *out, struct slice separator, struct leaf_ref ref)
{
    uint8_t bytes[LEAF_REF_BYTES_MAX];
    leaf_append(out, (struct leaf_entry){separator, leaf_ref_encode(bytes, ref)});
}

__attribute__((flatten)) bool leaf_measure(struct slice entries, bool inner, struct leaf_ref *ref)
{
    uint64_t count = 0, bytes = inner ? 0 : entries.len;
    struct leaf_entry entry;
    struct leaf_child child;
    while (entries.len > 0) {
        if (inner ? !leaf_take_child(&entries, &child) : !leaf_take(&entries, &entry))
            return false;
        count += inner ? child.ref.count : 1;
        bytes += inner ? child.ref.bytes : 0;
        if (bytes > LEAF_BYTES_MAX)
            return false;
    }
    ref->count = count;
    ref->bytes = bytes;
    return true;
}

struct slice leaf_separator(struct slice left, struct slice right)
{
    size_t same = 0;
    while (same < left.len && same < right.len && left.data[same] == right.data[same])
        same++;
    return slice_make(right.data, same < right.len ? same + 1 : same);
}

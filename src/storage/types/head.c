#include "types/head.h"

#include "base/check.h"
#include "base/status.h"

int head_type(struct slice bytes, enum head_type *ret_type)
{
    if (bytes.len == 0 || bytes.data[0] == 0)
        return ST_CORRUPT;
    if (bytes.data[0] > TYPE_ETCD)
        return ST_VERSION;
    *ret_type = bytes.data[0];
    return 0;
}

const uint8_t *head_object(struct slice bytes)
{
    const size_t offset = 3;
    bool is_tree = bytes.len >= offset + HEAD_OBJECT_BYTES &&
                   (bytes.data[1] == HEAD_TREE || bytes.data[1] == HEAD_TREE_TTLS);
    return is_tree ? bytes.data + offset : NULL;
}

static bool decode_inline(struct slice in, struct head *head)
{
    uint64_t second_len;
    if (!take_varint(&in, &second_len) || !take_bytes(&in, second_len, &head->leaves[TREE_SECOND]))
        return false;
    head->leaves[TREE_FIRST] = in;
    return leaf_measure(head->leaves[TREE_FIRST], false, &head->roots[TREE_FIRST]) &&
           leaf_measure(head->leaves[TREE_SECOND], false, &head->roots[TREE_SECOND]);
}

static bool decode_tree(struct slice in, struct head *head)
{
    struct slice object;
    if (!take_bytes(&in, HEAD_OBJECT_BYTES, &object) || !take_u64(&in, &head->seed) ||
        !take_varint(&in, &head->next_node) || !take_varint(&in, &head->nodes))
        return false;
    memcpy(head->object, object.data, object.len);
    for (int tree = 0; tree < TREES; tree++)
        if (!leaf_take_ref(&in, &head->roots[tree]) || head->roots[tree].node >= head->next_node)
            return false;
    return in.len == 0 && head->nodes < head->next_node && head->next_node <= INT64_MAX;
}

static bool fits_ttls(const struct head *head)
{
    uint64_t entries = head->roots[TREE_SECOND].count;
    return head->fields_len == HEAD_TTLS_BYTES && entries > 0 && entries % 2 == 0 &&
           entries / 2 <= head->roots[TREE_FIRST].count && head_first_ms(head) > 0 &&
           head_first_ms(head) <= head_last_ms(head);
}

static bool fits_type(const struct head *head)
{
    if (head_may_be_empty(head->type))
        return head->type != TYPE_ETCD || !head->is_inline;
    uint64_t count = head->roots[TREE_FIRST].count;
    bool indexed = head->type == TYPE_ZSET && !head->is_inline;
    return count > 0 && head->fields_len == 0 &&
           head->roots[TREE_SECOND].count == (indexed ? count : 0);
}

int head_decode(struct slice bytes, struct head *ret_head)
{
    struct head head = {0};
    struct slice body;
    uint8_t format;
    int st = head_type(bytes, &head.type);
    if (st != 0)
        return st;
    bytes = leaf_from(bytes, 1);
    if (!take_u8(&bytes, &format) || format == 0)
        return ST_CORRUPT;
    if (format > HEAD_TREE && (head.type != TYPE_HASH || format > HEAD_TREE_TTLS))
        return ST_VERSION;
    if (!take_u8(&bytes, &head.fields_len) || head.fields_len > bytes.len ||
        !take_bytes(&bytes, bytes.len - head.fields_len, &body))
        return ST_CORRUPT;
    memcpy(head.fields, bytes.data, head.fields_len);
    head.is_inline = format == HEAD_INLINE || format == HEAD_INLINE_TTLS;
    if (!(head.is_inline ? decode_inline : decode_tree)(body, &head) ||
        !(format > HEAD_TREE ? fits_ttls(&head) : fits_type(&head)))
        return ST_CORRUPT;
    *ret_head = head;
    return 0;
}

void head_encode(struct buffer *out, const struct head *head)
{
    buffer_append_u8(out, (uint8_t)head->type);
    if (head_has_ttls(head))
        buffer_append_u8(out, head->is_inline ? HEAD_INLINE_TTLS : HEAD_TREE_TTLS);
    else
        buffer_append_u8(out, head->is_inline ? HEAD_INLINE : HEAD_TREE);
    buffer_append_u8(out, head->fields_len);
    if (head->is_inline) {
        buffer_append_varint(out, head->leaves[TREE_SECOND].len);
        buffer_append_slice(out, head->leaves[TREE_SECOND]);
        buffer_append_slice(out, head->leaves[TREE_FIRST]);
    } else {
        buffer_append(out, head->object, HEAD_OBJECT_BYTES);
        buffer_append_u64(out, head->seed);
        buffer_append_varint(out, head->next_node);
        buffer_append_varint(out, head->nodes);
        leaf_append_ref(out, head->roots[TREE_FIRST]);
        leaf_append_ref(out, head->roots[TREE_SECOND]);
    }
    buffer_append(out, head->fields, head->fields_len);
}

void head_set_ttls(struct head *head, uint64_t first_ms, uint64_t last_ms)
{
    head->fields_len = HEAD_TTLS_BYTES;
    bytes_put_u64(head->fields, first_ms);
    bytes_put_u64(head->fields + sizeof(uint64_t), last_ms);
}

bool head_has_expired(struct slice bytes, uint64_t now_ms)
{
    struct head head;
    return head_due_ms(bytes) != 0 && head_due_ms(bytes) <= now_ms &&
           head_decode(bytes, &head) == 0 && head_last_ms(&head) <= now_ms &&
           head.roots[TREE_SECOND].count == 2 * head.roots[TREE_FIRST].count;
}

const char *head_type_name(enum head_type type)
{
    static const char *const names[] = {"string", "hash", "set", "list", "zset", "stream", "etcd"};
    CHECK(type < ARRAY_SIZE(names));
    return names[type];
}

uint64_t head_node_bytes(const struct head *head)
{
    return head->is_inline ? 0 : head->roots[TREE_FIRST].bytes + head->roots[TREE_SECOND].bytes;
}

#include "types/element.h"

#include <ctype.h>
#include <errno.h>
#include <math.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/number.h"

#define SIGN (UINT64_C(1) << 63)

uint32_t element_hash(const struct head *head, struct slice member)
{
    return (uint32_t)(hash_bytes(head->seed, member.data, member.len) >> 32);
}

uint64_t element_score_bits(double score)
{
    uint64_t bits;
    CHECK(!isnan(score));
    memcpy(&bits, &score, sizeof(bits));
    return score < 0 ? ~bits : bits | SIGN;
}

/* number_parse_float() would round twice, and has the range of a long double. */
bool element_parse_score(struct slice text, double *ret_score)
{
    BUFFER_AUTO struct buffer copy = {0};
    int64_t integer;
    char *end;
    struct slice digits = text; /* a padded integer needs no strtod() either */
    while (digits.len > 1 && digits.data[0] == '0' && isdigit(digits.data[1]))
        digits = leaf_from(digits, 1);
    if (number_parse_i64(digits, &integer) == 0) {
        *ret_score = (double)integer;
        return true;
    }
    if (text.len == 0 || isspace(text.data[0]))
        return false;
    buffer_append_slice(&copy, text);
    buffer_append_u8(&copy, '\0');
    errno = 0;
    double score = strtod((char *)copy.data, &end);
    if (end != (char *)copy.data + text.len || isnan(score) ||
        (errno == ERANGE && (isinf(score) || score == 0)))
        return false;
    *ret_score = score;
    return true;
}

static bool take_score(struct slice *in, double *ret_score)
{
    struct slice bytes;
    if (!take_bytes(in, ELEMENT_SCORE_BYTES, &bytes))
        return false;
    uint64_t stored = bytes_get_be64(bytes.data), bits = stored & SIGN ? stored ^ SIGN : ~stored;
    memcpy(ret_score, &bits, sizeof(bits));
    return !isnan(*ret_score) && bits != SIGN;
}

bool element_is_hashed(const struct head *head, enum head_tree tree)
{
    if (head->type == TYPE_ZSET)
        return tree == TREE_SECOND;
    return !head->is_inline && (head->type == TYPE_HASH || head->type == TYPE_SET);
}

bool element_decode(const struct head *head, enum head_tree tree, struct leaf_entry entry,
                    struct element *ret_element)
{
    struct element element = {0};
    struct slice hash, unused = {0};
    CHECK(head->type != TYPE_STREAM);
    if (element_is_hashed(head, tree) && !take_bytes(&entry.key, ELEMENT_HASH_BYTES, &hash))
        return false;
    if (head->type == TYPE_ZSET &&
        !take_score(tree == TREE_FIRST ? &entry.key : &entry.value, &element.score))
        return false;
    element.member = head->type == TYPE_LIST ? entry.value : entry.key;
    if (head->type == TYPE_HASH)
        element.value = entry.value;
    else
        unused = head->type == TYPE_LIST ? entry.key : entry.value;
    if (unused.len > 0)
        return false;
    *ret_element = element;
    return true;
}

void element_append(struct buffer *out, const struct head *head, enum head_tree tree,
                    const struct element *element)
{
    uint8_t hash[ELEMENT_HASH_BYTES], score[ELEMENT_SCORE_BYTES];
    struct slice prefix = {0}, value = head->type == TYPE_HASH ? element->value : prefix;
    if (head->type == TYPE_LIST) {
        leaf_append(out, (struct leaf_entry){.value = element->member});
        return;
    }
    if (element_is_hashed(head, tree)) {
        bytes_put_be32(hash, element_hash(head, element->member));
        prefix = slice_make(hash, sizeof(hash));
    }
    if (head->type == TYPE_ZSET) {
        bytes_put_be64(score, element_score_bits(element->score));
        *(tree == TREE_FIRST ? &prefix : &value) = slice_make(score, sizeof(score));
    }
    buffer_append_varint(out, prefix.len + element->member.len);
    buffer_append_varint(out, value.len);
    buffer_append_slice(out, prefix);
    buffer_append_slice(out, element->member);
    buffer_append_slice(out, value);
}

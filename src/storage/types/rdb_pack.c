#include "types/rdb_pack.h"

#define PACK_END              0xff
#define COUNT_UNKNOWN         UINT16_MAX
#define LISTPACK_HEADER_BYTES 6
#define BACK_BYTES_MAX        5 /* size of the back-length that ends a listpack item */

struct item {
    bool is_integer;
    int64_t integer;
    struct slice bytes;
};

/* --- reading --- */

static bool require(struct pack *pack, bool holds)
{
    return rdb_require(pack->in, holds, "a listpack, ziplist or intset is malformed");
}

static struct item take_string(struct pack *pack, uint64_t len)
{
    struct item item = {0};
    require(pack, take_bytes(&pack->rest, len, &item.bytes));
    return item;
}

static uint64_t take_number(struct pack *pack, unsigned len)
{
    struct slice bytes = take_string(pack, len).bytes;
    uint64_t number = 0;
    for (size_t i = 0; i < bytes.len; i++)
        number |= (uint64_t)bytes.data[i] << 8 * i;
    return number;
}

static struct item integer_item(int64_t integer)
{
    return (struct item){.is_integer = true, .integer = integer};
}

static struct item take_integer(struct pack *pack, unsigned len)
{
    return integer_item(rdb_signed(take_number(pack, len), 8 * len));
}

static struct item take_ziplist_item(struct pack *pack)
{
    static const uint8_t widths[256] = {[0xfe] = 1, [0xc0] = 2, [0xf0] = 3, [0xd0] = 4, [0xe0] = 8};
    if (take_number(pack, 1) == 0xfe)
        take_number(pack, 4);
    uint64_t first = take_number(pack, 1);
    if (first < 0x40)
        return take_string(pack, first);
    if (first < 0x80)
        return take_string(pack, (first & 0x3f) << 8 | take_number(pack, 1));
    if (first == 0x80)
        return take_string(pack, __builtin_bswap32((uint32_t)take_number(pack, 4)));
    if (widths[first] > 0)
        return take_integer(pack, widths[first]);
    require(pack, first >= 0xf1 && first <= 0xfd);
    return integer_item((int64_t)first - 0xf1);
}

static struct item take_listpack_word(struct pack *pack)
{
    uint64_t first = take_number(pack, 1);
    if (first < 0x80)
        return integer_item((int64_t)first);
    if (first < 0xc0)
        return take_string(pack, first & 0x3f);
    if (first < 0xe0)
        return integer_item(rdb_signed(first << 8 | take_number(pack, 1), 13));
    if (first < 0xf0)
        return take_string(pack, (first & 0x0f) << 8 | take_number(pack, 1));
    if (first == 0xf0)
        return take_string(pack, take_number(pack, 4));
    require(pack, first <= 0xf4);
    return take_integer(pack, first < 0xf4 ? (unsigned)first - 0xf1 + 2 : 8);
}

static struct item take_listpack_item(struct pack *pack)
{
    size_t before = pack->rest.len;
    struct item item = take_listpack_word(pack);
    uint64_t len = before - pack->rest.len, back = 0;
    for (unsigned i = 0; i < BACK_BYTES_MAX && back < len; i++)
        back = back << 7 | (take_number(pack, 1) & 0x7f);
    require(pack, back == len);
    return item;
}

static struct item take_item(struct pack *pack)
{
    if (!require(pack, pack_more(pack)) || !rdb_going(pack->in))
        return (struct item){0};
    pack->left -= pack->left != UINT64_MAX;
    return pack->kind == PACK_INTSET    ? take_integer(pack, pack->width)
           : pack->kind == PACK_ZIPLIST ? take_ziplist_item(pack)
                                        : take_listpack_item(pack);
}

struct pack pack_open(struct rdb_in *in, enum pack_kind kind, struct slice bytes)
{
    struct pack pack = {.in = in, .kind = kind, .rest = bytes};
    if (kind == PACK_INTSET) {
        pack.width = (unsigned)take_number(&pack, 4);
        pack.left = take_number(&pack, 4);
        require(&pack, pack.width == 2 || pack.width == 4 || pack.width == 8);
        return pack;
    }
    require(&pack, take_number(&pack, 4) == bytes.len);
    if (kind == PACK_ZIPLIST)
        take_number(&pack, 4);
    uint64_t count = take_number(&pack, 2);
    pack.left = count == COUNT_UNKNOWN ? UINT64_MAX : count;
    if (require(&pack, pack.rest.len > 0 && bytes.data[bytes.len - 1] == PACK_END))
        pack.rest.len--;
    return pack;
}

bool pack_more(struct pack *pack)
{
    bool more = pack->rest.len > 0;
    return require(pack, pack->left == UINT64_MAX || more == (pack->left > 0)) && more;
}

struct slice pack_word(struct pack *pack, char digits[NUMBER_TEXT_MAX])
{
    struct item item = take_item(pack);
    return item.is_integer ? slice_make(digits, number_format_i64(digits, item.integer))
                           : item.bytes;
}

int64_t pack_integer(struct pack *pack)
{
    struct item item = take_item(pack);
    return require(pack, item.is_integer) ? item.integer : 0;
}

/* --- writing --- */

/* Appends an item's back-length. Redis computes this field's size instead of parsing it. We write
 * the format of Redis 7.0, which uses an extra byte for 2^14 - 1, 2^21 - 1 and 2^28 - 1. Later
 * versions do not; our reader accepts both. */
static void append_back(struct buffer *items, size_t start)
{
    uint64_t len = items->len - start;
    unsigned bytes = 1;
    while (len > 127 && (len + 1) >> 7 * bytes > 0)
        bytes++;
    for (unsigned i = bytes; i-- > 0;)
        buffer_append_u8(items, (uint8_t)((len >> 7 * i & 0x7f) | (i + 1 < bytes ? 0x80 : 0)));
}

void listpack_append_word(struct buffer *items, struct slice word)
{
    size_t start = items->len;
    if (word.len < 64) {
        buffer_append_u8(items, (uint8_t)(0x80 | word.len));
    } else if (word.len < 4096) {
        buffer_append_u8(items, (uint8_t)(0xe0 | word.len >> 8));
        buffer_append_u8(items, (uint8_t)word.len);
    } else {
        buffer_append_u8(items, 0xf0);
        buffer_append_u32(items, (uint32_t)word.len);
    }
    buffer_append_slice(items, word);
    append_back(items, start);
}

bool listpack_has_two_forms(struct slice word)
{
    uint64_t len = 1 + sizeof(uint32_t) + word.len;
    return len == (1u << 14) - 1 || len == (1u << 21) - 1 || len == (1u << 28) - 1;
}

void listpack_append_newer_word(struct buffer *items, struct slice word)
{
    size_t back = items->len + 1 + sizeof(uint32_t) + word.len;
    listpack_append_word(items, word);
    if (listpack_has_two_forms(word)) { /* 00 ff ff becomes 7f ff */
        items->data[back] = 0x7f;
        items->len--;
    }
}

void listpack_append_integer(struct buffer *items, int64_t integer)
{
    size_t start = items->len;
    if (integer >= 0 && integer < 0x80) {
        buffer_append_u8(items, (uint8_t)integer);
    } else {
        buffer_append_u8(items, 0xf4);
        buffer_append_u64(items, (uint64_t)integer);
    }
    append_back(items, start);
}

void listpack_finish(struct buffer *out, struct slice items, uint64_t count)
{
    uint64_t bytes = LISTPACK_HEADER_BYTES + items.len + 1;
    rdb_append_length(out, bytes);
    buffer_append_u32(out, (uint32_t)bytes);
    buffer_append_u16(out, (uint16_t)(count < COUNT_UNKNOWN ? count : COUNT_UNKNOWN));
    buffer_append_slice(out, items);
    buffer_append_u8(out, PACK_END);
}

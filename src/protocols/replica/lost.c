#include "replica/lost.h"

#include "base/codec.h"
#include "base/hash.h"
#include "base/status.h"

#define FORMAT 1

void lost_prefix(uint8_t to[LOST_PREFIX_BYTES], uint32_t incarnation, struct slice key)
{
    bytes_put_be32(to, incarnation);
    bytes_put_be64(to + LOST_SPACE_BYTES, hash_murmur3(0, key.data, key.len));
}

void lost_key(uint8_t to[LOST_KEY_BYTES], uint32_t incarnation, struct slice key,
              const struct record *record)
{
    lost_prefix(to, incarnation, key);
    bytes_put_be64(to + LOST_PREFIX_BYTES, ~record->stamp);
    bytes_put_be64(to + LOST_PREFIX_BYTES + 8, record->actor);
    bytes_put_be64(to + LOST_PREFIX_BYTES + 16, record->counter);
}

uint32_t lost_incarnation(struct slice row_key)
{
    return bytes_get_be32(row_key.data);
}

void lost_write(struct buffer *out, const struct lost *lost)
{
    buffer_append_u8(out, FORMAT);
    buffer_append_u64(out, lost->node);
    buffer_append_varint(out, lost->key.len);
    buffer_append_slice(out, lost->key);
    record_encode(out, &lost->record);
}

int lost_read(struct slice value, struct lost *ret_lost)
{
    struct lost lost;
    uint64_t len;
    uint8_t format;
    if (!take_u8(&value, &format))
        return ST_PROTOCOL;
    if (format != FORMAT)
        return ST_VERSION;
    if (!take_u64(&value, &lost.node) || !take_varint(&value, &len) ||
        !take_bytes(&value, len, &lost.key))
        return ST_PROTOCOL;
    int st = record_decode(value, &lost.record);
    if (st != 0)
        return st == ST_VERSION ? st : ST_PROTOCOL;
    *ret_lost = lost;
    return 0;
}

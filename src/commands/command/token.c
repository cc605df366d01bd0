#include "command/token.h"

#include <stdbool.h>

#include "base/base64.h"
#include "base/bytes.h"
#include "base/codec.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/status.h"

#define FORMAT        1
#define FORMAT_QUORUM 2
#define HEAD_BYTES    (1 + 8)
#define CRC_BYTES     4
#define BYTES_MAX     (TOKEN_TEXT_BYTES / 4 * 3)

/* --- partitions of strong keyspaces --- */

static unsigned named(const uint64_t *index, unsigned partitions)
{
    unsigned count = 0;
    for (unsigned i = 0; i < partitions; i++)
        count += index[i] != 0;
    return count;
}

static void indexes_write(struct buffer *out, const uint64_t *index, unsigned partitions)
{
    for (unsigned i = 0, last = 0; i < partitions; i++) {
        if (index[i] == 0)
            continue;
        buffer_append_varint(out, i - last);
        buffer_append_varint(out, index[i]);
        last = i;
    }
}

/* So many, or all that there are. index NULL: only looks whether it makes sense. */
static bool indexes_read(struct slice *rest, uint64_t count, uint64_t *index, unsigned partitions)
{
    uint64_t at = 0, step, value;
    for (bool first = true; count > 0 && rest->len > 0; first = false, count--) {
        if (!take_varint(rest, &step) || !take_varint(rest, &value) || value == 0 ||
            (step == 0 && !first) || step >= partitions || at + step >= partitions)
            return false;
        at += step;
        if (index != NULL && index[at] < value)
            index[at] = value;
    }
    return true;
}

/* --- those of quorum keyspaces --- */

static void shown_write(struct buffer *out, const struct shown_places *shown)
{
    for (unsigned i = 0; i < shown->count; i++) {
        size_t before = out->len;
        buffer_append_u16(out, shown->of[i].place);
        shown_encode(out, &shown->of[i].shown);
        if (out->len + CRC_BYTES <= BYTES_MAX)
            continue;
        out->len = before;
        out->data[HEAD_BYTES] = 1;
        return;
    }
}

/* shown NULL: only looks. */
static bool shown_read(struct slice rest, struct shown_places *shown, unsigned partitions)
{
    MEM_AUTO struct shown_place *all = mem_alloc(SHOWN_PLACES_MAX * sizeof(*all));
    unsigned count = 0;
    for (; rest.len > 0; count++) {
        if (rest.len < 2 || count == SHOWN_PLACES_MAX)
            return false;
        all[count].place = bytes_get_u16(rest.data);
        rest = slice_make(rest.data + 2, rest.len - 2);
        if (all[count].place >= partitions || !shown_decode(&rest, &all[count].shown))
            return false;
        all[count].shown.flags &= SHOWN_MORE;
    }
    while (shown != NULL && count-- > 0) /* the first is to be the first again */
        shown_places_merge(shown, all[count].place, &all[count].shown);
    return true;
}

/* --- all of it --- */

void token_write(struct buffer *out, uint64_t cluster, const uint64_t *index, unsigned partitions,
                 const struct shown_places *shown)
{
    BUFFER_AUTO struct buffer bytes = {0};
    bool quorum = shown != NULL && (shown->count > 0 || shown->more);
    buffer_append_u8(&bytes, quorum ? FORMAT_QUORUM : FORMAT);
    buffer_append_u64(&bytes, cluster);
    if (quorum) {
        buffer_append_u8(&bytes, shown->more);
        buffer_append_varint(&bytes, named(index, partitions));
    }
    indexes_write(&bytes, index, partitions);
    if (quorum)
        shown_write(&bytes, shown);
    buffer_append_u32(&bytes, crc32c(0, bytes.data, bytes.len));
    base64url_append(out, buffer_slice(&bytes));
}

static bool rest_read(uint8_t format, struct slice rest, uint64_t *index, unsigned partitions,
                      struct shown_places *shown)
{
    uint64_t count = partitions;
    bool more = false;
    if (format == FORMAT_QUORUM) {
        if (rest.len == 0 || rest.data[0] > 1)
            return false;
        more = rest.data[0] == 1;
        rest = slice_make(rest.data + 1, rest.len - 1);
        if (!take_varint(&rest, &count) || count > partitions)
            return false;
    }
    if (!indexes_read(&rest, count, index, partitions))
        return false;
    if (format == FORMAT)
        return rest.len == 0;
    if (shown != NULL)
        shown->more |= more;
    return shown_read(rest, shown, partitions);
}

int token_read(struct slice text, uint64_t cluster, uint64_t *index, unsigned partitions,
               struct shown_places *shown)
{
    BUFFER_AUTO struct buffer bytes = {0};
    if (base64url_decode(text, &bytes) != 0 || bytes.len < HEAD_BYTES + CRC_BYTES ||
        (bytes.data[0] != FORMAT && bytes.data[0] != FORMAT_QUORUM))
        return ST_PROTOCOL;
    size_t len = bytes.len - CRC_BYTES;
    if (crc32c(0, bytes.data, len) != bytes_get_u32(bytes.data + len))
        return ST_PROTOCOL;
    if (bytes_get_u64(bytes.data + 1) != cluster)
        return ST_INVALID;
    struct slice rest = slice_make(bytes.data + HEAD_BYTES, len - HEAD_BYTES);
    if (!rest_read(bytes.data[0], rest, NULL, partitions, NULL))
        return ST_PROTOCOL;
    rest_read(bytes.data[0], rest, index, partitions, shown);
    return 0;
}

#include "rocks/blob_format.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "base/codec.h"
#include "base/hash.h"
#include "base/status.h"

#define HEADER_BYTES 30
#define RECORD_BYTES 32 /* a record's header, which precedes the key */
#define FOOTER_BYTES 32
#define CHUNK_BYTES  (16u << 10)

static const uint8_t HEADER[HEADER_BYTES] = {0x37, 0x8f, 0x24, 0, 1, [13] = 4 /* LZ4 */};

struct blob {
    uint64_t key_len, value_len;
    uint32_t crc;
};

static uint32_t masked(uint32_t crc)
{
    return (crc >> 15 | crc << 17) + 0xa282ead8u;
}

static bool crc_follows(const uint8_t *bytes, size_t len)
{
    return masked(crc32c(0, bytes, len)) == bytes_get_u32(bytes + len);
}

static bool read_header(FILE *file)
{
    uint8_t bytes[HEADER_BYTES];
    return fread(bytes, sizeof(bytes), 1, file) == 1 && memcmp(bytes, HEADER, sizeof(bytes)) == 0;
}

static bool read_lengths(FILE *file, struct blob *ret_blob)
{
    uint8_t bytes[RECORD_BYTES];
    if (fread(bytes, sizeof(bytes), 1, file) != 1 || !crc_follows(bytes, RECORD_BYTES - 8))
        return false;
    *ret_blob = (struct blob){bytes_get_u64(bytes), bytes_get_u64(bytes + 8),
                              bytes_get_u32(bytes + RECORD_BYTES - 4)};
    return true;
}

static bool read_record(FILE *file)
{
    uint8_t chunk[CHUNK_BYTES];
    struct blob blob;
    uint32_t crc = 0;
    if (!read_lengths(file, &blob))
        return false;
    for (uint64_t left = blob.key_len + blob.value_len; left > 0;) {
        size_t len = left < sizeof(chunk) ? left : sizeof(chunk);
        if (fread(chunk, len, 1, file) != 1)
            return false;
        crc = crc32c(crc, chunk, len);
        left -= len;
    }
    return masked(crc) == blob.crc;
}

static bool is_intact(FILE *file)
{
    uint8_t footer[FOOTER_BYTES];
    uint64_t records = 0;
    struct stat info;
    if (fstat(fileno(file), &info) != 0 || !read_header(file))
        return false;
    for (; ftello(file) + FOOTER_BYTES < info.st_size; records++)
        if (!read_record(file))
            return false;
    return fread(footer, sizeof(footer), 1, file) == 1 && crc_follows(footer, FOOTER_BYTES - 4) &&
           bytes_get_u64(footer + 4) == records;
}

int blob_format_verify(const char *path, char *why, size_t why_bytes)
{
    FILE *file = fopen(path, "rbe");
    int st = file == NULL ? ST_IO : is_intact(file) ? 0 : ferror(file) ? ST_IO : ST_CORRUPT;
    if (st == ST_IO)
        snprintf(why, why_bytes, "IO error: %s: %s", path, strerror(errno));
    else if (st == ST_CORRUPT)
        snprintf(why, why_bytes, "Corruption: %s is damaged before offset %lld", path,
                 (long long)ftello(file));
    if (file != NULL)
        fclose(file);
    return st;
}

void blob_format_sample(const char *path, uint64_t *raw_bytes, uint64_t *stored_bytes)
{
    uint8_t bytes[VARINT_BYTES_MAX];
    struct slice start = {bytes, sizeof(bytes)};
    struct blob blob;
    uint64_t raw;
    FILE *file = fopen(path, "rbe");
    if (file == NULL)
        return;
    if (read_header(file) && read_lengths(file, &blob) &&
        fseeko(file, (off_t)blob.key_len, SEEK_CUR) == 0 &&
        fread(bytes, sizeof(bytes), 1, file) == 1 && take_varint(&start, &raw) &&
        raw <= UINT32_MAX) {
        *raw_bytes += raw;
        *stored_bytes += blob.value_len;
    }
    fclose(file);
}

uint64_t blob_format_referred_bytes(const char *reference, size_t len)
{
    struct slice rest = slice_make(reference, len);
    uint64_t kind, file, offset, bytes;
    bool whole = take_varint(&rest, &kind) && kind == 1 && take_varint(&rest, &file) &&
                 take_varint(&rest, &offset) && take_varint(&rest, &bytes);
    return whole ? bytes : 0;
}

#include "backup/packed.h"

#include <zstd.h>

#include "base/check.h"

/* n: what zstd returned for `bytes`. */
static int take(struct slice bytes, size_t n, struct failure *failure, struct buffer *out)
{
    if (ZSTD_isError(n))
        return failure_set(failure, ST_NOMEM, "%zu bytes can't be compressed: %s.", bytes.len,
                           ZSTD_getErrorName(n));
    out->len += n;
    return 0;
}

int packed_put(struct slice bytes, int level, struct failure *failure, struct buffer *out)
{
    size_t most = ZSTD_compressBound(bytes.len);
    size_t n = ZSTD_compress(buffer_reserve(out, most), most, bytes.data, bytes.len, level);
    return take(bytes, n, failure, out);
}

int packed_put_checked(struct slice bytes, int level, struct failure *failure, struct buffer *out)
{
    size_t most = ZSTD_compressBound(bytes.len);
    ZSTD_CCtx *zstd = ZSTD_createCCtx();
    if (zstd == NULL)
        return failure_set(failure, ST_NOMEM, "there is no memory to compress %zu bytes.",
                           bytes.len);
    CHECK(!ZSTD_isError(ZSTD_CCtx_setParameter(zstd, ZSTD_c_compressionLevel, level)));
    CHECK(!ZSTD_isError(ZSTD_CCtx_setParameter(zstd, ZSTD_c_checksumFlag, 1)));
    size_t n = ZSTD_compress2(zstd, buffer_reserve(out, most), most, bytes.data, bytes.len);
    ZSTD_freeCCtx(zstd);
    return take(bytes, n, failure, out);
}

int packed_open(struct slice packed, uint64_t bytes_max, struct buffer *out)
{
    unsigned long long bytes = ZSTD_getFrameContentSize(packed.data, packed.len);
    if (bytes == ZSTD_CONTENTSIZE_ERROR || bytes == ZSTD_CONTENTSIZE_UNKNOWN || bytes > bytes_max)
        return ST_CORRUPT;
    size_t n = ZSTD_decompress(buffer_reserve(out, bytes + 1), bytes, packed.data, packed.len);
    if (ZSTD_isError(n) || n != bytes)
        return ST_CORRUPT;
    out->len = n;
    return 0;
}

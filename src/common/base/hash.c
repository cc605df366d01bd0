#include "base/hash.h"

#include <murmurhash.h>
#include <stdbool.h>
#define XXH_INLINE_ALL
#include <xxhash.h>
#ifdef __SSE4_2__
#include <nmmintrin.h>
#elif defined(__aarch64__)
#include <arm_acle.h>
#include <sys/auxv.h>
#endif

#include "base/bytes.h"
#include "base/check.h"

#define CRC16_POLYNOMIAL  0x1021     /* most significant bit first */
#define CRC32C_POLYNOMIAL 0x82f63b78 /* least significant bit first */

/* Slicing by eight (Kounavis and Berry): table[k][b] is the effect of byte b followed by k zero
 * bytes, so eight bytes are eight independent look-ups. Filled once, before main. */
static uint16_t crc16_table[8][256];
static uint32_t crc32c_table[8][256];

__attribute__((constructor)) static void hash_fill_tables(void)
{
    for (unsigned b = 0; b < 256; b++) {
        uint16_t c16 = (uint16_t)(b << 8);
        uint32_t c32 = b;
        for (int bit = 0; bit < 8; bit++) {
            c16 = (uint16_t)(c16 << 1 ^ (c16 & 0x8000 ? CRC16_POLYNOMIAL : 0));
            c32 = c32 >> 1 ^ (c32 & 1 ? CRC32C_POLYNOMIAL : 0);
        }
        crc16_table[0][b] = c16;
        crc32c_table[0][b] = c32;
    }
    for (unsigned b = 0; b < 256; b++) {
        for (int k = 1; k < 8; k++) {
            uint16_t c16 = crc16_table[k - 1][b];
            uint32_t c32 = crc32c_table[k - 1][b];
            crc16_table[k][b] = (uint16_t)(c16 << 8 ^ crc16_table[0][c16 >> 8]);
            crc32c_table[k][b] = c32 >> 8 ^ crc32c_table[0][c32 & 0xff];
        }
    }
}

uint64_t hash_bytes(uint64_t seed, const void *data, size_t len)
{
    return XXH3_64bits_withSeed(data, len, seed);
}

/* Austin Appleby's MurmurHash64A, which is in the public domain. */
uint64_t hash_murmur2(uint64_t seed, const void *data, size_t len)
{
    const uint64_t factor = 0xc6a4a7935bd1e995;
    const uint8_t *bytes = data;
    uint64_t hash = seed ^ len * factor;
    for (; len >= 8; len -= 8, bytes += 8) {
        uint64_t word = bytes_get_u64(bytes) * factor;
        hash = (hash ^ (word ^ word >> 47) * factor) * factor;
    }
    for (size_t i = 0; i < len; i++)
        hash ^= (uint64_t)bytes[i] << 8 * i;
    if (len > 0)
        hash *= factor;
    hash = (hash ^ hash >> 47) * factor;
    return hash ^ hash >> 47;
}

uint64_t hash_murmur3(uint32_t seed, const void *data, size_t len)
{
    CHECK(len <= UINT32_MAX);
    uint64_t out[2];
    lmmh_x64_128(data, (unsigned)len, seed, out);
    return out[0];
}

uint16_t crc16(const void *data, size_t len)
{
    const uint8_t *p = data;
    uint16_t crc = 0;
    for (; len >= 8; p += 8, len -= 8) {
        crc = crc16_table[7][p[0] ^ crc >> 8] ^ crc16_table[6][p[1] ^ (crc & 0xff)] ^
              crc16_table[5][p[2]] ^ crc16_table[4][p[3]] ^ crc16_table[3][p[4]] ^
              crc16_table[2][p[5]] ^ crc16_table[1][p[6]] ^ crc16_table[0][p[7]];
    }
    for (; len > 0; p++, len--)
        crc = (uint16_t)(crc << 8 ^ crc16_table[0][crc >> 8 ^ *p]);
    return crc;
}

uint32_t crc32c_portable(uint32_t seed, const void *data, size_t len)
{
    const uint8_t *p = data;
    uint32_t crc = ~seed;
    for (; len >= 8; p += 8, len -= 8) {
        uint32_t low = bytes_get_u32(p) ^ crc;
        crc = crc32c_table[7][low & 0xff] ^ crc32c_table[6][low >> 8 & 0xff] ^
              crc32c_table[5][low >> 16 & 0xff] ^ crc32c_table[4][low >> 24] ^
              crc32c_table[3][p[4]] ^ crc32c_table[2][p[5]] ^ crc32c_table[1][p[6]] ^
              crc32c_table[0][p[7]];
    }
    for (; len > 0; p++, len--)
        crc = crc >> 8 ^ crc32c_table[0][(crc ^ *p) & 0xff];
    return ~crc;
}

#ifdef __SSE4_2__
#define CRC_TARGET
#define CRC_U64 _mm_crc32_u64
#define CRC_U32 _mm_crc32_u32
#define CRC_U8  _mm_crc32_u8
static const bool has_instructions = true;
#elif defined(__aarch64__)
/* The instructions are optional in ARMv8.0. Only functions with CRC_TARGET may contain them. */
#define CRC_TARGET __attribute__((target("+crc")))
#define CRC_U64    __crc32cd
#define CRC_U32    __crc32cw
#define CRC_U8     __crc32cb
static bool has_instructions;
#endif

#ifdef CRC_TARGET
/* The instruction takes up to three cycles, and one can start in each. So long input is summed in
 * three independent lanes, which are then combined: a CRC is linear. */
#define LANE_BYTES ((size_t)1024)

/* [k][b]: what byte k of the register, if it is b, becomes after a lane of zeros. */
static uint32_t lane_table[4][256];

CRC_TARGET static void lane_fill_table(void)
{
    for (unsigned bit = 0; bit < 32; bit++) {
        uint64_t crc = UINT64_C(1) << bit;
        for (size_t i = 0; i < LANE_BYTES; i += 8)
            crc = CRC_U64(crc, 0);
        for (unsigned b = 0, top = 1u << bit % 8; b < top; b++)
            lane_table[bit / 8][top | b] = lane_table[bit / 8][b] ^ (uint32_t)crc;
    }
}

__attribute__((constructor)) static void instructions_prepare(void)
{
#ifdef __aarch64__
    has_instructions = (getauxval(AT_HWCAP) & HWCAP_CRC32) != 0;
#endif
    if (has_instructions)
        lane_fill_table();
}

static uint32_t lane_skip(uint64_t crc)
{
    return lane_table[0][crc & 0xff] ^ lane_table[1][crc >> 8 & 0xff] ^
           lane_table[2][crc >> 16 & 0xff] ^ lane_table[3][crc >> 24];
}

CRC_TARGET static uint64_t three_lanes(uint64_t first, const uint8_t *p)
{
    uint64_t second = 0, third = 0;
    for (size_t i = 0; i < LANE_BYTES; i += 8) {
        /* The next round: the hardware does not prefetch for three streams in one page. */
        __builtin_prefetch(p + 3 * (LANE_BYTES + i));
        first = CRC_U64(first, bytes_get_u64(p + i));
        second = CRC_U64(second, bytes_get_u64(p + LANE_BYTES + i));
        third = CRC_U64(third, bytes_get_u64(p + 2 * LANE_BYTES + i));
    }
    return lane_skip(lane_skip(first) ^ second) ^ third;
}

CRC_TARGET uint32_t crc32c(uint32_t seed, const void *data, size_t len)
{
    if (!has_instructions)
        return crc32c_portable(seed, data, len);
    const uint8_t *p = data;
    uint64_t crc = ~seed;
    for (; unlikely(len >= 3 * LANE_BYTES); p += 3 * LANE_BYTES, len -= 3 * LANE_BYTES)
        crc = three_lanes(crc, p);
    for (; len >= 8; p += 8, len -= 8)
        crc = CRC_U64(crc, bytes_get_u64(p));
    if (len >= 4) {
        crc = CRC_U32((uint32_t)crc, bytes_get_u32(p));
        p += 4;
        len -= 4;
    }
    for (; len > 0; p++, len--)
        crc = CRC_U8((uint32_t)crc, *p);
    return ~(uint32_t)crc;
}
#else
uint32_t crc32c(uint32_t seed, const void *data, size_t len)
{
    return crc32c_portable(seed, data, len);
}
#endif

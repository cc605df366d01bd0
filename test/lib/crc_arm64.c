/* The unit test of crc32c() that test/suites/portability compiles for arm64. It does not use
 * cmocka, which the cross compiler lacks.
 *
 * All CPUs of qemu have the CRC instructions. Setting NO_HWCAP in the environment hides them from
 * the program, which is linked with --wrap=getauxval. */
#include <stdlib.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/prng.h"

unsigned long real_getauxval(unsigned long type) __asm__("__real_getauxval");
unsigned long wrap_getauxval(unsigned long type) __asm__("__wrap_getauxval");

unsigned long wrap_getauxval(unsigned long type)
{
    return getenv("NO_HWCAP") != NULL ? 0 : real_getauxval(type);
}

int main(void)
{
    static uint8_t bytes[7000]; /* two rounds of three lanes, and a remainder */
    CHECK(crc32c(0, "123456789", 9) == 0xe3069283);
    CHECK(crc32c(0, bytes, 32) == 0x8a9136aa); /* RFC 3720, appendix B.4 */

    struct prng prng = prng_make(3);
    prng_fill(&prng, bytes, sizeof(bytes));
    for (size_t len = 0; len <= sizeof(bytes) - 8; len++) {
        const uint8_t *p = bytes + prng_below(&prng, 8);
        uint32_t seed = (uint32_t)prng_u64(&prng);
        CHECK(crc32c(seed, p, len) == crc32c_portable(seed, p, len));
    }
    return 0;
}

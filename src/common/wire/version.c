#include "wire/version.h"

#ifndef TORC_WIRE_VERSION /* a build for tests of upgrades says another */
#define TORC_WIRE_VERSION WIRE_VERSION
#endif
#ifdef TORC_WIRE_BEFORE_QUORUM
#define KNOWS(number) ((number) < WIRE_FEATURE_QUORUM)
#else
/* The settings peer-tls and redis-mode add these two. */
#define KNOWS(number) ((number) != WIRE_FEATURE_TLS && (number) != WIRE_FEATURE_ONE_REDIS)
#endif
/* Those of the builds for tests mean nothing, and can be switched on. */
#define FEATURES_TESTED ((UINT64_C(1) << (TORC_WIRE_VERSION - WIRE_VERSION)) - 1)

const struct wire_versions wire_versions = {
    .oldest = TORC_WIRE_VERSION > 1 ? TORC_WIRE_VERSION - 1 : 1,
    .own = TORC_WIRE_VERSION,
    .next = TORC_WIRE_VERSION + 1,
    .features = FEATURES_TESTED
#define SWITCHED(number, ...)  | (uint64_t)KNOWS(number) << (number)
#define ANNOUNCED(number, ...) | (uint64_t)KNOWS(number) << (number)
#include "wire/features.def"
    ,
};

bool wire_version_read(uint16_t version)
{
    return version >= wire_versions.oldest && version <= wire_versions.next;
}

#include "wire/version.h"

#include <stddef.h>

#ifndef TORC_WIRE_VERSION /* a build for tests of upgrades says another */
#define TORC_WIRE_VERSION WIRE_VERSION
#endif
/* The settings peer-tls and redis-mode add these two. Version 1 stands for a build below the floor.
 */
#define KNOWS(number)                                                      \
    ((number) != WIRE_FEATURE_TLS && (number) != WIRE_FEATURE_ONE_REDIS && \
     (TORC_WIRE_VERSION > 1 || (number) < WIRE_FEATURE_FLOOR))
/* Those of the builds for tests mean nothing, and can be switched on. */
#define FEATURES_TESTED (((UINT64_C(1) << TORC_WIRE_VERSION) - 1) >> WIRE_VERSION)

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

const char *const wire_awaited[] = {
    "no ACL rule can name CLUSTER FINISH-UPGRADE",
    NULL,
};

bool wire_version_read(uint16_t version)
{
    return version >= wire_versions.oldest && version <= wire_versions.next;
}

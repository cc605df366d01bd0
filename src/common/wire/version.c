#include "wire/version.h"

#include <stddef.h>

#ifndef TORC_WIRE_VERSION /* a build for tests of upgrades says another */
#define TORC_WIRE_VERSION WIRE_VERSION
#endif
/* Version 1 stands for a build below the floor. Each later one for tests knows one more bit
 * below 8. */
#define FEATURE_LAST    (TORC_WIRE_VERSION > 1 ? WIRE_FEATURE_RELEASE : WIRE_FEATURE_FLOOR - 1)
#define FEATURES_TESTED ((WIRE_BIT(TORC_WIRE_VERSION) - 1) >> WIRE_VERSION)

const struct wire_versions wire_versions = {
    .oldest = TORC_WIRE_VERSION > 1 ? TORC_WIRE_VERSION - 1 : 1,
    .own = TORC_WIRE_VERSION,
    .next = TORC_WIRE_VERSION + 1,
    .features = FEATURES_TESTED | WIRE_KNOWN(FEATURE_LAST),
};

const char *const wire_awaited[] = {
    "no ACL rule can name a command that is new in this release",
    "each node of a cluster has its own password, and CONFIG SET changes only that",
    NULL,
};

bool wire_version_read(uint16_t version)
{
    return version >= wire_versions.oldest && version <= wire_versions.next;
}

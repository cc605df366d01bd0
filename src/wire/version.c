#include "wire/version.h"

#ifndef TORC_WIRE_VERSION /* a build for tests of upgrades says another */
#define TORC_WIRE_VERSION WIRE_VERSION
#endif
#ifdef TORC_WIRE_BEFORE_QUORUM
#define FEATURE_QUORUM   0
#define FEATURE_PUBSUB   0
#define FEATURE_SCRIPTS  0
#define FEATURE_BACKUP   0
#define FEATURE_USERS    0
#define FEATURE_SESSIONS 0
#define FEATURE_SCRUB    0
#define FEATURE_FLUSHES  0
#define FEATURE_TRANSFER 0
#define FEATURE_ELECTION 0
#define FEATURE_REBUILD  0
#else
#define FEATURE_QUORUM   (UINT64_C(1) << WIRE_FEATURE_QUORUM)
#define FEATURE_PUBSUB   (UINT64_C(1) << WIRE_FEATURE_PUBSUB)
#define FEATURE_SCRIPTS  (UINT64_C(1) << WIRE_FEATURE_SCRIPTS)
#define FEATURE_BACKUP   (UINT64_C(1) << WIRE_FEATURE_BACKUP)
#define FEATURE_USERS    (UINT64_C(1) << WIRE_FEATURE_USERS)
#define FEATURE_SESSIONS (UINT64_C(1) << WIRE_FEATURE_SESSIONS)
#define FEATURE_SCRUB    (UINT64_C(1) << WIRE_FEATURE_QUORUM_SCRUB)
#define FEATURE_FLUSHES  (UINT64_C(1) << WIRE_FEATURE_FLUSHES)
#define FEATURE_TRANSFER (UINT64_C(1) << WIRE_FEATURE_AUTO_TRANSFER)
#define FEATURE_ELECTION (UINT64_C(1) << WIRE_FEATURE_ELECTION_TIMEOUT)
#define FEATURE_REBUILD  (UINT64_C(1) << WIRE_FEATURE_REBUILD)
#endif
/* Those of the builds for tests mean nothing, and can be switched on. */
#define FEATURES_TESTED ((UINT64_C(1) << (TORC_WIRE_VERSION - WIRE_VERSION)) - 1)
#define FEATURES                                                                               \
    (FEATURES_TESTED | UINT64_C(1) << WIRE_FEATURE_LAYERS | UINT64_C(1) << WIRE_FEATURE_ANEW | \
     UINT64_C(1) << WIRE_FEATURE_FIRST | UINT64_C(1) << WIRE_FEATURE_RENEW | FEATURE_QUORUM |  \
     FEATURE_PUBSUB | FEATURE_SCRIPTS | FEATURE_BACKUP | FEATURE_USERS | FEATURE_SESSIONS |    \
     FEATURE_SCRUB | FEATURE_FLUSHES | FEATURE_TRANSFER | FEATURE_ELECTION | FEATURE_REBUILD)

const struct wire_versions wire_versions = {
    .oldest = TORC_WIRE_VERSION > 1 ? TORC_WIRE_VERSION - 1 : 1,
    .own = TORC_WIRE_VERSION,
    .next = TORC_WIRE_VERSION + 1,
    .features = FEATURES,
};

bool wire_version_read(uint16_t version)
{
    return version >= wire_versions.oldest && version <= wire_versions.next;
}

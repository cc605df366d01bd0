/* Which builds work in one cluster: the protocol versions that this one speaks, and the features
 * that it knows.
 *
 * Each release raises the version. A node writes its own, and reads the one before and the next,
 * whose messages look the same. So builds that are two releases apart refuse each other.
 *
 * A feature is a bit that members announce, and that the cluster log switches on for good once all
 * of them know it. A build that finds an unknown one on exits. All that a release stores or sends
 * anew waits for its one bit, so a cluster can go back until that is on. The bits of earlier
 * releases are the floor, and only cluster/state still tests them, as it replays old entries.
 *
 * `wire_versions` is a variable, so that a program can be linked for another version without
 * compiling anything again. The suites `floor` and `cluster_upgrade` run such programs. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* A number is never used again. All from 8 to the last are announced, also those without a name
 * here, since the last release asks for them. Those below 8 belong to the builds for tests. */
enum wire_feature {
    WIRE_FEATURE_LAYERS = 8,
    WIRE_FEATURE_ANEW = 9, /* a fact, and not in the floor: the cluster began with found-anew */
    WIRE_FEATURE_FIRST = 10,
    WIRE_FEATURE_RENEW = 11,
    WIRE_FEATURE_QUORUM = 12,
    WIRE_FEATURE_USERS = 16,
    WIRE_FEATURE_TLS = 17, /* never switched on; announced only with the setting peer-tls */
    WIRE_FEATURE_FLUSHES = 20,
    WIRE_FEATURE_ELECTION_TIMEOUT = 22,
    WIRE_FEATURE_REBUILD = 23,
    WIRE_FEATURE_TYPES = 25,
    WIRE_FEATURE_HOMES = 26,
    WIRE_FEATURE_NUMBERS = 27,
    WIRE_FEATURE_SIBLINGS = 28,
    WIRE_FEATURE_HISTORY = 29,
    WIRE_FEATURE_HOME_SCANS = 34, /* never switched on */
    WIRE_FEATURE_ONE_REDIS = 36,  /* likewise; announced only with redis-mode standalone */
    WIRE_FEATURE_RESHARD = 37,
    WIRE_FEATURE_FUNCTIONS = 39,
    WIRE_FEATURE_MAXSIZE = 46,
    WIRE_FEATURE_FLOOR = 50,   /* WIRE_FLOOR_RELEASE was the first to know it */
    WIRE_FEATURE_RELEASE = 51, /* this release's: node_upgrade_finished() */
};

#define WIRE_BIT(feature)    (UINT64_C(1) << (feature))
#define WIRE_FEATURES_TESTED 8
/* What a release announces whose last feature is that, apart from its settings. */
#define WIRE_KNOWN(last)                                       \
    ((WIRE_BIT((last) + 1) - WIRE_BIT(WIRE_FEATURES_TESTED)) & \
     ~(WIRE_BIT(WIRE_FEATURE_TLS) | WIRE_BIT(WIRE_FEATURE_ONE_REDIS)))

/* The release before this one, which is the oldest that can be a member. */
#define WIRE_FLOOR_RELEASE "0.7.0"
/* What is on in every cluster that serves (cluster/view/cluster_gate.h): each feature that the last
 * release would switch on at its first use, and WIRE_FEATURE_FLOOR. */
#define WIRE_FLOOR                                                                             \
    (WIRE_BIT(8) | WIRE_BIT(10) | WIRE_BIT(11) | WIRE_BIT(12) | WIRE_BIT(16) | WIRE_BIT(18) |  \
     WIRE_BIT(20) | WIRE_BIT(22) | WIRE_BIT(23) | WIRE_BIT(25) | WIRE_BIT(26) | WIRE_BIT(27) | \
     WIRE_BIT(28) | WIRE_BIT(29) | WIRE_BIT(30) | WIRE_BIT(33) | WIRE_BIT(37) | WIRE_BIT(38) | \
     WIRE_BIT(39) | WIRE_BIT(40) | WIRE_BIT(42) | WIRE_BIT(46) | WIRE_BIT(49) | WIRE_BIT(50))

#define WIRE_VERSION      2
#define WIRE_VERSION_NEXT (WIRE_VERSION + 1)

struct wire_versions {
    uint16_t oldest, own, next; /* read: oldest..next; written: own */
    uint64_t features;          /* a bit each */
};

extern const struct wire_versions wire_versions;
/* What holds only until WIRE_FEATURE_RELEASE is on, one clause each, for the status. Ends in NULL.
 */
extern const char *const wire_awaited[];

bool wire_version_read(uint16_t version);

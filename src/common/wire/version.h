/* Which versions of the protocol between nodes this build speaks, and which features of a cluster
 * it knows.
 *
 * A node writes its own version, and reads its neighbours': the one before, and the next, whose
 * messages look the same (what is new in them is told as unknown, and used only when the cluster
 * log has switched it on: every member knows it then). So a cluster is upgraded node by node, one
 * version at a time, and goes back as long as nothing new is switched on.
 *
 * These are variables, so that a program can be linked for another version without compiling
 * anything again: torcd-v3 and torcd-v4, which test/suites/cluster_upgrade runs. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum wire_feature {
#define SWITCHED(number, NAME, ...)  WIRE_FEATURE_##NAME = (number),
#define ANNOUNCED(number, NAME, ...) WIRE_FEATURE_##NAME = (number),
#include "wire/features.def"
};

#define WIRE_BIT(feature) (UINT64_C(1) << (feature))

/* The release before this one, which is the oldest that can be a member, and the bit that it was
 * the first to know. */
#define WIRE_FLOOR_RELEASE "0.7.0"
#define WIRE_FEATURE_FLOOR WIRE_FEATURE_REBUILD_LOG
/* What is on in every cluster that serves (cluster/view/cluster_gate.h). */
#define WIRE_FLOOR                                                                             \
    (WIRE_BIT(8) | WIRE_BIT(10) | WIRE_BIT(11) | WIRE_BIT(12) | WIRE_BIT(16) | WIRE_BIT(18) |  \
     WIRE_BIT(20) | WIRE_BIT(22) | WIRE_BIT(23) | WIRE_BIT(25) | WIRE_BIT(26) | WIRE_BIT(27) | \
     WIRE_BIT(28) | WIRE_BIT(29) | WIRE_BIT(30) | WIRE_BIT(33) | WIRE_BIT(37) | WIRE_BIT(38) | \
     WIRE_BIT(39) | WIRE_BIT(40) | WIRE_BIT(42) | WIRE_BIT(46) | WIRE_BIT(49) | WIRE_BIT(50))

#define WIRE_FEATURES_TESTED 8 /* the bits below mean nothing; later builds for tests know some */

#define WIRE_VERSION         2
#define WIRE_VERSION_NEXT    (WIRE_VERSION + 1)

struct wire_versions {
    uint16_t oldest, own, next; /* read: oldest..next; written: own */
    uint64_t features;          /* a bit each; their numbers are never used again */
};

extern const struct wire_versions wire_versions;

/* What holds only until WIRE_FEATURE_RELEASE is on, one clause each, for the status. Ends in NULL.
 */
extern const char *const wire_awaited[];

bool wire_version_read(uint16_t version);

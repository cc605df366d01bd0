/* Which versions of the protocol between nodes this build speaks, and which features of a cluster
 * it knows.
 *
 * A node writes its own version, and reads its neighbours': the one before, and the next, whose
 * messages look the same (what is new in them is told as unknown, and used only when the cluster
 * log has switched it on: every member knows it then). So a cluster is upgraded node by node, one
 * version at a time, and goes back as long as nothing new is switched on.
 *
 * These are variables, so that a program can be linked for another version without compiling
 * anything again: torcd-v2 and torcd-v3, which test/suites/cluster_upgrade runs, and
 * torcd-before-quorum. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum wire_feature {
#define SWITCHED(number, NAME, ...)  WIRE_FEATURE_##NAME = (number),
#define ANNOUNCED(number, NAME, ...) WIRE_FEATURE_##NAME = (number),
#include "wire/features.def"
};

/* If one of these is switched on, data directories are fenced (log/identity.h). */
#define WIRE_FEATURES_FENCED (UINT64_MAX << (WIRE_FEATURE_PULSE + 1))

/* Version 1 is the first, so it has nobody before it. */
#define WIRE_VERSION      1
#define WIRE_VERSION_NEXT (WIRE_VERSION + 1)

struct wire_versions {
    uint16_t oldest, own, next; /* read: oldest..next; written: own */
    uint64_t features;          /* a bit each; their numbers are never used again */
};

extern const struct wire_versions wire_versions;

bool wire_version_read(uint16_t version);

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

/* Features, by the number that CLUSTER FEATURE takes. 0 to 7 are those of the builds for tests. */
enum wire_feature {
    WIRE_FEATURE_LAYERS = 8, /* keyspaces with a number of replicas of their own */
    WIRE_FEATURE_ANEW = 9,   /* the cluster log has CLUSTER_ANEW: on since that was obeyed */
    WIRE_FEATURE_FIRST = 10, /* who a partition was placed with begins it also when it moves */
    WIRE_FEATURE_RENEW = 11, /* the cluster log has CLUSTER_RENEW */
    /* Keyspaces of MODE QUORUM: their commands in the cluster log, messages and rows. Switched on
     * by the first of them, unless the setting quorum-keyspaces forbids it
     * (cluster/cluster_setting.h), and by founding a cluster with them. */
    WIRE_FEATURE_QUORUM = 12,
    /* The message `publish`. It is never switched on: it leaves nothing behind, so the way back to
     * an older build stays open. While a member lacks it, SUBSCRIBE and PUBLISH say which. */
    WIRE_FEATURE_PUBSUB = 13,
    /* The messages `script_ask` and `script_answer`, and scripts that are sent to a partition's
     * leader. Never switched on either: members that lack it are not asked. */
    WIRE_FEATURE_SCRIPTS = 14,
    /* Backups: a partition's leader stands still when it is asked to (route/serve_backup.h). Never
     * switched on either: while a member lacks it, BACKUP BEGIN says which. */
    WIRE_FEATURE_BACKUP = 15,
    /* The cluster log has users: switched on by the first rule for one. */
    WIRE_FEATURE_USERS = 16,
    /* Said by a node while its setting peer-tls is on: links to it may begin with TLS. Never
     * switched on. */
    WIRE_FEATURE_TLS = 17,
    /* Partitions can end all sessions of numbered requests (MACHINE_SESSIONS): switched on by the
     * first restore of a backup. */
    WIRE_FEATURE_SESSIONS = 18,
    /* The messages `q_scrub` and `q_scrubbed`. Never switched on: members that lack it are left out
     * when replicas of MODE quorum are compared. */
    WIRE_FEATURE_QUORUM_SCRUB = 19,
    /* Flushes of MODE QUORUM have a stamp, which later writes outlive (route/flush.c): switched on
     * by the first of them once all members know it, if the setting flush-stamps allows that
     * (cluster/cluster_setting.h). */
    WIRE_FEATURE_FLUSHES = 20,
    /* The message `timeout_auto`. Never switched on: members that lack it get `timeout_now`. */
    WIRE_FEATURE_AUTO_TRANSFER = 21,
    /* The setting election-timeout: the message `heartbeat_promise`, and promises in the state of
     * replicas. Switched on by the first value other than the default. */
    WIRE_FEATURE_ELECTION_TIMEOUT = 22,
    /* The cluster log has CLUSTER_REBUILD and CLUSTER_SURVEY, the map RING_REBUILD. Switched on by
     * the first CLUSTER REBUILD with FORCE. */
    WIRE_FEATURE_REBUILD = 23,
};

/* Version 1 is the first, so it has nobody before it. */
#define WIRE_VERSION      1
#define WIRE_VERSION_NEXT (WIRE_VERSION + 1)

struct wire_versions {
    uint16_t oldest, own, next; /* read: oldest..next; written: own */
    uint64_t features;          /* a bit each; their numbers are never used again */
};

extern const struct wire_versions wire_versions;

bool wire_version_read(uint16_t version);

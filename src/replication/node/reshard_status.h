/* The limits and the progress of a node that spreads a home (route/reshard/reshard.h). */
#pragma once

#include <stdint.h>

enum reshard_step {
    RESHARD_IDLE,
    RESHARD_BEGINNING,  /* CLAIM is proposed */
    RESHARD_COPYING,    /* the home serves */
    RESHARD_SEALING,    /* SEAL is proposed */
    RESHARD_FINISHING,  /* the home is sealed, and the last pages are under way */
    RESHARD_SWITCHING,  /* SWITCH is proposed */
    RESHARD_CANCELLING, /* CANCEL is proposed */
    RESHARD_UNSEALING,  /* UNSEAL is proposed */
    RESHARD_PROBING,    /* after found-anew: has a partition opened the new incarnation? */
};

/* Tests may lower these after node_create(), down to 1. */
struct reshard_limits {
    uint64_t wave_bytes;  /* pages are sent once they hold this much together */
    uint64_t seal_bytes;  /* the home is sealed once less than this is left to copy */
    uint64_t noted_bytes; /* writes wait while the noted names take this much memory */
};
#define RESHARD_LIMITS_DEFAULT ((struct reshard_limits){2u << 20, 1u << 20, 64u << 20})

struct reshard_status {
    struct reshard_limits limits;
    /* The incarnation that this node fills or filled last, and the bytes of keys and values that
     * its scan has passed. Relaxed atomics. */
    uint64_t incarnation, scanned_bytes;
};

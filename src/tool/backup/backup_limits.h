/* Restoring into keyspaces with a MAXSIZE.
 *
 * A restore never lifts a limit, so none is lost if it is killed. But a full keyspace is above its
 * limit, and so is its backup. The restore's own connections therefore *overfill*: the server lets
 * them exceed the limit (command/admit_size.h). They do so in a cache, which evicts the excess, and
 * in a quota that then holds nothing but the backup's keys. Beside other keys a quota applies to
 * the restore as to any client. */
#pragma once

#include "backup/backup_target.h"

struct backup_weight { /* as MAXSIZE counts */
    uint64_t bytes;
    uint64_t lasting_bytes; /* of keys without a TTL */
};

void backup_weight_add(struct backup_weight *w, const struct backup_item *item);

bool backup_limit_evicts(const struct backup_limit *limit);

/* What a restore brings to a keyspace that has a limit, or gets one. */
struct backup_load {
    const char *keyspace;
    struct backup_weight weight;
    uint64_t own_limit_bytes; /* MAXSIZE in the backup; 0: none */
    bool adds_to_others;      /* the keyspace keeps keys that the backup lacks */
    bool by_script;           /* some keys are written by EVAL, which can't overfill */
};

/* ST_LIMIT: the keys don't fit. */
int backup_limits_check(struct client *client, const struct backup_load *load,
                        const struct backup_target_keyspace *there, struct failure *failure,
                        bool *ret_overfills);
/* Lasts until the client disconnects. ST_DENIED: the server refuses it. */
int backup_limits_overfill(struct client *client, bool on, struct failure *failure);
/* Waits a few seconds at most for a cache to shrink. Prints and returns how many keys it has
 * evicted since `before`. */
uint64_t backup_limits_tell_evictions(struct client *client, const struct backup_load *load,
                                      const struct backup_target_keyspace *before);

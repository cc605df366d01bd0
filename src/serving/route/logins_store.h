/* Keeps the cluster's users and password in this node's directory. After a restart they apply until
 * the cluster log has replayed, so an outdated copy would accept a revoked login. A store that
 * fails is repeated each second. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct reach;

struct logins_store { /* starts zeroed */
    bool storing;
    uint64_t retry_us;                    /* monotonic; 0: the last store did not fail */
    uint64_t users_epoch, password_epoch; /* what is stored */
};

/* Call after each view of a cluster, and regularly. Only the first shard stores. */
void logins_store(struct reach *r);

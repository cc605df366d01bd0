/* Advises the user that a keyspace would be faster with PARTITIONS 1 when its lane (lane_txn.h) is
 * busy. The lane's node logs `keys_spread` once an hour, and names the keyspace in its load report
 * (node/load.h). So every member's status suggests the change. Health is not affected. */
#pragma once

#include <stdint.h>

#define LANE_ADVICE_REQUESTS  100 /* per window, for a lane to count as busy */
#define LANE_ADVICE_WINDOW_US UINT64_C(60000000)
#define LANE_ADVICE_SHOWN_US  UINT64_C(600000000) /* how long the status keeps the advice */
#define LANE_ADVICE_LOG_US    UINT64_C(3600000000)

struct reach;

struct lane_advice {
    uint64_t window_end_us, log_after_us;
    unsigned requests;
};

/* Counts a request that the database's lane has executed. */
void lane_advice_count(struct reach *r, unsigned db);

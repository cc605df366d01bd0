/* Requests that a limit of time or size has refused, for metrics and status: a count and the latest
 * request for each limit. The client's node records them (command/stats/limit_errors.h). Any thread
 * may call these functions.
 *
 * A member sends its own records with its load (cluster_loads_exchange.c). They are only for
 * display. Little endian:
 *
 *   each:  u8 limit | u64 age_us | u64 count | u32 length | command | u32 length | details */
#pragma once

#include "base/buffer.h"

#define REFUSED_SHOWN_US INT64_C(3600000000)

/* X(NAME, its name in metrics and status, remedy). The order is sent: add rows at the end. */
#define REFUSED_LIMITS(X)                                                                         \
    X(TIME, "script-time-max", "raise script-time-max on every node, or do less in one request")  \
    X(ELECTION, "election-timeout", "upgrade all members, or raise election-timeout")             \
    X(TRANSACTION, "cluster-timeout", "raise cluster-timeout, or keep the keys in one partition") \
    X(COMMAND, "cluster-command-bytes-max",                                                       \
      "write less in one request, or raise cluster-command-bytes-max if it is below 60mb")        \
    X(VALUE, "value-bytes-max", "split the value, or raise value-bytes-max if it is below 64mb")  \
    X(KEY, "key-bytes-max", "use shorter keys, or raise key-bytes-max if it is below 64kb")       \
    X(MULTI, "multi-bytes-max",                                                                   \
      "use smaller transactions, or raise multi-bytes-max (in a cluster, up to 64mb)")            \
    X(BULK, "proto-max-bulk-len", "raise proto-max-bulk-len, or split the value")                 \
    X(QUERY, "query-buffer-bytes", "raise query-buffer-bytes, or send less in one request")       \
    X(MESSAGE, "pubsub-peer-bytes", "raise pubsub-peer-bytes, or publish shorter messages")       \
    X(SCRIPT_MEMORY, "script-memory-max", "raise script-memory-max, or work in smaller steps")    \
    X(SCRIPT_CACHE, "script-cache-bytes", "raise script-cache-bytes, or run SCRIPT FLUSH")        \
    X(CACHE, "cache-memory", "raise cache-memory, or read less in one request")                   \
    X(ARGUMENTS, "argument-size", "no setting raises this limit: use fewer or shorter arguments") \
    X(READS, "read-size", "no setting raises this limit: read less in one request")               \
    X(WRITES, "write-size", "no setting raises this limit: write less in one request")            \
    X(RATE, "upload-speed",                                                                       \
      "no setting lowers this limit: send large requests at 1 MiB/s or more")                     \
    X(MEMORY, "node-memory", "give each node more memory, or do less in one request")

enum refused_limit {
#define X(NAME, name, remedy) REFUSED_##NAME,
    REFUSED_LIMITS(X)
#undef X
        REFUSED_LIMIT_COUNT
};

struct refused_request {
    uint64_t node;     /* the client's node; 0: this one */
    uint64_t count;    /* refusals by this limit since that node started */
    int64_t at_us;     /* on this node's monotonic clock */
    char command[32];  /* both texts are printable ASCII */
    char details[384]; /* script, key and client, which not every user may see */
};

/* Another thread's clock reading may be later than `now_us`. */
static inline uint64_t refused_age_us(const struct refused_request *request, uint64_t now_us)
{
    return request->at_us < (int64_t)now_us ? (uint64_t)((int64_t)now_us - request->at_us) : 0;
}

struct refused *refused_create(void); /* release it with free() */

const char *refused_name(enum refused_limit limit);
const char *refused_remedy(enum refused_limit limit);

void refused_add(struct refused *r, enum refused_limit limit, uint64_t now_us, struct slice command,
                 struct slice details);
uint64_t refused_count(struct refused *r, enum refused_limit limit); /* on this node */
/* Gets the latest request of any member. Returns false if none is within REFUSED_SHOWN_US. */
bool refused_latest(struct refused *r, enum refused_limit limit, uint64_t now_us,
                    struct refused_request *ret_request);

void refused_encode(struct refused *r, uint64_t now_us, struct buffer *out);
/* Takes any bytes, and skips unknown limits. */
void refused_decode(struct refused *r, uint64_t from, uint64_t now_us, struct slice bytes);

/* What commands take: statistics per command, the slow log and latency events.
 *
 * Two looks at the clock for each command would cost the fast ones more than a tenth of their time.
 * So a command that is marked fast is timed together with those executed right after it for the
 * same client (up to TIMING_RUN_MAX: a *run*), and each counts for an equal share. Sums are exact,
 * distributions of pipelined fast commands are flattened, and a run over the slow log's limit is
 * entered under the command that moved most bytes. Commands not marked fast, those that come alone,
 * and all when slowlog-log-slower-than is below a millisecond are timed one by one.
 *
 * On a standalone node, the same readings advance the shard's clock during a long turn. So a TTL
 * counts from its own command, whatever ran before it.
 *
 * The time is that on the shard's thread: waiting for the disk or other shards is not in it. Of a
 * command that a cluster carries out it is the time until the reply was here. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/histogram.h"
#include "base/slice.h"

#define TIMING_RUN_MAX 32

struct call;
struct command;
struct front;
struct session;

struct command_stats {
    uint64_t calls, rejected, failed;
    uint64_t took_ns;                   /* sum */
    struct histogram_sparse *spread_ns; /* NULL: never timed */
    uint64_t reply_bytes; /* a recent maximum, for the node's budget; 0: none was noted */
};

static inline void command_stats_replied(struct command_stats *stats, uint64_t bytes)
{
    uint64_t faded = stats->reply_bytes - stats->reply_bytes / 8;
    stats->reply_bytes = bytes >= faded ? bytes + 1 : faded;
}

struct timing_item {
    const struct command *command;
    const struct slice *argv;
    int argc;
    unsigned db;
    uint64_t reply_bytes;
};

struct timing { /* a front's run at hand */
    uint64_t start_us;
    unsigned count;
    const struct session *session;
    const char *peer; /* while commands of another shard's client run: its address; else NULL */
    struct timing_item items[TIMING_RUN_MAX];
};

/* Runs the handler and notes what it took. What the call's arguments point to stays until
 * timing_end(). */
void timing_run(struct call *c);
/* Before arguments go, before other commands than this client's follow, and before it waits. */
void timing_end(struct front *f);

/* A command was carried out by the cluster. true: it was slow, and timing_report() is to be called.
 */
bool timing_elsewhere(struct front *f, const struct command *cmd, uint64_t took_us);
/* To the slow log and the latency monitor. session NULL: the client is gone. */
void timing_report(struct front *f, const struct timing_item *item, const struct session *session,
                   uint64_t took_us);

/* What the command took on all shards, which are held; false: it was never timed. */
bool timing_spread(struct call *c, unsigned command_id, struct histogram *ret_ns);
void timing_stats_reset(struct front *f); /* of all commands */

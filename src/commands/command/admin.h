/* Shared by the handlers of server commands. */
#pragma once

#include "call/call.h"

struct front_group;
struct settings;

/* "unknown subcommand or wrong number of arguments for 'x'. Try CLIENT HELP.": what Redis answers
 * where the arguments of a known subcommand make no sense. */
void reply_subcommand_error(struct call *c);

/* The front of a shard, for commands that run with all shards held; NULL when there is none, or
 * when it is not ours to look at: while the log is replayed nothing is held but the own shard. */
struct front *call_front(struct call *c, unsigned shard);

/* Makes `fresh` the node's settings, and takes its reference over. All shards must be held. */
void front_group_publish(struct front_group *group, struct settings *fresh);

/* What the connections of all shards take: buffers, and what MULTI has queued; and of the one with
 * the largest, its buffer for each way. */
struct client_memory {
    uint64_t bytes, input_max, output_max;
};
struct client_memory client_memory(struct call *c);

/* A scan that could not be done: too large for one reply, or the disk can't be read. */
void reply_scan_error(struct call *c, int st);
/* The same, with the remedy if the machine allows less than the command's own limit. */
void reply_rows_error(struct call *c, int st, uint64_t limit_bytes);

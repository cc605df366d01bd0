/* The bytes of a request that a lane runs. They are those of machine/machine.h, with one database:
 *
 *   RUN or EXEC with MACHINE_LANE   it is no entry as it stands; only it may have scripts
 *   RUN without it                  a plain command that travels beside such a request
 *   MACHINE_SCRIPT                  as RUN: what builds without WIRE_FEATURE_LANE know. EVAL or
 *                                   EVAL_RO with keys, in a numbered database, alone in its message
 *
 * The head names the caller if the calls of its scripts are checked:
 *
 *   u64 epoch of the users | u32 length | user | u32 length | client's address */
#pragma once

#include "acl/caller.h"
#include "machine/machine_item.h"

struct front;

#define LANE_PEER_BYTES 128

struct lane_request {
    struct machine_opened opened;
    struct machine_item item; /* the last command, valid until the machine decodes another one */
    struct slice command;     /* the bytes of its conditions and commands */
    enum machine_way way;
    bool scripts; /* some commands are */
    unsigned db;
    uint32_t keyspace, incarnation;
    uint64_t users_epoch;
    struct slice user;
    char peer[LANE_PEER_BYTES];
};

static inline bool lane_request_needed(struct slice bytes)
{
    return bytes.len >= 4 && ((bytes.data[3] & MACHINE_LANE) || bytes.data[1] == MACHINE_SCRIPT);
}

/* For machine_head.caller. NULL: the scripts may do everything, and nothing is written. */
void lane_request_write_caller(struct buffer *out, const struct front *f,
                               const struct caller *caller);
/* false: the bytes are none of the above. */
bool lane_request_open(struct front *f, struct slice bytes, struct lane_request *ret_request);
/* `struct reader r = lane_request_commands(q); while (lane_request_next(f, q, &r, &item))` visits
 * the commands of a request that was opened. */
struct reader lane_request_commands(const struct lane_request *q);
bool lane_request_next(struct front *f, const struct lane_request *q, struct reader *r,
                       struct machine_item *ret_item);
/* Fills in *caller, and returns it; NULL: the script may do everything. */
const struct caller *lane_request_caller(const struct front *f, const struct lane_request *q,
                                         struct caller *caller);

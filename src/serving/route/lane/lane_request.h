/* The encoding of a request that a lane runs: that of machine/machine.h, with one database.
 *
 *   RUN or EXEC with MACHINE_LANE   never logged as it is; only this form may have scripts
 *   RUN without MACHINE_LANE        a plain command sent together with such a request
 *
 * The head names the caller if its scripts' calls need ACL checks:
 *
 *   u64 epoch of the users | u32 length | user | u32 length | client's address
 *
 * Once the cluster has had function libraries, their u64 epoch follows. An unrestricted caller is
 * then written too, with epoch 0 and empty texts. */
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
    bool scripts; /* at least one command is a script */
    bool floats;  /* at least one is lane_request_floats() */
    unsigned db;
    uint32_t keyspace, incarnation;
    uint64_t users_epoch, libraries_epoch;
    struct slice user;
    char peer[LANE_PEER_BYTES];
};

static inline bool lane_request_needed(struct slice bytes)
{
    return bytes.len >= 4 && (bytes.data[3] & MACHINE_LANE);
}

/* Whether the command is one that an entry may hold, but computes in `long double`. That type
 * differs between processors, so the leader computes it and logs the result. Replicas still apply
 * the entries that early releases logged. */
static inline bool lane_request_floats(const struct command *cmd)
{
    return cmd->does == DO_incrbyfloat;
}

/* Encodes machine_head.caller. The scripts of a NULL caller are unrestricted. */
void lane_request_write_caller(struct buffer *out, const struct front *f,
                               const struct caller *caller);
/* Returns false if the bytes have none of the forms above. */
bool lane_request_open(struct front *f, struct slice bytes, struct lane_request *ret_request);
/* `struct reader r = lane_request_commands(q); while (lane_request_next(f, q, &r, &item))` visits
 * the commands of a request that was opened. */
struct reader lane_request_commands(const struct lane_request *q);
bool lane_request_next(struct front *f, const struct lane_request *q, struct reader *r,
                       struct machine_item *ret_item);
/* Fills in and returns `caller`. Returns NULL if the script is unrestricted. */
const struct caller *lane_request_caller(const struct front *f, const struct lane_request *q,
                                         struct caller *caller);

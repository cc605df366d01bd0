/* Weighs a command at its group's leader, before it is proposed (call/weight.h). Commands and EXECs
 * have a weight, and so have the LOCKs of transactions, which answer with values. Other steps and a
 * lane's rows carry all that they write, and read only headers and tree nodes. A lane weighs the
 * strings that it patches itself (route/lane/lane_patches.h). */
#pragma once

#include "base/bytes.h"
#include "call/weight.h"
#include "machine/machine.h"

#define MACHINE_WEIGHED_FROM_BYTES 1024 /* a value that is set to less than this is not noted */

struct machine_weight {
    struct weight weight;
    struct machine *machine;
    struct group *group;
    uint64_t edits;        /* for group_propose_weighed() */
    uint64_t active_bytes; /* of that string, if it is in the leader's active table */
    bool assumes;          /* a cold key counts as the longest value that may be written */
    bool unsure;           /* it needs a length, but earlier leaders' entries are not applied yet */
};

/* The weight without a string that is edited in place. The table's size bounds all of those. */
static inline uint64_t machine_weight_added(const struct machine_weight *w)
{
    uint64_t bytes = weight_bytes(&w->weight);
    return bytes > 2 * w->active_bytes ? bytes - 2 * w->active_bytes : 0;
}

/* Whether it is a plain SET of a short value, which needs no weighing. Cheaper than decoding. */
static inline bool machine_is_short_set(struct slice command)
{
    const uint8_t plain = MACHINE_LIMITS | MACHINE_TTLS | MACHINE_HOMES, *at = command.data;
    if (command.len < 4 || command.len >= MACHINE_WEIGHED_FROM_BYTES || at[1] != MACHINE_RUN ||
        (at[3] & ~plain) != 0)
        return false;
    size_t dbs = 4 + (at[3] & MACHINE_LIMITS ? 16 : 0);
    size_t item =
        dbs + 1 + 9 + (at[3] & MACHINE_TTLS ? 8 : 0) + (at[3] & MACHINE_HOMES ? 2 : 0) + 6;
    return command.len > item + 12 && at[dbs] == 1 && bytes_get_u16(at + item - 6) == 0 &&
           bytes_get_u64(at + item + 1) == (UINT64_C(3) << 32 | 3) && /* argc, the name's length */
           (bytes_get_u32(at + item + 9) & 0xdfdfdf) == ('S' | 'E' << 8 | 'T' << 16);
}

/* Stops once the weight exceeds `bytes_max`. The keys whose headers are on disk only are in m->cold
 * afterwards. The caller frees ret_weight->weight. */
void machine_weigh(struct machine *m, struct group *g, struct slice command, uint64_t bytes_max,
                   bool assumes, struct machine_weight *ret_weight);
/* group_propose() of the command that was weighed. */
int machine_propose(const struct machine_weight *w, struct group_proposal *p, struct slice command);
/* If it is a numbered request that was answered before, appends that result. With MACHINE_COLD the
 * rows are in m->cold. */
enum machine_outcome machine_recall_command(struct machine *m, struct group *g,
                                            struct slice command, struct buffer *result);

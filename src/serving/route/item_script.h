/* Runs a script of a lane or a transaction on its overlay. */
#pragma once

#include "base/prng.h"
#include "command/atomic/eval.h"
#include "command/atomic/overlay_rows.h"
#include "machine/machine_item.h"

/* Appends the reply to m->reply, and the script's messages and events to `notices`. */
static inline void item_script_run(struct front *front, struct machine *m,
                                   const struct machine_item *item, const struct caller *caller,
                                   uint64_t now_ms, struct overlay_rows *rows,
                                   struct notices *notices)
{
    struct call call = {
        .command = item->command,
        .argv = item->argv,
        .argc = item->argc,
        .db = item->db,
        .now_ms = now_ms,
        .node = m->shard->node,
        .shard = m->shard,
        .front = front,
        .reply = &m->reply,
        .notices = rows->place.notices,
        .caller = caller,
    };
    rows->outer = &call;
    rows->seed = prng_u64(rows->place.random);
    eval_on_rows(&call, rows, notices);
    rows->outer = NULL;
}

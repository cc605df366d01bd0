/* Whether a command may be executed now; see admit.c. */
#pragma once

#include "call/limits.h"
#include "command/reserve.h"
#include "command/session_state.h"

#define WRITE_DELAY_US_MAX 10000    /* longest delay of a write under back-pressure */
#define WRITE_RETRY_US     1000     /* retry interval while no write may run */
#define DELETE_WAIT_US     10000000 /* how long a delete waits for space on a full disk */
#define PRESSURE_FULL      1000     /* the engine_pressure() at which no write may run */
#define DISKFULL_TEXT                                                                              \
    "DISKFULL no space left for writes; reads go on, and writes resume when there is free space: " \
    "deletes free some, and so do expired keys after ten minutes, unless a "                       \
    "snapshot holds them"
#define MISCONF_TEXT                                                                   \
    "MISCONF flushing to the cold tier fails, see the log: writes stop, reads go on; " \
    "what was acknowledged is in the commit log. Fix the disk and restart"
#define DELETED_TEXT                                                                            \
    "MISCONF the data directory was deleted: writes stop, reads go on. Do not stop the server " \
    "before you have followed torc status"
#define NOT_EXTENDED_TEXT                                                                      \
    "TRYAGAIN the node could not extend its commit log or its clock reservation: nothing was " \
    "carried out. If this lasts, see the server's log"
#define OOM_TEXT "OOM command not allowed when used memory > 'maxmemory'."
/* Word for word as in Redis: health checks compare all of it. */
#define LOADING_TEXT "LOADING Redis is loading the dataset in memory"
#define TEXT_OF_(x)  #x
#define TEXT_OF(x)   TEXT_OF_(x)

enum verdict {
    VERDICT_RUN,
    VERDICT_DONE,     /* answered */
    VERDICT_GATHERED, /* it runs elsewhere: gather.h */
    VERDICT_PARKED,   /* to be executed again, from its start */
};
/* Whether the command may be executed on this connection now. */
enum verdict admit_command(struct session *s, struct request *q, struct call *c);
/* Checks the lengths of keys and values before the command runs or is queued by MULTI. */
bool admit_lengths(struct session *s, const struct request *q, struct call *c);
/* admit_lengths() for a command that a script calls. keys_fit: no key is too long. */
#define ADMIT_TEXT_BYTES 128
bool admit_lengths_fit(const struct front *f, const struct command *cmd, const struct slice *argv,
                       int argc, bool keys_fit, char error[ADMIT_TEXT_BYTES]);
/* On a standalone node a script may have to wait, like a write. */
enum verdict admit_script(struct session *s, struct call *c);
/* Checks that there is space to write the arguments. Called again once the shards are held. A
 * command that writes more must check for the rest itself: call_has_room(), cmd_exec(). */
enum verdict admit_write(struct session *s, struct call *c);
/* Returns NULL if the disk has space for `bytes`, else the error text. For a request that has
 * already run, and so can't wait. */
const char *admit_room_refusal(struct call *c, enum reserve_need need, uint64_t bytes);
/* Returns the error text if `bytes` can't be written, else NULL. With NULL, a nonzero *ret_wait_us
 * means that the caller must wait that long and check again. `waited`: the write was already
 * delayed by back-pressure. On a full store, scripts and EXECs that may be moves are left to
 * reserve_refusal(). */
const char *admit_write_refusal(struct call *c, uint64_t bytes, bool waited, uint64_t *ret_wait_us);

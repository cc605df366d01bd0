/* What eval.c, eval_call.c and eval_texts.c share: a shard's interpreter, and the run of a script.
 */
#pragma once

#include "base/prng.h"
#include "command/access/audit.h"
#include "command/atomic/eval.h"
#include "command/atomic/overlay_rows.h"
#include "command/atomic/script_texts.h"
#include "command/stats/monitor.h"
#include "script/script.h"

struct eval_group {
    struct script_memory memory;
};

struct eval {
    struct front *front;
    struct script *script;
    struct script_texts texts;
    struct overlay *overlay;
    struct reply called; /* what the command replied that the script called */
    struct buffer contiguous, scratch, keys, reply;
    struct buffer unavailable; /* what the reply contains if the last such error is not caught */
    uint64_t turn, turn_ns;    /* what scripts took in that turn */
    uint64_t rest_us;          /* none begins in a turn before it: eval_wait_us() */
    struct prng guesses;
    struct buffer log;      /* held back until the script has ended, as are: */
    struct notices notices; /* events, and what it publishes */
    struct audit_calls audited;
    struct monitor_calls monitored;
};

struct eval_run { /* the context of the interpreter's callbacks */
    struct eval *eval;
    struct overlay_rows *rows;
    uint64_t now_ms;
    uint64_t begin_ns; /* as if its earlier runs had come right before this one */
    unsigned db;
    bool read_only, admitted, hurried;
    unsigned guesses; /* so often a row that was missed reads as 0, not as absent */
};

struct eval *eval_of(struct front *f); /* made when it is first needed */

/* --- eval_texts.c --- */

uint64_t eval_texts_max(const struct front *f); /* bytes, of a shard */
bool eval_sha1_read(struct slice given, char ret_sha1[EVAL_SHA1_BYTES]);
/* The text that EVALSHA names. NULL: replied, or to be run again. */
const struct script_text *eval_text_named(struct call *c, struct eval *e,
                                          char ret_sha1[EVAL_SHA1_BYTES]);

/* --- eval_call.c: what a script calls --- */

extern const struct script_host eval_host;
/* Runs the command. false: a row or shard was missed, and nothing was replied. */
bool eval_call_command(struct eval_run *run, struct call *sub);
void eval_called_clear(struct eval *e); /* frees what the last command replied */
void eval_log_write(struct eval *e);    /* what was held back while the script ran */

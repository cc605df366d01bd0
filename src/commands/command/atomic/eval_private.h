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

#define EVAL_LOOK_NS 100000000 /* see eval_run.look_ns */

struct eval_group {
    struct script_memory memory;
};

struct eval {
    struct front *front;
    struct script *script;
    struct script_texts texts;
    struct functions *functions; /* NULL until an FCALL needs it */
    struct buffer libraries;     /* as a rehearsal has changed them, if `rehearses_libraries` */
    bool rehearses_libraries;
    uint64_t libraries_epoch, libraries_since_us; /* see functions_follow() */
    struct overlay *overlay;
    struct reply called; /* the reply of the command that the script called */
    struct buffer contiguous, scratch, keys, reply;
    /* the last REFUSAL_UNAVAILABLE, as it appears in the reply if the script does not catch it */
    struct buffer unavailable;
    uint64_t turn, turn_ns; /* turn_ns: time spent on scripts in `turn` */
    uint64_t rest_us;       /* no script starts in a turn before this time: eval_rests() */
    uint64_t yields_us;     /* nor before this time while a hold waits; at least rest_us */
    uint64_t reads_us;      /* as rest_us, for eval_read_waits() */
    struct prng guesses;
    struct buffer log;      /* redis.log() lines, held until the script ends */
    struct notices notices; /* events and messages, held until the script ends */
    struct audit_calls audited;
    struct monitor_calls monitored;
};

struct eval_run { /* the context of the interpreter's callbacks */
    struct eval *eval;
    struct script *script;
    struct overlay_rows *rows; /* NULL while a text is only loaded */
    uint64_t now_ms;
    uint64_t begin_ns;     /* start time, moved back by the duration of earlier runs */
    uint64_t run_begin_ns; /* start time of this run */
    uint64_t look_ns;      /* when to check that the client is still there; 0: never */
    unsigned db;
    bool read_only, allows_oom, admitted, hurried, tracked, unwanted;
    const struct call *untracked; /* the script's own call, until CLIENT TRACKING sees a read */
    unsigned guesses;             /* how many more missed rows read as 0 instead of absent */
};

struct eval *eval_of(struct front *f); /* creates it on first use */
/* Parses numkeys. Returns false after replying with an error. */
bool eval_key_count(struct call *c, int *ret_keys);

/* --- functions.c --- */

struct script *functions_interpreter(const struct front *f); /* a new one; the caller frees it */
/* Fills in FCALL's interpreter, flags, text and number of keys. Returns false after replying with
 * an error. */
bool functions_prepare(struct call *c, struct eval_run *context, struct script_run *run);
/* Applies a FUNCTION command to a copy of the libraries, which the rehearsal's FCALLs then use. */
void functions_rehearse(struct call *c, struct eval *e);
void functions_rehearse_end(struct eval *e);
uint64_t functions_memory_bytes(const struct eval *e);

/* --- eval_texts.c --- */

/* The bytes_max of script_texts_add(), at a shard that has its `eval`. */
uint64_t eval_texts_max(const struct front *f, bool loaded);
bool eval_sha1_read(struct slice given, char ret_sha1[EVAL_SHA1_BYTES]);
/* The text that EVALSHA names. Returns NULL if an error was replied or the call must run again. */
const struct script_text *eval_text_named(struct call *c, struct eval *e,
                                          char ret_sha1[EVAL_SHA1_BYTES]);

/* --- eval_call.c: what a script calls --- */

extern const struct script_host eval_host;
/* Runs the command. Returns false, without a reply, if a row or shard was unavailable. */
bool eval_call_command(struct eval_run *run, struct call *sub);
void eval_called_clear(struct eval *e); /* frees what the last command replied */
void eval_log_write(struct eval *e);    /* writes the buffered redis.log() lines */

/* The script interpreter: Lua 5.1 with the API, conversions and errors of Redis 7.0.
 *
 * Each shard has one interpreter. Its only access to the database is the callback script_host.call.
 * The caller owns the source and passes it with each run; the interpreter caches the compiled code
 * by SHA-1.
 *
 * Guaranteed
 * - A script can't change what the next one sees, and can't reach anything but its arguments, its
 *   memory and the callback.
 * - A script is aborted at its time or memory limit, or when the callback fails. It can't catch or
 *   delay the abort.
 * - The same text, arguments, seed and replies of the callback give the same calls and reply.
 * Not guaranteed: an aborted script may already have run commands. The caller must undo them.
 *
 * One thread at a time. The callback must not run another script with the same interpreter. */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/slice.h"

#define SCRIPT_SHA1_BYTES      40 /* hexadecimal digits, lower case, no terminator */
#define SCRIPT_REPLY_BYTES_MAX (64u << 20)
#define SCRIPT_LOG_BYTES_MAX   (16u << 10) /* longer redis.log() messages are truncated */

struct script;

/* The memory budget shared by all interpreters of a node, across threads. */
struct script_memory {
    _Atomic uint64_t used_bytes;
    _Atomic uint64_t bytes_max; /* may change at any time, as may: */
    /* Above this, an interpreter drops all compiled scripts. Between runs it keeps half as much
     * besides them. 0: the default. */
    _Atomic uint64_t compiled_bytes_max;
};

enum script_level { /* log levels for redis.log() */
                    SCRIPT_DEBUG,
                    SCRIPT_VERBOSE,
                    SCRIPT_NOTICE,
                    SCRIPT_WARNING,
};

struct script_call {
    const struct slice *argv; /* as the script passed them, numbers as text; argc >= 1 */
    int argc;
    uint8_t resp;    /* RESP version: 2, or 3 after redis.setresp(3) */
    bool asks_right; /* redis.acl_check_cmd(): only check permissions, and reply :1 or :0 */
};

struct script_host {
    uint64_t (*now_ns)(void *context); /* monotonic clock; gets script_run.context */
    /* Returns the thread's CPU time; may be NULL. A run that reaches its deadline with less than
     * half of its time on a CPU gets a brief extension, so that a short script survives a stall. */
    uint64_t (*ran_ns)(void *context);
    /* Executes a command. Returns 0 and sets *ret_reply to its RESP reply, which may be an error
     * and is valid until the next call. A negative status aborts the script, and script_run()
     * returns that status. ST_COLD means "retry when the row is in memory". With ST_CLOSED,
     * *ret_reply is the error that the script fails with. */
    int (*call)(void *context, const struct script_call *call, struct slice *ret_reply);
    void (*log)(void *context, enum script_level level, struct slice text); /* or NULL */
};

/* The caller owns `host` and `memory`, which must outlive the interpreter. */
struct script *script_create(const struct script_host *host, struct script_memory *memory);
/* An interpreter whose texts are function libraries. Compiling one also runs its top level. Its
 * local variables last from run to run, until an abort or a run that leaves much memory in use. */
struct script *script_create_for_libraries(const struct script_host *host,
                                           struct script_memory *memory);
void script_free(struct script *s);
/* Gives scripts the version, number format and os.clock() of Redis 7.4. Call it before any run. */
void script_follow_redis_74(struct script *s);
uint64_t script_memory_bytes(const struct script *s);

void script_sha1(struct slice text, char ret_sha1[SCRIPT_SHA1_BYTES]);

/* Flags from a script's first line, `#!lua flags=...`. */
enum script_flag {
    SCRIPT_SHEBANG = 1, /* the script has a shebang line */
    SCRIPT_NO_WRITES = 2,
    SCRIPT_ALLOW_OOM = 4,
    SCRIPT_ALLOW_STALE = 8,
    SCRIPT_NO_CLUSTER = 16,
    SCRIPT_CROSS_SLOT = 32,
};

unsigned script_flags(struct slice text);    /* 0 if its first line is malformed */
const char *script_flag_name(unsigned flag); /* as in `flags=`; NULL: there is no such flag */

#define SCRIPT_REGISTER_ERROR "ERR Error registering functions: "

/* Strips a library's first line, `#!lua name=...`, from *text. On failure, appends an error reply
 * and returns ST_INVALID. */
int script_library_name(struct slice *text, struct slice *ret_name, struct buffer *reply);

struct script_run {
    const char *sha1;  /* SHA-1 of `text`, SCRIPT_SHA1_BYTES long */
    struct slice text; /* the source; read only if it is not compiled yet */
    const struct slice *keys, *args;
    int key_count, arg_count;
    uint8_t resp;         /* the client's RESP version: 2 or 3 */
    uint64_t time_ns_max; /* time limit, from the start of the run */
    uint64_t seed;        /* seed for math.random() */
    void *context;        /* passed to the script_host callbacks */
    /* Only for libraries: */
    struct slice function; /* the one to run, as it was registered */
    /* For FUNCTION LOAD, else NULL: gets each function, whose description may have no `data`. The
     * top level may then run for only half a second, as in Redis. */
    void (*registered)(void *context, struct slice name, struct slice description, unsigned flags);
};

/* Compiles run->text unless it is cached, and returns 0. On failure, appends an error reply and
 * returns ST_INVALID, ST_TIMEOUT or ST_NOMEM. Ignores keys and args. SCRIPT LOAD calls only this;
 * EVAL need not call it. */
int script_compile(struct script *s, const struct script_run *run, unsigned *ret_flags,
                   struct buffer *reply);

/* Runs a script and appends its RESP reply. Returns:
 *   0            the script finished; its writes are kept, even if the reply is an error
 *   ST_INVALID   it does not compile; the reply says why
 *   ST_TIMEOUT, ST_NOMEM, ST_LIMIT   it hit the time or memory limit, or SCRIPT_REPLY_BYTES_MAX;
 *                the reply says so, and the caller must undo its writes
 *   ST_CLOSED    from script_host.call; its error is appended as if the script had not caught it
 *   else         what script_host.call returned; nothing is appended */
int script_run(struct script *s, const struct script_run *run, struct buffer *reply);

/* Moves the run's deadline to `until_ns`, on the now_ns() clock, if that is earlier. Call it from a
 * callback. An abort drops compiled libraries, so their compile time is added to `until_ns`. */
void script_hurry(struct script *s, uint64_t until_ns);

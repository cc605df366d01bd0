/* An interpreter of scripts: Lua 5.1 with the names, conversions and errors of Redis 7.0.
 *
 * A shard has one. It reaches the database through one callback, script_host.call, and has no idea
 * of what stands behind it. Texts are the caller's: it hands the text in with each run, and the
 * interpreter keeps what it compiled by the text's SHA-1.
 *
 * Guaranteed
 * - A script can't change what the next one sees, and can't reach anything but its arguments, its
 *   memory and the callback.
 * - It ends: at its limit of time, of memory, or when the callback says so. A script can't catch
 *   such an end, nor delay it.
 * - The same text, arguments, seed and replies of the callback give the same calls and reply.
 * Not guaranteed: that nothing was called before an end. The caller undoes it.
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
#define SCRIPT_LOG_BYTES_MAX   (16u << 10) /* of one redis.log(); the rest is cut off */

struct script;

/* What the interpreters of a node may take together. Shared by their threads. */
struct script_memory {
    _Atomic uint64_t used_bytes;
    _Atomic uint64_t bytes_max; /* may change at any time */
};

enum script_level { /* of redis.log() */
                    SCRIPT_DEBUG,
                    SCRIPT_VERBOSE,
                    SCRIPT_NOTICE,
                    SCRIPT_WARNING,
};

struct script_call {
    const struct slice *argv; /* as the script passed them, numbers as text; argc >= 1 */
    int argc;
    uint8_t resp;    /* 2; 3 after redis.setresp(3) */
    bool asks_right; /* redis.acl_check_cmd(): nothing is carried out; the reply is :1 or :0 */
};

struct script_host {
    uint64_t (*now_ns)(void *context); /* monotonic; context: of the run */
    /* The thread's processor time, or NULL. A run whose time is over, and that had a processor for
     * less than half of it, may go on for a moment: a short script outlasts a stall. */
    uint64_t (*ran_ns)(void *context);
    /* Carries out a command and returns 0 and its reply in the protocol's bytes, errors as well;
     * they stay valid until the next call. What it returns instead, a negative status, ends the
     * script: script_run() returns it. So ST_COLD says "run it again when the row is there".
     * ST_CLOSED comes with an error reply, which the script ends with. */
    int (*call)(void *context, const struct script_call *call, struct slice *ret_reply);
    void (*log)(void *context, enum script_level level, struct slice text); /* or NULL */
};

/* Both are the caller's, and outlive the interpreter. */
struct script *script_create(const struct script_host *host, struct script_memory *memory);
void script_free(struct script *s);

void script_sha1(struct slice text, char ret_sha1[SCRIPT_SHA1_BYTES]);

/* What the line `#!lua flags=...` at the beginning of a text says. */
enum script_flag {
    SCRIPT_SHEBANG = 1, /* there is one */
    SCRIPT_NO_WRITES = 2,
    SCRIPT_ALLOW_OOM = 4,
    SCRIPT_ALLOW_STALE = 8,
    SCRIPT_NO_CLUSTER = 16,
    SCRIPT_CROSS_SLOT = 32,
};

struct script_run {
    const char *sha1;  /* of the text: SCRIPT_SHA1_BYTES */
    struct slice text; /* looked at when it is not compiled yet */
    const struct slice *keys, *args;
    int key_count, arg_count;
    uint8_t resp;         /* of the client: 2 or 3 */
    uint64_t time_ns_max; /* from now on */
    uint64_t seed;        /* of math.random() */
    void *context;        /* of the callbacks */
};

/* Compiles run->text, if that was not done yet, and returns 0. Otherwise it appends an error's
 * reply: ST_INVALID, ST_TIMEOUT or ST_NOMEM. Arguments are not looked at: EVAL needs no call of
 * this, SCRIPT LOAD has nothing else. */
int script_compile(struct script *s, const struct script_run *run, unsigned *ret_flags,
                   struct buffer *reply);

/* Runs a script and appends its reply in the protocol's bytes.
 *   0            it ended by itself; the reply may be an error, and what it called stands
 *   ST_INVALID   it does not compile; the reply says why
 *   ST_TIMEOUT, ST_NOMEM, ST_LIMIT   its time, the memory or SCRIPT_REPLY_BYTES_MAX ended it; the
 *                reply says so, and what it called has to be undone
 *   ST_CLOSED    of script_host.call; its error is appended as if the script had not caught it
 *   else         what script_host.call returned; nothing is appended */
int script_run(struct script *s, const struct script_run *run, struct buffer *reply);

/* From within a callback: the run ends at that time of now_ns() instead, if that is earlier. */
void script_hurry(struct script *s, uint64_t until_ns);

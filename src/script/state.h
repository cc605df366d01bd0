/* What the files of this directory share: the interpreter's state, and how a script is ended.
 *
 * A script ends for good when s->ended is a status. Then an error is on its way up to script_run(),
 * and nothing on the way may stop it: functions that catch errors call protect_pass() at once. The
 * state is thrown away afterwards. */
#pragma once

#include <lua5.1/lauxlib.h>
#include <lua5.1/lua.h>

#include "base/buffer.h"
#include "base/check.h"
#include "base/map.h"
#include "base/status.h"
#include "script/blocks.h"
#include "script/script.h"

/* A text that is being made, in the state's memory. One at a time: no Lua code runs meanwhile. */
struct text {
    char *data;
    size_t len, cap;
};

struct script {
    const struct script_host *host;
    struct script_memory *memory;
    struct blocks *blocks;
    lua_State *lua;       /* NULL: the next use makes one */
    struct map *compiled; /* SHA-1 -> struct compiled, of this state */
    uint64_t compiled_bytes;
    const struct compiled *last; /* looked for; NULL: none of this state */

    /* of the run */
    const struct script_run *run; /* NULL: none */
    uint64_t until_ns, hook_ns;   /* hook_ns: the last hook */
    uint64_t ran_ns, ran_next_ns; /* of the thread, shortly before the run; when it is read again */
    bool final;                   /* until_ns is not moved any more */
    int instructions;             /* between two hooks */
    lua_State *running;           /* the coroutine */
    int ended;                    /* 0, or the status that script_run() returns */
    struct buffer error;          /* its text, with ST_CLOSED */
    uint8_t resp;                 /* in which the script gets replies */
    uint64_t random;
    unsigned steps; /* of C functions since the clock was looked at, see script_step() */
    struct text text;
    struct json_config *json; /* of the table `cjson`, in the state's memory */

    struct buffer argv, numbers; /* of the call */
    struct buffer body, heads;   /* of the reply, see reply_out.c */
};

enum { /* in LUA_REGISTRYINDEX; luaL_ref() counts from behind them */
       REGISTRY_GLOBALS = 1,
       REGISTRY_HANDLER,
       REGISTRY_BODY,
       REGISTRY_COUNT,
};

static inline struct script *script_of(lua_State *L)
{
    void *blocks;
    lua_getallocf(L, &blocks);
    return ((struct blocks *)blocks)->context;
}

/* Ends the run. Needs no memory. */
_Noreturn void script_end(lua_State *L, int status);
void script_check_time(lua_State *L);

/* limits.c; before a run, and whenever another coroutine goes on */
void limits_begin(struct script *s);
void limits_running(lua_State *L);
bool limits_refuse(void *script, size_t bytes, bool full); /* of struct blocks */

/* Hooks do not run inside C functions. So one that may take long counts its steps of some
 * nanoseconds each, and the clock is looked at after this many. */
#define STEPS_MAX 10000
static inline void script_step(lua_State *L, struct script *s, unsigned steps)
{
    s->steps += steps;
    if (unlikely(s->steps >= STEPS_MAX))
        script_check_time(L);
}

/* Room for so many bytes behind the text; the caller adds what it wrote to len. */
char *text_grow(lua_State *L, struct text *t, size_t bytes);
static inline char *text_reserve(lua_State *L, struct text *t, size_t bytes)
{
    return likely(bytes <= t->cap - t->len) ? t->data + t->len : text_grow(L, t, bytes);
}
static inline void text_append(lua_State *L, struct text *t, const void *data, size_t len)
{
    if (len > 0)
        memcpy(text_reserve(L, t, len), data, len);
    t->len += len;
}
static inline void text_append_char(lua_State *L, struct text *t, char c)
{
    *text_reserve(L, t, 1) = c;
    t->len++;
}

/* sandbox.c: everything that a script can name. Called in protected mode. */
void sandbox_open(lua_State *L);
/* Replaces the table on the top by a proxy: an empty table that reads from it, and refuses writes.
 */
void proxy_wrap(lua_State *L);
/* Pushes the table behind the proxy at the index. false: it is none, and nothing is pushed. */
bool proxy_open(lua_State *L, int index);

/* If there is one on the top, the table behind it takes its place. */
void proxy_replace(lua_State *L);
/* Raises the error of a write to a read-only table if there is a proxy at the index. */
void proxy_refuse(lua_State *L, int index);

/* These replace global functions. */
void base_open(lua_State *L);
void protect_open(lua_State *L); /* those that catch errors */
/* Has to follow whatever caught errors: goes on with the script's end. */
void protect_pass(lua_State *L);
/* These replace functions of the library whose table is on the top. */
void string_open(lua_State *L);
void table_open(lua_State *L);
void math_open(lua_State *L);
void coroutine_open(lua_State *L);
/* These push the table of a library. */
void bit_open(lua_State *L);
void json_open(lua_State *L); /* cjson */
void msgpack_open(lua_State *L);
void struct_open(lua_State *L);

int json_decode(lua_State *L);
void json_reset(struct script *s); /* settings that a script changed */
void random_seed(struct script *s, uint32_t seed);

/* Takes the line off the text and says its flags; ST_INVALID and an error's reply. */
int shebang_read(struct slice *text, unsigned *ret_flags, struct buffer *reply);

/* script.c: makes of an error what script_run() replies, {err=, source=, line=}. */
int handle_error(lua_State *L);

/* lua_load() of a text: bytecode is a text with an error. timed: within the time limit of the
 * script that runs. */
int load_text(lua_State *L, struct slice text, const char *name, bool timed);

/* redis_api.c: pushes the table `redis`. */
void redis_api_open(lua_State *L);
/* Pushes {err = "CODE text"}; a text that begins with '-' has a code, others get ERR. */
void push_error(lua_State *L, struct slice text);

/* reply_in.c: pushes the value that stands for the reply. */
void reply_in(lua_State *L, struct slice reply);

/* reply_out.c: the value on the top as a reply, appended; it is popped. */
void reply_out(lua_State *L, struct buffer *reply);
void reply_out_error(struct buffer *reply, struct slice text); /* "CODE text" */

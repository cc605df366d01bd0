/* Internal to this directory: the interpreter's state, and how a script is aborted.
 *
 * A script is aborted once s->ended is nonzero. A Lua error then propagates to script_run(), and
 * nothing may stop it: functions that catch errors call protect_pass() at once. The Lua state is
 * discarded afterwards. */
#pragma once

#include <lua5.1/lauxlib.h>
#include <lua5.1/lua.h>

#include "base/buffer.h"
#include "base/check.h"
#include "base/map.h"
#include "base/status.h"
#include "script/blocks.h"
#include "script/script.h"

/* A string builder in the Lua state's memory. There is only one, so no Lua code may run while it is
 * in use. */
struct text {
    char *data;
    size_t len, cap;
};

/* The linked Lua's own functions that scripts reach only through a guard. A guard calls one as a C
 * function, in its own stack frame, so errors have the name and position of the script's call. */
struct stock {
    lua_CFunction next, rawget, rawset, getmetatable, setmetatable, unpack, error, collectgarbage;
    lua_CFunction insert, remove, concat, maxn, sort, resume, pcall, xpcall;
};

struct script {
    const struct script_host *host;
    struct script_memory *memory;
    bool redis_74;
    struct blocks *blocks;
    lua_State *lua;       /* NULL: created on next use */
    struct map *compiled; /* SHA-1 -> struct compiled; freed with `lua` */
    uint64_t compiled_bytes;
    const struct compiled *last; /* result of the last lookup in `compiled`, or NULL */
    bool libraries;              /* the texts are function libraries */
    uint64_t libraries_ns;       /* the time that compiling them took */
    struct stock stock;

    /* the current run */
    const struct script_run *run; /* NULL: none */
    uint64_t until_ns, hook_ns;   /* the deadline; time of the last hook call */
    uint64_t ran_ns, ran_next_ns; /* thread CPU time shortly before the run; when to reread it */
    bool final;                   /* until_ns can no longer be extended */
    bool registers;               /* a library's top level is running */
    bool sort_counted;            /* a sort may have added frames: see table_real_level() */
    int instructions;             /* Lua instructions between two hook calls */
    lua_State *running;           /* the running coroutine */
    int ended;                    /* 0, or the status that script_run() returns */
    struct buffer error;          /* the error message, if `ended` is ST_CLOSED */
    uint8_t resp;                 /* RESP version of the replies that the script gets */
    uint64_t random;
    unsigned steps; /* work in C functions since the last time check; see script_step() */
    struct text text;
    struct json_config *json; /* settings of the global `cjson`, in Lua's memory */

    struct buffer argv, numbers; /* arguments of the current redis.call() */
    struct buffer body, heads;   /* the reply being built; see reply_out.c */
    struct buffer levels;        /* see nest.h */
};

enum { /* fixed slots in LUA_REGISTRYINDEX; luaL_ref() allocates after them */
       REGISTRY_GLOBALS = 1,
       REGISTRY_HANDLER,
       REGISTRY_BODY,
       REGISTRY_PATTERNS,
       REGISTRY_COUNT,
};

static inline struct script *script_of(lua_State *L)
{
    void *blocks;
    lua_getallocf(L, &blocks);
    return ((struct blocks *)blocks)->context;
}

/* Aborts the run. Does not allocate. */
_Noreturn void script_end(lua_State *L, int status);
void script_check_time(lua_State *L);

/* limits.c: call limits_begin() before a run, and limits_running() at each coroutine switch. An
 * error may come from another coroutine, so whatever handles or catches one calls it too. */
void limits_begin(struct script *s);
void limits_running(lua_State *L);
bool limits_refuse(void *script, size_t bytes, bool full); /* the blocks.refuse callback */

/* Hooks do not run inside C functions. So a slow C function counts its steps, of a few nanoseconds
 * each, and the time limit is checked after this many. */
#define STEPS_MAX 10000
static inline void script_step(lua_State *L, struct script *s, unsigned steps)
{
    s->steps += steps;
    if (unlikely(s->steps >= STEPS_MAX))
        script_check_time(L);
}

/* Reserves `bytes` at the end of the text. The caller adds the number of bytes written to
 * t->len. */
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

/* sandbox.c: creates all globals that a script can access. Called in protected mode. */
void sandbox_open(lua_State *L);
/* Replaces a function of the table on top of the stack, and returns the former one. */
lua_CFunction sandbox_replace(lua_State *L, const char *name, lua_CFunction function);
/* Pushes a new table in which reading a missing name is an error. */
void sandbox_push_strict(lua_State *L);
/* Replaces the table on top of the stack with a proxy: an empty table that forwards reads to it,
 * and refuses writes. */
void proxy_wrap(lua_State *L);
/* Pushes the table wrapped by the proxy at `index`. Returns false, and pushes nothing, if the value
 * is not a proxy. */
bool proxy_open(lua_State *L, int index);

/* If the top of the stack is a proxy, replaces it with the wrapped table. */
void proxy_replace(lua_State *L);
/* Raises the "readonly table" error if the value at `index` is a proxy. */
void proxy_refuse(lua_State *L, int index);

/* Converts a level of the call stack as scripts count it to one for lua_getstack(). The order
 * functions that table.sort() adds are hidden from scripts. */
int table_real_level(lua_State *L, int level);

/* These replace global functions. */
void base_open(lua_State *L);
void protect_open(lua_State *L); /* pcall() and xpcall() */
/* Rethrows if the script is being aborted, and reports L as running. Must follow every call that
 * catches errors. */
void protect_pass(lua_State *L);
/* These replace functions in the library table on top of the stack. */
void string_open(lua_State *L);
void table_open(lua_State *L);
void math_open(lua_State *L);
void coroutine_open(lua_State *L);
/* These push the table of a library. */
void bit_open(lua_State *L);
void json_open(lua_State *L); /* cjson */
void msgpack_open(lua_State *L);
void struct_open(lua_State *L);

/* The IEEE 754 bits of numbers, for struct and cmsgpack. */
union real {
    float narrow;
    uint32_t narrow_bits;
    double wide;
    uint64_t wide_bits;
};

/* Their first upvalue is a struct json_config. */
int json_encode(lua_State *L);
int json_decode(lua_State *L);
void json_reset(struct script *s); /* restores cjson's default settings */
void random_seed(struct script *s, uint32_t seed);

/* Strips the shebang line from *text and parses its flags. On failure, appends an error reply and
 * returns ST_INVALID. */
int shebang_read(struct slice *text, unsigned *ret_flags, struct buffer *reply);

#define NAME_RULE                                                                           \
    " names can only contain letters, numbers, or underscores(_) and must be at least one " \
    "character long"
bool library_name_valid(struct slice name); /* of a library or a function */
/* library.c: runs the compiled library on the stack, and replaces it with a table of its functions.
 * Returns s->ended, or appends an error reply and returns ST_INVALID. */
int library_register(struct script *s, struct buffer *reply);

/* The SHA-1 or function name by which errors name the run. */
static inline struct slice script_name(const struct script *s)
{
    return s->libraries ? s->run->function : slice_make(s->run->sha1, SCRIPT_SHA1_BYTES);
}

/* script.c: converts an error to the table {err=, source=, line=} for script_run()'s reply. */
int handle_error(lua_State *L);

/* lua_load() for source code only: bytecode gives a syntax error. If `timed`, the running script's
 * time limit applies. */
int load_text(lua_State *L, struct slice text, const char *name, bool timed);

/* redis_api.c: pushes the table `redis`. */
void redis_api_open(lua_State *L);
/* Pushes {err = "ERR text"}. */
void push_error(lua_State *L, struct slice text);
/* Pushes {err = "CODE text"} for such a line. A single word is a text with the code ERR. */
void push_error_line(lua_State *L, struct slice line);

/* reply_in.c: converts a RESP reply to a Lua value, and pushes it. */
void reply_in(lua_State *L, struct slice reply);

/* reply_out.c: pops the top of the stack, and appends it as a RESP reply. */
void reply_out(lua_State *L, struct buffer *reply);
void reply_out_error(struct buffer *reply, struct slice text); /* "CODE text" */

#include "script/script.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/status.h"
#include "script/state.h"

#define CHUNK              "@user_script"
#define LIBRARY_CHUNK      "@user_function"
#define REGISTER_NS_MAX    500000000
#define TEXT_BYTES_KEPT    (64u << 10) /* larger buffers are freed after a run */
#define COMPILED_BYTES_MAX (16u << 20) /* the default */

struct compiled {
    char sha1[SCRIPT_SHA1_BYTES];
    int function; /* in LUA_REGISTRYINDEX; for a library, a table of its functions */
    unsigned flags;
};

static uint64_t compiled_bytes_max(const struct script *s)
{
    uint64_t bytes = atomic_load_explicit(&s->memory->compiled_bytes_max, memory_order_relaxed);
    return bytes != 0 ? bytes : COMPILED_BYTES_MAX;
}

static void text_free(struct script *s)
{
    blocks_alloc(s->blocks, s->text.data, s->text.cap, 0);
    s->text = (struct text){0};
}

/* --- the state --- */

/* Converts a raised error to a table with its source position: {err=, source=, line=}. */
int handle_error(lua_State *L)
{
    if (script_of(L)->ended != 0)
        return 1;
    limits_running(L);
    lua_settop(L, 1);
    if (!lua_istable(L, 1)) {
        const char *text = lua_tostring(L, 1);
        if (lua_isboolean(L, 1))
            text = lua_toboolean(L, 1) ? "true" : "false";
        else if (text == NULL)
            text = luaL_typename(L, 1);
        lua_createtable(L, 0, 3);
        lua_pushfstring(L, "ERR %s", text);
        lua_setfield(L, 2, "err");
        lua_replace(L, 1);
    }
    lua_settop(L, 1);
    lua_Debug at;
    for (int level = 1; level <= 2 && lua_getstack(L, table_real_level(L, level), &at); level++) {
        lua_getinfo(L, "Sl", &at);
        lua_pushstring(L, at.source);
        lua_setfield(L, 1, "source");
        lua_pushinteger(L, at.currentline);
        lua_setfield(L, 1, "line");
        if (at.what[0] != 'C' || at.what[1] != '\0')
            break;
    }
    return 1;
}

static void push_array(lua_State *L, const struct slice *items, int count)
{
    lua_createtable(L, count, 0);
    for (int i = 0; i < count; i++) {
        lua_pushlstring(L, (const char *)items[i].data, items[i].len);
        lua_rawseti(L, -2, i + 1);
    }
}

static void reply_failure(lua_State *L, struct script *s, struct buffer *reply)
{
    BUFFER_AUTO struct buffer text = {0};
    lua_getfield(L, -1, "err");
    if (lua_isstring(L, -1))
        buffer_append_str(&text, lua_tostring(L, -1));
    else
        buffer_append_str(&text, "ERR The script raised a table without a text in its field err");
    lua_getfield(L, -2, "source");
    lua_getfield(L, -3, "line");
    if (lua_isstring(L, -2) && lua_isstring(L, -1))
        buffer_printf(&text, " script: %.*s, on %s:%s.", (int)script_name(s).len,
                      (const char *)script_name(s).data, lua_tostring(L, -2), lua_tostring(L, -1));
    reply_out_error(reply, buffer_slice(&text));
}

/* These push what body() calls, and return the number of its arguments. */
static int push_script(lua_State *L, const struct script_run *run)
{
    lua_rawgeti(L, LUA_REGISTRYINDEX, REGISTRY_GLOBALS);
    push_array(L, run->keys, run->key_count);
    lua_setfield(L, -2, "KEYS");
    push_array(L, run->args, run->arg_count);
    lua_setfield(L, -2, "ARGV");
    lua_pop(L, 1);
    lua_pushvalue(L, 1);
    return 0;
}

static int push_function(lua_State *L, const struct script_run *run)
{
    lua_pushlstring(L, (const char *)run->function.data, run->function.len);
    lua_rawget(L, 1);
    push_array(L, run->keys, run->key_count);
    push_array(L, run->args, run->arg_count);
    return 2;
}

/* Arguments: the function, struct buffer *reply. */
static int body(lua_State *L)
{
    struct script *s = script_of(L);
    struct buffer *reply = lua_touserdata(L, 2);
    lua_rawgeti(L, LUA_REGISTRYINDEX, REGISTRY_HANDLER);
    int st = lua_pcall(L, s->libraries ? push_function(L, s->run) : push_script(L, s->run), 1, 3);
    if (s->ended != 0)
        return lua_error(L);
    if (st == 0) {
        lua_replace(L, 2); /* match Redis' stack depth, so replies have the same nesting limit */
        lua_settop(L, 2);
        reply_out(L, reply);
    } else {
        limits_running(L);
        reply_failure(L, s, reply);
    }
    return 0;
}

/* Without a panic handler Lua would call exit(3). */
static int on_panic(lua_State *L)
{
    CHECK(!"an error outside of a protected call");
    return 0;
}

static int open_state(lua_State *L)
{
    sandbox_open(L);
    lua_pushcfunction(L, handle_error);
    lua_rawseti(L, LUA_REGISTRYINDEX, REGISTRY_HANDLER);
    lua_pushcfunction(L, body);
    lua_rawseti(L, LUA_REGISTRYINDEX, REGISTRY_BODY);
    return 0;
}

static void drop_state(struct script *s)
{
    if (s->lua == NULL)
        return;
    size_t at = 0;
    struct slice sha1;
    void *compiled;
    while (map_next(s->compiled, &at, &sha1, &compiled))
        free(compiled);
    map_free(s->compiled);
    s->last = NULL;
    blocks_free(s->blocks); /* frees all of Lua's memory */
    s->lua = s->running = NULL;
    s->json = NULL;
    s->text = (struct text){0};
}

static void need_state(struct script *s)
{
    if (s->lua != NULL)
        return;
    s->compiled = map_create(0);
    s->compiled_bytes = s->libraries_ns = 0;
    s->blocks = blocks_create(s->memory);
    s->blocks->refuse = limits_refuse;
    s->blocks->context = s;
    s->lua = lua_newstate(blocks_alloc, s->blocks);
    CHECK(s->lua != NULL);
    lua_atpanic(s->lua, on_panic);
    lua_pushboolean(s->lua, 0); /* fill the REGISTRY_* slots, so that luaL_ref() skips them */
    for (int i = 1; i < REGISTRY_COUNT; i++) {
        lua_pushvalue(s->lua, -1);
        lua_rawseti(s->lua, LUA_REGISTRYINDEX, i);
    }
    lua_settop(s->lua, 0);
    CHECK(lua_cpcall(s->lua, open_state, NULL) == 0);
}

struct script *script_create(const struct script_host *host, struct script_memory *memory)
{
    struct script *s = mem_zalloc(sizeof(*s));
    s->host = host;
    s->memory = memory;
    return s;
}

struct script *script_create_for_libraries(const struct script_host *host,
                                           struct script_memory *memory)
{
    struct script *s = script_create(host, memory);
    s->libraries = true;
    return s;
}

void script_follow_redis_74(struct script *s)
{
    s->redis_74 = true;
}

void script_free(struct script *s)
{
    if (s == NULL)
        return;
    drop_state(s);
    buffer_free(&s->argv);
    buffer_free(&s->numbers);
    buffer_free(&s->body);
    buffer_free(&s->heads);
    buffer_free(&s->levels);
    buffer_free(&s->error);
    free(s);
}

uint64_t script_memory_bytes(const struct script *s)
{
    return s->lua != NULL ? s->blocks->used_bytes : 0;
}

/* --- compiling --- */

/* Compiles under the run's limits, because the source may be long. */
static int load(struct script *s, struct slice text, struct buffer *reply)
{
    s->blocks->limited = true;
    int st = load_text(s->lua, text, s->libraries ? LIBRARY_CHUNK : CHUNK, false);
    s->blocks->limited = false;
    if (st == 0 || s->ended != 0)
        return st == 0 ? 0 : s->ended;
    BUFFER_AUTO struct buffer message = {0};
    buffer_printf(&message, "ERR Error compiling %s: %s",
                  s->libraries ? "function" : "script (new function)", lua_tostring(s->lua, -1));
    reply_out_error(reply, buffer_slice(&message));
    lua_pop(s->lua, 1);
    return ST_INVALID;
}

static int load_script(struct script *s, unsigned *ret_flags, struct buffer *reply)
{
    struct slice text = s->run->text;
    int st = shebang_read(&text, ret_flags, reply);
    return st != 0 ? st : load(s, text, reply);
}

static int load_library(struct script *s, struct buffer *reply)
{
    struct slice text = s->run->text, name;
    uint64_t begin_ns = s->host->now_ns(s->run->context);
    int st = script_library_name(&text, &name, reply);
    if (st == 0)
        st = load(s, text, reply);
    if (st != 0)
        return st;
    uint64_t until_ns = s->host->now_ns(s->run->context) + REGISTER_NS_MAX;
    if (s->run->registered != NULL && until_ns < s->until_ns)
        s->until_ns = until_ns;
    st = library_register(s, reply);
    s->libraries_ns += s->host->now_ns(s->run->context) - begin_ns;
    return st;
}

static int compile(struct script *s, const struct compiled **ret_compiled, struct buffer *reply)
{
    need_state(s);
    struct slice sha1 = slice_make(s->run->sha1, SCRIPT_SHA1_BYTES);
    if (s->last == NULL || memcmp(s->last->sha1, sha1.data, SCRIPT_SHA1_BYTES) != 0)
        s->last = map_get(s->compiled, sha1);
    if (likely(s->last != NULL)) {
        *ret_compiled = s->last;
        return 0;
    }
    if (s->compiled_bytes > compiled_bytes_max(s) && !s->libraries) {
        drop_state(s);
        need_state(s);
    }
    unsigned flags = 0;
    uint64_t before = s->blocks->used_bytes;
    int st = s->libraries ? load_library(s, reply) : load_script(s, &flags, reply);
    if (st != 0)
        return st;
    struct compiled *c = mem_zalloc(sizeof(*c));
    memcpy(c->sha1, sha1.data, SCRIPT_SHA1_BYTES);
    c->flags = flags;
    c->function = luaL_ref(s->lua, LUA_REGISTRYINDEX);
    map_put(s->compiled, sha1, c);
    if (s->libraries) /* the collector lets garbage grow beyond the size of the live data */
        s->compiled_bytes = 3 * (uint64_t)lua_gc(s->lua, LUA_GCCOUNT, 0) << 10;
    else
        s->compiled_bytes += s->blocks->used_bytes - before;
    *ret_compiled = c;
    return 0;
}

/* --- running --- */

static void begin(struct script *s, const struct script_run *run)
{
    CHECK(s->run == NULL);
    s->run = run;
    s->resp = 2;
    s->ended = 0;
    limits_begin(s);
}

static void trim(struct buffer *b)
{
    if (b->cap > TEXT_BYTES_KEPT)
        buffer_free(b);
}

/* Finishes a run. Returns the status for script_run() or script_compile(). */
static int end(struct script *s, int st, struct buffer *reply)
{
    s->run = NULL;
    trim(&s->body);
    trim(&s->heads);
    trim(&s->levels);
    trim(&s->numbers);
    if (s->ended == 0) {
        if (s->text.cap > TEXT_BYTES_KEPT)
            text_free(s);
        if (s->blocks->used_bytes > s->compiled_bytes + compiled_bytes_max(s) / 2)
            drop_state(s);
        return st;
    }
    drop_state(s); /* the abort may have left the Lua state inconsistent */
    if (s->ended == ST_TIMEOUT)
        buffer_append_str(reply, "-ERR The script was stopped, as it ran for longer than "
                                 "script-time-max. It has changed nothing.\r\n");
    else if (s->ended == ST_NOMEM)
        buffer_append_str(reply, "-ERR The script was stopped, as it needed more memory than "
                                 "script-memory-max leaves. It has changed nothing.\r\n");
    else if (s->ended == ST_LIMIT)
        buffer_append_str(reply, "-ERR The script's reply is longer than 64 MiB. The script has "
                                 "changed nothing.\r\n");
    else if (s->ended == ST_CLOSED)
        reply_out_error(reply, buffer_slice(&s->error));
    return s->ended;
}

int script_compile(struct script *s, const struct script_run *run, unsigned *ret_flags,
                   struct buffer *reply)
{
    begin(s, run);
    const struct compiled *compiled;
    int st = compile(s, &compiled, reply);
    if (st == 0)
        *ret_flags = compiled->flags;
    return end(s, st, reply);
}

int script_run(struct script *s, const struct script_run *run, struct buffer *reply)
{
    begin(s, run);
    size_t before = reply->len;
    const struct compiled *compiled;
    int st = compile(s, &compiled, reply);
    if (st != 0)
        return end(s, st, reply);
    lua_State *L = s->lua;
    random_seed(s, (uint32_t)run->seed);
    json_reset(s);
    s->blocks->limited = true;
    limits_running(L);
    lua_rawgeti(L, LUA_REGISTRYINDEX, REGISTRY_BODY);
    lua_rawgeti(L, LUA_REGISTRYINDEX, compiled->function);
    lua_pushlightuserdata(L, reply);
    bool failed = lua_pcall(L, 2, 0, 0) != 0;
    s->blocks->limited = false;
    if (failed) {
        limits_running(L);
        reply->len = before;
        if (s->ended == 0) /* a metamethod of the returned table raised an error */
            reply_out_error(reply, slice_str("ERR The script's reply could not be read"));
    }
    lua_settop(L, 0);
    return end(s, 0, reply);
}

void script_hurry(struct script *s, uint64_t until_ns)
{
    s->final = true;
    until_ns += s->libraries_ns;
    if (until_ns < s->until_ns)
        s->until_ns = until_ns;
}

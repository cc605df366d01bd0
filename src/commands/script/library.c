/* Runs the top level of a function library, which registers its functions.
 *
 * As in Redis, that code sees only a small table `redis`, which Valkey also calls `server`. It has
 * no clock, random numbers or data, so it registers the same functions wherever it runs. */
#include <strings.h>

#include "script/state.h"

/* Stack slots of register_function(), once its arguments are read. */
enum { ARG_NAME = 1, ARG_CALLBACK, ARG_DESCRIPTION, ARG_FLAGS, ARG_NAMED };
/* Its upvalues: the name of its table, and the library's functions by name. */
#define API_NAME  lua_upvalueindex(1)
#define FUNCTIONS lua_upvalueindex(2)

/* Raises an error unless `holds`. A %s stands for the name that the library has called. */
static void require(lua_State *L, bool holds, const char *format)
{
    if (holds)
        return;
    const char *name = lua_pushfstring(L, "%s.register_function", lua_tostring(L, API_NAME));
    push_error(L, slice_str(lua_pushfstring(L, format, name)));
    lua_error(L);
}

static struct slice text_at(lua_State *L, int index)
{
    size_t len = 0;
    const char *text = lua_tolstring(L, index, &len);
    return slice_make(text, len);
}

static void read_named(lua_State *L)
{
    static const struct {
        const char *key, *error;
        int type;
    } named[] = {
        [ARG_NAME] = {"function_name", "function_name argument given to %s must be a string",
                      LUA_TSTRING},
        [ARG_CALLBACK] = {"callback", "callback argument given to %s must be a function",
                          LUA_TFUNCTION},
        [ARG_DESCRIPTION] = {"description", "description argument given to %s must be a string",
                             LUA_TSTRING},
        [ARG_FLAGS] = {"flags", "flags argument to %s must be a table representing function flags",
                       LUA_TTABLE},
    };
    require(L, lua_istable(L, 1),
            "calling %s with a single argument is only applicable to Lua table (representing named "
            "arguments).");
    while (lua_gettop(L) < ARG_NAMED) {
        lua_pushnil(L);
        lua_insert(L, 1);
    }
    lua_pushnil(L);
    while (lua_next(L, ARG_NAMED)) {
        int slot = ARG_NAME;
        require(L, lua_isstring(L, -2), "named argument key given to %s is not a string");
        while (slot < ARG_FLAGS && strcasecmp(lua_tostring(L, -2), named[slot].key) != 0)
            slot++;
        require(L, strcasecmp(lua_tostring(L, -2), named[slot].key) == 0,
                "unknown argument given to %s");
        int type = lua_isstring(L, -1) ? LUA_TSTRING : lua_type(L, -1);
        require(L, type == named[slot].type, named[slot].error);
        lua_replace(L, slot);
    }
    require(L, !lua_isnil(L, ARG_NAME), "%s must get a function name argument");
    require(L, !lua_isnil(L, ARG_CALLBACK), "%s must get a callback argument");
}

static unsigned read_flags(lua_State *L)
{
    unsigned flags = 0;
    for (int i = 1; lua_istable(L, ARG_FLAGS); i++) {
        lua_rawgeti(L, ARG_FLAGS, i);
        if (lua_isnil(L, -1))
            break;
        unsigned flag = SCRIPT_NO_WRITES;
        while (script_flag_name(flag) != NULL &&
               !slice_is_word(text_at(L, -1), script_flag_name(flag)))
            flag <<= 1;
        require(L, script_flag_name(flag) != NULL, "unknown flag given");
        flags |= flag;
        lua_pop(L, 1);
        script_step(L, script_of(L), 10);
    }
    return flags;
}

static int register_function(lua_State *L)
{
    struct script *s = script_of(L);
    int count = lua_gettop(L);
    require(L, s->registers, "%s can only be called on FUNCTION LOAD command");
    require(L, count == 1 || count == 2, "wrong number of arguments to %s");
    if (count == 1)
        read_named(L);
    require(L, lua_isstring(L, ARG_NAME), "first argument to %s must be a string");
    require(L, lua_isfunction(L, ARG_CALLBACK), "second argument to %s must be a function");
    lua_settop(L, ARG_FLAGS);
    unsigned flags = read_flags(L);
    struct slice name = text_at(L, ARG_NAME);
    bool as_redis = slice_equal(text_at(L, API_NAME), slice_str("redis"));
    require(L, library_name_valid(name), as_redis ? "Library" NAME_RULE : "Function" NAME_RULE);
    lua_pushvalue(L, ARG_NAME);
    lua_rawget(L, FUNCTIONS);
    require(L, lua_isnil(L, -1), "Function already exists in the library");
    if (s->run->registered != NULL)
        s->run->registered(s->run->context, name, text_at(L, ARG_DESCRIPTION), flags);
    lua_settop(L, ARG_CALLBACK);
    lua_rawset(L, FUNCTIONS);
    return 0;
}

/* Pushes the globals of a library's top level. `functions` is the index of the table to fill. */
static void push_globals(lua_State *L, int functions)
{
    static const char *const apis[] = {"redis", "server"};
    static const char *const shared[] = {
        "log",         "LOG_DEBUG",     "LOG_VERBOSE",      "LOG_NOTICE",
        "LOG_WARNING", "REDIS_VERSION", "REDIS_VERSION_NUM"};
    lua_getglobal(L, "redis");
    sandbox_push_strict(L);
    for (size_t i = 0; i < ARRAY_SIZE(apis); i++) {
        sandbox_push_strict(L);
        for (size_t n = 0; n < ARRAY_SIZE(shared); n++) {
            lua_getfield(L, -3, shared[n]);
            lua_setfield(L, -2, shared[n]);
        }
        lua_pushstring(L, apis[i]);
        lua_pushvalue(L, functions);
        lua_pushcclosure(L, register_function, 2);
        lua_setfield(L, -2, "register_function");
        proxy_wrap(L);
        lua_setfield(L, -2, apis[i]);
    }
    lua_remove(L, -2);
}

/* Pops a table, and makes the proxy of the globals read from it. */
static void show_globals(lua_State *L)
{
    lua_getmetatable(L, LUA_GLOBALSINDEX);
    lua_insert(L, -2);
    lua_setfield(L, -2, "__index");
    lua_pop(L, 1);
}

static void reply_failure(lua_State *L, struct buffer *reply)
{
    BUFFER_AUTO struct buffer text = {0};
    buffer_append_str(&text, SCRIPT_REGISTER_ERROR);
    if (lua_istable(L, -1))
        lua_getfield(L, -1, "err");
    else
        buffer_append_str(&text, "ERR ");
    buffer_append_slice(&text, text_at(L, -1));
    reply_out_error(reply, buffer_slice(&text));
}

int library_register(struct script *s, struct buffer *reply)
{
    lua_State *L = s->lua;
    CHECK(lua_gettop(L) == 1);
    lua_newtable(L);
    lua_insert(L, 1);
    push_globals(L, 1);
    show_globals(L);
    s->registers = s->blocks->limited = true;
    limits_running(L);
    bool failed = lua_pcall(L, 0, 0, 0) != 0;
    s->registers = s->blocks->limited = false;
    if (s->ended != 0)
        return s->ended;
    if (failed) {
        limits_running(L);
        reply_failure(L, reply);
        lua_settop(L, 0);
    }
    lua_rawgeti(L, LUA_REGISTRYINDEX, REGISTRY_GLOBALS);
    lua_getfield(L, -1, "redis");
    lua_setfield(L, -2, "server");
    show_globals(L);
    return failed ? ST_INVALID : 0;
}

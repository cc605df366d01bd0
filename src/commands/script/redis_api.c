/* The table `redis` that scripts see.
 *
 * Commands go to the host. The other functions declare their arguments in `functions`, and
 * guard() checks these before it calls them. */
#include <limits.h>
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "base/double_text.h"
#include "base/redis_version.h"
#include "script/sha1.h"
#include "script/state.h"

enum { REPL_NONE = 0, REPL_AOF = 1, REPL_REPLICA = 2, REPL_ALL = 3 };

#define HASH_BYTES (64u << 10) /* bytes hashed between two time checks */

static void push_coded(lua_State *L, struct slice code, struct slice text)
{
    while (text.len > 0 && (text.data[0] == '\r' || text.data[0] == '\n'))
        text = slice_make(text.data + 1, text.len - 1);
    while (text.len > 0 && (text.data[text.len - 1] == '\r' || text.data[text.len - 1] == '\n'))
        text.len--;
    lua_createtable(L, 0, 2);
    lua_pushlstring(L, (const char *)code.data, code.len);
    lua_pushliteral(L, " ");
    lua_pushlstring(L, (const char *)text.data, text.len);
    lua_concat(L, 3);
    lua_setfield(L, -2, "err");
}

void push_error(lua_State *L, struct slice text)
{
    push_coded(L, slice_str("ERR"), text);
}

void push_error_line(lua_State *L, struct slice line)
{
    for (size_t i = 0; i < line.len; i++)
        if (line.data[i] == ' ') {
            push_coded(L, slice_make(line.data, i),
                       slice_make(line.data + i + 1, line.len - i - 1));
            return;
        }
    push_error(L, line);
}

/* --- commands --- */

/* Converts the Lua arguments to slices in s->argv. Returns NULL, or why they are no command. */
static const char *view_arguments(lua_State *L, struct script *s, int argc)
{
    buffer_clear(&s->argv);
    buffer_clear(&s->numbers);
    struct slice *argv = (void *)buffer_reserve(&s->argv, (size_t)argc * sizeof(*argv));
    char *numbers = (void *)buffer_reserve(&s->numbers, (size_t)argc * DOUBLE_TEXT_BYTES);
    for (int i = 0; i < argc; i++) {
        int type = lua_type(L, i + 1);
        if (type == LUA_TSTRING) {
            size_t len;
            const char *text = lua_tolstring(L, i + 1, &len);
            argv[i] = slice_make(text, len);
        } else if (type == LUA_TNUMBER) {
            argv[i] = double_text(numbers, lua_tonumber(L, i + 1), s->redis_74);
            numbers += DOUBLE_TEXT_BYTES;
        } else {
            return "Lua redis lib command arguments must be strings or integers";
        }
    }
    return argc > 0 ? NULL : "Please specify at least one argument for this redis lib call";
}

/* Saves the error reply's text in s->error, with the call's source position as handle_error() would
 * report it. */
static void keep_error(lua_State *L, struct script *s, struct slice reply)
{
    lua_Debug at;
    CHECK(reply.len >= 3);
    buffer_clear(&s->error);
    buffer_append(&s->error, reply.data + 1, reply.len - 3);
    if (lua_getstack(L, 1, &at) && lua_getinfo(L, "Sl", &at))
        buffer_printf(&s->error, " script: %.*s, on %s:%d.", (int)script_name(s).len,
                      (const char *)script_name(s).data, at.source, at.currentline);
}

/* Hands the Lua arguments to the host, to run them or to check the right to. Pushes the outcome,
 * and returns false if that is an error. */
static bool ask_host(lua_State *L, bool asks_right)
{
    struct script *s = script_of(L);
    int argc = lua_gettop(L);
    const char *problem = view_arguments(L, s, argc);
    if (problem != NULL) {
        push_error(L, slice_str(problem));
        return false;
    }
    struct script_call call = {.argv = (const void *)s->argv.data,
                               .argc = argc,
                               .resp = s->resp,
                               .asks_right = asks_right};
    struct slice reply = {0};
    int st = s->host->call(s->run->context, &call, &reply);
    if (st == ST_CLOSED)
        keep_error(L, s, reply);
    if (st != 0)
        script_end(L, st);
    bool ok = reply.data[0] != '-';
    if (!asks_right) {
        script_check_time(L); /* a command may take as long as thousands of instructions */
        lua_settop(L, 0);     /* the arguments of unpack() may fill the stack */
        reply_in(L, reply);
    } else if (ok) {
        lua_pushboolean(L, reply.data[1] == '1');
    } else {
        push_error(L, slice_str("Invalid command passed to redis.acl_check_cmd()"));
    }
    return ok;
}

static int redis_call(lua_State *L)
{
    return ask_host(L, false) ? 1 : lua_error(L);
}

static int redis_pcall(lua_State *L)
{
    ask_host(L, false); /* an error is a result like any other */
    return 1;
}

static int redis_acl_check_cmd(lua_State *L)
{
    return ask_host(L, true) ? 1 : lua_error(L);
}

/* --- other functions --- */

static int redis_sha1hex(lua_State *L)
{
    size_t len = 0;
    const char *text = lua_tolstring(L, 1, &len);
    SHA_CTX h;
    SHA1_Init(&h);
    for (; len > HASH_BYTES; len -= HASH_BYTES, text += HASH_BYTES) {
        SHA1_Update(&h, text, HASH_BYTES);
        script_step(L, script_of(L), HASH_BYTES / 8);
    }
    char sha1[SCRIPT_SHA1_BYTES];
    sha1_end(&h, slice_make(text, len), sha1);
    lua_pushlstring(L, sha1, sizeof(sha1));
    return 1;
}

static int redis_error_reply(lua_State *L)
{
    const char *line = lua_tostring(L, 1);
    push_error_line(L, slice_str(line + (*line == '-')));
    return 1;
}

static int redis_status_reply(lua_State *L)
{
    lua_createtable(L, 0, 1);
    lua_pushvalue(L, 1);
    lua_setfield(L, -2, "ok");
    return 1;
}

static int redis_log(lua_State *L)
{
    struct script *s = script_of(L);
    int argc = lua_gettop(L);
    if (s->host->log == NULL)
        return 0;
    buffer_clear(&s->argv);
    for (int i = 2; i <= argc; i++) {
        size_t len;
        const char *text = lua_tolstring(L, i, &len);
        if (text == NULL)
            continue;
        size_t room = SCRIPT_LOG_BYTES_MAX - s->argv.len;
        if (i > 2 && room > 0) {
            buffer_append_u8(&s->argv, ' ');
            room--;
        }
        buffer_append(&s->argv, text, len < room ? len : room);
    }
    s->host->log(s->run->context, (enum script_level)(int)lua_tonumber(L, 1),
                 buffer_slice(&s->argv));
    return 0;
}

static int redis_setresp(lua_State *L)
{
    script_of(L)->resp = (uint8_t)lua_tonumber(L, 1);
    return 0;
}

static int return_true(lua_State *L)
{
    lua_pushboolean(L, 1);
    return 1;
}

static int return_false(lua_State *L)
{
    lua_pushboolean(L, 0);
    return 1;
}

static int return_nothing(lua_State *L)
{
    return 0;
}

/* A rule holds if its measure, without the fraction, is between min and max. */
struct rule {
    enum { ARG_COUNT, FIRST_TYPE, FIRST_IS_NUMERIC, FIRST_VALUE } measure;
    int min, max;
    const char *error;
};

#define NOT_ONE_STRING "wrong number or type of arguments"

static const struct function {
    const char *name;
    lua_CFunction run;
    struct rule rules[3];
    bool returns_error; /* a broken rule's error is the result, and is not raised */
} functions[] = {
    {"call", .run = redis_call},
    {"pcall", .run = redis_pcall},
    {"error_reply", redis_error_reply, .returns_error = true,
     .rules = {{ARG_COUNT, 1, 1, NOT_ONE_STRING},
               {FIRST_TYPE, LUA_TSTRING, LUA_TSTRING, NOT_ONE_STRING}}},
    {"status_reply", redis_status_reply, .returns_error = true,
     .rules = {{ARG_COUNT, 1, 1, NOT_ONE_STRING},
               {FIRST_TYPE, LUA_TSTRING, LUA_TSTRING, NOT_ONE_STRING}}},
    {"sha1hex", redis_sha1hex, .rules = {{ARG_COUNT, 1, 1, "wrong number of arguments"}}},
    {"log", redis_log,
     .rules = {{ARG_COUNT, 2, INT_MAX, "redis.log() requires two arguments or more."},
               {FIRST_IS_NUMERIC, true, true, "First argument must be a number (log level)."},
               {FIRST_VALUE, SCRIPT_DEBUG, SCRIPT_WARNING, "Invalid debug level."}}},
    {"setresp", redis_setresp,
     .rules = {{ARG_COUNT, 1, 1, "redis.setresp() requires one argument."},
               {FIRST_VALUE, 2, 3, "RESP version must be 2 or 3."}}},
    /* A script's writes are always replicated. */
    {"set_repl", return_nothing,
     .rules = {{ARG_COUNT, 1, 1, "redis.set_repl() requires two arguments."},
               {FIRST_VALUE, REPL_NONE, REPL_ALL,
                "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE."}}},
    {"replicate_commands", .run = return_true},
    {"acl_check_cmd", .run = redis_acl_check_cmd},
    /* There is no debugger. */
    {"breakpoint", .run = return_false},
    {"debug", .run = return_nothing},
};

static bool holds(lua_State *L, const struct rule *rule)
{
    double value = rule->measure == ARG_COUNT          ? lua_gettop(L)
                   : rule->measure == FIRST_TYPE       ? lua_type(L, 1)
                   : rule->measure == FIRST_IS_NUMERIC ? lua_isnumber(L, 1)
                                                       : trunc(lua_tonumber(L, 1));
    return value >= rule->min && value <= rule->max;
}

/* Upvalue: the struct function. */
static int guard(lua_State *L)
{
    const struct function *f = lua_touserdata(L, lua_upvalueindex(1));
    for (size_t i = 0; i < ARRAY_SIZE(f->rules) && f->rules[i].error != NULL; i++)
        if (!holds(L, &f->rules[i])) {
            push_error(L, slice_str(f->rules[i].error));
            return f->returns_error ? 1 : lua_error(L);
        }
    return f->run(L);
}

void redis_api_open(lua_State *L)
{
    static const struct {
        const char *name;
        int value;
    } numbers[] = {{"LOG_DEBUG", SCRIPT_DEBUG},   {"LOG_VERBOSE", SCRIPT_VERBOSE},
                   {"LOG_NOTICE", SCRIPT_NOTICE}, {"LOG_WARNING", SCRIPT_WARNING},
                   {"REPL_NONE", REPL_NONE},      {"REPL_AOF", REPL_AOF},
                   {"REPL_SLAVE", REPL_REPLICA},  {"REPL_REPLICA", REPL_REPLICA},
                   {"REPL_ALL", REPL_ALL}};
    lua_newtable(L);
    for (size_t i = 0; i < ARRAY_SIZE(functions); i++) {
        lua_pushlightuserdata(L, (void *)&functions[i]);
        lua_pushcclosure(L, functions[i].rules[0].error != NULL ? guard : functions[i].run, 1);
        lua_setfield(L, -2, functions[i].name);
    }
    for (size_t i = 0; i < ARRAY_SIZE(numbers); i++) {
        lua_pushinteger(L, numbers[i].value);
        lua_setfield(L, -2, numbers[i].name);
    }
    struct redis_version version = redis_version(script_of(L)->redis_74);
    lua_pushinteger(L, version.number);
    lua_setfield(L, -2, "REDIS_VERSION_NUM");
    lua_pushstring(L, version.text);
    lua_setfield(L, -2, "REDIS_VERSION");
}

/* Parts of this file follow Redis' script_lua.c.
 *
 * Copyright (c) 2009-2021, Redis Ltd. All rights reserved.
 *
 * Redistribution and use in source and binary forms, with or without modification, are permitted
 * provided that the following conditions are met:
 *
 * 1. Redistributions of source code must retain the above copyright notice, this list of
 * conditions and the following disclaimer.
 *
 * 2. Redistributions in binary form must reproduce the above copyright notice, this list of
 * conditions and the following disclaimer in the documentation and/or other materials provided
 * with the distribution.
 *
 * 3. Neither the name of Redis nor the names of its contributors may be used to endorse or
 * promote products derived from this software without specific prior written permission.
 *
 * THIS SOFTWARE IS PROVIDED BY THE COPYRIGHT HOLDERS AND CONTRIBUTORS ``AS IS'' AND ANY EXPRESS
 * OR IMPLIED WARRANTIES, INCLUDING, BUT NOT LIMITED TO, THE IMPLIED WARRANTIES OF
 * MERCHANTABILITY AND FITNESS FOR A PARTICULAR PURPOSE ARE DISCLAIMED. IN NO EVENT SHALL THE
 * COPYRIGHT OWNER OR CONTRIBUTORS BE LIABLE FOR ANY DIRECT, INDIRECT, INCIDENTAL, SPECIAL,
 * EXEMPLARY, OR CONSEQUENTIAL DAMAGES (INCLUDING, BUT NOT LIMITED TO, PROCUREMENT OF SUBSTITUTE
 * GOODS OR SERVICES; LOSS OF USE, DATA, OR PROFITS; OR BUSINESS INTERRUPTION) HOWEVER CAUSED AND
 * ON ANY THEORY OF LIABILITY, WHETHER IN CONTRACT, STRICT LIABILITY, OR TORT (INCLUDING
 * NEGLIGENCE OR OTHERWISE) ARISING IN ANY WAY OUT OF THE USE OF THIS SOFTWARE, EVEN IF ADVISED
 * OF THE POSSIBILITY OF SUCH DAMAGE. */

/* The table `redis` that scripts see. */
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "base/double_text.h"
#include "base/redis_version.h"
#include "script/sha1.h"
#include "script/state.h"

enum { REPL_NONE = 0, REPL_AOF = 1, REPL_REPLICA = 2, REPL_ALL = 3 };

#define HASH_BYTES (64u << 10) /* bytes hashed between two time checks */

void push_error(lua_State *L, struct slice text)
{
    struct slice code = slice_str("ERR");
    if (text.len > 0 && text.data[0] == '-') {
        text = slice_make(text.data + 1, text.len - 1);
        const uint8_t *space = memchr(text.data, ' ', text.len);
        if (space != NULL) {
            code = slice_make(text.data, (size_t)(space - text.data));
            text = slice_make(space + 1, text.len - code.len - 1);
        }
    }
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

static int raise(lua_State *L, const char *text)
{
    push_error(L, slice_str(text));
    return lua_error(L);
}

/* Converts all Lua arguments to slices in s->argv. Pushes an error and returns false if there are
 * none, or if one is neither a string nor a number. */
static bool take_arguments(lua_State *L, struct script *s, int *ret_argc)
{
    int argc = lua_gettop(L);
    if (argc == 0) {
        push_error(L, slice_str("Please specify at least one argument for this redis lib call"));
        return false;
    }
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
            push_error(L, slice_str("Lua redis lib command arguments must be strings or integers"));
            return false;
        }
    }
    *ret_argc = argc;
    return true;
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

static struct slice ask_host(lua_State *L, struct script *s, int argc, bool asks_right)
{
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
    return reply;
}

static int call(lua_State *L, bool raises)
{
    struct script *s = script_of(L);
    int argc;
    if (!take_arguments(L, s, &argc))
        return raises ? lua_error(L) : 1;
    struct slice reply = ask_host(L, s, argc, false);
    script_check_time(L); /* a command may take as long as thousands of instructions */
    lua_settop(L, 0);     /* the arguments of unpack() may fill the stack */
    reply_in(L, reply);
    return raises && reply.data[0] == '-' ? lua_error(L) : 1;
}

static int redis_call(lua_State *L)
{
    return call(L, true);
}

static int redis_pcall(lua_State *L)
{
    return call(L, false);
}

static int redis_acl_check_cmd(lua_State *L)
{
    struct script *s = script_of(L);
    int argc;
    if (!take_arguments(L, s, &argc))
        return lua_error(L);
    struct slice reply = ask_host(L, s, argc, true);
    if (reply.data[0] == '-')
        return raise(L, "Invalid command passed to redis.acl_check_cmd()");
    lua_pushboolean(L, reply.data[1] == '1');
    return 1;
}

static int redis_sha1hex(lua_State *L)
{
    if (lua_gettop(L) != 1)
        return raise(L, "wrong number of arguments");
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

static bool is_one_string(lua_State *L)
{
    if (lua_gettop(L) == 1 && lua_type(L, 1) == LUA_TSTRING)
        return true;
    push_error(L, slice_str("wrong number or type of arguments"));
    return false;
}

static int redis_error_reply(lua_State *L)
{
    if (!is_one_string(L))
        return 1;
    const char *text = lua_tostring(L, 1);
    if (text[0] != '-')
        text = lua_pushfstring(L, "-%s", text);
    push_error(L, slice_str(text));
    return 1;
}

static int redis_status_reply(lua_State *L)
{
    if (!is_one_string(L))
        return 1;
    lua_createtable(L, 0, 1);
    lua_pushvalue(L, 1);
    lua_setfield(L, -2, "ok");
    return 1;
}

static int redis_log(lua_State *L)
{
    struct script *s = script_of(L);
    int argc = lua_gettop(L);
    if (argc < 2)
        return raise(L, "redis.log() requires two arguments or more.");
    if (!lua_isnumber(L, 1))
        return raise(L, "First argument must be a number (log level).");
    lua_Number level = lua_tonumber(L, 1);
    if (!(level > SCRIPT_DEBUG - 1 && level < SCRIPT_WARNING + 1))
        return raise(L, "Invalid debug level.");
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
    s->host->log(s->run->context, (enum script_level)(int)level, buffer_slice(&s->argv));
    return 0;
}

static int redis_setresp(lua_State *L)
{
    if (lua_gettop(L) != 1)
        return raise(L, "redis.setresp() requires one argument.");
    lua_Number version = lua_tonumber(L, 1);
    if (!(version >= 2 && version < 4))
        return raise(L, "RESP version must be 2 or 3.");
    script_of(L)->resp = (uint8_t)version;
    return 0;
}

/* Only validates the flags: a script's writes are always replicated. */
static int redis_set_repl(lua_State *L)
{
    if (lua_gettop(L) != 1)
        return raise(L, "redis.set_repl() requires two arguments.");
    lua_Number flags = lua_tonumber(L, 1);
    if (!(flags > REPL_NONE - 1 && flags < REPL_ALL + 1))
        return raise(
            L, "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
    return 0;
}

static int redis_replicate_commands(lua_State *L)
{
    lua_pushboolean(L, 1);
    return 1;
}

/* There is no debugger. */
static int redis_breakpoint(lua_State *L)
{
    lua_pushboolean(L, 0);
    return 1;
}

static int redis_debug(lua_State *L)
{
    return 0;
}

void redis_api_open(lua_State *L)
{
    static const luaL_Reg functions[] = {{"call", redis_call},
                                         {"pcall", redis_pcall},
                                         {"error_reply", redis_error_reply},
                                         {"status_reply", redis_status_reply},
                                         {"sha1hex", redis_sha1hex},
                                         {"log", redis_log},
                                         {"setresp", redis_setresp},
                                         {"set_repl", redis_set_repl},
                                         {"replicate_commands", redis_replicate_commands},
                                         {"acl_check_cmd", redis_acl_check_cmd},
                                         {"breakpoint", redis_breakpoint},
                                         {"debug", redis_debug}};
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
        lua_pushcfunction(L, functions[i].func);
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

/* Fuzzes the pattern compiler and the matcher: they agree with the linked Lua's own.
 *
 * The input's three lines are a pattern, a text and a replacement. Stock Lua has no limits, so it
 * gets only short inputs that the sandbox has finished in few steps. */
#include <lua5.1/lauxlib.h>
#include <lua5.1/lualib.h>
#include <string.h>

#include "base/check.h"
#include "script/script.h"

#define CLOCK_READS_MAX    20
#define COMPARED_BYTES_MAX 900 /* too short for "pattern too complex" */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char source[] =
    "local p, s, r = ARGV[1]:match('([^\\n]*)\\n?([^\\n]*)\\n?(.*)') "
    "local log, step = {}, s:gmatch(p) "
    "local function try(...) "
    "  for _, v in ipairs({pcall(...)}) do log[#log + 1] = tostring(v) end end "
    "try(string.find, s, p) try(string.match, s, p, 2) try(string.gsub, s, p, r) "
    "try(step) try(step) "
    "return table.concat(log, '|')";

static uint64_t count_reads(void *context)
{
    static uint64_t reads;
    return ++reads;
}

static void stock_reply(struct slice input, struct buffer *reply)
{
    lua_State *L = luaL_newstate();
    luaL_openlibs(L);
    lua_newtable(L);
    lua_pushlstring(L, (const char *)input.data, input.len);
    lua_rawseti(L, -2, 1);
    lua_setglobal(L, "ARGV");
    CHECK(luaL_dostring(L, source) == 0);
    size_t len;
    const char *result = lua_tolstring(L, -1, &len);
    buffer_printf(reply, "$%zu\r\n", len);
    buffer_append(reply, result, len);
    buffer_append_str(reply, "\r\n");
    lua_close(L);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct script_host host = {.now_ns = count_reads};
    static struct script_memory memory = {.bytes_max = 32 << 20};
    static struct script *s;
    if (s == NULL)
        s = script_create(&host, &memory);
    char sha1[SCRIPT_SHA1_BYTES];
    script_sha1(slice_str(source), sha1);
    struct slice input = slice_make(data, size);
    struct script_run run = {.sha1 = sha1,
                             .text = slice_str(source),
                             .args = &input,
                             .arg_count = 1,
                             .resp = 2,
                             .time_ns_max = CLOCK_READS_MAX};
    BUFFER_AUTO struct buffer reply = {0}, expected = {0};
    if (script_run(s, &run, &reply) == 0 && size <= COMPARED_BYTES_MAX) {
        stock_reply(input, &expected);
        CHECK(slice_equal(buffer_slice(&reply), buffer_slice(&expected)));
    }
    return 0;
}

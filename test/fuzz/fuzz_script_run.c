/* Fuzzes scripts and libraries. None may crash, overrun its time limit, leak memory, or affect the
 * next script.
 *
 * The clock is this thread's CPU time. A whole second of overrun is allowed: this build is slow. */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/check.h"
#include "base/status.h"
#include "script/script.h"

#define LIMIT_NS 20000000u
#define LATE_NS  1000000000u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* A script that returns a fingerprint of its environment. */
static const char probe[] =
    "local t = {} "
    "for name, value in pairs(_G) do "
    "  t[#t + 1] = name .. type(value) "
    "  if type(value) == 'table' and name ~= '_G' then "
    "    for k, v in pairs(value) do t[#t + 1] = name .. k .. type(v) end end end "
    "table.sort(t) math.randomseed(1) "
    "return {redis.sha1hex(table.concat(t)), ('x'):rep(3), cjson.encode({1, 0.1, {}}), "
    "tostring(getmetatable('').__index == string), #KEYS, #ARGV, next(redis) ~= nil, "
    "math.random(9)}";

static uint64_t processor_ns(void *context)
{
    struct timespec t;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
    return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

/* The command's first byte selects a canned reply. */
static int call(void *context, const struct script_call *c, struct slice *ret_reply)
{
    static const char *const replies[] = {"+OK\r\n",
                                          "-ERR x\r\n",
                                          ":5\r\n",
                                          "$-1\r\n",
                                          "*2\r\n$1\r\na\r\n*0\r\n",
                                          "%1\r\n+a\r\n_\r\n",
                                          "~1\r\n,1.5\r\n",
                                          "=5\r\ntxt:a\r\n",
                                          "#t\r\n",
                                          "(12\r\n"};
    unsigned first = c->argv[0].len > 0 ? c->argv[0].data[0] : 0;
    if (first == 'C')
        return ST_COLD;
    *ret_reply = slice_str(c->asks_right ? ":1\r\n" : replies[first % ARRAY_SIZE(replies)]);
    return 0;
}

static const struct script_host host = {.now_ns = processor_ns, .call = call};

static void run(struct script *s, struct slice text, uint64_t limit_ns, struct buffer *reply)
{
    char sha1[SCRIPT_SHA1_BYTES];
    script_sha1(text, sha1);
    struct slice words[] = {slice_str("k"), slice_str("a")};
    struct script_run r = {.sha1 = sha1,
                           .text = text,
                           .function = slice_str("f"),
                           .keys = words,
                           .args = words + 1,
                           .key_count = 1,
                           .arg_count = 1,
                           .resp = 2 + text.len % 2,
                           .time_ns_max = limit_ns};
    uint64_t start = processor_ns(NULL);
    int st = script_run(s, &r, reply);
    CHECK((st == ST_COLD) == (reply->len == 0));
    CHECK(processor_ns(NULL) - start < limit_ns + LATE_NS);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct script_memory memory = {.bytes_max = 32 << 20};
    static struct script *s;
    static struct buffer before;
    BUFFER_AUTO struct buffer reply = {0}, after = {0};
    if (s == NULL) {
        s = script_create(&host, &memory);
        run(s, slice_str(probe), 1000 * (uint64_t)LIMIT_NS, &before);
    }
    run(s, slice_make(data, size), LIMIT_NS, &reply);
    run(s, slice_str(probe), 1000 * (uint64_t)LIMIT_NS, &after);
    CHECK(slice_equal(buffer_slice(&before), buffer_slice(&after)));
    struct script *libraries = script_create_for_libraries(&host, &memory);
    buffer_clear(&reply);
    run(libraries, slice_make(data, size), LIMIT_NS, &reply);
    script_free(libraries);
    CHECK(memory.used_bytes < 40 << 20);
    return 0;
}

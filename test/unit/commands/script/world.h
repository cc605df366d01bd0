/* Fixture: an interpreter, a fake database with a few commands, and a clock that advances on every
 * read. */
#pragma once

#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/map.h"
#include "base/mem.h"
#include "base/number.h"
#include "base/status.h"
#include "script/script.h"

struct world {
    struct script *script;
    struct script_memory memory;
    uint64_t now_ns, look_ns; /* each clock read adds look_ns to now_ns */
    struct map *values;       /* key to char * */
    struct buffer reply, log;
    uint8_t resp;
    int calls;
    struct slice keys[8], args[8];
    int key_count, arg_count;
    uint64_t time_ns_max;
    uint64_t stalled_ns; /* the part of now_ns spent off the CPU */
};

static inline uint64_t world_now(void *context)
{
    struct world *w = context;
    return w->now_ns += w->look_ns;
}

static inline void world_log(void *context, enum script_level level, struct slice text)
{
    struct world *w = context;
    buffer_printf(&w->log, "%d %.*s\n", level, (int)text.len, (const char *)text.data);
}

static inline void world_bulk(struct world *w, struct slice text)
{
    buffer_printf(&w->reply, "$%zu\r\n", text.len);
    buffer_append_slice(&w->reply, text);
    buffer_append(&w->reply, "\r\n", 2);
}

static inline const char *world_get(struct world *w, struct slice key)
{
    return map_get(w->values, key);
}

static inline void world_set(struct world *w, struct slice key, struct slice value)
{
    char *copy = mem_zalloc(value.len + 1);
    if (value.len > 0)
        memcpy(copy, value.data, value.len);
    free(map_put(w->values, key, copy));
}

/* Returns fixed replies for commands on types other than strings. */
static inline const char *world_canned(struct slice name, uint8_t resp)
{
    static const char *const replies[][3] = {
        {"hset", ":1\r\n", ":1\r\n"},
        {"sadd", ":1\r\n", ":1\r\n"},
        {"zadd", ":1\r\n", ":1\r\n"},
        {"hgetall", "*2\r\n$1\r\nf\r\n$1\r\nv\r\n", "%1\r\n$1\r\nf\r\n$1\r\nv\r\n"},
        {"smembers", "*1\r\n$1\r\nm\r\n", "~1\r\n$1\r\nm\r\n"},
        {"zscore", "$3\r\n1.5\r\n", ",1.5\r\n"}};
    for (size_t i = 0; i < sizeof(replies) / sizeof(replies[0]); i++)
        if (slice_is_word(name, replies[i][0]))
            return replies[i][resp - 1];
    return NULL;
}

static inline int world_call(void *context, const struct script_call *call, struct slice *ret_reply)
{
    struct world *w = context;
    const struct slice *argv = call->argv;
    w->calls++;
    buffer_clear(&w->reply);
    const char *value = call->argc > 1 ? world_get(w, argv[1]) : NULL;
    if (call->asks_right)
        buffer_append_str(&w->reply, slice_is_word(argv[0], "get") ? ":1\r\n"
                                     : slice_is_word(argv[0], "set")
                                         ? ":0\r\n"
                                         : "-ERR Unknown Redis command called from script\r\n");
    else if (slice_is_word(argv[0], "echo") && call->argc == 2)
        world_bulk(w, argv[1]);
    else if (slice_is_word(argv[0], "raw") && call->argc == 2) /* the reply is the argument */
        buffer_append_slice(&w->reply, argv[1]);
    else if (slice_is_word(argv[0], "cold"))
        return ST_COLD;
    else if (slice_is_word(argv[0], "slow")) { /* like LCS on long values */
        w->now_ns += w->time_ns_max / 4;
        buffer_append_str(&w->reply, "+OK\r\n");
    } else if (slice_is_word(argv[0], "stall")) {
        w->now_ns += 2 * w->time_ns_max;
        w->stalled_ns += 2 * w->time_ns_max;
        buffer_append_str(&w->reply, "+OK\r\n");
    } else if (slice_is_word(argv[0], "get") && call->argc == 2 && value != NULL)
        world_bulk(w, slice_str(value));
    else if (slice_is_word(argv[0], "get") && call->argc == 2)
        buffer_append_str(&w->reply, call->resp == 2 ? "$-1\r\n" : "_\r\n");
    else if (slice_is_word(argv[0], "set") && call->argc == 3) {
        world_set(w, argv[1], argv[2]);
        buffer_append_str(&w->reply, "+OK\r\n");
    } else if (slice_is_word(argv[0], "incr") && call->argc == 2) {
        char digits[NUMBER_TEXT_MAX];
        int64_t number = value != NULL ? atoll(value) + 1 : 1;
        world_set(w, argv[1], slice_make(digits, number_format_i64(digits, number)));
        buffer_printf(&w->reply, ":%" PRId64 "\r\n", number);
    } else if (slice_is_word(argv[0], "set") || slice_is_word(argv[0], "get") ||
               slice_is_word(argv[0], "incr"))
        buffer_append_str(&w->reply,
                          "-ERR Wrong number of args calling Redis command from script\r\n");
    else if (world_canned(argv[0], call->resp) != NULL)
        buffer_append_str(&w->reply, world_canned(argv[0], call->resp));
    else
        buffer_append_str(&w->reply, "-ERR Unknown Redis command called from script\r\n");
    *ret_reply = buffer_slice(&w->reply);
    return 0;
}

static inline uint64_t world_ran(void *context)
{
    const struct world *w = context;
    return w->now_ns - w->stalled_ns;
}

static const struct script_host world_host = {
    .now_ns = world_now,
    .ran_ns = world_ran,
    .call = world_call,
    .log = world_log,
};

static inline void world_forget(struct world *w)
{
    size_t at = 0;
    struct slice key;
    void *value;
    while (map_next(w->values, &at, &key, &value))
        free(value);
    map_free(w->values);
    w->values = map_create(0);
}

static inline void world_open(struct world *w)
{
    *w = (struct world){.resp = 2, .time_ns_max = 1000000000, .look_ns = 1000};
    w->memory.bytes_max = 64 << 20;
    w->values = map_create(0);
    w->script = script_create(&world_host, &w->memory);
}

static inline void world_close(struct world *w)
{
    script_free(w->script);
    world_forget(w);
    map_free(w->values);
    buffer_free(&w->reply);
    buffer_free(&w->log);
    assert_int_equal(w->memory.used_bytes, 0);
}

/* Runs the text and appends its reply; returns what script_run() does. */
static inline int world_run(struct world *w, struct slice text, struct buffer *reply)
{
    char sha1[SCRIPT_SHA1_BYTES];
    script_sha1(text, sha1);
    struct script_run run = {.sha1 = sha1,
                             .text = text,
                             .keys = w->keys,
                             .key_count = w->key_count,
                             .args = w->args,
                             .arg_count = w->arg_count,
                             .resp = w->resp,
                             .time_ns_max = w->time_ns_max,
                             .seed = 1,
                             .context = w};
    return script_run(w->script, &run, reply);
}

/* Runs a script, and checks its status and reply. */
static inline void world_expect(struct world *w, const char *text, int status, const char *expected)
{
    BUFFER_AUTO struct buffer reply = {0};
    int st = world_run(w, slice_str(text), &reply);
    buffer_append_u8(&reply, 0);
    if (st != status || strcmp((char *)reply.data, expected) != 0)
        fail_msg("%s\n  gave     %s %s\n  expected %s %s", text, status_name(st), reply.data,
                 status_name(status), expected);
}

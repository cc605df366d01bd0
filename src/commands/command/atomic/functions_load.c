/* Turns FUNCTION LOAD, RESTORE, DELETE and FLUSH into a change of the libraries (node/libraries.h).
 * New code runs once here, in an interpreter of its own, to find out what it registers. */
#include <stdlib.h>

#include "call/limits.h"
#include "command/admin.h"
#include "command/atomic/eval_private.h"
#include "command/atomic/functions.h"
#include "command/front_state.h"
#include "types/dump_libraries.h"

#define WORD_SHOWN_BYTES 128

_Static_assert(LIBRARY_SHA1_BYTES == SCRIPT_SHA1_BYTES, "the same");

struct loading {
    struct eval_run run; /* the context of the interpreter's callbacks */
    struct call *call;
    struct buffer functions; /* those of the current library */
    struct buffer libraries; /* in the order of the command */
    struct buffer error;     /* a RESP reply */
};

static bool fail(struct loading *l, const char *text)
{
    buffer_clear(&l->error);
    buffer_printf(&l->error, "-%s\r\n", text);
    return false;
}

static void on_registered(void *context, struct slice name, struct slice description,
                          unsigned flags)
{
    struct loading *l = container_of((struct eval_run *)context, struct loading, run);
    const struct library_function function = {name, description, (uint8_t)flags};
    if (l->functions.len <= LIBRARIES_BYTES_MAX) /* else load() refuses the library */
        library_append_function(&l->functions, &function);
}

/* All libraries of a command or an EXEC share script-time-max. */
static int compile(struct loading *l, struct script_run *run)
{
    const struct call *c = l->call;
    uint64_t ns_max = call_time_ns_max(c), begin_ns = eval_host.now_ns(&l->run);
    unsigned flags;
    if (c->script->ns >= ns_max)
        return ST_TIMEOUT;
    run->time_ns_max = ns_max - c->script->ns;
    struct script *script = functions_interpreter(c->front);
    buffer_clear(&l->run.eval->log);
    int st = script_compile(script, run, &flags, &l->error);
    eval_log_write(l->run.eval);
    script_free(script);
    c->script->ns += eval_host.now_ns(&l->run) - begin_ns;
    return st;
}

static bool load(struct loading *l, struct slice code)
{
    char sha1[SCRIPT_SHA1_BYTES] = {0};
    struct library library = {.sha1 = slice_make(sha1, sizeof(sha1)), .code = code};
    struct script_run run = {
        .sha1 = sha1, .text = code, .registered = on_registered, .context = &l->run};
    if (code.len > LIBRARIES_BYTES_MAX)
        return fail(l, "ERR " LIBRARIES_FULL_TEXT);
    if (script_library_name(&code, &library.name, &l->error) != 0)
        return false;
    script_sha1(library.code, sha1);
    buffer_clear(&l->functions);
    int st = compile(l, &run);
    if (st == ST_TIMEOUT)
        return fail(l, SCRIPT_REGISTER_ERROR "ERR FUNCTION LOAD timeout");
    if (st != 0)
        return false;
    if (l->functions.len == 0)
        return fail(l, "ERR No functions registered");
    if (l->libraries.len + library.code.len + l->functions.len > LIBRARIES_BYTES_MAX)
        return fail(l, "ERR " LIBRARIES_FULL_TEXT);
    library.functions = buffer_slice(&l->functions);
    libraries_append(&l->libraries, &library);
    return true;
}

static bool load_payload(struct loading *l, struct slice payload)
{
    BUFFER_AUTO struct buffer code = {0};
    struct rdb_in in;
    if (!dump_libraries_open(payload, LIBRARIES_BYTES_MAX, &in))
        return fail(l, "ERR DUMP payload version or checksum are wrong");
    while (dump_libraries_next(&in, &code))
        if (!load(l, buffer_slice(&code)))
            return false;
    if (in.status == ST_UNSUPPORTED)
        return fail(l, "ERR given type is not a function");
    if (in.status == ST_LIMIT)
        return fail(l, "ERR " LIBRARIES_FULL_TEXT);
    return in.status == 0 || fail(l, "ERR Failed loading library payload");
}

static int by_name(const void *a, const void *b)
{
    return slice_compare(((const struct library *)a)->name, ((const struct library *)b)->name);
}

static bool append_sorted(struct loading *l, struct buffer *set)
{
    BUFFER_AUTO struct buffer array = {0};
    struct slice rest = buffer_slice(&l->libraries);
    size_t count = 0;
    for (struct library library; libraries_next(&rest, &library); count++)
        buffer_append(&array, &library, sizeof(library));
    struct library *all = (void *)array.data;
    if (count > 1)
        qsort(all, count, sizeof(*all), by_name);
    for (size_t i = 0; i < count; i++) {
        if (i > 0 && slice_equal(all[i - 1].name, all[i].name))
            return fail(l, "ERR the payload has two libraries of one name");
        libraries_append(set, &all[i]);
    }
    return true;
}

static bool read_libraries(struct call *c, enum libraries_verb verb, struct buffer *change)
{
    struct loading l = {.run = {.eval = eval_of(c->front)}, .call = c};
    buffer_append_u8(change, (uint8_t)verb);
    bool loaded = c->command->does == DO_function_load ? load(&l, c->argv[c->argc - 1])
                                                       : load_payload(&l, c->argv[2]);
    loaded = loaded && append_sorted(&l, change);
    if (!loaded)
        reply_error(c, "%.*s", (int)l.error.len - 3, (const char *)l.error.data + 1);
    buffer_free(&l.functions);
    buffer_free(&l.libraries);
    buffer_free(&l.error);
    return loaded;
}

/* FUNCTION LOAD [REPLACE] code */
static bool read_load(struct call *c, struct buffer *change)
{
    for (int i = 2; i < c->argc - 1; i++) {
        struct slice word = c->argv[i];
        if (slice_is_word(word, "replace"))
            continue;
        reply_error(c, "ERR Unknown option given: %.*s",
                    (int)(word.len < WORD_SHOWN_BYTES ? word.len : WORD_SHOWN_BYTES),
                    (const char *)word.data);
        return false;
    }
    return read_libraries(c, c->argc > 3 ? LIBRARIES_REPLACE : LIBRARIES_APPEND, change);
}

/* FUNCTION RESTORE payload [FLUSH | APPEND | REPLACE] */
static bool read_restore(struct call *c, struct buffer *change)
{
    if (c->argc > 4)
        reply_subcommand_error(c);
    else if (c->argc == 3 || call_arg_is(c, 3, "append"))
        return read_libraries(c, LIBRARIES_APPEND, change);
    else if (call_arg_is(c, 3, "replace"))
        return read_libraries(c, LIBRARIES_REPLACE, change);
    else if (call_arg_is(c, 3, "flush"))
        return read_libraries(c, LIBRARIES_FLUSH, change);
    else
        reply_error(
            c, "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
    return false;
}

/* FUNCTION FLUSH [ASYNC | SYNC] */
static bool read_flush(struct call *c, struct buffer *change)
{
    if (c->argc > 3)
        reply_subcommand_error(c);
    else if (c->argc == 3 && !call_arg_is(c, 2, "sync") && !call_arg_is(c, 2, "async"))
        reply_error(c, "ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
    else
        buffer_append_u8(change, LIBRARIES_FLUSH);
    return change->len > 0;
}

bool functions_read_change(struct call *c, struct buffer *change)
{
    switch (c->command->does) {
    case DO_function_load:
        return read_load(c, change);
    case DO_function_restore:
        return read_restore(c, change);
    case DO_function_flush:
        return read_flush(c, change);
    default:
        CHECK(c->command->does == DO_function_delete);
        buffer_append_u8(change, LIBRARIES_DELETE);
        buffer_append_slice(change, c->argv[2]);
        return true;
    }
}

struct slice functions_loaded_name(const struct call *c)
{
    struct slice code = c->argv[c->argc - 1], name;
    CHECK(script_library_name(&code, &name, NULL) == 0);
    return name;
}

/* FCALL, and the subcommands of FUNCTION that change nothing. function_change.c has the others. */
#include "base/glob.h"
#include "call/handlers.h"
#include "command/atomic/eval.h"
#include "command/atomic/functions.h"
#include "script/script.h"

#define WORD_SHOWN_BYTES 128
#define MATCH_STEPS_MAX  20000000 /* of LIBRARYNAME, over all libraries */

void cmd_fcall(struct call *c)
{
    eval_run(c);
}

void cmd_fcall_ro(struct call *c)
{
    eval_run(c);
}

static void reply_function(struct call *c, const struct library_function *function)
{
    const char *flags[8 * sizeof(function->flags)];
    unsigned count = 0;
    for (unsigned flag = SCRIPT_NO_WRITES; script_flag_name(flag) != NULL; flag <<= 1)
        if (function->flags & flag)
            flags[count++] = script_flag_name(flag);
    reply_map(c, 3);
    reply_text(c, "name");
    reply_bulk(c, function->name);
    reply_text(c, "description");
    if (function->description.data != NULL)
        reply_bulk(c, function->description);
    else
        reply_null(c);
    reply_text(c, "flags");
    reply_set(c, count);
    for (unsigned i = 0; i < count; i++)
        reply_status(c, flags[i]);
}

static void reply_library(struct call *c, struct library library, bool with_code)
{
    reply_map(c, with_code ? 4 : 3);
    reply_text(c, "library_name");
    reply_bulk(c, library.name);
    reply_text(c, "engine");
    reply_text(c, "LUA");
    reply_text(c, "functions");
    reply_array(c, library_count_functions(&library));
    for (struct library_function function; library_next_function(&library.functions, &function);)
        reply_function(c, &function);
    if (with_code) {
        reply_text(c, "library_code");
        reply_bulk(c, library.code);
    }
}

static void reply_matches(struct call *c, struct slice pattern, bool with_code)
{
    struct slice set = functions_libraries(c->front);
    struct library library;
    int64_t steps = MATCH_STEPS_MAX;
    uint64_t count = 0;
    for (struct slice rest = set; steps >= 0 && libraries_next(&rest, &library);)
        count += glob_match_within(pattern, library.name, true, &steps);
    if (steps < 0) {
        reply_error(c, "ERR matching the names takes too long: use a simpler pattern");
        return;
    }
    reply_array(c, count);
    while (libraries_next(&set, &library))
        if (glob_match(pattern, library.name, true))
            reply_library(c, library, with_code);
}

/* FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE] */
void cmd_function_list(struct call *c)
{
    bool with_code = false;
    int pattern = 0;
    for (int i = 2; i < c->argc; i++) {
        struct slice word = call_arg(c, i);
        if (!with_code && slice_is_word(word, "withcode")) {
            with_code = true;
        } else if (pattern == 0 && slice_is_word(word, "libraryname")) {
            pattern = ++i;
        } else {
            reply_error(c, "ERR Unknown argument %.*s",
                        (int)(word.len < WORD_SHOWN_BYTES ? word.len : WORD_SHOWN_BYTES),
                        (const char *)word.data);
            return;
        }
    }
    if (pattern == c->argc)
        reply_error(c, "ERR library name argument was not given");
    else
        reply_matches(c, pattern != 0 ? call_arg(c, pattern) : slice_str("*"), with_code);
}

void cmd_function_dump(struct call *c)
{
    BUFFER_AUTO struct buffer payload = {0};
    functions_dump(functions_libraries(c->front), &payload);
    reply_bulk(c, buffer_slice(&payload));
}

void cmd_function_stats(struct call *c)
{
    uint64_t functions, libraries = libraries_count(functions_libraries(c->front), &functions);
    reply_map(c, 2);
    reply_text(c, "running_script");
    reply_null(c);
    reply_text(c, "engines");
    reply_map(c, 1);
    reply_text(c, "LUA");
    reply_map(c, 2);
    reply_text(c, "libraries_count");
    reply_int(c, (int64_t)libraries);
    reply_text(c, "functions_count");
    reply_int(c, (int64_t)functions);
}

void cmd_function_kill(struct call *c)
{
    cmd_script_kill(c);
}

void cmd_function_help(struct call *c)
{
    reply_help(c);
}

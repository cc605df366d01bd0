/* Lua's patterns, as Lua 5.1 matches them.
 *
 * Stock Lua's matcher can overflow the C stack or run forever. This one raises an error at
 * MATCH_DEPTH_MAX nested items, and checks the time limit. */
#pragma once

#include "script/state.h"

#define MATCH_DEPTH_MAX    1000
#define MATCH_CAPTURES_MAX 32

struct match {
    lua_State *L;
    struct script *s;
    const char *text, *end;
    int depth;
    int count;
    struct match_capture {
        const char *at;
        ptrdiff_t len; /* or one of enum match_len */
    } captures[MATCH_CAPTURES_MAX];
};

enum match_len { MATCH_OPEN = -1, MATCH_POSITION = -2 };

void match_init(struct match *m, lua_State *L, struct slice text);

/* Where the match that begins at `at` ends, or NULL. The pattern ends with a NUL. */
const char *match_at(struct match *m, const char *at, const char *pattern);

/* Pushes capture i, or the whole match from `at` to `end` when there is none and i is 0. */
void match_push(struct match *m, int i, const char *at, const char *end);
/* Pushes all captures and returns their number. If there are none and `whole` is set, pushes the
 * whole match. */
int match_push_all(struct match *m, const char *at, const char *end, bool whole);

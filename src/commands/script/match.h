/* Iterates over the matches of a compiled pattern in a text.
 *
 * Stock Lua's matcher can overflow the C stack or run forever. This one backtracks on an explicit
 * stack, and counts its steps against the time limit. */
#pragma once

#include "script/pattern.h"

/* A match raises "pattern too complex" on reaching this depth. Each bound of a capture adds one, as
 * does each *, + and -, and each ? that takes a byte. */
#define MATCH_DEPTH_MAX 1000

struct match_span {
    size_t from, to; /* offsets in the text; `to` is exclusive */
};

struct match {
    /* set by the caller */
    const struct pattern *pattern;
    struct slice text;
    size_t start, start_max; /* the offsets at which the next match may start */

    /* set by match_next() */
    struct pattern_captures kinds;
    struct match_span whole;
    struct match_span captures[PATTERN_CAPTURES_MAX]; /* last: unused ones need no memory */
};

/* Finds the next match, and moves m->start past it. Overwrites the script's text builder. */
bool match_next(lua_State *L, struct match *m);

/* The values of a match are its captures, or else its whole text. */
static inline int match_value_count(const struct match *m)
{
    return m->kinds.count > 0 ? m->kinds.count : 1;
}

/* Pushes `count` values from index `first` on, and returns `count`. */
int match_push(lua_State *L, const struct match *m, int first, int count);

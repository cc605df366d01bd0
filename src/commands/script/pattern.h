/* Compiles the patterns of Lua 5.1 (reference manual, section 5.4.1) for match.h.
 *
 * A pattern has no alternatives and repeats only single bytes. So it becomes a flat list of items
 * that every match passes in order, and all captures are numbered and paired here.
 *
 * A malformed pattern compiles too: its list ends in ITEM_ERROR, because Lua reports the mistake
 * only if a match gets that far. Character classes are those of ASCII.
 *
 * Only the start of a long pattern is compiled in advance, so that memory is bounded. Its list ends
 * in ITEM_MORE, from which the matcher compiles piece by piece. */
#pragma once

#include "script/state.h"

#define PATTERN_CAPTURES_MAX 32

struct byte_set {
    uint64_t words[4];
};

static inline bool byte_set_has(const struct byte_set *set, uint8_t byte)
{
    return set->words[byte / 64] >> (byte % 64) & 1;
}

enum item_kind {
    ITEM_LITERAL,  /* `bytes` */
    ITEM_ONE,      /* a byte of `set`; x+ compiles as xx* */
    ITEM_OPTIONAL, /* `set`? */
    ITEM_GREEDY,   /* `set`* */
    ITEM_LAZY,     /* `set`- */
    ITEM_FRONTIER, /* %f`set` */
    ITEM_BALANCED, /* %b and two `bytes` */
    ITEM_OPEN,     /* `capture` starts here */
    ITEM_CLOSE,    /* `capture` ends here */
    ITEM_COPY,     /* the text of `capture` */
    ITEM_TEXT_END, /* $ */
    ITEM_MORE,     /* the pattern continues at `rest` */
    ITEM_ACCEPT,   /* the last item of a valid pattern; `rest` has all captures */
    ITEM_ERROR,    /* the last item of a malformed one: raises `error` */
};

struct pattern_captures {
    int count;
    uint32_t positions, unclosed; /* a bit for each capture: it is "()"; it lacks its ")" */
};

struct pattern_rest {
    const char *source;
    struct pattern_captures captures; /* those before `source` */
};

struct pattern_item {
    enum item_kind kind;
    union {
        struct byte_set set;
        struct slice bytes; /* part of the source */
        int capture;
        const char *error;
        struct pattern_rest rest;
    };
};

struct pattern {
    const char *source;
    size_t item_count;
    struct pattern_item items[];
};

/* Compiles up to `constructs` bytes, sets or parentheses, and returns the number of items. */
#define PATTERN_ITEMS(constructs) (2 * (constructs) + 1) /* the room that `items` needs */
size_t pattern_compile(lua_State *L, struct pattern_rest from, int constructs,
                       struct pattern_item *items);

static inline const struct pattern_item *pattern_last(const struct pattern *p)
{
    return &p->items[p->item_count - 1];
}

/* Creates the cache of compiled patterns. */
void pattern_open(lua_State *L);

/* Pushes a userdata with the compiled `source`, which points into the string at stack index `arg`
 * and ends at the first NUL. A leading ^ is an ordinary byte. The result is valid while the caller
 * keeps both the userdata and the string. Overwrites the script's text builder. */
const struct pattern *pattern_push(lua_State *L, int arg, const char *source);

#include "script/match.h"

#define PIECE_CONSTRUCTS 4
#define MISMATCH         SIZE_MAX /* in place of a length */

struct cursor {
    const struct pattern_item *item;
    size_t at; /* offset in the text */
    int depth;
};

/* A repetition that can still take another length. Captures need no undoing: the items after the
 * repetition run again, and overwrite theirs. */
struct choice {
    struct cursor tried; /* the repetition, and where its latest attempt ended */
    size_t from;         /* where it starts */
};

/* Items from the rest of a long pattern. With n choices on the stack they go into piece n: those
 * choices can only point into earlier pieces. */
struct piece {
    struct pattern_item items[PATTERN_ITEMS(PIECE_CONSTRUCTS)];
};

struct matcher {
    lua_State *L;
    struct script *s;
    struct match *match;
    struct slice text;
    struct choice *choices;
    size_t choice_count;
    struct piece *pieces;
};

static void count_bytes(const struct matcher *r, size_t bytes)
{
    script_step(r->L, r->s, bytes / 4 < STEPS_MAX ? (unsigned)(bytes / 4) : STEPS_MAX);
}

static bool in_set_at(const struct matcher *r, const struct pattern_item *item, size_t at)
{
    return at < r->text.len && byte_set_has(&item->set, r->text.data[at]);
}

static size_t equal_length(const struct matcher *r, size_t at, struct slice bytes)
{
    if (bytes.len == 0)
        return 0;
    if (bytes.len > r->text.len - at || bytes.data[0] != r->text.data[at])
        return MISMATCH;
    count_bytes(r, bytes.len);
    return memcmp(r->text.data + at, bytes.data, bytes.len) == 0 ? bytes.len : MISMATCH;
}

static size_t balanced_length(const struct matcher *r, size_t at, struct slice pair)
{
    size_t len = 0, level = 0;
    do {
        if (at + len == r->text.len)
            break;
        uint8_t byte = r->text.data[at + len++];
        level = level > 0 && byte == pair.data[1] ? level - 1 : level + (byte == pair.data[0]);
    } while (level > 0);
    count_bytes(r, len);
    return level == 0 && len >= 2 ? len : MISMATCH;
}

/* The text counts as having a NUL on either side. */
static bool is_frontier(struct slice text, size_t at, const struct byte_set *set)
{
    return byte_set_has(set, at < text.len ? text.data[at] : 0) &&
           !byte_set_has(set, at > 0 ? text.data[at - 1] : 0);
}

static void deepen(const struct matcher *r, struct cursor *c)
{
    if (++c->depth == MATCH_DEPTH_MAX)
        luaL_error(r->L, "pattern too complex");
}

/* Lets a repetition try `len` bytes first. */
static inline size_t choose(struct matcher *r, struct cursor *c, size_t len)
{
    deepen(r, c);
    r->choices[r->choice_count++] =
        (struct choice){.tried = {c->item, c->at + len, c->depth}, .from = c->at};
    return len;
}

/* Runs the cursor's item. Returns the number of bytes that it takes, or MISMATCH. */
static size_t run_item(struct matcher *r, struct cursor *c)
{
    const struct pattern_item *item = c->item;
    switch (item->kind) {
    case ITEM_LITERAL:
        return equal_length(r, c->at, item->bytes);
    case ITEM_ONE:
        return in_set_at(r, item, c->at) ? 1 : MISMATCH;
    case ITEM_OPTIONAL:
        return in_set_at(r, item, c->at) ? choose(r, c, 1) : 0;
    case ITEM_GREEDY: {
        size_t to = c->at;
        while (in_set_at(r, item, to))
            to++;
        count_bytes(r, to - c->at);
        return choose(r, c, to - c->at);
    }
    case ITEM_LAZY:
        return choose(r, c, 0);
    case ITEM_FRONTIER:
        return is_frontier(r->text, c->at, &item->set) ? 0 : MISMATCH;
    case ITEM_BALANCED:
        return balanced_length(r, c->at, item->bytes);
    case ITEM_OPEN:
        deepen(r, c);
        r->match->captures[item->capture].from = c->at;
        break;
    case ITEM_CLOSE:
        deepen(r, c);
        r->match->captures[item->capture].to = c->at;
        break;
    case ITEM_COPY: {
        struct match_span span = r->match->captures[item->capture];
        return equal_length(r, c->at, slice_make(r->text.data + span.from, span.to - span.from));
    }
    case ITEM_TEXT_END:
        return c->at == r->text.len ? 0 : MISMATCH;
    case ITEM_ERROR:
        luaL_error(r->L, "%s", item->error);
        break;
    case ITEM_MORE:
    case ITEM_ACCEPT:
        break;
    }
    return 0;
}

/* Gives the latest repetition its next length, and puts the cursor there. Returns false if no
 * repetition has another. */
static bool backtrack(struct matcher *r, struct cursor *c)
{
    for (; r->choice_count > 0; r->choice_count--) {
        struct choice *choice = &r->choices[r->choice_count - 1];
        struct cursor *tried = &choice->tried;
        bool grows = tried->item->kind == ITEM_LAZY;
        if (grows ? !in_set_at(r, tried->item, tried->at) : tried->at == choice->from)
            continue;
        tried->at = grows ? tried->at + 1 : tried->at - 1;
        *c = *tried;
        if (c->item->kind == ITEM_OPTIONAL) { /* it is skipped now, and leaves no trace */
            c->depth--;
            r->choice_count--;
        }
        return true;
    }
    return false;
}

/* Each choice belongs to a different item, and has added to the depth. Both bound their number. */
static void reserve_stack(struct matcher *r, const struct pattern *p)
{
    bool is_long = pattern_last(p)->kind == ITEM_MORE;
    size_t count = is_long ? MATCH_DEPTH_MAX : p->item_count;
    size_t bytes = count * (sizeof(struct choice) + (is_long ? sizeof(struct piece) : 0));
    r->s->text.len = 0;
    r->choices = (struct choice *)text_reserve(r->L, &r->s->text, bytes);
    r->pieces = (struct piece *)(r->choices + count);
}

bool match_next(lua_State *L, struct match *m)
{
    if (m->start > m->start_max)
        return false;
    struct matcher r = {.L = L, .s = script_of(L), .match = m, .text = m->text};
    const struct pattern *p = m->pattern;
    reserve_stack(&r, p);
    struct cursor c = {.item = p->items, .at = m->start};
    for (;;) {
        script_step(L, r.s, 1);
        if (c.item->kind == ITEM_ACCEPT)
            break;
        if (c.item->kind == ITEM_MORE) {
            struct pattern_item *items = r.pieces[r.choice_count].items;
            pattern_compile(L, c.item->rest, PIECE_CONSTRUCTS, items);
            c.item = items;
        }
        size_t len = run_item(&r, &c);
        if (len != MISMATCH) {
            c.at += len;
            c.item++;
        } else if (backtrack(&r, &c)) {
            c.item++;
        } else if (++m->start <= m->start_max) {
            c = (struct cursor){.item = p->items, .at = m->start};
        } else {
            return false;
        }
    }
    m->kinds = c.item->rest.captures;
    m->whole = (struct match_span){m->start, c.at};
    m->start = c.at > m->start ? c.at : c.at + 1;
    return true;
}

int match_push(lua_State *L, const struct match *m, int first, int count)
{
    const struct match_span *values = m->kinds.count > 0 ? m->captures : &m->whole;
    if (count > 1)
        luaL_checkstack(L, count, "too many captures");
    for (int i = first; i < first + count; i++) {
        const struct match_span *span = &values[i];
        if (m->kinds.unclosed >> i & 1)
            luaL_error(L, "unfinished capture");
        else if (m->kinds.positions >> i & 1)
            lua_pushinteger(L, (lua_Integer)span->from + 1);
        else
            lua_pushlstring(L, (const char *)m->text.data + span->from, span->to - span->from);
    }
    return count;
}

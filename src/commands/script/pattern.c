#include "script/pattern.h"

#include "base/hash.h"

#define CACHE_SLOTS      61
#define CACHED_BYTES_MAX 4096 /* longer patterns are compiled for each call */
#define HEAD_CONSTRUCTS  256  /* compiled in advance */
#define ITEM_STEPS       8

struct compiler {
    lua_State *L;
    struct script *s;
    const char *rest; /* the unread source */
    struct pattern_captures captures;
    struct pattern_item *items;
    struct pattern_item *last; /* NULL before the first item */
};

/* --- sets --- */

/* Each class as ranges of bytes. */
static const struct byte_class {
    uint8_t count, ranges[4][2];
} classes['z' + 1] = {
    ['a'] = {2, {{'A', 'Z'}, {'a', 'z'}}},
    ['c'] = {2, {{0, 31}, {127, 127}}},
    ['d'] = {1, {{'0', '9'}}},
    ['l'] = {1, {{'a', 'z'}}},
    ['p'] = {4, {{'!', '/'}, {':', '@'}, {'[', '`'}, {'{', '~'}}},
    ['s'] = {2, {{'\t', '\r'}, {' ', ' '}}},
    ['u'] = {1, {{'A', 'Z'}}},
    ['w'] = {3, {{'0', '9'}, {'A', 'Z'}, {'a', 'z'}}},
    ['x'] = {3, {{'0', '9'}, {'A', 'F'}, {'a', 'f'}}},
    ['z'] = {1, {{0, 0}}},
};

/* The class that a letter of either case names, or NULL. */
static const struct byte_class *class_named(uint8_t letter)
{
    size_t lower = letter | 0x20;
    return lower < ARRAY_SIZE(classes) && classes[lower].count > 0 ? &classes[lower] : NULL;
}

static void add_range(struct byte_set *set, uint8_t low, uint8_t high)
{
    for (int word = low / 64; word <= high / 64; word++) {
        uint64_t from_low = word == low / 64 ? UINT64_MAX << (low % 64) : UINT64_MAX;
        uint64_t to_high = word == high / 64 ? UINT64_MAX >> (63 - high % 64) : UINT64_MAX;
        set->words[word] |= from_low & to_high;
    }
}

static void add_set(struct byte_set *set, const struct byte_set *other, bool complement)
{
    for (size_t i = 0; i < ARRAY_SIZE(set->words); i++)
        set->words[i] |= complement ? ~other->words[i] : other->words[i];
}

/* Adds what `byte` stands for after a %. */
static void add_escaped(struct byte_set *set, uint8_t byte)
{
    const struct byte_class *named = class_named(byte);
    if (named == NULL) {
        add_range(set, byte, byte);
        return;
    }
    struct byte_set members = {0};
    for (int i = 0; i < named->count; i++)
        add_range(&members, named->ranges[i][0], named->ranges[i][1]);
    add_set(set, &members, byte < 'a');
}

/* --- items --- */

static struct pattern_item *emit(struct compiler *c, enum item_kind kind)
{
    c->last = c->last == NULL ? c->items : c->last + 1;
    *c->last = (struct pattern_item){.kind = kind};
    return c->last;
}

static void emit_literal(struct compiler *c, const char *byte)
{
    struct slice *run = c->last != NULL && c->last->kind == ITEM_LITERAL ? &c->last->bytes : NULL;
    if (run != NULL && (const char *)run->data + run->len == byte)
        run->len++;
    else
        emit(c, ITEM_LITERAL)->bytes = slice_make(byte, 1);
}

static enum item_kind kind_for_suffix(char suffix)
{
    if (suffix == '*' || suffix == '+')
        return ITEM_GREEDY;
    return suffix == '-' ? ITEM_LAZY : suffix == '?' ? ITEM_OPTIONAL : ITEM_ONE;
}

/* Emits a set that was just read, and consumes its suffix if it has one. */
static void emit_set(struct compiler *c, const struct byte_set *set)
{
    enum item_kind kind = kind_for_suffix(*c->rest);
    if (kind != ITEM_ONE && *c->rest++ == '+')
        emit(c, ITEM_ONE)->set = *set;
    emit(c, kind)->set = *set;
}

/* --- syntax: each read_*() consumes a construct, and returns NULL or an error's text --- */

static bool take(struct compiler *c, const char *token)
{
    size_t len = 0;
    for (; token[len] != '\0'; len++)
        if (c->rest[len] != token[len])
            return false;
    c->rest += len;
    return true;
}

/* After a [. The set ends at the first ] that is neither escaped nor its first member. */
static const char *read_brackets(struct compiler *c, struct byte_set *set)
{
    bool complement = take(c, "^"), escaped = false;
    const uint8_t *body = (const uint8_t *)c->rest;
    size_t len = 0;
    for (; body[len] != ']' || escaped || len == 0; len++) {
        if (body[len] == '\0')
            return "malformed pattern (missing ']')";
        escaped = !escaped && body[len] == '%';
        script_step(c->L, c->s, 1);
    }
    struct byte_set members = {0};
    for (size_t i = 0, width; i < len; i += width) {
        width = body[i] == '%' ? 2 : len - i >= 3 && body[i + 1] == '-' ? 3 : 1;
        if (width == 2)
            add_escaped(&members, body[i + 1]);
        else
            add_range(&members, body[i], body[i + width - 1]);
        script_step(c->L, c->s, 1);
    }
    add_set(set, &members, complement);
    c->rest += len + 1;
    return NULL;
}

static const char *read_single(struct compiler *c)
{
    struct byte_set set = {0};
    if (take(c, "[")) {
        const char *error = read_brackets(c, &set);
        if (error != NULL)
            return error;
    } else if (take(c, ".")) {
        add_range(&set, 0, UINT8_MAX);
    } else {
        bool escaped = take(c, "%");
        uint8_t byte = (uint8_t)*c->rest++;
        if (byte == '\0')
            return "malformed pattern (ends with '%')";
        if (escaped && class_named(byte) != NULL) {
            add_escaped(&set, byte);
        } else if (kind_for_suffix(*c->rest) != ITEM_ONE) {
            add_range(&set, byte, byte);
        } else {
            emit_literal(c, c->rest - 1);
            return NULL;
        }
    }
    emit_set(c, &set);
    return NULL;
}

static const char *read_open(struct compiler *c)
{
    struct pattern_captures *p = &c->captures;
    if (p->count == PATTERN_CAPTURES_MAX)
        return "too many captures";
    if (take(c, ")"))
        p->positions |= 1u << p->count;
    else
        p->unclosed |= 1u << p->count;
    emit(c, ITEM_OPEN)->capture = p->count++;
    return NULL;
}

static const char *read_close(struct compiler *c)
{
    if (c->captures.unclosed == 0)
        return "invalid pattern capture";
    int innermost = 31 - __builtin_clz(c->captures.unclosed);
    c->captures.unclosed ^= 1u << innermost;
    emit(c, ITEM_CLOSE)->capture = innermost;
    return NULL;
}

static const char *read_copy(struct compiler *c)
{
    int number = c->rest[1] - '0';
    uint32_t bit = 1u << number >> 1; /* none for %0 */
    c->rest += 2;
    if (number > c->captures.count || (bit & ~c->captures.unclosed) == 0)
        return "invalid capture index";
    if (bit & c->captures.positions)
        emit(c, ITEM_ONE); /* the empty set: no text equals a position */
    else
        emit(c, ITEM_COPY)->capture = number - 1;
    return NULL;
}

static const char *read_balanced(struct compiler *c)
{
    if (strnlen(c->rest, 2) < 2)
        return "unbalanced pattern";
    emit(c, ITEM_BALANCED)->bytes = slice_make(c->rest, 2);
    c->rest += 2;
    return NULL;
}

static const char *read_frontier(struct compiler *c)
{
    struct byte_set set = {0};
    const char *error = take(c, "[") ? read_brackets(c, &set) : "missing '[' after '%f' in pattern";
    if (error == NULL)
        emit(c, ITEM_FRONTIER)->set = set;
    return error;
}

static const char *read_item(struct compiler *c)
{
    if (take(c, "("))
        return read_open(c);
    if (take(c, ")"))
        return read_close(c);
    if (take(c, "%b"))
        return read_balanced(c);
    if (take(c, "%f"))
        return read_frontier(c);
    if (c->rest[0] == '%' && c->rest[1] >= '0' && c->rest[1] <= '9')
        return read_copy(c);
    if (c->rest[1] != '\0' || !take(c, "$"))
        return read_single(c);
    emit(c, ITEM_TEXT_END);
    return NULL;
}

size_t pattern_compile(lua_State *L, struct pattern_rest from, int constructs,
                       struct pattern_item *items)
{
    struct compiler c = {
        .L = L, .s = script_of(L), .rest = from.source, .captures = from.captures, .items = items};
    const char *error = NULL;
    for (int i = 0; i < constructs && error == NULL && *c.rest != '\0'; i++) {
        error = read_item(&c);
        script_step(L, c.s, ITEM_STEPS);
    }
    if (error != NULL)
        emit(&c, ITEM_ERROR)->error = error;
    else
        emit(&c, *c.rest == '\0' ? ITEM_ACCEPT : ITEM_MORE)->rest =
            (struct pattern_rest){c.rest, c.captures};
    return (size_t)(c.last - items) + 1;
}

static const struct pattern *push_compiled(lua_State *L, const char *source)
{
    struct text *scratch = &script_of(L)->text;
    scratch->len = 0;
    struct pattern_item *items =
        (void *)text_reserve(L, scratch, PATTERN_ITEMS(HEAD_CONSTRUCTS) * sizeof(*items));
    size_t count =
        pattern_compile(L, (struct pattern_rest){.source = source}, HEAD_CONSTRUCTS, items);
    struct pattern *pattern = lua_newuserdata(L, sizeof(*pattern) + count * sizeof(*items));
    pattern->source = source;
    pattern->item_count = count;
    memcpy(pattern->items, items, count * sizeof(*items));
    return pattern;
}

/* --- the cache ---
 *
 * A Lua array holds a pattern at each slot, and its string at CACHE_SLOTS + slot. Lua interns
 * strings, so the address identifies a source. The slot depends only on the bytes, so that
 * simulations repeat. */

void pattern_open(lua_State *L)
{
    lua_createtable(L, 2 * CACHE_SLOTS, 0);
    lua_rawseti(L, LUA_REGISTRYINDEX, REGISTRY_PATTERNS);
}

const struct pattern *pattern_push(lua_State *L, int arg, const char *source)
{
    if (lua_objlen(L, arg) > CACHED_BYTES_MAX)
        return push_compiled(L, source);
    int slot = 1 + (int)(hash_bytes(0, source, strlen(source)) % CACHE_SLOTS);
    lua_rawgeti(L, LUA_REGISTRYINDEX, REGISTRY_PATTERNS);
    lua_rawgeti(L, -1, slot);
    const struct pattern *pattern = lua_touserdata(L, -1);
    if (pattern == NULL || pattern->source != source) {
        lua_pop(L, 1);
        pattern = push_compiled(L, source);
        lua_pushvalue(L, -1);
        lua_rawseti(L, -3, slot);
        lua_pushvalue(L, arg);
        lua_rawseti(L, -3, CACHE_SLOTS + slot);
    }
    lua_remove(L, -2);
    return pattern;
}

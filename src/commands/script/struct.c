/* The `struct` library, compatible with Redis: packs values as the bytes of a C struct.
 *
 *   < >     little, big endian (native)      ![n]    align to at most n bytes (1; `!` alone: 8)
 *   b h i l signed integers                  B H I L T   unsigned ones
 *   i[n] I[n]   of n bytes (4)               f d     float, double
 *   c[n]    n characters (1); 0: packing takes the whole string, unpacking as many as the number
 *           just parsed                      s       a string and a NUL
 *   x       a NUL                            space   nothing
 *
 * lay_out() alone reads formats. It turns one into fields with offsets, and hands them to a visitor
 * that packs, unpacks or measures. Fields are not stored, so a long format needs no memory, and the
 * leftmost error is reported. Every number passes through a 64-bit word. */
#include <ctype.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "script/state.h"

#define INTEGER_BYTES_MAX 32

enum kind { UNKNOWN, BYTE_ORDER_MARK, ALIGNMENT, GAP, CHARS, C_STRING, SIGNED, UNSIGNED, REAL };

static const struct letter {
    uint8_t kind;
    uint8_t bytes;
    bool counted; /* digits may follow, which replace `bytes` */
} letters[UINT8_MAX + 1] = {
    ['b'] = {SIGNED, 1, false},
    ['B'] = {UNSIGNED, 1, false},
    ['h'] = {SIGNED, 2, false},
    ['H'] = {UNSIGNED, 2, false},
    ['i'] = {SIGNED, 4, true},
    ['I'] = {UNSIGNED, 4, true},
    ['l'] = {SIGNED, 8, false},
    ['L'] = {UNSIGNED, 8, false},
    ['T'] = {UNSIGNED, 8, false},
    ['f'] = {REAL, 4, false},
    ['d'] = {REAL, 8, false},
    ['c'] = {CHARS, 1, true},
    ['s'] = {C_STRING, 0, false},
    ['x'] = {GAP, 1, false},
    [' '] = {GAP, 0, false},
    ['<'] = {BYTE_ORDER_MARK, 0, false},
    ['>'] = {BYTE_ORDER_MARK, 0, false},
    ['!'] = {ALIGNMENT, 8, true},
};

struct field {
    enum kind kind;
    size_t offset;
    size_t bytes; /* 0 for a string of variable length, until the visitor sets it */
    bool big_endian;
};

struct visitor {
    void (*visit)(lua_State *L, struct visitor *v, struct field *field);
    bool lenient;      /* unknown letters and digits are skipped */
    struct text *out;  /* packing */
    int arg;           /* packing: the last argument used */
    struct slice data; /* unpacking */
};

static bool is_number(enum kind kind)
{
    return kind >= SIGNED;
}

/* Visits the fields of a format, the first at `offset`. Returns the offset after the last. */
static size_t lay_out(lua_State *L, const char *format, size_t offset, struct visitor *v)
{
    struct script *s = script_of(L);
    bool big_endian = __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__;
    size_t alignment = 1;
    for (char *next; *format != '\0'; format = next) {
        struct letter letter = letters[(uint8_t)*format];
        next = (char *)format + 1;
        size_t bytes =
            letter.counted && isdigit((uint8_t)*next) ? strtoul(next, &next, 10) : letter.bytes;
        script_step(L, s, 3 + (unsigned)(next - format));

        /* A letter without data is an empty gap, whose errors come before the letter's own. */
        if (letter.kind < GAP)
            v->visit(L, v, &(struct field){.kind = GAP, .offset = offset});
        if (bytes > INT_MAX)
            luaL_error(L, "integral size overflow");
        if (is_number(letter.kind) && bytes > INTEGER_BYTES_MAX)
            luaL_error(L, "integral size %d is larger than limit of %d", (int)bytes,
                       INTEGER_BYTES_MAX);
        if (letter.kind == ALIGNMENT && __builtin_popcountl(bytes) != 1)
            luaL_error(L, "alignment %d is not a power of 2", (int)bytes);
        if (letter.kind == UNKNOWN && !(v->lenient && isalnum((uint8_t)*format)))
            luaL_argerror(L, 1, lua_pushfstring(L, "invalid format option '%c'", *format));

        if (letter.kind == BYTE_ORDER_MARK) {
            big_endian = *format == '>';
        } else if (letter.kind == ALIGNMENT) {
            alignment = bytes;
        } else if (letter.kind != UNKNOWN) {
            struct field field = {letter.kind, offset, bytes, big_endian};
            if (is_number(field.kind) && bytes > 0) {
                /* Not -offset & mask: that would move integers of widths such as 3. */
                size_t mask = (bytes < alignment ? bytes : alignment) - 1;
                field.offset += ((~offset & mask) + 1) & mask;
            }
            v->visit(L, v, &field);
            offset = field.offset + field.bytes;
        }
    }
    return offset;
}

/* --- numbers --- */

/* Out-of-range values convert as on x86, on every platform. */
static uint64_t integer_of(lua_Number n)
{
    if (n >= 0x1p63)
        return n < 0x1p64 ? (uint64_t)n : 0;
    return n >= -0x1p63 ? (uint64_t)(int64_t)n : (uint64_t)1 << 63;
}

static uint64_t word_of(const struct field *field, lua_Number n)
{
    if (field->kind != REAL)
        return integer_of(n);
    return field->bytes == sizeof(float) ? (union real){.narrow = (float)n}.narrow_bits
                                         : (union real){.wide = n}.wide_bits;
}

/* A wider field is zero beyond these bytes when packed, and is not read there. */
static size_t word_bytes(const struct field *field)
{
    return field->bytes < sizeof(uint64_t) ? field->bytes : sizeof(uint64_t);
}

static lua_Number number_of(const struct field *field, uint64_t word)
{
    if (field->kind == REAL)
        return field->bytes == sizeof(float) ? (union real){.narrow_bits = (uint32_t)word}.narrow
                                             : (union real){.wide_bits = word}.wide;
    if (field->kind == UNSIGNED || field->bytes == 0)
        return (lua_Number)word;
    size_t unused_bits = 64 - 8 * word_bytes(field);
    return (lua_Number)((int64_t)(word << unused_bits) >> unused_bits);
}

/* The offset of a word's byte; rank 0 is the least significant. */
static size_t byte_offset(const struct field *field, size_t rank)
{
    return field->offset + (field->big_endian ? field->bytes - 1 - rank : rank);
}

/* --- visitors --- */

static void zero_up_to(lua_State *L, struct text *out, size_t end)
{
    if (end > out->len)
        memset(text_reserve(L, out, end - out->len), 0, end - out->len);
    out->len = end;
}

static void pack_field(lua_State *L, struct visitor *v, struct field *field)
{
    if (field->kind == CHARS || field->kind == C_STRING) {
        size_t len;
        const char *text = luaL_checklstring(L, ++v->arg, &len);
        if (field->bytes > len)
            luaL_argerror(L, v->arg + 1, "string too short");
        if (field->bytes == 0)
            field->bytes = len + (field->kind == C_STRING); /* Lua's strings end with a NUL */
        text_append(L, v->out, text, field->bytes);
        return;
    }
    zero_up_to(L, v->out, field->offset + field->bytes);
    if (!is_number(field->kind))
        return;
    uint64_t word = word_of(field, luaL_checknumber(L, ++v->arg));
    for (size_t rank = 0; rank < word_bytes(field); rank++, word >>= 8)
        v->out->data[byte_offset(field, rank)] = (char)word;
}

static void check_within(lua_State *L, const struct field *field, struct slice data)
{
    size_t end;
    if (__builtin_add_overflow(field->offset, field->bytes, &end) || end > data.len)
        luaL_argerror(L, 2, "data string too short");
}

/* Sets the size of a string of variable length. `c0` consumes the last result for it. */
static void resolve_length(lua_State *L, struct field *field, struct slice data)
{
    if (field->kind == C_STRING) {
        field->bytes = strlen((const char *)data.data + field->offset) + 1;
        if (field->offset + field->bytes > data.len)
            luaL_error(L, "unfinished string in data");
    } else if (lua_gettop(L) > 2 && lua_isnumber(L, -1)) {
        field->bytes = integer_of(lua_tonumber(L, -1));
        check_within(L, field, data);
        lua_pop(L, 1);
    } else {
        luaL_error(L, "format 'c0' needs a previous size");
    }
}

static void unpack_field(lua_State *L, struct visitor *v, struct field *field)
{
    check_within(L, field, v->data);
    luaL_checkstack(L, 2, "too many results");
    if (is_number(field->kind)) {
        uint64_t word = 0;
        for (size_t rank = word_bytes(field); rank-- > 0;)
            word = word << 8 | v->data.data[byte_offset(field, rank)];
        lua_pushnumber(L, number_of(field, word));
    } else if (field->kind != GAP) {
        if (field->bytes == 0)
            resolve_length(L, field, v->data);
        lua_pushlstring(L, (const char *)v->data.data + field->offset,
                        field->bytes - (field->kind == C_STRING));
    }
}

static void measure_field(lua_State *L, struct visitor *v, struct field *field)
{
    if (field->bytes == 0 && (field->kind == CHARS || field->kind == C_STRING))
        luaL_argerror(
            L, 1,
            lua_pushfstring(L, "option '%s' has no fixed size", field->kind == CHARS ? "c0" : "s"));
}

/* --- the library --- */

static int pack(lua_State *L)
{
    const char *format = luaL_checkstring(L, 1);
    struct visitor v = {.visit = pack_field, .out = &script_of(L)->text, .arg = 1};
    v.out->len = 0;
    lua_pushnil(L); /* the error for a missing argument says "got nil" */
    size_t len = lay_out(L, format, 0, &v);
    lua_pushlstring(L, v.out->data, len);
    return 1;
}

static int unpack(lua_State *L)
{
    const char *format = luaL_checkstring(L, 1);
    struct visitor v = {.visit = unpack_field};
    v.data.data = (const uint8_t *)luaL_checklstring(L, 2, &v.data.len);
    lua_Integer from = luaL_optinteger(L, 3, 1);
    luaL_argcheck(L, from != 0, 3, "offset must be 1 or greater");
    luaL_argcheck(L, from > 0, 2, "data string too short");
    lua_settop(L, 2);
    lua_pushinteger(L, (lua_Integer)lay_out(L, format, (size_t)from - 1, &v) + 1);
    return lua_gettop(L) - 2;
}

static int size_of(lua_State *L)
{
    struct visitor v = {.visit = measure_field, .lenient = true};
    lua_pushinteger(L, (lua_Integer)lay_out(L, luaL_checkstring(L, 1), 0, &v));
    return 1;
}

void struct_open(lua_State *L)
{
    lua_newtable(L);
    lua_pushcfunction(L, pack);
    lua_setfield(L, -2, "pack");
    lua_pushcfunction(L, unpack);
    lua_setfield(L, -2, "unpack");
    lua_pushcfunction(L, size_of);
    lua_setfield(L, -2, "size");
}

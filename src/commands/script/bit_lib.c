/* The `bit` library, with the interface of Lua BitOp 1.0: operations on signed 32-bit integers.
 *
 * Each function is a row of `operations`, which evaluate() interprets. */
#include <string.h>

#include "script/state.h"

#define HEX_DIGITS 8

enum method {
    SAME,
    INVERTED,
    BYTES_REVERSED,
    SET_IN_ALL,
    SET_IN_ANY,
    SET_IN_ODD,
    LEFT,
    RIGHT,
    HEX
};
enum fill { FILL_ZERO, FILL_SIGN, FILL_SELF };

static const struct operation {
    const char *name;
    enum method method;
    enum fill fill; /* LEFT, RIGHT: the word whose bits move in */
} operations[] = {
    {"tobit", .method = SAME},
    {"bnot", .method = INVERTED},
    {"band", .method = SET_IN_ALL},
    {"bor", .method = SET_IN_ANY},
    {"bxor", .method = SET_IN_ODD},
    {"lshift", LEFT, FILL_ZERO},
    {"rshift", RIGHT, FILL_ZERO},
    {"arshift", RIGHT, FILL_SIGN},
    {"rol", LEFT, FILL_SELF},
    {"ror", RIGHT, FILL_SELF},
    {"bswap", .method = BYTES_REVERSED},
    {"tohex", .method = HEX},
};

/* Rounds to an integer modulo 2^32 by adding a bias, the method of Lua's lua_number2int() and of
 * BitOp. Any other method would give scripts different results beyond 2^51. */
static uint32_t operand(lua_State *L, int arg)
{
    double biased = luaL_checknumber(L, arg) + 0x1.8p52;
    uint64_t bits;
    memcpy(&bits, &biased, sizeof(bits));
    return (uint32_t)bits;
}

/* Puts the word and its fill side by side, and takes 32 bits of the 64. */
static uint32_t funnel_shift(const struct operation *op, uint64_t word, unsigned distance)
{
    uint64_t fill = op->fill == FILL_SELF ? word : op->fill == FILL_SIGN ? -(word >> 31) : 0;
    return (uint32_t)(op->method == LEFT ? (word << 32 | fill) >> (32 - distance)
                                         : (fill << 32 | word) >> distance);
}

/* If several further arguments are not numbers, the error names the last. */
static uint32_t combine(lua_State *L, enum method method, uint32_t first)
{
    uint32_t all = first, any = first, odd = first;
    for (int arg = lua_gettop(L); arg >= 2; arg--) {
        uint32_t word = operand(L, arg);
        all &= word;
        any |= word;
        odd ^= word;
    }
    return method == SET_IN_ALL ? all : method == SET_IN_ANY ? any : odd;
}

/* Pushes the last |width| digits, in upper case if the width is negative. */
static void push_hex(lua_State *L, uint32_t word, int32_t width)
{
    char text[HEX_DIGITS + 1] = "";
    for (int i = 0; i < HEX_DIGITS; i++) {
        unsigned digit = word << (4 * i) >> 28;
        text[i] = (char)(digit < 10 ? '0' + digit : (width < 0 ? 'A' : 'a') + digit - 10);
    }
    int32_t dropped = width < 0 ? HEX_DIGITS + width : HEX_DIGITS - width;
    lua_pushstring(L, dropped > 0 ? text + dropped : text);
}

static int evaluate(lua_State *L)
{
    const struct operation *op = lua_touserdata(L, lua_upvalueindex(1));
    uint32_t word = operand(L, 1);
    switch (op->method) {
    case SAME:
        break;
    case INVERTED:
        word = ~word;
        break;
    case BYTES_REVERSED:
        word = __builtin_bswap32(word);
        break;
    case SET_IN_ALL:
    case SET_IN_ANY:
    case SET_IN_ODD:
        word = combine(L, op->method, word);
        break;
    case LEFT:
    case RIGHT:
        word = funnel_shift(op, word, operand(L, 2) % 32);
        break;
    case HEX:
        push_hex(L, word, lua_gettop(L) > 1 ? (int32_t)operand(L, 2) : HEX_DIGITS);
        return 1;
    }
    lua_pushnumber(L, (int32_t)word);
    return 1;
}

void bit_open(lua_State *L)
{
    lua_newtable(L);
    for (size_t i = 0; i < ARRAY_SIZE(operations); i++) {
        lua_pushlightuserdata(L, (void *)&operations[i]);
        lua_pushcclosure(L, evaluate, 1);
        lua_setfield(L, -2, operations[i].name);
    }
}

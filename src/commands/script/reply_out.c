/* Converts Lua values to replies, as Redis does. Metatables are ignored.
 *
 * One loop visits the items of a nest. `wrappers` says which tables are not arrays.
 *
 * A table's element count is known only after its elements are encoded. So s->body gets the reply
 * without the headers of its aggregates, and s->heads says where they belong; both are joined at
 * the end. */
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "base/double_text.h"
#include "base/number.h"
#include "script/nest.h"

struct head {
    size_t at; /* offset in s->body */
    uint32_t count;
    char type;
};

/* A table with one of these fields stands for that RESP3 type. The first match wins. */
static const struct wrapper {
    const char *field;
    int lua_type;
    char type;
} wrappers[] = {
    {"err", LUA_TSTRING, '-'},
    {"ok", LUA_TSTRING, '+'},
    {"double", LUA_TNUMBER, ','},
    {"big_number", LUA_TSTRING, '('},
    {"verbatim_string", LUA_TTABLE, '='},
    {"map", LUA_TTABLE, '%'},
    {"set", LUA_TTABLE, '~'},
};

static void add_number(struct buffer *b, char type, int64_t number)
{
    char digits[NUMBER_TEXT_MAX];
    size_t len = number_format_i64(digits, number);
    buffer_append_u8(b, (uint8_t)type);
    buffer_append(b, digits, len);
    buffer_append(b, "\r\n", 2);
}

static void add_bulk(struct buffer *b, struct slice text)
{
    add_number(b, '$', (int64_t)text.len);
    buffer_append_slice(b, text);
    buffer_append(b, "\r\n", 2);
}

/* Replaces CR and LF with spaces, because a RESP line can't contain them. */
static void flatten(struct buffer *b, size_t from)
{
    for (size_t i = from; i < b->len; i++)
        if (b->data[i] == '\r' || b->data[i] == '\n')
            b->data[i] = ' ';
}

static void add_line(struct buffer *b, char type, struct slice text)
{
    buffer_append_u8(b, (uint8_t)type);
    buffer_append_slice(b, text);
    flatten(b, b->len - text.len);
    buffer_append(b, "\r\n", 2);
}

static void add_big_number(struct script *s, struct slice text)
{
    if (s->run->resp == 3) {
        add_line(&s->body, '(', text);
        return;
    }
    add_bulk(&s->body, text);
    flatten(&s->body, s->body.len - text.len - 2);
    memcpy(s->body.data + s->body.len - 2, "\r\n", 2);
}

static void add_null(struct script *s)
{
    buffer_append_str(&s->body, s->run->resp == 2 ? "$-1\r\n" : "_\r\n");
}

static void add_double(struct script *s, double number)
{
    char bytes[DOUBLE_TEXT_BYTES];
    struct slice text = double_text(bytes, number, s->redis_74);
    if (s->run->resp == 2)
        add_bulk(&s->body, text);
    else
        add_line(&s->body, ',', text);
}

static struct slice string_at(lua_State *L, int index)
{
    size_t len;
    const char *text = lua_tolstring(L, index, &len);
    return slice_make(text, len);
}

/* Out-of-range values become INT64_MIN on every platform, as on x86. */
static int64_t truncated(lua_Number number)
{
    return number >= -0x1p63 && number < 0x1p63 ? (int64_t)number : INT64_MIN;
}

void reply_out_error(struct buffer *reply, struct slice text)
{
    add_line(reply, '-', text);
}

/* Pushes a field of the table on top of the stack, if it has that type. */
static inline bool push_typed_field(lua_State *L, const char *name, int type)
{
    lua_pushlstring(L, name, strlen(name));
    lua_rawget(L, -2);
    if (lua_type(L, -1) == type)
        return true;
    lua_pop(L, 1);
    return false;
}

/* The data is NULL if the field is no string. The table keeps the string alive. */
static struct slice string_field(lua_State *L, const char *name)
{
    if (!push_typed_field(L, name, LUA_TSTRING))
        return slice_make(NULL, 0);
    struct slice text = string_at(L, -1);
    lua_pop(L, 1);
    return text;
}

static void add_verbatim(struct script *s, struct slice format, struct slice text)
{
    if (s->run->resp == 2) {
        add_bulk(&s->body, text);
        return;
    }
    add_number(&s->body, '=', (int64_t)text.len + 4);
    for (size_t i = 0; i < 3; i++)
        buffer_append_u8(&s->body, i < format.len ? format.data[i] : ' ');
    buffer_append_u8(&s->body, ':');
    buffer_append_slice(&s->body, text);
    buffer_append(&s->body, "\r\n", 2);
}

/* Returns the RESP3 type of the table on top of the stack. Unless that is an array, pushes the
 * wrapped value. */
static char unwrap(lua_State *L)
{
    for (const struct wrapper *w = wrappers; w < wrappers + ARRAY_SIZE(wrappers); w++) {
        if (!push_typed_field(L, w->field, w->lua_type))
            continue;
        if (w->type != '=' ||
            (string_field(L, "format").data != NULL && string_field(L, "string").data != NULL))
            return w->type;
        lua_pop(L, 1);
    }
    return '*';
}

/* Writes and pops a wrapped value that is no aggregate. */
static void add_wrapped(lua_State *L, struct script *s, char type)
{
    if (type == ',')
        add_double(s, lua_tonumber(L, -1));
    else if (type == '(')
        add_big_number(s, string_at(L, -1));
    else if (type == '=')
        add_verbatim(s, string_field(L, "format"), string_field(L, "string"));
    else
        add_line(&s->body, type, slice_str(lua_tostring(L, -1)));
    lua_pop(L, 1);
}

static void add_table(lua_State *L, struct script *s, struct nest *nest)
{
    struct head head = {.at = s->body.len, .type = unwrap(L)};
    if (head.type != '*' && head.type != '%' && head.type != '~') {
        add_wrapped(L, s, head.type);
        return;
    }
    nest_enter(nest, head.type == '*' ? NEST_SEQUENCE : head.type == '%' ? NEST_MAP : NEST_SET, 0);
    nest->level.mark = (uint32_t)s->heads.len;
    buffer_append(&s->heads, &head, sizeof(head));
}

static void end_aggregate(lua_State *L, struct script *s, struct nest_level level)
{
    struct head *head = (void *)(s->heads.data + level.mark);
    head->count = (uint32_t)(level.shape == NEST_MAP ? level.seen / 2 : level.seen);
    if (level.shape != NEST_SEQUENCE)
        lua_pop(L, 1); /* its wrapper is the current item again */
}

static void add_item(lua_State *L, struct script *s, struct nest *nest)
{
    /* By the script's protocol, the client's protocol, and the value. */
    static const char *const booleans[2][2][2] = {
        {{"$-1\r\n", ":1\r\n"}, {"_\r\n", ":1\r\n"}},
        {{":0\r\n", ":1\r\n"}, {"#f\r\n", "#t\r\n"}},
    };
    int type = lua_type(L, -1);
    struct slice text = type == LUA_TSTRING ? string_at(L, -1) : slice_make(NULL, 0);
    if (s->body.len + s->heads.len + text.len > SCRIPT_REPLY_BYTES_MAX)
        script_end(L, ST_LIMIT);
    script_step(L, s, 4);
    if (!lua_checkstack(L, 4))
        reply_out_error(&s->body, slice_str("ERR reached lua stack limit"));
    else if (type == LUA_TTABLE)
        add_table(L, s, nest);
    else if (type == LUA_TSTRING)
        add_bulk(&s->body, text);
    else if (type == LUA_TNUMBER)
        add_number(&s->body, ':', truncated(lua_tonumber(L, -1)));
    else if (type == LUA_TBOOLEAN)
        buffer_append_str(&s->body,
                          booleans[s->resp == 3][s->run->resp == 3][lua_toboolean(L, -1)]);
    else
        add_null(s);
}

void reply_out(lua_State *L, struct buffer *reply)
{
    struct script *s = script_of(L);
    buffer_clear(&s->body);
    buffer_clear(&s->heads);
    struct nest nest = nest_make(s);
    do {
        add_item(L, s, &nest);
        for (; nest.depth > 0 && !nest_next(L, &nest); nest_leave(&nest))
            end_aggregate(L, s, nest.level);
    } while (nest.depth > 0);
    lua_pop(L, 1);

    size_t from = 0;
    for (size_t i = 0; i < s->heads.len; i += sizeof(struct head)) {
        struct head head;
        memcpy(&head, s->heads.data + i, sizeof(head));
        buffer_append(reply, s->body.data + from, head.at - from);
        from = head.at;
        if (head.type == '%' && s->run->resp == 2)
            add_number(reply, '*', (int64_t)head.count * 2);
        else
            add_number(reply, head.type == '~' && s->run->resp == 2 ? '*' : head.type, head.count);
    }
    buffer_append(reply, s->body.data + from, s->body.len - from);
}

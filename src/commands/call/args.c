#include "call/args.h"

#include <ctype.h>
#include <errno.h>
#include <math.h>
#include <stdlib.h>

#include "base/number.h"

#define CURSOR_TEXT_MAX 32

/* Parses as Redis does: strtoul(3) must consume the whole argument, with no leading space. */
bool call_arg_cursor(struct call *c, int i, uint64_t *ret_cursor)
{
    struct slice arg = call_arg(c, i);
    char text[CURSOR_TEXT_MAX];
    char *end = text;
    uint64_t cursor = 0;
    bool good = arg.len < sizeof(text) && (arg.len == 0 || !isspace(arg.data[0]));
    if (good) {
        if (arg.len > 0)
            memcpy(text, arg.data, arg.len);
        text[arg.len] = '\0';
        errno = 0;
        cursor = strtoul(text, &end, 10);
        good = errno == 0 && end == text + arg.len;
    }
    if (!good) {
        reply_error(c, "ERR invalid cursor");
        return false;
    }
    *ret_cursor = cursor;
    return true;
}

void reply_cursor(struct call *c, uint64_t cursor)
{
    char text[NUMBER_TEXT_MAX];
    reply_array(c, 2);
    reply_bulk(c, slice_make(text, number_format_u64(text, cursor)));
}

const char *call_parse_timeout(struct slice text, uint64_t now_ms, uint64_t *ret_ms)
{
    long double seconds;
    if (number_parse_float(text, &seconds) < 0)
        return "ERR timeout is not a float or out of range";
    long double ms = ceill(seconds * 1000);
    if (ms < 0)
        return "ERR timeout is negative";
    if (ms > (long double)(INT64_MAX - (int64_t)now_ms))
        return "ERR timeout is out of range";
    *ret_ms = (uint64_t)ms;
    return NULL;
}

#include "load/reply_end.h"

#include <string.h>

#include "base/number.h"

void reply_end_reset(struct reply_end *r)
{
    r->begun = r->nil = false;
    r->left = r->bytes = r->string_bytes = 0;
    r->error[0] = '\0';
}

/* `line` excludes the type byte and the line end. */
static bool take_line(struct reply_end *r, uint8_t type, struct slice line)
{
    int64_t number;
    bool outer = !r->begun;
    r->left = outer ? 0 : r->left - 1;
    r->begun = true;
    switch (type) {
    case '-':
        if (r->error[0] == '\0') {
            size_t len = line.len < REPLY_ERROR_BYTES ? line.len : REPLY_ERROR_BYTES;
            memcpy(r->error, line.data, len);
            r->error[len] = '\0';
        }
        return true;
    case '+':
    case ':':
        return true;
    case '$':
    case '*':
        if (number_parse_i64(line, &number) < 0 || number < -1 || number > INT32_MAX)
            return false;
        r->nil = r->nil || (outer && number == -1);
        if (outer && type == '$' && number > 0)
            r->string_bytes = (uint64_t)number;
        if (type == '*')
            r->left += number > 0 ? (uint64_t)number : 0;
        else
            r->bytes = number >= 0 ? (uint64_t)number + 2 : 0;
        return true;
    default:
        return false;
    }
}

enum reply_state reply_end_look(struct reply_end *r, const uint8_t *data, size_t len,
                                size_t *ret_used)
{
    const uint8_t *at = data, *end = data + len;
    enum reply_state state = REPLY_MORE;
    while (state == REPLY_MORE) {
        size_t there = (size_t)(end - at), passed = r->bytes < there ? (size_t)r->bytes : there;
        at += passed;
        r->bytes -= passed;
        const uint8_t *stop = memchr(at, '\n', (size_t)(end - at));
        if (r->begun && r->left == 0 && r->bytes == 0)
            state = REPLY_ENDED;
        else if (r->bytes > 0 || (stop == NULL && end - at <= REPLY_LINE_BYTES))
            break;
        else if (stop == NULL || stop - at < 2 || stop[-1] != '\r' ||
                 !take_line(r, at[0], slice_make(at + 1, (size_t)(stop - at) - 2)))
            state = REPLY_BROKEN;
        else
            at = stop + 1;
    }
    *ret_used = (size_t)(at - data);
    return state;
}

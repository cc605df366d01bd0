#include "base/text.h"

#include <errno.h>
#include <stdio.h>

#include "base/check.h"
#include "base/status.h"

#define UTF8_MARK       "\xef\xbb\xbf"
#define UTF8_MARK_BYTES 3
#define SPARE_BYTES     64 /* more than any one character becomes */

static struct slice after(struct slice s, size_t bytes)
{
    return bytes > 0 ? slice_make(s.data + bytes, s.len - bytes) : s;
}

const char *text_mark(struct slice head, size_t *ret_mark_bytes)
{
    static const struct {
        const char *name, *mark;
        size_t bytes;
    } marks[] = {
        {"UTF-32LE", "\xff\xfe\0\0", 4}, /* before UTF-16LE, whose mark it begins with */
        {"UTF-32BE", "\0\0\xfe\xff", 4}, {"UTF-16LE", "\xff\xfe", 2},
        {"UTF-16BE", "\xfe\xff", 2},     {"UTF-8", UTF8_MARK, UTF8_MARK_BYTES},
    };
    for (size_t i = 0; i < ARRAY_SIZE(marks); i++) {
        if (head.len >= marks[i].bytes && memcmp(head.data, marks[i].mark, marks[i].bytes) == 0) {
            *ret_mark_bytes = marks[i].bytes;
            return marks[i].name;
        }
    }
    *ret_mark_bytes = 0;
    return NULL;
}

bool text_is_wide(struct slice head)
{
    size_t mark_bytes;
    return text_mark(head, &mark_bytes) != NULL && mark_bytes != UTF8_MARK_BYTES;
}

struct slice text_unmarked(struct slice text)
{
    while (text.len >= UTF8_MARK_BYTES && memcmp(text.data, UTF8_MARK, UTF8_MARK_BYTES) == 0)
        text = after(text, UTF8_MARK_BYTES);
    return text;
}

int text_convert(iconv_t converter, struct slice *in, struct buffer *out)
{
    char *from = (char *)in->data; /* iconv(3) does not write there */
    size_t left = in->len;
    int err = E2BIG;
    while (left > 0 && err == E2BIG) {
        size_t reserved = 2 * left + SPARE_BYTES, room = reserved;
        char *to = (char *)buffer_reserve(out, reserved);
        err = iconv(converter, &from, &left, &to, &room) == (size_t)-1 ? errno : 0;
        out->len += reserved - room;
    }
    *in = slice_make(from, left);
    return err == EILSEQ ? ST_INVALID : 0;
}

int text_decode(struct slice bytes, struct buffer *out, char why[TEXT_WHY_BYTES])
{
    if (!text_is_wide(bytes)) {
        buffer_append_slice(out, text_unmarked(bytes));
        return 0;
    }
    size_t mark_bytes;
    const char *name = text_mark(bytes, &mark_bytes);
    iconv_t converter = iconv_open("UTF-8", name);
    if (converter == (iconv_t)-1) { /* NOLINT(performance-no-int-to-ptr): see iconv_open(3) */
        snprintf(why, TEXT_WHY_BYTES,
                 "the file is %s, for which this system's iconv has no module: save it as UTF-8",
                 name);
        return ST_INVALID;
    }
    bytes = after(bytes, mark_bytes);
    int st = text_convert(converter, &bytes, out);
    iconv_close(converter);
    if (st == 0 && bytes.len == 0)
        return 0;
    snprintf(why, TEXT_WHY_BYTES, "the file seems to be %s and damaged: save it again as UTF-8",
             name);
    return ST_INVALID;
}

int text_read(struct slice bytes, struct buffer *out, char why[TEXT_WHY_BYTES])
{
    size_t start = out->len;
    int st = text_decode(bytes, out, why);
    struct slice rest = after(buffer_slice(out), start);
    for (unsigned number = 1; st == 0 && rest.len > 0; number++) {
        struct slice line = text_line(&rest);
        if (memchr(line.data, '\0', line.len) == NULL)
            continue;
        snprintf(why, TEXT_WHY_BYTES,
                 "line %u has a NUL byte, so the file is binary, or UTF-16 without a byte-order "
                 "mark: save it as UTF-8",
                 number);
        st = ST_INVALID;
    }
    return st;
}

struct slice text_line(struct slice *rest)
{
    struct slice text = text_unmarked(*rest);
    size_t len = 0;
    while (len < text.len && text.data[len] != '\r' && text.data[len] != '\n')
        len++;
    bool crlf = len + 1 < text.len && text.data[len] == '\r' && text.data[len + 1] == '\n';
    *rest = after(text, len + (len < text.len) + crlf);
    return slice_make(text.data, len);
}

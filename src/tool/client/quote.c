#include "client/quote.h"

#include <stdarg.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/status.h"
#include "base/utf8.h"
#include "client/print.h"
#include "wire/resp.h"
#include "wire/resp_quote.h"

int quote_split(struct slice line, struct quote_args *ret_args)
{
    struct quote_args args = {0};
    BUFFER_AUTO struct buffer spans = {0};
    buffer_append_slice(&args.bytes, line); /* unquoted in place */
    int st = resp_split_line(args.bytes.data, line.len, &spans);
    size_t count = spans.len / sizeof(struct resp_span);
    if (st == 0 && count > QUOTE_ARGS_MAX)
        st = ST_LIMIT;
    if (st < 0) {
        buffer_free(&args.bytes);
        return st;
    }
    args.count = count;
    args.items = mem_alloc((count + 1) * sizeof(args.items[0]));
    for (size_t i = 0; i < count; i++) {
        const struct resp_span *span = (const struct resp_span *)spans.data + i;
        args.items[i] = slice_make(args.bytes.data + span->offset, span->len);
    }
    *ret_args = args;
    return 0;
}

void quote_args_free(struct quote_args *args)
{
    free(args->items);
    buffer_free(&args->bytes);
    *args = (struct quote_args){0};
}

void quote_append(struct buffer *out, struct slice bytes)
{
    resp_quote(out, bytes, SIZE_MAX);
}

void quote_append_utf8(struct buffer *out, struct slice text)
{
    for (size_t at = 0; at < text.len;) {
        size_t valid = utf8_valid_bytes(slice_make(text.data + at, text.len - at));
        buffer_append(out, text.data + at, valid);
        at += valid;
        if (at < text.len)
            buffer_printf(out, "\\x%02x", text.data[at++]);
    }
}

void quote_append_line(struct buffer *out, struct slice text)
{
    utf8_append_printable(out, text);
}

void quote_append_lines(struct buffer *out, struct slice text)
{
    size_t from = 0;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i], next = i + 1 < text.len ? text.data[i + 1] : 0;
        if (c == '\t' || c == '\n' || (c == '\r' && next == '\n')) {
            utf8_append_printable(out, slice_make(text.data + from, i - from));
            buffer_append_u8(out, c);
            from = i + 1;
        }
    }
    if (from < text.len)
        utf8_append_printable(out, slice_make(text.data + from, text.len - from));
}

void quote_fprintf(FILE *to, const char *format, ...)
{
    BUFFER_AUTO struct buffer shown = {0};
    char *text;
    va_list args;
    va_start(args, format);
    int len = vasprintf(&text, format, args);
    va_end(args);
    if (len < 0)
        return;
    quote_append_lines(&shown, slice_make(text, (size_t)len));
    free(text);
    print_buffer(to, &shown);
}

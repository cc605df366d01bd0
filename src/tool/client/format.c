#include "client/format.h"

#include <inttypes.h>
#include <stdio.h>

#include "client/quote.h"
#include "wire/resp_json.h"

static void tty_item(const struct resp_reply *reply, size_t indent, struct buffer *out);

static void pad(struct buffer *out, size_t columns)
{
    memset(buffer_reserve(out, columns + 1), ' ', columns);
    out->len += columns;
}

/* The value of a map's entry: behind its key when it is one line, else below. */
static void tty_map_value(const struct resp_reply *value, size_t indent, struct buffer *out)
{
    BUFFER_AUTO struct buffer text = {0};
    buffer_append_str(out, " => ");
    tty_item(value, indent, &text);
    if (value->count > 0 && memchr(text.data, '\n', text.len - 1) != NULL) {
        buffer_append_u8(out, '\n');
        pad(out, indent);
    }
    buffer_append_slice(out, buffer_slice(&text));
}

/* A member of a sorted set with its score. */
static bool is_scored(const struct resp_reply *reply)
{
    return reply->type == RESP_REPLY_ARRAY && reply->count == 2 &&
           reply->items[0].type == RESP_REPLY_STRING && reply->items[1].type == RESP_REPLY_DOUBLE;
}

static void tty_aggregate(const struct resp_reply *reply, size_t indent, struct buffer *out)
{
    bool map = reply->type == RESP_REPLY_MAP;
    size_t step = map ? 2 : 1, width = 0;
    char mark = map ? '#' : reply->type == RESP_REPLY_SET ? '~' : ')';
    for (size_t n = reply->count / step; n > 0; n /= 10)
        width++;
    for (size_t i = 0; i < reply->count; i += step) {
        if (i > 0) /* the parent has written the first one's indent */
            pad(out, indent);
        buffer_printf(out, "%*zu%c ", (int)width, i / step + 1, mark);
        tty_item(&reply->items[i], indent + width + 2, out);
        if (map) {
            out->len--; /* the newline behind the key */
            tty_map_value(&reply->items[i + 1], indent + width + 2, out);
        }
    }
}

static void tty_item(const struct resp_reply *reply, size_t indent, struct buffer *out)
{
    switch (reply->type) {
    case RESP_REPLY_NIL:
        buffer_append_str(out, "(nil)");
        break;
    case RESP_REPLY_ERROR:
        buffer_append_str(out, "(error) ");
        quote_append_line(out, resp_reply_text(reply));
        break;
    case RESP_REPLY_DOUBLE:
        buffer_append_str(out, "(double) ");
        buffer_append_slice(out, resp_reply_text(reply));
        break;
    case RESP_REPLY_INTEGER:
        buffer_printf(out, "(integer) %" PRId64, reply->integer);
        break;
    case RESP_REPLY_BOOL:
        buffer_append_str(out, reply->integer ? "(true)" : "(false)");
        break;
    case RESP_REPLY_STRING:
        quote_append(out, resp_reply_text(reply));
        break;
    case RESP_REPLY_STATUS:
    case RESP_REPLY_BIGNUM:
    case RESP_REPLY_VERBATIM:
        quote_append_lines(out, resp_reply_text(reply));
        break;
    default:
        if (is_scored(reply)) {
            quote_append(out, resp_reply_text(&reply->items[0]));
            tty_map_value(&reply->items[1], indent, out);
            return;
        }
        if (reply->count > 0) {
            tty_aggregate(reply, indent, out);
            return;
        }
        buffer_append_str(out, reply->type == RESP_REPLY_ARRAY ? "(empty array)"
                               : reply->type == RESP_REPLY_MAP ? "(empty hash)"
                               : reply->type == RESP_REPLY_SET ? "(empty set)"
                                                               : "(empty push)");
        break;
    }
    buffer_append_u8(out, '\n');
}

void format_tty(const struct resp_reply *reply, struct buffer *out)
{
    tty_item(reply, 0, out);
}

static void raw_item(const struct resp_reply *reply, struct buffer *out)
{
    switch (reply->type) {
    case RESP_REPLY_NIL:
        return;
    case RESP_REPLY_INTEGER:
        buffer_printf(out, "%" PRId64, reply->integer);
        return;
    case RESP_REPLY_BOOL:
        buffer_append_str(out, reply->integer ? "(true)" : "(false)");
        return;
    case RESP_REPLY_ARRAY:
    case RESP_REPLY_SET:
    case RESP_REPLY_PUSH:
    case RESP_REPLY_MAP:
        for (size_t i = 0; i < reply->count; i++) {
            if (i > 0)
                buffer_append_u8(out, reply->type == RESP_REPLY_MAP && i % 2 ? ' ' : '\n');
            raw_item(&reply->items[i], out);
        }
        return;
    default:
        if (reply->len > 0)
            buffer_append_slice(out, resp_reply_text(reply));
        return;
    }
}

void format_raw(const struct resp_reply *reply, bool newline, struct buffer *out)
{
    raw_item(reply, out);
    if (newline)
        buffer_append_u8(out, '\n');
}

void format_json(const struct resp_reply *reply, struct buffer *out)
{
    resp_json_append(out, reply);
    buffer_append_u8(out, '\n');
}

static void mark_pairs_at(struct resp_reply *reply, unsigned depth)
{
    for (size_t i = 0; depth > 0 && i < reply->count; i++)
        mark_pairs_at(&reply->items[i], depth - 1);
    if (depth == 0 && reply->type == RESP_REPLY_ARRAY && reply->count > 0 &&
        reply->count % 2 == 0 && reply->items[0].type == RESP_REPLY_STRING)
        reply->type = RESP_REPLY_MAP;
}

void format_mark_pairs(size_t argc, const struct slice *argv, struct resp_reply *reply)
{
    static const struct {
        const char *command;
        unsigned depth;   /* of the pairs in the reply */
        const char *last; /* the argument that asks for pairs; NULL: none is needed */
    } forms[] = {
        {"hgetall", 0, NULL},
        {"hrandfield", 0, "withvalues"},
        {"hscan", 1, NULL},
        {"zscan", 1, NULL},
        {"zpopmin", 0, NULL},
        {"zpopmax", 0, NULL},
        {"zrange", 0, "withscores"},
        {"zrevrange", 0, "withscores"},
        {"zrangebyscore", 0, "withscores"},
        {"zrevrangebyscore", 0, "withscores"},
        {"zrandmember", 0, "withscores"},
        {"xrange", 2, NULL},
        {"xrevrange", 2, NULL},
        {"xread", 4, NULL},
        {"xreadgroup", 4, NULL},
    };
    for (size_t i = 0; argc > 0 && i < sizeof(forms) / sizeof(forms[0]); i++)
        if (slice_is_word(argv[0], forms[i].command) &&
            (forms[i].last == NULL || slice_is_word(argv[argc - 1], forms[i].last)))
            mark_pairs_at(reply, forms[i].depth);
}

bool format_is_page(size_t argc, const struct slice *argv)
{
    static const char *const pages[][2] = {
        {"info", NULL},       {"status", NULL},     {"lolwut", NULL},
        {"client", "list"},   {"client", "info"},   {"cluster", "info"},
        {"cluster", "nodes"}, {"memory", "doctor"}, {"latency", "doctor"},
        {"latency", "graph"}, {"debug", "htstats"}, {"memory", "malloc-stats"},
    };
    for (size_t i = 0; argc > 0 && i < sizeof(pages) / sizeof(pages[0]); i++) {
        if (slice_is_word(argv[0], pages[i][0]) &&
            (pages[i][1] == NULL || (argc > 1 && slice_is_word(argv[1], pages[i][1]))))
            return true;
    }
    return false;
}

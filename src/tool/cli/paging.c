#include "cli/paging.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/number.h"
#include "cli/oneshot.h"
#include "client/format.h"

#define PAGE_ROWS     128 /* at first; then as many as come to */
#define PAGE_BYTES    (UINT64_C(16) << 20)
#define PAGE_ROWS_MAX (1 << 20)
#define PAGE_CUT      8 /* by which a page is made smaller whose reply is refused too */
#define WORDS_MAX     8

struct paging {
    bool prefix, keys_only;
    struct slice start, end; /* of a range; start: the prefix */
    struct buffer last;      /* the key that the last page ended with; empty: none came yet */
    bool has_last;
    int64_t left, rows; /* to come in all, and with the next page */
};

static bool is_too_large(const struct resp_reply *reply)
{
    static const char said[] = "ERR the reply would be too large";
    return reply->type == RESP_REPLY_ERROR && reply->len >= sizeof(said) - 1 &&
           memcmp(reply->data, said, sizeof(said) - 1) == 0;
}

/* false: no command that can be paged. */
static bool parse(struct paging *p, size_t argc, const struct slice *argv)
{
    bool range = slice_is_word(argv[0], "range"), list = slice_is_word(argv[0], "list");
    *p = (struct paging){.prefix = slice_is_word(argv[0], "prefix"),
                         .keys_only = list,
                         .start = slice_str("-"),
                         .end = slice_str("+"),
                         .left = INT64_MAX,
                         .rows = PAGE_ROWS};
    if (list)
        return argc == 1;
    size_t at = range ? 3 : 2;
    if ((!range && !p->prefix) || argc < at)
        return false;
    p->start = argv[1];
    p->end = range ? argv[2] : p->end;
    for (; at < argc; at++) {
        if (slice_is_word(argv[at], "keysonly"))
            p->keys_only = true;
        else if (!slice_is_word(argv[at], "limit") || ++at == argc ||
                 number_parse_i64(argv[at], &p->left) < 0)
            return false;
    }
    return true;
}

bool paging_helps(size_t argc, const struct slice *argv, const struct resp_reply *reply)
{
    struct paging p;
    return is_too_large(reply) && parse(&p, argc, argv);
}

static int ask(struct paging *p, struct client *client, struct failure *failure,
               struct resp_reply *ret_reply)
{
    char number[NUMBER_TEXT_MAX];
    struct slice rows = slice_make(number, number_format_i64(number, p->rows));
    struct slice last = buffer_slice(&p->last), argv[WORDS_MAX];
    size_t argc = 0;
    argv[argc++] = slice_str(p->prefix ? "PREFIX" : "RANGE");
    if (p->prefix) {
        argv[argc++] = p->start;
    } else { /* the least key behind the last one has a NUL more */
        argv[argc++] = p->has_last ? last : p->start;
        argv[argc++] = p->end;
    }
    argv[argc++] = slice_str("LIMIT");
    argv[argc++] = rows;
    if (p->keys_only)
        argv[argc++] = slice_str("KEYSONLY");
    if (p->prefix && p->has_last) {
        argv[argc++] = slice_str("AFTER");
        argv[argc++] = slice_make(last.data, last.len - 1);
    }
    return client_call(client, argc, argv, failure, ret_reply);
}

static int64_t next_rows(const struct resp_reply *reply, int64_t rows)
{
    uint64_t bytes = 1;
    for (size_t i = 0; i < reply->count; i++)
        bytes += reply->items[i].len;
    uint64_t next = (uint64_t)rows * PAGE_BYTES / bytes;
    return next == 0 ? 1 : next > PAGE_ROWS_MAX ? PAGE_ROWS_MAX : (int64_t)next;
}

/* Prints a page; false: it was the last. */
static bool take(struct paging *p, const struct resp_reply *reply, bool newline)
{
    size_t each = p->keys_only ? 1 : 2, rows = reply->count / each;
    if (rows == 0)
        return false;
    if (p->has_last && !newline)
        putchar('\n');
    oneshot_print(reply, FORMAT_RAW, newline, false);
    const struct resp_reply *key = &reply->items[(rows - 1) * each];
    buffer_clear(&p->last);
    buffer_append(&p->last, key->data, key->len);
    buffer_append_u8(&p->last, '\0');
    p->has_last = true;
    p->left -= (int64_t)rows;
    bool more = (int64_t)rows == p->rows && p->left > 0 && !ferror(stdout);
    p->rows = next_rows(reply, p->rows);
    return more;
}

int paging_run(struct client *client, size_t argc, const struct slice *argv, bool newline)
{
    struct paging p;
    struct failure failure;
    bool more = parse(&p, argc, argv);
    int code = CLI_OK;
    while (more) {
        struct resp_reply reply;
        p.rows = p.rows < p.left ? p.rows : p.left;
        if (ask(&p, client, &failure, &reply) < 0) {
            failure_print(&failure);
            code = CLI_ERROR;
            break;
        }
        if (is_too_large(&reply) && p.rows > 1) {
            p.rows = p.rows > PAGE_CUT ? p.rows / PAGE_CUT : 1;
        } else if (reply.type == RESP_REPLY_ERROR) {
            code = oneshot_print(&reply, FORMAT_RAW, newline, false);
            more = false;
        } else {
            more = take(&p, &reply, newline);
        }
        resp_reply_free(&reply);
    }
    buffer_free(&p.last);
    return code;
}

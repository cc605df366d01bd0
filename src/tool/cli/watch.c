#include "cli/watch.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "cli/follow.h"
#include "cli/oneshot.h"
#include "client/format.h"
#include "client/moment.h"
#include "client/print.h"
#include "client/quote.h"
#include "client/retry.h"
#include "file/replace.h"

#define BLOCK_MS       2000
#define FILE_BYTES_MAX (2u << 20)
#define EVENT_FIELDS   5 /* the fields shown: kind, key, value, expiry, time */

struct watch {
    const struct args *args;
    struct client *client;
    enum format_mode mode;
    struct slice prefix;
    struct buffer cursor;
    bool reached, warned; /* a server has answered once; the current error was printed */
    bool warned_down;     /* the printed error was that no server is reachable */
    struct failure failure;
};

static struct slice text_of(const struct resp_reply *reply)
{
    return slice_make(reply->data, reply->len);
}

static struct resp_reply string_of(const char *text)
{
    return (struct resp_reply){
        .type = RESP_REPLY_STRING, .data = (uint8_t *)(uintptr_t)text, .len = strlen(text)};
}

/* --- output --- */

static void append_event(struct buffer *out, enum format_mode mode,
                         const struct resp_reply fields[EVENT_FIELDS])
{
    static const char *const names[] = {"event", "key", "value", "expires_at_ms", "time_ms"};
    struct resp_reply items[2 * EVENT_FIELDS], map = {.type = RESP_REPLY_MAP, .items = items};
    for (size_t i = 0; mode == FORMAT_JSON && i < EVENT_FIELDS; i++) {
        if (fields[i].type == RESP_REPLY_NIL)
            continue;
        items[map.count++] = string_of(names[i]);
        items[map.count++] = fields[i];
    }
    if (mode == FORMAT_JSON) {
        format_json(&map, out);
        return;
    }
    quote_append_line(out, text_of(&fields[0]));
    for (size_t at = fields[0].len; mode == FORMAT_TTY && at < FOLLOW_EVENT_COLUMNS; at++)
        buffer_append_str(out, " ");
    for (size_t i = 1; i <= 2 && fields[i].type == RESP_REPLY_STRING; i++) {
        buffer_append_str(out, mode == FORMAT_TTY ? " " : "\t");
        (mode == FORMAT_TTY ? quote_append : buffer_append_slice)(out, text_of(&fields[i]));
    }
    buffer_append_str(out, "\n");
}

static int print(struct watch *w, const struct buffer *out)
{
    if (out->len > 0 && (!print_buffer(stdout, out) || fflush(stdout) != 0))
        return failure_errno(&w->failure, errno, "write to", "the standard output");
    return 0;
}

/* --- the cursor file --- */

/* Without a file the cursor stays empty. */
static int cursor_load(struct watch *w)
{
    const char *path = w->args->cursor_file;
    FILE *file = fopen(path, "rbe");
    if (file == NULL)
        return errno == ENOENT ? 0 : failure_errno(&w->failure, errno, "read", path);
    MEM_AUTO uint8_t *bytes = mem_alloc(FILE_BYTES_MAX);
    size_t len = fread(bytes, 1, FILE_BYTES_MAX, file);
    int error = ferror(file) ? errno : 0;
    fclose(file);
    const uint8_t *end = memchr(bytes, '\n', len);
    if (error != 0)
        return failure_errno(&w->failure, error, "read", path);
    if (len == 0)
        return 0;
    if (end == NULL || end == bytes ||
        !slice_equal(slice_make(end + 1, len - (size_t)(end + 1 - bytes)), w->prefix))
        return failure_set(&w->failure, ST_INVALID,
                           "%s has no cursor for this prefix: name another file.", path);
    buffer_append(&w->cursor, bytes, (size_t)(end - bytes));
    return 0;
}

static int cursor_save(struct watch *w)
{
    BUFFER_AUTO struct buffer text = {0};
    const char *path = w->args->cursor_file;
    if (path == NULL)
        return 0;
    buffer_append_slice(&text, buffer_slice(&w->cursor));
    buffer_append_u8(&text, '\n');
    buffer_append_slice(&text, w->prefix);
    int err = replace_file(path, 0666, buffer_slice(&text));
    return err != 0 ? failure_errno(&w->failure, err, "write", path) : 0;
}

/* --- requests --- */

static void warn(struct watch *w, const char *text)
{
    if (!w->warned)
        quote_fprintf(stderr, "torc: trying again: %s\n", text);
    w->warned = true;
    client_disconnect(w->client); /* so that the retry can pick a healthy server */
    poll(NULL, 0, RETRY_PAUSE_MS);
}

/* Retries the command after transient errors. Any other error reply returns ST_DENIED, with its
 * text in w->failure. On success the caller frees the reply. */
static int call(struct watch *w, size_t argc, const struct slice *argv, struct resp_reply *reply)
{
    for (;;) {
        int st = client_connect(w->client, &w->failure);
        w->warned &= st == 0 || w->warned_down;
        w->warned_down = st < 0;
        if (st == 0)
            st = client_call(w->client, argc, argv, &w->failure, reply);
        if (st < 0 && (!w->reached || st == ST_DENIED))
            return st == ST_DENIED ? ST_INVALID : st;
        w->reached = true;
        if (st == 0 && reply->type != RESP_REPLY_ERROR)
            return 0;
        if (st == 0) {
            bool passes = retry_helps(reply);
            failure_set(&w->failure, ST_DENIED, "%.*s", (int)reply->len, (const char *)reply->data);
            resp_reply_free(reply);
            if (!passes)
                return ST_DENIED;
        }
        warn(w, w->failure.text);
    }
}

static int unexpected(struct watch *w, struct resp_reply *reply)
{
    resp_reply_free(reply);
    return failure_set(&w->failure, ST_PROTOCOL, "the server's reply has an unexpected form.");
}

static int begin(struct watch *w)
{
    const char *from = w->args->from != NULL ? w->args->from : "now";
    struct resp_reply reply;
    char number[24];
    int64_t ms;
    if (!slice_is_word(slice_str(from), "now") && !slice_is_word(slice_str(from), "oldest")) {
        int st = moment_parse(slice_str(from), false, false, &ms, &w->failure);
        if (st < 0)
            return failure_set(&w->failure, ST_INVALID,
                               "--from takes oldest, a Unix time, or a time with its zone, such as "
                               "2026-01-31T10:00:00Z.");
        snprintf(number, sizeof(number), "%" PRId64, ms);
        from = number;
    }
    const struct slice argv[] = {slice_str("CHANGES"), slice_str("BEGIN"),  slice_str("FROM"),
                                 slice_str(from),      slice_str("PREFIX"), w->prefix};
    int st = call(w, w->prefix.len > 0 ? 6 : 4, argv, &reply);
    if (st < 0)
        return st;
    if (reply.type != RESP_REPLY_STRING)
        return unexpected(w, &reply);
    buffer_append_slice(&w->cursor, text_of(&reply));
    resp_reply_free(&reply);
    return 0;
}

/* Gets the keys' expiry times in one pipeline. A key gets nil if it has no TTL, or if the user
 * lacks the right. Returns false, with the reason in w->failure, if the caller should retry. */
static bool ask_expiries(struct watch *w, const struct resp_reply *keys,
                         struct resp_reply *expiries)
{
    if (client_connect(w->client, &w->failure) < 0)
        return false;
    for (size_t i = 0; i < keys->count; i++)
        connection_queue(w->client->connection, 2,
                         (struct slice[]){slice_str("PEXPIRETIME"), text_of(&keys->items[i])});
    for (size_t i = 0; i < keys->count; i++) {
        struct resp_reply reply;
        if (connection_receive(w->client->connection, &w->failure, &reply) < 0)
            return false;
        bool again = retry_helps(&reply);
        if (again)
            failure_set(&w->failure, ST_AGAIN, "%.*s", (int)reply.len, (const char *)reply.data);
        expiries[i] = (struct resp_reply){.type = RESP_REPLY_NIL};
        if (reply.type == RESP_REPLY_INTEGER && reply.integer > 0)
            expiries[i] = (struct resp_reply){.type = RESP_REPLY_INTEGER, .integer = reply.integer};
        resp_reply_free(&reply);
        if (again)
            return false;
    }
    return true;
}

/* A key without a string value is a collection, or was just deleted. Both show as `changed`. */
static int show_keys(struct watch *w, const struct resp_reply *keys)
{
    BUFFER_AUTO struct buffer out = {0};
    MEM_AUTO struct slice *argv = mem_alloc((keys->count + 1) * sizeof(*argv));
    MEM_AUTO struct resp_reply *expiries = mem_zalloc(keys->count * sizeof(*expiries));
    struct resp_reply values;
    while (w->mode == FORMAT_JSON && !ask_expiries(w, keys, expiries))
        warn(w, w->failure.text);
    argv[0] = slice_str("MGET");
    for (size_t i = 0; i < keys->count; i++)
        argv[i + 1] = text_of(&keys->items[i]);
    int st = call(w, keys->count + 1, argv, &values);
    if (st < 0)
        return st;
    if (values.type != RESP_REPLY_ARRAY || values.count != keys->count)
        return unexpected(w, &values);
    for (size_t i = 0; i < keys->count; i++) {
        const char *kind = values.items[i].type == RESP_REPLY_STRING ? "set" : "changed";
        append_event(&out, w->mode,
                     (struct resp_reply[EVENT_FIELDS]){string_of(kind), keys->items[i],
                                                       values.items[i], expiries[i]});
    }
    resp_reply_free(&values);
    return print(w, &out);
}

static int show_initial(struct watch *w)
{
    BUFFER_AUTO struct buffer pattern = {0}, at = {0};
    follow_append_literally(&pattern, (const char *)w->prefix.data);
    buffer_append_str(&pattern, "*");
    buffer_append_str(&at, "0");
    int st;
    do {
        const struct slice argv[] = {slice_str("SCAN"),      buffer_slice(&at),  slice_str("MATCH"),
                                     buffer_slice(&pattern), slice_str("COUNT"), slice_str("200")};
        struct resp_reply reply;
        if ((st = call(w, ARRAY_SIZE(argv), argv, &reply)) < 0)
            return st;
        if (reply.type != RESP_REPLY_ARRAY || reply.count != 2)
            return unexpected(w, &reply);
        buffer_clear(&at);
        buffer_append_slice(&at, text_of(&reply.items[0]));
        st = reply.items[1].count > 0 ? show_keys(w, &reply.items[1]) : 0;
        resp_reply_free(&reply);
    } while (st == 0 && !slice_equal(buffer_slice(&at), slice_str("0")));
    return st;
}

static int show_next(struct watch *w)
{
    BUFFER_AUTO struct buffer out = {0};
    uint64_t timeout_ms = w->args->timeout_ms;
    struct resp_reply reply;
    char block[24];
    snprintf(block, sizeof(block), "%" PRIu64,
             timeout_ms != 0 && timeout_ms / 4 < BLOCK_MS ? timeout_ms / 4 + 1 : BLOCK_MS);
    const struct slice argv[] = {slice_str("CHANGES"), slice_str("READ"), buffer_slice(&w->cursor),
                                 slice_str("BLOCK"), slice_str(block)};
    int st = call(w, ARRAY_SIZE(argv), argv, &reply);
    if (st < 0)
        return st;
    if (reply.type != RESP_REPLY_ARRAY || reply.count < 3)
        return unexpected(w, &reply);
    for (size_t i = 0; i < reply.items[1].count; i++) {
        if (reply.items[1].items[i].count < EVENT_FIELDS)
            return unexpected(w, &reply);
        append_event(&out, w->mode, reply.items[1].items[i].items);
    }
    bool moved = !slice_equal(buffer_slice(&w->cursor), text_of(&reply.items[0]));
    bool silent = reply.items[2].count > 0;
    buffer_clear(&w->cursor);
    buffer_append_slice(&w->cursor, text_of(&reply.items[0]));
    resp_reply_free(&reply);
    st = print(w, &out);
    if (silent)
        warn(w, "some partitions do not answer. Their changes will come later.");
    w->warned = silent;
    return st == 0 && moved ? cursor_save(w) : st;
}

/* --- the verb --- */

static bool has_code(const struct failure *failure, const char *code)
{
    return strncmp(failure->text, code, strlen(code)) == 0;
}

static bool has_no_feed(const struct failure *failure)
{
    static const char *const codes[] = {"NOHISTORY ", "NEEDSTRONG ", "NOPERM ", "ERR "};
    for (size_t i = 0; i < ARRAY_SIZE(codes); i++)
        if (has_code(failure, codes[i]))
            return true;
    return false;
}

static int start(struct watch *w)
{
    const struct args *args = w->args;
    if (args->operand_count > 1)
        return failure_set(&w->failure, ST_INVALID, "watch takes one prefix of keys.");
    if (args->initial && args->from != NULL)
        return failure_set(&w->failure, ST_INVALID,
                           "--initial shows the keys as they are now: leave out --from.");
    int st = args->cursor_file != NULL ? cursor_load(w) : 0;
    if (st < 0 || w->cursor.len > 0)
        return st;
    st = begin(w);
    if (st == 0 && args->initial)
        st = show_initial(w);
    return st == 0 ? cursor_save(w) : st;
}

int watch_run(const struct args *args, struct client *client)
{
    struct watch w = {.args = args,
                      .client = client,
                      .mode = oneshot_mode(args),
                      .prefix = slice_str(args->operand_count > 0 ? args->operands[0] : "")};
    if (args->output == OUTPUT_AUTO && w.mode == FORMAT_RAW)
        w.mode = FORMAT_JSON;
    int st = start(&w);
    if (st == ST_DENIED && has_no_feed(&w.failure) && !args->initial && args->from == NULL &&
        args->cursor_file == NULL) {
        fprintf(stderr, "torc: using keyspace notifications, which may miss changes: %s\n",
                w.failure.text);
        return follow_watch(args, client);
    }
    while (st == 0)
        st = show_next(&w);
    buffer_free(&w.cursor);
    failure_print(&w.failure);
    if (args->cursor_file != NULL && has_code(&w.failure, "HISTORYGONE ") &&
        access(args->cursor_file, F_OK) == 0)
        fprintf(stderr, "torc: to begin again, delete %s and use --initial.\n", args->cursor_file);
    return CLI_ERROR;
}

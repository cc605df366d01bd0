#include "cli/oneshot.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/number.h"
#include "cli/args_parse.h"
#include "cli/docs.h"
#include "cli/follow.h"
#include "cli/misplaced.h"
#include "cli/paging.h"
#include "cli/reply_tables.h"
#include "cli/screen.h"
#include "cli/tolerance.h"
#include "cli/typos.h"
#include "cli/verbs.h"
#include "client/limits.h"
#include "client/print.h"
#include "client/quote.h"

#define USER_PORT_MIN         1024
#define STDIN_BYTES_MAX       ((size_t)512 << 20)
#define STDIN_VALUE_BYTES_MAX ((size_t)64 << 20) /* the highest value-bytes-max */
#define STDIN_READ_BYTES      ((size_t)64 << 10)

enum format_mode oneshot_mode(const struct args *args)
{
    switch (args->output) {
    case OUTPUT_TTY:
        return FORMAT_TTY;
    case OUTPUT_RAW:
        return FORMAT_RAW;
    case OUTPUT_JSON:
        return FORMAT_JSON;
    default:
        return isatty(STDOUT_FILENO) ? FORMAT_TTY : FORMAT_RAW;
    }
}

int oneshot_print(const struct resp_reply *reply, enum format_mode mode, bool newline, bool page)
{
    BUFFER_AUTO struct buffer out = {0};
    bool error = reply->type == RESP_REPLY_ERROR;
    if (mode == FORMAT_JSON) {
        format_json(reply, &out);
    } else if (error) {
        BUFFER_AUTO struct buffer text = {0};
        quote_append_line(&text, resp_reply_text(reply));
        buffer_append_u8(&text, '\0');
        fflush(stdout);
        fprintf(stderr, "(error) %s%s\n", (char *)text.data, client_advice(reply));
    } else if (mode == FORMAT_TTY && !(page && reply->type == RESP_REPLY_STRING)) {
        format_tty(reply, &out);
    } else {
        bool ended = page && reply->len > 0 && reply->data[reply->len - 1] == '\n';
        if (mode == FORMAT_TTY) {
            quote_append_lines(&out, resp_reply_text(reply));
            buffer_append_str(&out, newline && !ended ? "\n" : "");
        } else {
            format_raw(reply, newline && !ended, &out);
        }
    }
    if (out.len > 0)
        print_buffer(stdout, &out);
    return error ? CLI_ERROR : reply->type == RESP_REPLY_NIL ? CLI_NOT_FOUND : CLI_OK;
}

/* Reads to the end; ST_LIMIT as soon as *out is longer than bytes_max. */
static int read_stdin(struct buffer *out, size_t bytes_max, struct failure *failure)
{
    while (out->len <= bytes_max) {
        ssize_t n = read(STDIN_FILENO, buffer_reserve(out, STDIN_READ_BYTES), STDIN_READ_BYTES);
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return failure_errno(failure, errno, "can't read", "the standard input");
        if (n == 0)
            return 0;
        out->len += (size_t)n;
    }
    return failure_set(failure, ST_LIMIT,
                       "the standard input holds more than %zu MiB, which is too long for this "
                       "command: split the data. Nothing was sent.",
                       bytes_max >> 20);
}

/* Commands whose arguments are not stored as values, so that they may be longer than one. */
static bool takes_more_than_a_value(struct slice command)
{
    static const char *const names[] = {"echo",   "ping",     "publish", "spublish", "restore",
                                        "script", "eval",     "eval_ro", "evalsha",  "evalsha_ro",
                                        "pfadd",  "function", "fcall",   "fcall_ro"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (slice_is_word(command, names[i]))
            return true;
    }
    return false;
}

/* A server with a limit on arguments and none on values is a Redis, which takes longer ones. */
static bool takes_long_values(struct client *client)
{
    uint64_t value_bytes_max = 0, argument_bytes_max = 0;
    limits_learn_one(client, "value-bytes-max", &value_bytes_max);
    if (value_bytes_max == 0)
        limits_learn_one(client, "proto-max-bulk-len", &argument_bytes_max);
    return argument_bytes_max > STDIN_VALUE_BYTES_MAX;
}

static int read_argument(struct client *client, struct slice command, struct buffer *out,
                         struct failure *failure)
{
    int st = read_stdin(out, STDIN_VALUE_BYTES_MAX, failure);
    if (st == ST_LIMIT && (takes_more_than_a_value(command) || takes_long_values(client)))
        st = read_stdin(out, STDIN_BYTES_MAX, failure);
    return st;
}

/* Commands in which `-` is the lower end of a range. */
static bool takes_dash(struct slice command)
{
    static const char *const names[] = {
        "range",       "xrange",      "xrevrange",      "xpending",  "xautoclaim",    "zrange",
        "zrangestore", "zrangebylex", "zrevrangebylex", "zlexcount", "zremrangebylex"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (slice_is_word(command, names[i]))
            return true;
    }
    return false;
}

/* The words to send. `-` is the standard input, except in ranges. */
static int make_request(const struct args *args, struct client *client, struct buffer *input,
                        struct slice *argv, struct failure *failure)
{
    size_t argc = (size_t)args->operand_count, from_stdin = 0;
    bool dashes = !takes_dash(argv[0]);
    for (size_t i = 1; i < argc && dashes; i++) {
        if (strcmp(args->operands[i], "-") != 0)
            continue;
        if (from_stdin != 0 || args->stdin_last)
            return failure_set(failure, ST_INVALID,
                               "only one argument can come from the standard input.");
        from_stdin = i;
    }
    if (args->stdin_last)
        from_stdin = argc;
    if (slice_is_word(argv[0], "batch"))
        argv[0] = slice_str("BATCHPUT");
    if (from_stdin == 0)
        return 0;
    int st = read_argument(client, argv[0], input, failure);
    argv[from_stdin] = buffer_slice(input);
    return st;
}

/* Commands whose answer 0 means that no key was found, or that nothing was done. */
static bool zero_is_no(struct slice command)
{
    static const char *const names[] = {"delete",  "del",     "unlink",  "exists",   "touch",
                                        "cas",     "setnx",   "msetnx",  "renamenx", "copy",
                                        "move",    "expire",  "pexpire", "expireat", "pexpireat",
                                        "persist", "delifeq", "msetex",  "delex"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (slice_is_word(command, names[i]))
            return true;
    }
    return false;
}

static bool refuse_stream(struct slice command, struct failure *failure)
{
    static const char *const names[] = {"sync", "psync"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (slice_is_word(command, names[i])) {
            failure_set(failure, ST_UNSUPPORTED,
                        "%s is answered with a stream, which torc does "
                        "not follow: use redis-cli.",
                        names[i]);
            return true;
        }
    }
    return false;
}

static int print_help(const struct args *args, struct client *client)
{
    struct failure failure;
    struct docs *docs = NULL;
    if (args->operand_count == 1) {
        args_print_help(args, stdout);
        return CLI_OK;
    }
    BUFFER_AUTO struct buffer page = {0};
    BUFFER_AUTO struct buffer name = {0};
    for (int i = 1; i < args->operand_count; i++)
        buffer_printf(&name, "%s%s", i > 1 ? " " : "", args->operands[i]);
    bool found = verbs_append_page(buffer_slice(&name), &page);
    int st = docs_fetch(client, &failure, &docs);
    if (st < 0 && !found) {
        failure_print(&failure);
        return CLI_ERROR;
    }
    if (!found || docs_knows(docs, buffer_slice(&name)))
        found = docs_append_help(docs, buffer_slice(&name), screen_width(), &page);
    print_buffer(found ? stdout : stderr, &page);
    docs_free(docs);
    return found ? CLI_OK : CLI_NOT_FOUND;
}

/* `torc db 7400`: a host whose name is only letters was taken for a command. */
static void advise_host(size_t argc, const struct slice *argv, const struct resp_reply *reply)
{
    static const char unknown[] = "ERR unknown command";
    uint64_t port;
    if (argc < 2 || reply->type != RESP_REPLY_ERROR || number_parse_u64(argv[1], &port) < 0 ||
        port < USER_PORT_MIN || port > UINT16_MAX)
        return;
    struct slice text = resp_reply_text(reply);
    if (text.len >= strlen(unknown) && memcmp(text.data, unknown, strlen(unknown)) == 0)
        fprintf(stderr, "If that is a server, write: torc -h %.*s:%u\n", (int)argv[0].len,
                (const char *)argv[0].data, (unsigned)port);
}

static int answer_option(struct client *client, const struct slice *argv, size_t at)
{
    struct docs *docs = NULL;
    int code = misplaced_answer(client, &docs, argv, at, "put `--` before the command");
    docs_free(docs);
    return code;
}

/* Lists the verbs for a first word without a second, such as `torc backup`. */
static bool list_verbs(const struct args *args)
{
    BUFFER_AUTO struct buffer page = {0};
    if (args->operand_count > 1 || args->is_literal || args->stdin_last || !isatty(STDERR_FILENO) ||
        !verbs_append_page(slice_str(args->operands[0]), &page))
        return false;
    print_buffer(stderr, &page);
    return true;
}

int oneshot_run(const struct args *args, struct client *client)
{
    if (strcmp(args->operands[0], "help") == 0)
        return print_help(args, client);
    if (list_verbs(args))
        return CLI_ERROR;
    struct failure failure;
    struct resp_reply reply;
    BUFFER_AUTO struct buffer input = {0};
    size_t argc = (size_t)args->operand_count + (args->stdin_last ? 1 : 0);
    MEM_AUTO struct slice *argv = mem_zalloc(argc * sizeof(argv[0]));
    for (int i = 0; i < args->operand_count; i++)
        argv[i] = slice_str(args->operands[i]);
    bool is_typed = !args->is_literal && isatty(STDIN_FILENO) && isatty(STDOUT_FILENO);
    size_t misplaced = is_typed ? misplaced_find((size_t)args->operand_count, argv) : 0;
    if (misplaced != 0)
        return answer_option(client, argv, misplaced);
    int st = make_request(args, client, &input, argv, &failure);
    if (st == 0 && refuse_stream(argv[0], &failure))
        st = failure.status;
    if (st == 0 && follow_knows(argv[0]) && args->no_newline)
        st = failure_set(&failure, ST_INVALID, "each message is a line: leave out --no-newline.");
    if (st == 0 && follow_knows(argv[0]))
        return follow_run(args, client, argc, argv);
    if (st == 0)
        st = client_call(client, argc, argv, &failure, &reply);
    struct slice *named =
        st == 0 && is_typed ? typos_resolve_number(client, argc, argv, &reply) : NULL;
    if (named != NULL) {
        free(argv);
        argv = named;
        resp_reply_free(&reply);
        st = client_call(client, argc, argv, &failure, &reply);
    }
    if (st < 0) {
        failure_print(&failure);
        return CLI_ERROR;
    }
    if (oneshot_mode(args) == FORMAT_RAW && paging_helps(argc, argv, &reply)) {
        resp_reply_free(&reply);
        return paging_run(client, argc, argv, !args->no_newline);
    }
    if (oneshot_mode(args) == FORMAT_TTY)
        format_mark_pairs(argc, argv, &reply);
    int code = CLI_OK;
    if (oneshot_mode(args) != FORMAT_TTY || !reply_tables_print(client, argc, argv, &reply))
        code = oneshot_print(&reply, oneshot_mode(args), !args->no_newline,
                             format_is_page(argc, argv));
    if (code == CLI_OK && reply.type == RESP_REPLY_INTEGER && reply.integer == 0 &&
        zero_is_no(argv[0]))
        code = CLI_NOT_FOUND;
    advise_host(argc, argv, &reply);
    typos_explain(client, argc, argv, &reply);
    tolerance_warn(client, argc, argv, &reply);
    resp_reply_free(&reply);
    return code;
}

#include "cli/repl.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/number.h"
#include "base/text.h"
#include "base/utf8.h"
#include "cli/args_parse.h"
#include "cli/cluster_run.h"
#include "cli/docs.h"
#include "cli/editor.h"
#include "cli/follow.h"
#include "cli/misplaced.h"
#include "cli/offers.h"
#include "cli/oneshot.h"
#include "cli/reply_tables.h"
#include "cli/screen.h"
#include "cli/secrets.h"
#include "cli/tolerance.h"
#include "cli/typos.h"
#include "cli/verbs.h"
#include "client/format.h"
#include "client/interrupt.h"
#include "client/print.h"
#include "client/quote.h"
#include "transfer/foreign.h"
#include "transfer/input.h"

#define HISTORY_NAME ".torc_history"
#define SLOW_SECONDS 0.5 /* a reply that took longer says so */
#define REPEAT_MAX   1000000

struct repl {
    const struct args *args;
    struct client *client;
    struct docs *docs; /* NULL until a server told */
    bool transaction;  /* between MULTI and EXEC */
    bool failed;       /* some line did */
    bool unreachable;  /* the last command got no answer */
    uint64_t line;     /* of what is piped in; 0: at a terminal */
    enum format_mode mode;
    bool terminal;
    struct editor *editor;  /* NULL: lines are piped in */
    struct buffer answered; /* a line that was typed at a question, and is to be run; or nothing */
};

/* ---- the editor asks ---- */

static void on_hint(void *ctx, struct slice line, struct buffer *out)
{
    offers_hint(((struct repl *)ctx)->docs, line, out);
}

static void on_complete(void *ctx, struct slice line, size_t start,
                        void (*found)(void *found_ctx, const char *word), void *found_ctx)
{
    offers_complete(((struct repl *)ctx)->docs, line, start, found, found_ctx);
}

/* ---- one line ---- */

static void learn_docs(struct repl *r)
{
    struct failure ignored;
    if (r->terminal && r->docs == NULL && r->client->connection != NULL)
        docs_fetch(r->client, &ignored, &r->docs);
    interrupt_clear();
}

static void print_failure(struct repl *r, const struct failure *failure)
{
    r->failed = true;
    struct failure here = *failure;
    if (r->line > 0)
        failure_set(&here, failure->status, "line %" PRIu64 ": %s", r->line, failure->text);
    failure_print(&here);
}

/* The keyspace of the connection, and of those to come. */
static void use(struct repl *r, int number, struct slice name)
{
    struct client *c = r->client;
    int64_t known;
    bool is_number = number_parse_i64(name, &known) == 0 && known >= 0 && known < INT16_MAX;
    c->keyspace = is_number ? (int)known : number;
    c->keyspace_name[0] = '\0';
    if (is_number || name.len == 0 || name.len > CLIENT_KEYSPACE_BYTES_MAX)
        return;
    memcpy(c->keyspace_name, name.data, name.len);
    c->keyspace_name[name.len] = '\0';
}

static void use_level(struct repl *r, struct slice word)
{
    char text[CLIENT_LEVEL_BYTES];
    snprintf(text, sizeof(text), "%.*s", (int)word.len, (const char *)word.data);
    client_set_level(r->client, text);
}

/* What a reply changes on this side of the connection. */
static void follow(struct repl *r, size_t argc, const struct slice *argv,
                   const struct resp_reply *reply)
{
    int64_t number;
    bool error = reply->type == RESP_REPLY_ERROR;
    if (slice_is_word(argv[0], "multi") && !error)
        r->transaction = true;
    else if (slice_is_word(argv[0], "exec") || (slice_is_word(argv[0], "discard") && !error))
        r->transaction = false;
    else if (slice_is_word(argv[0], "select") && !error && !r->transaction && argc == 2 &&
             number_parse_i64(argv[1], &number) == 0 && number >= 0 && number <= INT16_MAX)
        use(r, (int)number, slice_make(NULL, 0));
    else if (slice_is_word(argv[0], "select") && !error && !r->transaction && argc == 2)
        use(r, 0, argv[1]);
    else if (slice_is_word(argv[0], "keyspace") && !error && argc == 3 &&
             slice_is_word(argv[1], "use"))
        use(r, 0, argv[2]);
    else if (slice_is_word(argv[0], "consistency") && !error && !r->transaction && argc == 2)
        use_level(r, argv[1]);
    else if (slice_is_word(argv[0], "reset") && !error) {
        r->transaction = false;
        client_set_level(r->client, "default");
        use(r, 0, slice_make(NULL, 0));
        r->client->protocol = 2;
    }
}

/* Which one failed, of those that are piped in. */
static void tell_line(const struct repl *r)
{
    if (r->line > 0)
        fprintf(stderr, "torc: that was line %" PRIu64 ".\n", r->line);
}

static void print_reply(struct repl *r, size_t argc, const struct slice *argv,
                        const struct resp_reply *reply)
{
    if (reply->type == RESP_REPLY_ERROR)
        r->failed = true;
    if (r->terminal && r->mode == FORMAT_TTY && reply->type == RESP_REPLY_ERROR) {
        BUFFER_AUTO struct buffer out = {0};
        format_tty(reply, &out);
        print_buffer(stdout, &out);
        return;
    }
    oneshot_print(reply, r->mode, !r->args->no_newline, format_is_page(argc, argv));
    if (reply->type == RESP_REPLY_ERROR)
        tell_line(r);
}

/* A connection that the server has closed meanwhile is opened again. One that is lost while a
 * command is on its way is not: the command may have been done, and would be done twice. */
static void drop_closed_connection(struct repl *r)
{
    if (r->client->connection == NULL || !connection_is_closed(r->client->connection))
        return;
    client_disconnect(r->client);
    if (r->transaction)
        fputs("torc: the server has closed the connection; the transaction is lost.\n", stderr);
    r->transaction = false;
}

/* Connects unless connected. false: there is no connection, or one that was refused its login or
 * keyspace, which the user is told to give again. */
static bool connect_again(struct repl *r)
{
    struct failure failure;
    if (client_connect(r->client, &failure) == 0)
        return true;
    print_failure(r, &failure);
    if (r->client->connection != NULL)
        fputs("torc: connected, but keyspace 0 is selected now: type AUTH and SELECT again, as "
              "needed.\n",
              stderr);
    return false;
}

static bool logs_in_or_selects(struct slice word)
{
    return slice_is_word(word, "auth") || slice_is_word(word, "hello") ||
           slice_is_word(word, "select") || slice_is_word(word, "keyspace");
}

static void run_command(struct repl *r, size_t argc, const struct slice *argv)
{
    struct failure failure;
    struct resp_reply reply;
    drop_closed_connection(r);
    /* Nothing else is sent then: it was meant for another keyspace. */
    if (!connect_again(r) && (r->client->connection == NULL || !logs_in_or_selects(argv[0]))) {
        r->unreachable = true;
        r->transaction = false;
        return;
    }
    struct timespec start, end;
    clock_gettime(CLOCK_MONOTONIC, &start);
    int st = client_call(r->client, argc, argv, &failure, &reply);
    MEM_AUTO struct slice *named = st == 0 && r->terminal && !r->transaction
                                       ? typos_resolve_number(r->client, argc, argv, &reply)
                                       : NULL;
    if (named != NULL) {
        argv = named;
        resp_reply_free(&reply);
        st = client_call(r->client, argc, argv, &failure, &reply);
    }
    r->unreachable = st < 0;
    if (st < 0) {
        r->transaction = false;
        print_failure(r, &failure);
        return;
    }
    clock_gettime(CLOCK_MONOTONIC, &end);
    double seconds =
        (double)(end.tv_sec - start.tv_sec) + (double)(end.tv_nsec - start.tv_nsec) / 1e9;
    if (r->mode == FORMAT_TTY)
        format_mark_pairs(argc, argv, &reply);
    if (!r->terminal && r->client->connection == NULL) /* it was told to stop */
        puts("OK");
    else if (r->mode != FORMAT_TTY || !reply_tables_print(r->client, argc, argv, &reply))
        print_reply(r, argc, argv, &reply);
    if (r->terminal && !r->transaction)
        typos_explain(r->client, argc, argv, &reply);
    if (r->terminal && seconds >= SLOW_SECONDS)
        printf("(%.2fs)\n", seconds);
    tolerance_warn(r->client, argc, argv, &reply);
    follow(r, argc, argv, &reply);
    resp_reply_free(&reply);
}

static void print_help(struct repl *r, size_t argc, const struct slice *argv)
{
    if (argc == 1) {
        puts("torc " TORC_VERSION "\n"
             "  help COMMAND   what a command does; also: help @string, and its other groups\n"
             "  Tab            completes names of commands; their arguments are shown faintly\n"
             "  N COMMAND      runs a command N times\n"
             "  connect H:P    talks to another server\n"
             "  clear, quit\n"
             "\n"
             "As in the shell, after `torc`:");
        BUFFER_AUTO struct buffer verbs = {0};
        verbs_append_help(slice_make(NULL, 0), "", &verbs);
        print_buffer(stdout, &verbs);
        return;
    }
    struct failure failure;
    if (r->docs == NULL && docs_fetch(r->client, &failure, &r->docs) < 0) {
        print_failure(r, &failure);
        return;
    }
    BUFFER_AUTO struct buffer topic = {0};
    for (size_t i = 1; i < argc; i++) {
        buffer_append_str(&topic, i > 1 ? " " : "");
        buffer_append_slice(&topic, argv[i]);
    }
    BUFFER_AUTO struct buffer page = {0};
    if (slice_is_word(argv[1], "watch") || /* the server's WATCH here */
        !verbs_append_page(buffer_slice(&topic), &page) ||
        docs_knows(r->docs, buffer_slice(&topic)))
        docs_append_help(r->docs, buffer_slice(&topic), screen_width(), &page);
    print_buffer(stdout, &page);
}

static void change_server(struct repl *r, struct slice text)
{
    struct failure failure;
    BUFFER_AUTO struct buffer name = {0};
    buffer_append_slice(&name, text);
    buffer_append_u8(&name, '\0');
    const struct address *now = &r->client->address;
    struct address address = {.port = now->is_socket ? ADDRESS_PORT : now->port};
    int st = name.data[0] == '/' ? address_of_socket((char *)name.data, &failure, &address)
                                 : address_parse((char *)name.data, &failure, &address);
    if (st < 0) {
        print_failure(r, &failure);
        return;
    }
    client_disconnect(r->client);
    r->client->address = address;
    r->client->servers = NULL; /* this one was asked for */
    use(r, 0, slice_make(NULL, 0));
    r->transaction = false;
    docs_free(r->docs);
    r->docs = NULL;
    if (connect_again(r) && r->terminal)
        cluster_run_greet(r->client);
}

/* Some of them leave the connection in another keyspace. */
static void select_again(struct repl *r)
{
    struct client *c = r->client;
    struct failure failure;
    struct resp_reply reply;
    char number[16];
    snprintf(number, sizeof(number), "%d", c->keyspace);
    bool named = c->keyspace_name[0] != '\0';
    const char *by_name[] = {"KEYSPACE", "USE", c->keyspace_name};
    const char *by_number[] = {"SELECT", number};
    if (c->connection != NULL &&
        client_call_words(c, &failure, &reply, named ? 3 : 2, named ? by_name : by_number) == 0)
        resp_reply_free(&reply);
}

/* Scripts that pipe STATUS and CLUSTER to the client read the server's replies, not its pages. What
 * the server does not know is the client's there, too. */
static bool is_for_scripts(const struct repl *r, size_t argc, const struct slice *argv)
{
    bool cluster = argc > 1 && slice_is_word(argv[0], "cluster") &&
                   !slice_is_word(argv[1], "ring") && !slice_is_word(argv[1], "join") &&
                   !slice_is_word(argv[1], "leave");
    return !r->terminal && (cluster || slice_is_word(argv[0], "status"));
}

/* ---- questions ---- */

static bool on_question(void *ctx, const char *prompt, struct slice *ret_line)
{
    return editor_read(((struct repl *)ctx)->editor, prompt, ret_line);
}

static void on_no_answer(void *ctx, struct slice line)
{
    struct repl *r = ctx;
    buffer_clear(&r->answered);
    buffer_append_slice(&r->answered, line);
}

/* Lines that are the client's own to do, as behind `torc` in the shell. False: the server's. */
static bool run_verb(struct repl *r, size_t argc, const struct slice *argv)
{
    if (is_for_scripts(r, argc, argv))
        return false;
    struct failure failure;
    struct args args;
    BUFFER_AUTO struct buffer text = {0};
    MEM_AUTO char **words = mem_alloc((argc + 1) * sizeof(words[0]));
    for (size_t i = 0; i < argc; i++) {
        if (argv[i].len > 0 && memchr(argv[i].data, 0, argv[i].len) != NULL)
            return false;
        buffer_append_slice(&text, argv[i]);
        buffer_append_u8(&text, '\0');
    }
    char *at = (char *)text.data;
    for (size_t i = 0; i < argc; i++, at += strlen(at) + 1)
        words[i] = at;
    words[argc] = NULL;
    enum args_action action = verbs_find((int)argc, words);
    if (action == ARGS_COMMAND || action == ARGS_WATCH)
        return false;
    const struct asker asker = {on_question, on_no_answer, r};
    int st = args_parse_line(r->args, (int)argc, words, &failure, &args);
    args.asker = r->editor == NULL ? NULL : &asker;
    if (st == 0 && r->transaction)
        st = failure_set(&failure, ST_INVALID,
                         "%s can't be part of a transaction: EXEC or DISCARD "
                         "ends it.",
                         words[0]);
    if (st == 0 && args.action == ARGS_IMPORT && args.operand_count > 0 &&
        strcmp(args.operands[0], "-") == 0)
        st = failure_set(&failure, ST_INVALID,
                         "the standard input holds the commands: import a file.");
    if (st < 0) {
        print_failure(r, &failure);
        return true;
    }
    if (args.action == ARGS_HELP) {
        args_print_help(&args, stdout);
        return true;
    }
    fflush(stdout);
    int code = verbs_run(&args, r->client);
    r->failed = r->failed || code == CLI_ERROR;
    if (code == CLI_ERROR)
        tell_line(r);
    if (args.action == ARGS_IMPORT || args.action == ARGS_EXPORT)
        select_again(r);
    return true;
}

static bool is_stream(struct slice word)
{
    return follow_knows(word) || slice_is_word(word, "sync") || slice_is_word(word, "psync");
}

static void run_repeatedly(struct repl *r, int64_t times, size_t argc, const struct slice *argv)
{
    for (size_t i = 2; i < argc; i++) {
        if (verbs_is_server_help(argv[0], argv[1], argv[i])) {
            print_help(r, 3, (struct slice[]){slice_str("help"), argv[0], argv[1]});
            return;
        }
    }
    r->unreachable = false;
    for (; times > 0 && !r->unreachable; times--) {
        if (interrupt_pending()) {
            struct failure failure;
            failure_set(&failure, ST_AGAIN, "interrupted.");
            print_failure(r, &failure);
            return;
        }
        run_command(r, argc, argv);
    }
}

/* Returns true if a typed line has an option of torc outside quotes, and must not be sent. */
static bool answer_option(struct repl *r, struct slice line, size_t argc, const struct slice *argv)
{
    BUFFER_AUTO struct buffer bare = {0};
    size_t at = r->editor != NULL ? misplaced_find(argc, argv) : 0;
    if (at == 0)
        return false;
    buffer_append_u8(&bare, ' ');
    buffer_append_slice(&bare, argv[at]);
    if (memmem(line.data, line.len, bare.data, bare.len) == NULL)
        return false;
    misplaced_answer(r->client, &r->docs, argv, at, "put it in quotes");
    return true;
}

/* Returns false when it was the last line. */
static bool run_words(struct repl *r, struct slice line, size_t argc, const struct slice *argv)
{
    int64_t repeat = 1;
    if (argc > 1 && number_parse_i64(argv[0], &repeat) == 0) {
        repeat = repeat < 0 ? 0 : repeat > REPEAT_MAX ? REPEAT_MAX : repeat;
        argc--;
        argv++;
    }
    if (slice_is_word(argv[0], "quit") || slice_is_word(argv[0], "exit"))
        return false;
    if (slice_is_word(argv[0], "help") || slice_is_word(argv[0], "?")) {
        print_help(r, argc, argv);
    } else if (slice_is_word(argv[0], "clear") && argc == 1) {
        fputs("\x1b[H\x1b[2J", stdout);
    } else if (slice_is_word(argv[0], "connect") && argc == 2) {
        change_server(r, argv[1]);
    } else if (is_stream(argv[0])) {
        struct failure failure;
        failure_set(&failure, ST_UNSUPPORTED,
                    follow_knows(argv[0]) ? "messages would come between your commands: type it "
                                            "after torc, in another terminal."
                                          : "this is answered with a stream, which torc does not "
                                            "follow: use redis-cli.");
        print_failure(r, &failure);
    } else if (!run_verb(r, argc, argv) && !answer_option(r, line, argc, argv)) {
        run_repeatedly(r, repeat, argc, argv);
    }
    interrupt_clear();
    return true;
}

/* Returns false when it was the last line. */
static bool run_line(struct repl *r, struct slice line)
{
    struct quote_args words;
    struct failure failure;
    int st = quote_split(line, &words);
    if (r->editor != NULL && (st < 0 || words.count > 0) && !secrets_in_line(line))
        editor_remember(r->editor, line);
    if (st < 0) {
        failure_set(&failure, ST_INVALID, "the quotes of this line don't match.");
        print_failure(r, &failure);
        return true;
    }
    bool more = words.count == 0 || run_words(r, line, words.count, words.items);
    quote_args_free(&words);
    fflush(stdout);
    return more;
}

static void make_prompt(const struct repl *r, struct buffer *out)
{
    buffer_clear(out);
    if (r->client->connection == NULL) {
        buffer_append_str(out, "not connected");
    } else {
        address_append(out, &r->client->address);
        if (r->client->keyspace_name[0] != '\0')
            buffer_printf(out, "[%s]", r->client->keyspace_name);
        else if (r->client->keyspace != 0)
            buffer_printf(out, "[%d]", r->client->keyspace);
        if (r->transaction)
            buffer_append_str(out, "(TX)");
    }
    buffer_append(out, "> ", 3); /* with its end */
}

/* As if it had been typed at the prompt. */
static bool run_answered(struct repl *r, const struct buffer *prompt)
{
    BUFFER_AUTO struct buffer line = r->answered; /* the next question may get another one */
    r->answered = (struct buffer){0};
    printf("%s%.*s\n", (char *)prompt->data, (int)line.len, (char *)line.data);
    return run_line(r, buffer_slice(&line));
}

static int run_terminal(struct repl *r)
{
    static const struct editor_ops ops = {.hint = on_hint, .complete = on_complete};
    struct failure failure;
    interrupt_install();
    r->client->interactive = true;
    if (connect_again(r))
        cluster_run_greet(r->client);
    interrupt_clear();
    const char *home = getenv("HOME");
    BUFFER_AUTO struct buffer history = {0};
    buffer_printf(&history, "%s/" HISTORY_NAME, home ? home : "");
    buffer_append_u8(&history, '\0');
    r->editor = editor_create(&ops, r, home ? (char *)history.data : NULL);
    if (r->editor == NULL) {
        failure_set(&failure, ST_UNSUPPORTED, "this terminal can't be used; pipe commands in.");
        failure_print(&failure);
        return CLI_ERROR;
    }
    BUFFER_AUTO struct buffer prompt = {0};
    bool more = true;
    while (more) {
        struct slice line;
        learn_docs(r);
        make_prompt(r, &prompt);
        if (r->answered.len > 0) {
            more = run_answered(r, &prompt);
        } else if (editor_read(r->editor, (char *)prompt.data, &line)) {
            more = run_line(r, line);
        } else {
            fputs("\n", stdout);
            break;
        }
    }
    editor_free(r->editor);
    return CLI_OK;
}

/* Values are bytes, so they are sent as they are; but most text that looks so is in a code page. */
static bool warn_of_bytes(const struct repl *r, struct slice line)
{
    if (r->args->encoding != NULL || utf8_valid_bytes(line) == line.len)
        return false;
    fprintf(stderr,
            "torc: line %" PRIu64
            " has bytes that are not UTF-8 text, which are sent as they are. --encoding "
            "windows-1252 reads text from Windows, --encoding bytes silences this warning.\n",
            r->line);
    return true;
}

/* The first line: files that hold no commands are piped in, too. */
static int check_commands(const struct input *input, struct slice line, struct failure *failure)
{
    int st = foreign_check(line, "-", failure);
    if (st == 0 && foreign_is_json(line))
        st = failure_set(failure, ST_UNSUPPORTED,
                         "these are records, not commands: `torc import - --format jsonl` reads "
                         "them.");
    return st < 0 ? st : input_check_start(input, slice_word(&line), failure);
}

static int run_pipe(struct repl *r)
{
    struct failure failure;
    struct input *input = NULL;
    int st = input_open("-", r->args->encoding, &failure, &input);
    struct slice line;
    bool more = true, warned = false;
    while (st == 0 && more && !r->unreachable) { /* all that follows would fail alike */
        st = input_next(input, &failure, &line, &r->line);
        if (st == ST_LIMIT) {
            print_failure(r, &failure);
            st = 0;
            continue;
        }
        if (st == 0 && r->line == 1)
            st = check_commands(input, line, &failure);
        if (st == 0)
            line = text_unmarked(line);
        warned = warned || (st == 0 && warn_of_bytes(r, line));
        if (st == 0)
            more = run_line(r, line);
    }
    input_close(input);
    if (st < 0 && st != ST_CLOSED)
        print_failure(r, &failure);
    return r->failed ? CLI_ERROR : CLI_OK;
}

int repl_run(const struct args *args, struct client *client)
{
    struct repl r = {
        .args = args,
        .client = client,
        .mode = oneshot_mode(args),
        .terminal = isatty(STDIN_FILENO) && isatty(STDOUT_FILENO),
    };
    int code = r.terminal ? run_terminal(&r) : run_pipe(&r);
    docs_free(r.docs);
    return code;
}

#include "cli/cluster_run.h"

#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>
#include <unistd.h>

#include "cli/cluster_losses.h"
#include "cli/cluster_outcome.h"
#include "cli/cluster_page.h"
#include "cli/oneshot.h"
#include "cli/quit_key.h"
#include "cli/screen.h"
#include "cli/status_height.h"
#include "cli/status_numbers.h"
#include "cli/waiting.h"
#include "client/fields.h"
#include "client/format.h"
#include "client/interrupt.h"
#include "client/layout.h"
#include "client/print.h"
#include "client/quote.h"

#define WATCH_EVERY_MS  1000
#define JOIN_EVERY_MS   200
#define JOIN_WAIT_MS    30000
#define SPARE_LINES     2 /* of the window: for the cursor, and for the command or "q quits" */
#define WORDS_MAX       12
#define SEEN_TWICE      2     /* a plan may be empty for a moment between two moves */
#define OUTCOME_WAIT_MS 10000 /* a member's state changes shortly after its last move */

static bool word_is(const char *word, const char *name)
{
    return strcasecmp(word, name) == 0;
}

/* --- asking --- */

/* ret_reply may be an error, which is printed then: false. */
static bool ask(struct client *client, size_t argc, const char *const *words,
                struct resp_reply *ret_reply)
{
    struct failure failure;
    if (client_call_words(client, &failure, ret_reply, argc, words) < 0) {
        if (!interrupt_was_key())
            failure_print(&failure);
        return false;
    }
    if (ret_reply->type != RESP_REPLY_ERROR)
        return true;
    fflush(stdout);
    quote_fprintf(stderr, "torc: %.*s%s\n", (int)ret_reply->len, (char *)ret_reply->data,
                  client_advice(ret_reply));
    resp_reply_free(ret_reply);
    return false;
}

static bool ask_cluster(struct client *client, const char *what, struct resp_reply *ret_reply)
{
    return ask(client, 2, (const char *[]){"CLUSTER", what}, ret_reply);
}

/* CLUSTER STATUS; of a node that stands alone nil, as it would count the question as an error.
 * HELLO tells which of the two it is, and any user may run it. */
static int ask_status(struct client *client, struct failure *failure, struct resp_reply *ret_reply)
{
    struct resp_reply hello;
    int st = client_call_words(client, failure, &hello, 1, (const char *[]){"HELLO"});
    if (st < 0)
        return st;
    bool alone =
        strcmp(fields_text(&hello, "mode"), "standalone") == 0 && !client_hello_clustered(&hello);
    resp_reply_free(&hello);
    if (alone) {
        *ret_reply = (struct resp_reply){.type = RESP_REPLY_NIL};
        return 0;
    }
    return client_call_words(client, failure, ret_reply, 2, (const char *[]){"CLUSTER", "STATUS"});
}

/* What the reader types before a command for the same server. */
static void append_torc(const struct args *args, const struct client *client, struct buffer *out)
{
    static const struct address usual = {.host = "127.0.0.1", .port = ADDRESS_PORT};
    buffer_append_str(out, args->in_session ? "" : "torc ");
    if (!args->in_session &&
        (strcmp(client->address.host, usual.host) != 0 || client->address.port != usual.port)) {
        buffer_append_str(out, client->address.is_socket ? "-s " : "-h ");
        address_append(out, &client->address);
        buffer_append_str(out, " ");
    }
    buffer_append_u8(out, '\0');
}

static void print_json(const struct resp_reply *reply)
{
    BUFFER_AUTO struct buffer out = {0};
    format_json(reply, &out);
    print_buffer(stdout, &out);
    fflush(stdout);
}

/* --- status, ring --- */

/* `status` is the map of CLUSTER STATUS, or the text of a single node's STATUS. */
static int health_code(const struct resp_reply *status, struct slice *ret_reason)
{
    if (status->data != NULL)
        return cluster_figures_health(resp_reply_text(status), ret_reason);
    const struct resp_reply *reason = fields_item(status, "reasons", 0);
    *ret_reason = reason != NULL ? resp_reply_text(reason) : slice_str("");
    const char *health = fields_text(status, "health");
    if (strcmp(health, "down") == 0)
        return CLUSTER_EXIT_DOWN;
    return strcmp(health, "degraded") == 0 ? CLUSTER_EXIT_DEGRADED : CLI_OK;
}

/* With --watch, below the page: what moves, when something does. */
static bool append_moves(struct client *client, struct buffer *page)
{
    struct resp_reply moves;
    if (!ask_cluster(client, "MOVES", &moves))
        return false;
    if (cluster_page_left(&moves) > 0) {
        buffer_append_str(page, "\n");
        cluster_page_moves(&moves, 0, screen_width(), page);
    }
    resp_reply_free(&moves);
    return true;
}

static int print_alone_as_json(struct client *client, struct slice page)
{
    struct resp_reply info;
    BUFFER_AUTO struct buffer json = {0};
    if (!ask(client, 2, (const char *[]){"INFO", "everything"}, &info))
        return CLI_ERROR;
    int code = cluster_figures_alone(resp_reply_text(&info), page, &json);
    print_buffer(stdout, &json);
    fflush(stdout);
    resp_reply_free(&info);
    return code;
}

/* One reply's health in a line, and below it what to do next. */
static void append_greeting(const struct resp_reply *status, struct buffer *out)
{
    size_t reasons = fields_count(status, "reasons");
    size_t members = fields_count(status, "members");
    buffer_printf(out, "cluster     %zu node%s, ", members, members == 1 ? "" : "s");
    cluster_page_seen_by(status, out);
    buffer_append_str(out, ": ");
    layout_clean(out, fields_text(status, "health"));
    if (reasons > 0) {
        const struct resp_reply *first = fields_item(status, "reasons", 0);
        buffer_append_str(out, ": ");
        layout_clean(out, first->data == NULL ? "" : (const char *)first->data);
        if (reasons > 1)
            buffer_printf(out, "; and %zu more, see status", reasons - 1);
    }
    buffer_append_str(out, "\n");
    cluster_page_next(status, "", screen_width(), out);
}

void cluster_run_greet(struct client *client)
{
    struct failure ignored;
    struct resp_reply reply;
    BUFFER_AUTO struct buffer page = {0};
    if (client->connection == NULL || ask_status(client, &ignored, &reply) < 0)
        return;
    bool alone = reply.type == RESP_REPLY_NIL;
    if (fields_get(&reply, "health") != NULL)
        append_greeting(&reply, &page);
    else if (client_error_is(&reply, "CLUSTERDOWN") || client_error_is(&reply, "LOADING"))
        buffer_printf(&page, "%.*s\n", (int)reply.len, (char *)reply.data);
    resp_reply_free(&reply);
    if (alone && client_call_words(client, &ignored, &reply, 1, (const char *[]){"STATUS"}) == 0) {
        struct slice text = resp_reply_text(&reply), reason;
        const uint8_t *end = text.len == 0 ? NULL : memchr(text.data, '\n', text.len);
        int code = cluster_figures_health(text, &reason);
        if (reply.type != RESP_REPLY_ERROR && end != NULL)
            buffer_printf(&page, "%.*s: %s%s%.*s\n", (int)(end - text.data), (char *)text.data,
                          code == CLI_OK                  ? "ok"
                          : code == CLUSTER_EXIT_DEGRADED ? "degraded"
                                                          : "down",
                          reason.len > 0 ? ": " : "", (int)reason.len, (char *)reason.data);
        resp_reply_free(&reply);
    }
    screen_print(&page);
}

/* For --wait, a node that still applies its log after a start is not back yet. */
static int awaited_code(const struct resp_reply *status, struct slice *ret_reason)
{
    int code = health_code(status, ret_reason);
    for (size_t i = 0; code == CLI_OK && i < fields_count(status, "members"); i++) {
        if (fields_int(fields_item(status, "members", i), "draining", 0) != 0) {
            *ret_reason = slice_str("a node is draining, as after a start or before a stop");
            code = CLUSTER_EXIT_DEGRADED;
        }
    }
    return code;
}

/* Whether --wait may see a better outcome later. A wrong password or certificate stays wrong. */
static bool may_improve(int st, const struct failure *failure, const struct resp_reply *reply,
                        struct slice *ret_obstacle)
{
    if (st < 0) {
        *ret_obstacle = slice_str(failure->text);
        return st == ST_CLOSED || st == ST_TIMEOUT || st == ST_IO ||
               strstr(failure->text, ": LOADING ") != NULL ||
               strstr(failure->text, ": CLUSTERDOWN ") != NULL; /* replies to the login */
    }
    *ret_obstacle = resp_reply_text(reply);
    return reply->type == RESP_REPLY_ERROR ? waiting_helps(reply)
                                           : awaited_code(reply, ret_obstacle) != CLI_OK;
}

/* The cluster's status, or a single node's. With --wait: the first that is ok, or the last. */
static int fetch_status(const struct args *args, struct client *client, struct failure *failure,
                        struct resp_reply *ret_reply)
{
    for (struct waiting waiting = {0};;) {
        struct slice obstacle;
        int st = ask_status(client, failure, ret_reply);
        if (st == 0 && ret_reply->type == RESP_REPLY_NIL)
            st = client_call_words(client, failure, ret_reply, 1, (const char *[]){"STATUS"});
        if (!args->wait || !may_improve(st, failure, ret_reply, &obstacle) ||
            !waiting_pause(&waiting, args, obstacle))
            return st;
        resp_reply_free(ret_reply);
    }
}

static void append_cluster(const struct args *args, struct client *client,
                           struct resp_reply *status, struct buffer *page)
{
    size_t count;
    BUFFER_AUTO struct buffer torc = {0};
    cluster_page_sort(status);
    struct cluster_figures *figures = cluster_figures_gather(client, status, &count);
    append_torc(args, client, &torc);
    cluster_page_status(status, figures, (char *)torc.data, screen_width(), page);
    free(figures);
}

static int print_status(const struct args *args, struct client *client, bool first)
{
    struct failure failure;
    struct slice reason;
    REPLY_AUTO struct resp_reply reply = {0};
    BUFFER_AUTO struct buffer page = {0};
    bool q_quits = args->watch && quit_key_enable();
    int st = fetch_status(args, client, &failure, &reply);
    if ((args->wait || args->watch) && interrupt_pending())
        return CLI_INTERRUPTED;
    if (st < 0) {
        failure_print(&failure);
        return CLI_ERROR;
    }
    if (reply.type == RESP_REPLY_ERROR) { /* it is no member yet, or its disk hangs */
        oneshot_print(&reply, oneshot_mode(args), true, true);
        return client_error_is(&reply, "CLUSTERDOWN") ? CLUSTER_EXIT_DOWN : CLI_ERROR;
    }
    bool alone = reply.data != NULL;
    int code = args->wait ? awaited_code(&reply, &reason) : health_code(&reply, &reason);
    if (args->output == OUTPUT_JSON) {
        if (alone)
            return print_alone_as_json(client, resp_reply_text(&reply));
        print_json(&reply);
        return code;
    }
    if (alone)
        buffer_append_slice(&page, resp_reply_text(&reply));
    else
        append_cluster(args, client, &reply, &page);
    if (screen_width() > 0)
        status_numbers_unify(&page);
    if (!alone && screen_height() > SPARE_LINES && (args->watch || code != CLI_OK))
        status_height_fit(&page, screen_width(), screen_height() - SPARE_LINES, !args->watch);
    if (!alone && args->watch && !append_moves(client, &page))
        code = CLI_ERROR;
    args->watch ? screen_redraw(&page, first || alone, q_quits) : screen_print(&page);
    return code;
}

static int run_status(const struct args *args, struct client *client)
{
    int code = print_status(args, client, true);
    while (args->watch && code != CLI_ERROR) {
        if (!screen_pause(WATCH_EVERY_MS))
            return CLI_INTERRUPTED;
        code = print_status(args, client, false);
    }
    return code;
}

static bool ask_slots(struct client *client, const struct resp_reply *status,
                      struct resp_reply *ret_reply)
{
    if (fields_text(status, "redis_mode_says")[0] == '\0')
        return ask_cluster(client, "SLOTS", ret_reply);
    return ask(client, 3, (const char *[]){"CLUSTER", "SHOW", "SLOTS"}, ret_reply);
}

static int run_ring(const struct args *args, struct client *client)
{
    struct resp_reply status, slots;
    BUFFER_AUTO struct buffer page = {0};
    for (bool first = true;; first = false) {
        if (!ask_cluster(client, "STATUS", &status))
            return CLI_ERROR;
        if (!ask_slots(client, &status, &slots)) {
            resp_reply_free(&status);
            return CLI_ERROR;
        }
        buffer_clear(&page);
        cluster_page_sort(&status);
        cluster_page_ring(&status, &slots, screen_width(), &page);
        if (args->output == OUTPUT_JSON)
            print_json(&slots);
        else
            args->watch ? screen_redraw(&page, first, quit_key_enable()) : screen_print(&page);
        resp_reply_free(&status);
        resp_reply_free(&slots);
        if (!args->watch)
            return CLI_OK;
        if (!screen_pause(WATCH_EVERY_MS))
            return CLI_INTERRUPTED;
    }
}

/* --- moves --- */

/* CLUSTER STATUS; nil if the server does not answer. */
static struct resp_reply status_or_nil(struct client *client)
{
    struct failure ignored;
    struct resp_reply status;
    return ask_status(client, &ignored, &status) == 0 ? status
                                                      : (struct resp_reply){.type = RESP_REPLY_NIL};
}

static int print_outcome(struct client *client, const struct resp_reply *before, bool removed)
{
    BUFFER_AUTO struct buffer page = {0};
    struct resp_reply after = status_or_nil(client);
    for (int waited_ms = 0; waited_ms < OUTCOME_WAIT_MS && cluster_outcome_is_pending(&after);
         waited_ms += WATCH_EVERY_MS) {
        resp_reply_free(&after);
        if (!screen_pause(WATCH_EVERY_MS))
            return CLI_INTERRUPTED;
        after = status_or_nil(client);
    }
    cluster_outcome_append(before, &after, removed, &page);
    resp_reply_free(&after);
    if (page.len > 0)
        screen_print(&page);
    return CLI_OK;
}

/* Until nothing moves any more, and the members that the status `begun` shows as being removed are
 * gone. With `begun`, other moves may still wait for dead nodes. `begun` may be NULL. */
static int watch_moves(const struct args *args, struct client *client,
                       const struct resp_reply *begun)
{
    uint64_t most = 0;
    unsigned still = 0;
    for (bool first = true;; first = false) {
        struct resp_reply moves;
        BUFFER_AUTO struct buffer page = {0};
        if (!ask_cluster(client, "MOVES", &moves))
            return CLI_ERROR;
        uint64_t left = cluster_page_left(&moves);
        most = left > most ? left : most;
        bool rests =
            left == 0 || (begun != NULL && (int64_t)left == fields_int(&moves, "waiting", 0));
        still = rests ? still + 1 : 0;
        if (args->output == OUTPUT_JSON) {
            print_json(&moves);
        } else {
            cluster_page_moves(&moves, most, screen_width(), &page);
            screen_redraw(&page, first, false);
        }
        resp_reply_free(&moves);
        REPLY_AUTO struct resp_reply now = {0};
        if (begun != NULL && !ask_cluster(client, "STATUS", &now))
            return CLI_ERROR;
        enum cluster_removal removal = cluster_outcome_removal(begun, &now);
        if (removal == REMOVAL_CANCELLED) {
            fputs("torc: a removal was cancelled, and its node stays: see torc status\n", stderr);
            return CLI_ERROR;
        }
        if (still >= SEEN_TWICE && removal == REMOVAL_DONE)
            return CLI_OK;
        if (!screen_pause(WATCH_EVERY_MS))
            return CLI_INTERRUPTED;
    }
}

static int run_moves(const struct args *args, struct client *client)
{
    struct resp_reply moves;
    BUFFER_AUTO struct buffer page = {0};
    if (args->watch)
        return watch_moves(args, client, NULL);
    if (!ask_cluster(client, "MOVES", &moves))
        return CLI_ERROR;
    cluster_page_moves(&moves, 0, screen_width(), &page);
    if (args->output == OUTPUT_JSON)
        print_json(&moves);
    else
        screen_print(&page);
    resp_reply_free(&moves);
    return CLI_OK;
}

/* --- plan --- */

static int run_plan(const struct args *args, struct client *client)
{
    const char *words[WORDS_MAX];
    struct resp_reply plan;
    BUFFER_AUTO struct buffer change = {0}, page = {0};
    if (args->operand_count > WORDS_MAX || args->operand_count < 3) {
        fputs("torc: what is to be planned: join, leave NODE, remove NODE, weight NODE N or zone "
              "NODE ZONE?\n",
              stderr);
        return CLI_ERROR;
    }
    for (int i = 0; i < args->operand_count; i++) {
        words[i] = args->operands[i];
        if (i >= 2)
            buffer_printf(&change, "%s%s", i > 2 ? " " : "", words[i]);
    }
    buffer_append_u8(&change, 0);
    if (!ask(client, (size_t)args->operand_count, words, &plan))
        return CLI_ERROR;
    cluster_page_plan(&plan, (const char *)change.data, screen_width(), &page);
    if (args->output == OUTPUT_JSON)
        print_json(&plan);
    else
        screen_print(&page);
    resp_reply_free(&plan);
    return CLI_OK;
}

/* --- join, leave --- */

/* Whether two names lead to the same port of the same machine. */
static bool is_same(const char *one, const char *other)
{
    struct failure ignored;
    struct address a = {.port = 0}, b = {.port = 0};
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *first = NULL, *second = NULL;
    if (address_parse(one, &ignored, &a) < 0 || address_parse(other, &ignored, &b) < 0 ||
        a.port != b.port)
        return false;
    bool same = strcasecmp(a.host, b.host) == 0;
    if (!same && getaddrinfo(a.host, NULL, &hints, &first) == 0 &&
        getaddrinfo(b.host, NULL, &hints, &second) == 0) {
        for (struct addrinfo *i = first; i != NULL; i = i->ai_next)
            for (struct addrinfo *k = second; k != NULL; k = k->ai_next)
                same = same || (i->ai_addrlen == k->ai_addrlen &&
                                memcmp(i->ai_addr, k->ai_addr, i->ai_addrlen) == 0);
    }
    if (first != NULL)
        freeaddrinfo(first);
    if (second != NULL)
        freeaddrinfo(second);
    return same;
}

/* Whether the node that is asked is a member: of one that was removed the server says more. */
static bool has_self(const struct resp_reply *status)
{
    for (size_t i = 0; i < fields_count(status, "members"); i++)
        if (fields_int(fields_item(status, "members", i), "myself", 0) != 0)
            return true;
    return false;
}

/* The server knows its members by the addresses that they gave; people name them otherwise. */
static bool is_member(struct client *client, const char *address)
{
    struct failure ignored;
    struct resp_reply status;
    bool found = false;
    if (ask_status(client, &ignored, &status) < 0)
        return false;
    for (size_t i = 0; !found && has_self(&status) && i < fields_count(&status, "members"); i++) {
        const struct resp_reply *m = fields_item(&status, "members", i);
        found = is_same(address, fields_text(m, "peer_address"));
        if (found)
            quote_fprintf(stderr, "torc: %s is node %s, which is a member already\n", address,
                          fields_text(m, "name"));
    }
    resp_reply_free(&status);
    return found;
}

/* How many members there are: 0 while the node stands alone. -1: it can't be asked. */
static int64_t count_members(struct client *client)
{
    struct failure failure;
    struct resp_reply reply;
    if (ask_status(client, &failure, &reply) < 0) {
        failure_print(&failure);
        return -1;
    }
    int64_t count = (int64_t)fields_count(&reply, "members");
    resp_reply_free(&reply);
    return count;
}

/* Members come within seconds, or the log of a server says why not. */
static int wait_for_more(const struct args *args, struct client *client, int64_t before)
{
    for (int waited_ms = 0; waited_ms < JOIN_WAIT_MS; waited_ms += JOIN_EVERY_MS) {
        int64_t now = count_members(client);
        if (now < 0)
            return CLI_ERROR;
        if (now > before && now > 1) {
            printf(args->output == OUTPUT_JSON ? "{\"members\":%lld}\n"
                                               : "the cluster has %lld members now\n",
                   (long long)now);
            fflush(stdout);
            return CLI_OK;
        }
        if (!screen_pause(JOIN_EVERY_MS))
            return CLI_INTERRUPTED;
    }
    fprintf(stderr,
            "torc: no node has joined in %d s. The server keeps trying; its log says which nodes "
            "it looks for and which refused.\n",
            JOIN_WAIT_MS / 1000);
    return CLI_ERROR;
}

static int run_join(const struct args *args, struct client *client)
{
    struct resp_reply reply;
    if (args->operand_count != 3) {
        fputs("torc: torc cluster join HOST:PORT, with the port of the other node's peers or "
              "clients\n",
              stderr);
        return CLI_ERROR;
    }
    if (is_member(client, args->operands[2]))
        return CLI_ERROR;
    int64_t before = count_members(client);
    if (before < 0 || !ask(client, 2, (const char *[]){"JOIN", args->operands[2]}, &reply))
        return CLI_ERROR;
    const char *text = reply.data != NULL ? (const char *)reply.data : "";
    bool joined = strstr(text, "the cluster has") != NULL; /* perhaps earlier */
    int code = wait_for_more(args, client, joined ? 0 : before);
    const char *advice = strstr(text, ". ");
    if (code == CLI_OK && advice != NULL && args->output != OUTPUT_JSON)
        puts(advice + 2);
    resp_reply_free(&reply);
    return code == CLI_OK && args->watch ? watch_moves(args, client, NULL) : code;
}

/* Without a name it is the node that is asked that leaves: which one that is may not be known. */
static bool confirm_leave(const struct args *args, struct client *client)
{
    struct resp_reply status;
    if (!ask_cluster(client, "STATUS", &status))
        return false;
    if (fields_count(&status, "members") < 2 || !has_self(&status)) { /* the server says why not */
        resp_reply_free(&status);
        return true;
    }
    BUFFER_AUTO struct buffer text = {0};
    buffer_append_str(&text, "Node ");
    layout_clean(&text, fields_text(&status, "self"));
    buffer_printf(&text, " gives its data to the other %zu and leaves the cluster.",
                  fields_count(&status, "members") - 1);
    resp_reply_free(&status);
    return question_confirm(args->asker, buffer_slice(&text));
}

static int run_leave(const struct args *args, struct client *client)
{
    struct resp_reply reply;
    if (args->operand_count > 4) {
        fputs("torc: torc cluster leave [NODE [force]]\n", stderr);
        return CLI_ERROR;
    }
    const char *words[3] = {"LEAVE"};
    int count = 1;
    for (; count + 1 < args->operand_count; count++)
        words[count] = args->operands[count + 1];
    if (count == 1 && isatty(STDIN_FILENO) && isatty(STDOUT_FILENO) && !confirm_leave(args, client))
        return CLI_ERROR;
    if (!ask(client, count, words, &reply))
        return CLI_ERROR;
    resp_reply_free(&reply);
    puts(args->output == OUTPUT_JSON
             ? "{\"leaving\":true}"
             : "the node is moving its partitions to the others, and leaves when it has none");
    fflush(stdout);
    return args->watch ? watch_moves(args, client, NULL) : CLI_OK;
}

/* --- rebuild --- */

static int run_rebuild(const struct args *args, struct client *client)
{
    struct resp_reply reply;
    BUFFER_AUTO struct buffer page = {0};
    bool force = word_is(args->operands[args->operand_count - 1], "force");
    if (args->watch && !force) {
        fputs("torc: --watch needs force: without it nothing is rebuilt\n", stderr);
        return CLI_ERROR;
    }
    if (!ask(client, (size_t)args->operand_count, (const char *const *)args->operands, &reply))
        return CLI_ERROR;
    if (force || args->output == OUTPUT_JSON) {
        oneshot_print(&reply, oneshot_mode(args), true, false);
        fflush(stdout);
    } else {
        cluster_losses_page(&reply, screen_width(), &page);
        screen_print(&page);
    }
    resp_reply_free(&reply);
    return args->watch ? watch_moves(args, client, NULL) : CLI_OK;
}

/* --- remove, replace, safe-to-stop --- */

static bool is_removal(const char *what)
{
    return word_is(what, "remove") || word_is(what, "replace");
}

/* Succeeds only when the node is gone, since the next step may be to erase its disk. */
static int run_removal(const struct args *args, struct client *client)
{
    REPLY_AUTO struct resp_reply before = {0}, reply = {0}, begun = {0};
    if (!ask_cluster(client, "STATUS", &before) ||
        !ask(client, (size_t)args->operand_count, (const char *const *)args->operands, &reply) ||
        !ask_cluster(client, "STATUS", &begun))
        return CLI_ERROR;
    if (cluster_outcome_shows_removal(&before, &begun))
        return watch_moves(args, client, &begun);
    fputs("torc: the removal was accepted, but this server lags behind, or it was cancelled: see "
          "torc status\n",
          stderr);
    return CLI_ERROR;
}

/* A lost connection ends it: the next server of a list would answer for another node. */
static int run_safe_to_stop(const struct args *args, struct client *client)
{
    for (struct waiting waiting = {0};;) {
        struct failure failure;
        REPLY_AUTO struct resp_reply reply = {0};
        int st = client_call_words(client, &failure, &reply, (size_t)args->operand_count,
                                   (const char *const *)args->operands);
        if (st == 0 && waiting_helps(&reply) &&
            waiting_pause(&waiting, args, resp_reply_text(&reply)))
            continue;
        if (interrupt_pending())
            return CLI_INTERRUPTED;
        if (st == 0)
            return oneshot_print(&reply, oneshot_mode(args), true, false);
        failure_print(&failure);
        return CLI_ERROR;
    }
}

static int run_change(const struct args *args, struct client *client, const char *what)
{
    if (is_removal(what))
        return run_removal(args, client);
    if (word_is(what, "moves"))
        return run_moves(args, client);
    if (word_is(what, "rebuild"))
        return run_rebuild(args, client);
    return word_is(what, "join") ? run_join(args, client) : run_leave(args, client);
}

/* Ends by saying what has become of the members. */
static int watch_change(const struct args *args, struct client *client, const char *what)
{
    struct failure failure;
    struct resp_reply before;
    if (ask_status(client, &failure, &before) < 0) {
        failure_print(&failure);
        return CLI_ERROR;
    }
    int code = run_change(args, client, what);
    if (code == CLI_OK && before.type != RESP_REPLY_ERROR)
        code = print_outcome(client, &before, word_is(what, "rebuild") || is_removal(what));
    resp_reply_free(&before);
    return code;
}

int cluster_run(const struct args *args, struct client *client)
{
    const char *what =
        word_is(args->operands[0], "cluster") ? args->operands[1] : args->operands[0];
    bool is_page = word_is(what, "status") || word_is(what, "ring") || word_is(what, "moves");
    if (is_page && args->operands[args->operand_count - 1] != what) {
        fprintf(stderr, "torc: %s takes no argument: leave out \"%s\"\n", what,
                args->operands[args->operand_count - 1]);
        return CLI_ERROR;
    }
    interrupt_install();
    if (word_is(what, "status") || word_is(what, "ring")) {
        int code = word_is(what, "ring") ? run_ring(args, client) : run_status(args, client);
        quit_key_disable();
        return interrupt_was_key() ? CLI_OK : code;
    }
    if (word_is(what, "plan"))
        return run_plan(args, client);
    if (args->operand_count > WORDS_MAX && !word_is(what, "rebuild")) {
        fprintf(stderr, "torc: too many arguments: see torc cluster %s --help\n", what);
        return CLI_ERROR;
    }
    if (word_is(what, "safe-to-stop")) {
        quit_key_enable();
        int code = run_safe_to_stop(args, client);
        quit_key_disable();
        return code; /* q counts as Ctrl-C: after 0, a script would stop the node */
    }
    return args->watch && args->output != OUTPUT_JSON ? watch_change(args, client, what)
                                                      : run_change(args, client, what);
}

#include "cli/cluster_run.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cli/cluster_ask.h"
#include "cli/cluster_change.h"
#include "cli/cluster_page.h"
#include "cli/oneshot.h"
#include "cli/quit_key.h"
#include "cli/screen.h"
#include "cli/status_numbers.h"
#include "cli/waiting.h"
#include "client/fields.h"
#include "client/interrupt.h"
#include "client/layout.h"
#include "client/print.h"
#include "client/retry.h"

#define SPARE_LINES 2 /* of the window: for the cursor, and for the command or "q quits" */
#define WORDS_MAX   12

static bool word_is(const char *word, const char *name)
{
    return strcasecmp(word, name) == 0;
}

/* --- status, ring --- */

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
    if (!cluster_ask_for(client, "MOVES", &moves))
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
    if (!cluster_ask(client, 2, (const char *[]){"INFO", "everything"}, &info))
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
    STATUS_LINES_AUTO struct status_lines next = {0};
    cluster_page_next(status, "", screen_width(), &next);
    status_lines_print(&next, out);
}

void cluster_run_greet(struct client *client)
{
    struct failure ignored;
    struct resp_reply reply;
    BUFFER_AUTO struct buffer page = {0};
    if (client->connection == NULL || cluster_ask_status(client, &ignored, &reply) < 0)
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

/* Whether --wait may see a better outcome later. A wrong password or certificate stays wrong, but
 * an expired certificate may be renewed. */
static bool may_improve(int st, const struct failure *failure, const struct resp_reply *reply,
                        struct slice *ret_obstacle)
{
    if (st < 0) {
        *ret_obstacle = slice_str(failure->text);
        return retry_is_loss(st) || secure_is_expired(failure);
    }
    *ret_obstacle = resp_reply_text(reply);
    return reply->type == RESP_REPLY_ERROR ? retry_helps(reply)
                                           : awaited_code(reply, ret_obstacle) != CLI_OK;
}

/* The cluster's status, or a single node's. With --wait: the first that is ok, or the last.
 * The release is checked only after a status has come. A node whose disk hangs says so at once in
 * reply to STATUS, but may keep INFO waiting. */
static int fetch_status(const struct args *args, struct client *client, bool refuses_old,
                        struct failure *failure, struct resp_reply *ret_reply)
{
    for (struct waiting waiting = {0};;) {
        struct slice obstacle;
        int st = cluster_ask_status(client, failure, ret_reply);
        if (st == 0 && ret_reply->type == RESP_REPLY_NIL)
            st = client_call_words(client, failure, ret_reply, 1, (const char *[]){"STATUS"});
        if (st == 0 && ret_reply->type != RESP_REPLY_ERROR && refuses_old)
            st = client_check_release(client, failure);
        if (!args->wait || !may_improve(st, failure, ret_reply, &obstacle) ||
            !waiting_pause(&waiting, args, obstacle))
            return st;
        resp_reply_free(ret_reply);
    }
}

static void append_cluster(const struct args *args, struct client *client,
                           struct resp_reply *status, bool is_ok, struct buffer *page)
{
    size_t count;
    STATUS_LINES_AUTO struct status_lines lines = {0};
    BUFFER_AUTO struct buffer torc = {0};
    cluster_page_sort(status);
    struct cluster_figures *figures = cluster_figures_gather(client, status, &count);
    append_torc(args, client, &torc);
    cluster_page_status(status, figures, (char *)torc.data, screen_width(), &lines);
    free(figures);
    if (screen_height() > SPARE_LINES && (args->watch || !is_ok))
        status_lines_fit(&lines, screen_width(), screen_height() - SPARE_LINES, !args->watch, page);
    else
        status_lines_print(&lines, page);
}

static int print_status(const struct args *args, struct client *client, bool refuses_old,
                        bool first)
{
    struct failure failure;
    struct slice reason;
    REPLY_AUTO struct resp_reply reply = {0};
    BUFFER_AUTO struct buffer page = {0};
    bool q_quits = args->watch && quit_key_enable();
    int st = fetch_status(args, client, refuses_old, &failure, &reply);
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
        cluster_ask_print_json(&reply);
        return code;
    }
    if (!alone)
        append_cluster(args, client, &reply, code == CLI_OK, &page);
    else if (screen_width() > 0)
        status_numbers_append_page(resp_reply_text(&reply), &page);
    else
        buffer_append_slice(&page, resp_reply_text(&reply));
    if (!alone && args->watch && !append_moves(client, &page))
        code = CLI_ERROR;
    args->watch ? screen_redraw(&page, first || alone, q_quits) : screen_print(&page);
    return code;
}

static int run_status(const struct args *args, struct client *client)
{
    bool refuses_old = client->refuses_old;
    client->refuses_old = false; /* fetch_status() checks instead */
    int code = print_status(args, client, refuses_old, true);
    while (args->watch && code != CLI_ERROR) {
        if (!screen_pause(CLUSTER_WATCH_EVERY_MS))
            return CLI_INTERRUPTED;
        code = print_status(args, client, refuses_old, false);
    }
    return code;
}

static bool ask_slots(struct client *client, const struct resp_reply *status,
                      struct resp_reply *ret_reply)
{
    if (fields_text(status, "redis_mode_says")[0] == '\0')
        return cluster_ask_for(client, "SLOTS", ret_reply);
    return cluster_ask(client, 3, (const char *[]){"CLUSTER", "SHOW", "SLOTS"}, ret_reply);
}

static int run_ring(const struct args *args, struct client *client)
{
    struct resp_reply status, slots;
    BUFFER_AUTO struct buffer page = {0};
    for (bool first = true;; first = false) {
        if (!cluster_ask_for(client, "STATUS", &status))
            return CLI_ERROR;
        if (!ask_slots(client, &status, &slots)) {
            resp_reply_free(&status);
            return CLI_ERROR;
        }
        buffer_clear(&page);
        cluster_page_sort(&status);
        cluster_page_ring(&status, &slots, screen_width(), &page);
        if (args->output == OUTPUT_JSON)
            cluster_ask_print_json(&slots);
        else
            args->watch ? screen_redraw(&page, first, quit_key_enable()) : screen_print(&page);
        resp_reply_free(&status);
        resp_reply_free(&slots);
        if (!args->watch)
            return CLI_OK;
        if (!screen_pause(CLUSTER_WATCH_EVERY_MS))
            return CLI_INTERRUPTED;
    }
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
    if (!cluster_ask(client, (size_t)args->operand_count, words, &plan))
        return CLI_ERROR;
    cluster_page_plan(&plan, (const char *)change.data, screen_width(), &page);
    if (args->output == OUTPUT_JSON)
        cluster_ask_print_json(&plan);
    else
        screen_print(&page);
    resp_reply_free(&plan);
    return CLI_OK;
}

/* --- safe-to-stop --- */

/* A lost connection ends it: the next server of a list would answer for another node. */
static int run_safe_to_stop(const struct args *args, struct client *client)
{
    for (struct waiting waiting = {0};;) {
        struct failure failure;
        REPLY_AUTO struct resp_reply reply = {0};
        int st = client_call_words(client, &failure, &reply, (size_t)args->operand_count,
                                   (const char *const *)args->operands);
        if (st == 0 && retry_helps(&reply) &&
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
    if (args->operand_count > WORDS_MAX && !word_is(what, "rebuild") &&
        !word_is(what, "rebuild-log")) {
        fprintf(stderr, "torc: too many arguments: see torc cluster %s --help\n", what);
        return CLI_ERROR;
    }
    if (word_is(what, "safe-to-stop")) {
        quit_key_enable();
        int code = run_safe_to_stop(args, client);
        quit_key_disable();
        return code; /* q counts as Ctrl-C: after 0, a script would stop the node */
    }
    return cluster_change(args, client, what);
}

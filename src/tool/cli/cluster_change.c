#include "cli/cluster_change.h"

#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "cli/cluster_ask.h"
#include "cli/cluster_losses.h"
#include "cli/cluster_outcome.h"
#include "cli/cluster_page.h"
#include "cli/oneshot.h"
#include "cli/screen.h"
#include "client/fields.h"
#include "client/layout.h"
#include "client/quote.h"

#define JOIN_EVERY_MS   200
#define JOIN_WAIT_MS    30000
#define SEEN_TWICE      2     /* a plan may be empty for a moment between two moves */
#define OUTCOME_WAIT_MS 10000 /* a member's state changes shortly after its last move */

static bool word_is(const char *word, const char *name)
{
    return strcasecmp(word, name) == 0;
}

/* --- moves --- */

/* CLUSTER STATUS; nil if the server does not answer. */
static struct resp_reply status_or_nil(struct client *client)
{
    struct failure ignored;
    struct resp_reply status;
    return cluster_ask_status(client, &ignored, &status) == 0
               ? status
               : (struct resp_reply){.type = RESP_REPLY_NIL};
}

static int print_outcome(struct client *client, const struct resp_reply *before, bool removed)
{
    BUFFER_AUTO struct buffer page = {0};
    struct resp_reply after = status_or_nil(client);
    for (int waited_ms = 0; waited_ms < OUTCOME_WAIT_MS && cluster_outcome_is_pending(&after);
         waited_ms += CLUSTER_WATCH_EVERY_MS) {
        resp_reply_free(&after);
        if (!screen_pause(CLUSTER_WATCH_EVERY_MS))
            return CLI_INTERRUPTED;
        after = status_or_nil(client);
    }
    cluster_outcome_append(before, &after, removed, &page);
    resp_reply_free(&after);
    if (page.len > 0)
        screen_print(&page);
    return CLI_OK;
}

/* What a watch waits for, besides the moves. */
struct goal {
    /* A status after the change. The members that it shows as being removed must go, and other
     * moves may still wait for dead nodes. If it is NULL, no member may be in transition. */
    const struct resp_reply *begun;
    bool leave;    /* those that are leaving must go instead */
    bool arrivals; /* nodes that are about to become members count too */
};

/* A user that may not see the status can still watch the moves. */
static bool ask_members(struct client *client, const struct goal *goal, struct resp_reply *ret_now)
{
    struct failure failure;
    if (goal->begun != NULL)
        return cluster_ask_for(client, "STATUS", ret_now);
    if (cluster_ask_status(client, &failure, ret_now) == 0)
        return true;
    failure_print(&failure);
    return false;
}

static void print_progress(const struct args *args, const struct resp_reply *moves,
                           const struct resp_reply *now, uint64_t most, bool first)
{
    BUFFER_AUTO struct buffer page = {0};
    if (args->output == OUTPUT_JSON) {
        cluster_ask_print_json(moves);
        return;
    }
    cluster_page_moves(moves, most, screen_width(), &page);
    if (cluster_page_left(moves) == 0)
        cluster_outcome_append(now, now, false, &page); /* the members in transition */
    screen_redraw(&page, first, false);
}

static int watch_moves(const struct args *args, struct client *client, struct goal goal)
{
    uint64_t most = 0;
    unsigned still = 0, arriving_ms = 0;
    for (bool first = true;; first = false) {
        REPLY_AUTO struct resp_reply moves = {0}, now = {0};
        if (!cluster_ask_for(client, "MOVES", &moves) || !ask_members(client, &goal, &now))
            return CLI_ERROR;
        uint64_t left = cluster_page_left(&moves);
        most = left > most ? left : most;
        print_progress(args, &moves, &now, most, first);
        bool arriving = goal.arrivals && left == 0 && fields_int(&moves, "arriving", 0) > 0;
        bool rests = goal.begun == NULL
                         ? left == 0 && !arriving && !cluster_outcome_is_pending(&now)
                         : left == 0 || (int64_t)left == fields_int(&moves, "waiting", 0);
        still = rests || cluster_outcome_is_out(&now) ? still + 1 : 0;
        arriving_ms = arriving ? arriving_ms + CLUSTER_WATCH_EVERY_MS : 0;
        if (arriving_ms > JOIN_WAIT_MS) {
            fprintf(stderr,
                    "torc: a new node has not become a member in %d s: see torc status there\n",
                    JOIN_WAIT_MS / 1000);
            return CLI_ERROR;
        }
        enum cluster_removal removal =
            cluster_outcome_removal(goal.begun, &now, goal.leave ? "leaving" : "removing");
        if (removal == REMOVAL_CANCELLED) {
            fprintf(stderr, "torc: a %s was cancelled, and its node stays: see torc status\n",
                    goal.leave ? "leave" : "removal");
            return CLI_ERROR;
        }
        if (still >= SEEN_TWICE && removal == REMOVAL_DONE)
            return CLI_OK;
        if (!screen_pause(CLUSTER_WATCH_EVERY_MS))
            return CLI_INTERRUPTED;
    }
}

static int run_moves(const struct args *args, struct client *client)
{
    struct resp_reply moves;
    BUFFER_AUTO struct buffer page = {0};
    if (args->watch)
        return watch_moves(args, client, (struct goal){.arrivals = true});
    if (!cluster_ask_for(client, "MOVES", &moves))
        return CLI_ERROR;
    cluster_page_moves(&moves, 0, screen_width(), &page);
    if (args->output == OUTPUT_JSON)
        cluster_ask_print_json(&moves);
    else
        screen_print(&page);
    resp_reply_free(&moves);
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
    if (cluster_ask_status(client, &ignored, &status) < 0)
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
    if (cluster_ask_status(client, &failure, &reply) < 0) {
        failure_print(&failure);
        return -1;
    }
    int64_t count = (int64_t)fields_count(&reply, "members");
    resp_reply_free(&reply);
    return count;
}

static int print_joined(const struct args *args, int64_t members)
{
    printf(args->output == OUTPUT_JSON ? "{\"members\":%lld}\n"
                                       : "the cluster has %lld members now\n",
           (long long)members);
    fflush(stdout);
    return CLI_OK;
}

/* Members come within seconds, or the log of a server says why not. */
static int wait_for_more(const struct args *args, struct client *client, int64_t before)
{
    for (int waited_ms = 0; waited_ms < JOIN_WAIT_MS; waited_ms += JOIN_EVERY_MS) {
        int64_t now = count_members(client);
        if (now < 0)
            return CLI_ERROR;
        if (now > before && now > 1)
            return print_joined(args, now);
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
    if (before < 0 || !cluster_ask(client, 2, (const char *[]){"JOIN", args->operands[2]}, &reply))
        return CLI_ERROR;
    const char *text = reply.data != NULL ? (const char *)reply.data : "";
    /* A node that has just got its cluster's password answers no further question. */
    static const char joined[] = "OK: the cluster has ";
    bool has_joined = strncmp(text, joined, sizeof(joined) - 1) == 0;
    int64_t members = has_joined ? strtoll(text + sizeof(joined) - 1, NULL, 10) : 0;
    int code = members > 1 ? print_joined(args, members)
                           : wait_for_more(args, client, has_joined ? 0 : before);
    const char *advice = strstr(text, ". ");
    if (code == CLI_OK && advice != NULL && args->output != OUTPUT_JSON)
        puts(advice + 2);
    resp_reply_free(&reply);
    return code == CLI_OK && args->watch ? watch_moves(args, client, (struct goal){0}) : code;
}

/* Without a name it is the node that is asked that leaves: which one that is may not be known. */
static bool confirm_leave(const struct args *args, struct client *client)
{
    struct resp_reply status;
    if (!cluster_ask_for(client, "STATUS", &status))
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

/* Succeeds only when the node is gone, since the next step is to stop it. */
static int watch_leave(const struct args *args, struct client *client,
                       const struct resp_reply *before)
{
    REPLY_AUTO struct resp_reply begun = {0}, after = {0};
    if (before->type == RESP_REPLY_ERROR) /* this user may not see the members */
        return watch_moves(args, client, (struct goal){0});
    if (!cluster_ask_for(client, "STATUS", &begun))
        return CLI_ERROR;
    int code = watch_moves(args, client, (struct goal){.begun = &begun, .leave = true});
    if (code != CLI_OK)
        return code;
    if (!cluster_ask_for(client, "STATUS", &after))
        return CLI_ERROR;
    if (cluster_outcome_shows_removal(before, &after))
        return CLI_OK;
    fputs("torc: the leave was accepted, but this server lags behind, or it was cancelled: see "
          "torc status\n",
          stderr);
    return CLI_ERROR;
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
    bool can_ask = isatty(STDIN_FILENO) && isatty(STDOUT_FILENO);
    if (count == 1 && can_ask && !confirm_leave(args, client))
        return CLI_ERROR;
    if (count == 1 && !can_ask && client->servers != NULL && client->servers->count > 1) {
        fputs("torc: any of these servers might leave: write torc cluster leave NODE\n", stderr);
        return CLI_ERROR;
    }
    REPLY_AUTO struct resp_reply before =
        args->watch ? status_or_nil(client) : (struct resp_reply){0};
    if (!cluster_ask(client, count, words, &reply))
        return CLI_ERROR;
    resp_reply_free(&reply);
    puts(args->output == OUTPUT_JSON
             ? "{\"leaving\":true}"
             : "the node is moving its partitions to the others, and leaves when it has none");
    fflush(stdout);
    return args->watch ? watch_leave(args, client, &before) : CLI_OK;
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
    if (!cluster_ask(client, (size_t)args->operand_count, (const char *const *)args->operands,
                     &reply))
        return CLI_ERROR;
    if (force || args->output == OUTPUT_JSON) {
        oneshot_print(&reply, oneshot_mode(args), true, false);
        fflush(stdout);
    } else {
        cluster_losses_page(&reply, screen_width(), &page);
        screen_print(&page);
    }
    resp_reply_free(&reply);
    return args->watch ? watch_moves(args, client, (struct goal){0}) : CLI_OK;
}

/* --- remove, replace --- */

static bool is_removal(const char *what)
{
    return word_is(what, "remove") || word_is(what, "replace");
}

/* Succeeds only when the node is gone, since the next step may be to erase its disk. */
static int run_removal(const struct args *args, struct client *client)
{
    REPLY_AUTO struct resp_reply before = {0}, reply = {0}, begun = {0};
    if (!cluster_ask_for(client, "STATUS", &before) ||
        !cluster_ask(client, (size_t)args->operand_count, (const char *const *)args->operands,
                     &reply) ||
        !cluster_ask_for(client, "STATUS", &begun))
        return CLI_ERROR;
    if (cluster_outcome_shows_removal(&before, &begun))
        return watch_moves(args, client, (struct goal){.begun = &begun});
    fputs("torc: the removal was accepted, but this server lags behind, or it was cancelled: see "
          "torc status\n",
          stderr);
    return CLI_ERROR;
}

static int run_change(const struct args *args, struct client *client, const char *what)
{
    if (is_removal(what))
        return run_removal(args, client);
    if (word_is(what, "moves"))
        return run_moves(args, client);
    if (word_is(what, "rebuild") || word_is(what, "rebuild-log"))
        return run_rebuild(args, client);
    return word_is(what, "join") ? run_join(args, client) : run_leave(args, client);
}

/* Ends by saying what has become of the members. */
static int watch_change(const struct args *args, struct client *client, const char *what)
{
    struct failure failure;
    struct resp_reply before;
    if (cluster_ask_status(client, &failure, &before) < 0) {
        failure_print(&failure);
        return CLI_ERROR;
    }
    int code = run_change(args, client, what);
    if (code == CLI_OK && before.type != RESP_REPLY_ERROR)
        code = print_outcome(client, &before, word_is(what, "rebuild") || is_removal(what));
    resp_reply_free(&before);
    return code;
}

int cluster_change(const struct args *args, struct client *client, const char *what)
{
    return args->watch && args->output != OUTPUT_JSON ? watch_change(args, client, what)
                                                      : run_change(args, client, what);
}

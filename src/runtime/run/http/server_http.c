#include "run/http/server_http.h"

#include "acl/user.h"
#include "base/check.h"
#include "base/logger.h"
#include "run/http/figures_board.h"
#include "run/http/http_login.h"
#include "run/http/metrics_page.h"
#include "run/http/page_files.h"
#include "run/http/server_look.h"
#include "run/http/server_ready.h"
#include "run/http/status_page.h"
#include "run/http/top_page.h"
#include "run/server_private.h"
#include "run/server_tls.h"

struct viewer {
    const struct http_reader *reader;
    struct user *user; /* a reference; NULL: no login was checked, or it was wrong */
    bool limited;      /* the login is LOGIN_LIMITED */
};

enum access {
    ACCESS_ALL,
    ACCESS_STATUS, /* local or authenticated clients */
    ACCESS_TOP,    /* the same, but a local client's login counts too, and a header is needed */
};

/* --- probes --- */

static void page_livez(struct server *server, const struct viewer *v, struct http_answer *a)
{
    char why[SERVER_WHY_BYTES];
    bool alive = server_is_alive(server, why);
    http_say(a, alive ? 200 : 503, alive ? "alive" : why);
}

static void page_healthz(struct server *server, const struct viewer *v, struct http_answer *a)
{
    char why[SERVER_WHY_BYTES];
    bool serving = server_is_serving(server, why);
    http_say(a, serving ? 200 : 503, serving ? "serving" : why);
}

static void page_readyz(struct server *server, const struct viewer *v, struct http_answer *a)
{
    char why[SERVER_WHY_BYTES];
    char cut_off[CLUSTER_REASON_BYTES];
    bool ready = server_is_ready(server, why);
    a->status = ready ? 200 : 503;
    a->type = "text/plain";
    buffer_append_str(&a->made, ready ? "ready" : why);
    if (server_look_isolated(server, cut_off))
        buffer_printf(&a->made, "; cut off from all other nodes: %s", cut_off);
    buffer_append_str(&a->made, "\n");
}

/* --- pages --- */

static void page_metrics(struct server *server, const struct viewer *v, struct http_answer *a)
{
    a->status = 200;
    a->type = "text/plain; version=0.0.4";
    metrics_page(server, &a->made);
}

static void page_status(struct server *server, const struct viewer *v, struct http_answer *a)
{
    a->status = 200;
    a->type = "application/json";
    status_page(server, !v->limited, &a->made);
}

static void page_top(struct server *server, const struct viewer *v, struct http_answer *a)
{
    top_page_ask(server->top, v->user, v->reader, a);
}

static bool page_file(struct slice path, struct http_answer *a)
{
    for (unsigned i = 0; i < PAGE_FILES; i++) {
        if (!slice_equal(path, slice_str(page_files[i].path)))
            continue;
        a->status = 200;
        a->type = page_files[i].type;
        a->content =
            slice_make(page_files[i].begin, (size_t)(page_files[i].end - page_files[i].begin));
        return true;
    }
    return false;
}

static const struct page {
    const char *path;
    enum access access;
    void (*make)(struct server *server, const struct viewer *v, struct http_answer *ret_answer);
} pages[] = {
    {"/livez", ACCESS_ALL, page_livez},           {"/readyz", ACCESS_ALL, page_readyz},
    {"/healthz", ACCESS_ALL, page_healthz},       {"/metrics", ACCESS_STATUS, page_metrics},
    {"/status.json", ACCESS_STATUS, page_status}, {"/top.json", ACCESS_TOP, page_top},
};

/* If the client may not see restricted pages, writes the refusal and returns true. */
static bool refuse(struct server *server, const struct http_request *request, enum access access,
                   struct viewer *v, struct http_answer *a)
{
    enum http_from from = v->reader->from;
    bool named = request->host.data == NULL || http_request_host_is_local(request->host);
    bool asked =
        from == HTTP_FROM_TLS || (from == HTTP_FROM_HERE && (!named || access == ACCESS_TOP));
    enum login login =
        asked ? http_login(server->logins, request->login, v->reader, &v->user) : LOGIN_NONE;
    bool logged_in = login == LOGIN_RIGHT || login == LOGIN_LIMITED;
    v->limited = login == LOGIN_LIMITED;
    if (from == HTTP_FROM_PLAIN)
        http_say(
            a, 403,
            "Without TLS other machines are shown /livez, /readyz and /healthz only. To see the "
            "rest from there, set tls-cert-file and a password, or forward a port: ssh -L "
            "7402:localhost:7402 "
            "this-machine");
    else if (login == LOGIN_WAITS)
        http_say(a, 503,
                 "A wrong password came from your address, or several from others, within the last "
                 "second: try again.");
    else if (login == LOGIN_DENIED)
        http_say(a, 403,
                 "This user may not run STATUS, which these pages show: ACL SETUSER allows it.");
    else if (from == HTTP_FROM_TLS && !logged_in)
        http_say(
            a, 401,
            "Log in as a user that has a password and may run STATUS: default, with the password "
            "that clients of the data give, or another one. Without any the rest is for this "
            "machine only.");
    else if (from == HTTP_FROM_HERE && !named && !logged_in)
        http_say(
            a, 403,
            "On this machine the host in the address has to be localhost or a loopback address, as "
            "in http://localhost:7402/");
    /* Another site's page can add a header only after a CORS preflight, which gets 405. */
    else if (access == ACCESS_TOP &&
             !slice_is_word(http_request_field(request, "Torc-Request"), "top"))
        http_say(a, 403, "This page starts sampling, so it needs the header Torc-Request: top");
    else
        return false;
    return true;
}

static void answer(void *ctx, const struct http_request *request, const struct http_reader *reader,
                   struct http_answer *ret_answer)
{
    struct server *server = ctx;
    const struct page *page = NULL;
    struct viewer viewer = {.reader = reader};
    for (unsigned i = 0; i < ARRAY_SIZE(pages); i++)
        if (slice_equal(request->path, slice_str(pages[i].path)))
            page = &pages[i];
    enum access access = page != NULL ? page->access : ACCESS_STATUS;
    bool allowed = access == ACCESS_ALL || !refuse(server, request, access, &viewer, ret_answer);
    if (allowed && page != NULL)
        page->make(server, &viewer, ret_answer);
    else if (allowed && !page_file(request->path, ret_answer))
        http_say(
            ret_answer, 404,
            "There is no such page. There are: / /status.json /metrics /livez /readyz /healthz");
    user_unref(viewer.user);
}

static struct tls_context *on_tls(void *ctx)
{
    return server_tls_context(((struct server *)ctx)->shared.tls, TLS_FOR_CLIENTS);
}

int server_http_start(struct server *server, char error[CONFIG_ERROR_BYTES])
{
    const struct settings *s = server->settings;
    struct http_options options = {
        .addresses = s->http_address,
        .port = (unsigned)s->http_port,
        .answer = answer,
        .tls = on_tls,
        .ctx = server,
    };
    server->figures = figures_board_create(server);
    server->logins = http_login_create(server);
    server->top = top_page_create(server->shared.threads[0]);
    if (s->http_address[0] == '\0')
        return 0;
    int st = http_start(&options, &server->http, error);
    if (st == 0)
        log_event(LOG_NOTICE, "http", "port=%u", http_port(server->http));
    return st;
}

void server_http_stop(struct server *server)
{
    http_stop(server->http);
    server->http = NULL;
    http_login_free(server->logins);
    server->logins = NULL;
    top_page_free(server->top);
    server->top = NULL;
}

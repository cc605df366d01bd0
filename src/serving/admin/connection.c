/* Commands on the connection itself, but CLIENT: client.c, and AUTH: auth.c. */
#include <string.h>

#include "base/redis_version.h"
#include "call/handlers.h"
#include "command/access/auth.h"
#include "command/cluster_call.h"
#include "command/sentinel.h"
#include "command/session_state.h"

void cmd_ping(struct call *c)
{
    if (c->argc > 2) {
        reply_arity_error(c);
    } else if (c->session != NULL && c->session->subscribed && c->reply->version == 2) {
        /* as a message */
        reply_array(c, 2);
        reply_text(c, "pong");
        reply_bulk(c, c->argc == 2 ? call_arg(c, 1) : slice_str(""));
    } else if (c->argc == 2) {
        reply_bulk(c, call_arg(c, 1));
    } else {
        reply_status(c, "PONG");
    }
}

void cmd_echo(struct call *c)
{
    reply_bulk(c, call_arg(c, 1));
}

void cmd_quit(struct call *c)
{
    reply_ok(c);
    c->session->closing = true;
}

void cmd_reset(struct call *c)
{
    session_reset(c->session);
    reply_status(c, "RESET");
}

/* --- who are you --- */

static void hello_go_on(struct call *c, int checked);

enum {
    HELLO_CHECKS = 0,
    HELLO_LOGS_IN = 1,
    HELLO_NAMES = 2
}; /* what a pass over the options does */

/* Options up to argument `checked` are done. false: replied, or suspended. */
static bool hello_options(struct call *c, int checked, unsigned does)
{
    for (int i = checked + 1; i < c->argc; i++) {
        int more = c->argc - 1 - i;
        if (call_arg_is(c, i, "AUTH") && more >= 2) {
            i += 2;
            if ((does & HELLO_LOGS_IN) &&
                auth_try(c, call_arg(c, i - 1), call_arg(c, i), i, hello_go_on) != AUTH_YES)
                return false;
        } else if (call_arg_is(c, i, "SETNAME") && more >= 1) {
            if (!(does & HELLO_NAMES ? session_set_name : session_name_valid)(c,
                                                                              call_arg(c, i + 1)))
                return false;
            i++;
        } else {
            reply_error(c, "ERR Syntax error in HELLO option '%.*s'", (int)call_arg(c, i).len,
                        (const char *)call_arg(c, i).data);
            return false;
        }
    }
    return true;
}

static void hello_go_on(struct call *c, int checked)
{
    struct session *s = c->session;
    int64_t version = s->reply.version;
    if (c->argc >= 2) {
        if (!call_arg_range(c, 1, INT64_MIN, INT64_MAX,
                            "ERR Protocol version is not an integer or out of range", &version))
            return;
        if (version < 2 || version > 3) {
            reply_error(c, "NOPROTO unsupported protocol version");
            return;
        }
    }
    bool redis_74 = call_redis_74(c); /* there a HELLO that fails changes nothing */
    if ((redis_74 && !hello_options(c, checked, HELLO_CHECKS)) ||
        !hello_options(c, checked, redis_74 ? HELLO_LOGS_IN : HELLO_LOGS_IN | HELLO_NAMES))
        return;
    if (session_needs_auth(s) && !sentinel_admits_guest(s, c)) {
        reply_error(c,
                    "NOAUTH HELLO must be called with the client already authenticated, "
                    "otherwise the HELLO %sAUTH <user> <pass> option can be used to "
                    "authenticate the client and select the RESP protocol version at the same "
                    "time",
                    redis_74 ? "<proto> " : "");
        return;
    }
    if (redis_74 && !hello_options(c, 1, HELLO_NAMES))
        return;
    s->reply.version = (uint8_t)version;
    bool hidden = cluster_look_clustered(c) && !cluster_look_shown(c);
    reply_map(c, 7 + hidden);
    reply_text(c, "server");
    reply_text(c, "redis"); /* what clients look for to know which protocol this is */
    reply_text(c, "version");
    reply_text(c, redis_version(call_redis_74(c)).text);
    reply_text(c, "proto");
    reply_int(c, version);
    reply_text(c, "id");
    reply_int(c, (int64_t)s->id);
    reply_text(c, "mode");
    reply_text(c, cluster_look_shown(c) ? "cluster" : "standalone");
    reply_text(c, "role");
    reply_text(c, "master");
    reply_text(c, "modules");
    reply_array(c, 0);
    if (hidden) /* for torc, whose user may have no right to any other command that tells */
        reply_field_int(c, "torc_member", 1);
}

void cmd_hello(struct call *c)
{
    hello_go_on(c, 1);
}

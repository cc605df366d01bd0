/* Authentication for the restricted HTTP pages (run/http/server_http.h). They need a user with a
 * password and the right to run STATUS, whose data they show. The list of keyspaces also needs
 * KEYSPACE LIST and KEYSPACE INFO.
 *
 * A password hash may be slow, and the thread torc-http must also answer probes. So a wrong
 * password throttles its source address (host/login_pause.h). Correct logins are cached until the
 * user or the setting `password` changes. */
#pragma once

#include <stdbool.h>

#include "base/slice.h"
#include "net/http.h"

struct http_login;
struct server;
struct user;

enum login {
    LOGIN_NONE,    /* no credentials, or wrong ones */
    LOGIN_WAITS,   /* throttled: the credentials were not checked */
    LOGIN_DENIED,  /* valid, but the user may not see the pages */
    LOGIN_LIMITED, /* the user may see the pages, but not the list of keyspaces */
    LOGIN_RIGHT,
};

struct http_login *http_login_create(struct server *server);
void http_login_free(struct http_login *logins); /* NULL is fine */

/* text: "user:password" in base64; data NULL: none was given. On the thread torc-http.
 * If the user may see the pages, *ret_user gets a reference to it. */
enum login http_login(struct http_login *logins, struct slice text,
                      const struct http_reader *reader, struct user **ret_user);

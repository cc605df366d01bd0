/* The HTTP pages, served if the setting http-address is not empty. Probes are public. Other pages
 * need a local request, or TLS and a login (run/http/http_login.h). A request is local if it comes
 * over a loopback address and names a loopback host. That keeps other web sites in a local browser
 * from reading the pages. */
#pragma once

#include "net/http.h"
#include "node/config.h"

struct server;

/* Call once the shards' threads run. Requests are also answered during log replay. */
int server_http_start(struct server *server, char error[CONFIG_ERROR_BYTES]);
void server_http_stop(struct server *server); /* idempotent */

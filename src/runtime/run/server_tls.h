/* This node's certificates, and their renewal at run time.
 *
 * All files are read before any is used. So a mismatched certificate and key are refused at startup
 * and by CONFIG SET, and a failed renewal keeps the old ones. A background thread rereads the files
 * every TLS_LOOK_MS and on SIGHUP. It compares contents, since a renewal may switch a symbolic link
 * or have an older file time. Open connections keep their certificate. */
#pragma once

#include <stdint.h>

#include "node/config.h"
#include "tls/tls_context.h"

#define TLS_LOOK_MS 30000

struct server;
struct server_tls;

struct server_tls_figures {
    int64_t expires_s;        /* expiry of the current chain, in Unix time; 0: no certificate */
    uint64_t reload_failures; /* since the start */
    bool unusable;            /* the last reload has failed */
};

/* Checks that the configured files are usable. If the setting comes from a file, `error` begins
 * with its location. */
int server_tls_try(const struct settings *s, char error[CONFIG_ERROR_BYTES]);
/* Call after creating the executor, before accepting clients. */
int server_tls_open(struct server *server, char error[CONFIG_ERROR_BYTES]);
void server_tls_free(struct server_tls *tls); /* when the executor has ended; NULL is fine */

/* Returns a new reference to the context for a new connection, or NULL if there is none. Any
 * thread. */
struct tls_context *server_tls_context(struct server_tls *tls, enum tls_role role);
struct server_tls_figures server_tls_figures(struct server_tls *tls); /* any thread */

/* For CONFIG SET: loads and checks the files that `fresh` names. They take effect when
 * server_tls_changed() is called with `fresh`. */
int server_tls_check(struct server_tls *tls, struct settings *fresh, char *error,
                     size_t error_bytes);
void server_tls_changed(struct server_tls *tls, struct settings *now);

/* Main thread. */
void server_tls_renew(struct server_tls *tls); /* SIGHUP: reload at the next tick */
void server_tls_tick(struct server_tls *tls, uint64_t now_ms);

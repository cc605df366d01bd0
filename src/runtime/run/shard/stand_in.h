/* Answers clients in place of a shard's thread that is blocked on the disk.
 *
 * Clients learn that this node can't serve them and go elsewhere, instead of waiting in the listen
 * queue. HELLO, AUTH, PING, QUIT and the setup commands of client libraries (CLIENT SETNAME and
 * SETINFO, SELECT, READONLY) get their usual replies. INFO is shortened. STATUS and CLUSTER STATUS
 * report the fault. SENTINEL closes the connection. Other commands get an error, and are not
 * executed.
 *
 * The disk may only be slow, so commands wait until the caller is `certain` that it hangs. When the
 * disk recovers, connections return to a shard's thread, which runs their pending commands. A
 * connection that would lose its selected database is closed instead. TLS connections wait unread,
 * and are closed once the hang is certain.
 *
 * All functions are for one thread, and none blocks on a client. Beyond STAND_IN_CLIENTS_MAX, a new
 * client evicts the oldest. */
#pragma once

#include <stdbool.h>

#include "base/slice.h"
#include "node/config.h"
#include "run/shard/conn.h"

#define STAND_IN_CLIENTS_MAX   64
#define STAND_IN_REQUEST_BYTES (64u << 10) /* a longer request is refused unread */

struct stand_in;

struct stand_in_handlers {
    bool (*needs_password)(void *ctx);
    /* Whether matches() can check logins: `default` is the only user, and logins are not
     * audited. */
    bool (*knows_users)(void *ctx);
    bool (*matches)(void *ctx, struct slice password);
    bool (*clustered)(void *ctx);      /* clients are told that this node belongs to a cluster */
    const char *(*version)(void *ctx); /* of Redis, as clients are told */
    enum config_tls (*tls)(void *ctx);
    void (*give_back)(void *ctx, int fd, const struct conn_talk *talk); /* takes ownership of fd */
};

struct stand_in *stand_in_create(const struct stand_in_handlers *handlers, void *ctx);
void stand_in_free(struct stand_in *s); /* closes the remaining clients; NULL is allowed */

/* Adds a client, and takes ownership of fd. A client of the Unix socket needs no TLS. */
void stand_in_take(struct stand_in *s, int fd, bool is_unix);
/* The same for a client of the etcd port, once the hang is certain. A request in plain HTTP/1 gets
 * 503. Other clients are closed. */
void stand_in_take_etcd(struct stand_in *s, int fd);
/* Closes the clients that were refused and are due (command/stranded.h), and from now on those that
 * subscribe. Times are monotonic. since_us 0 means that no clients are closed. */
void stand_in_close_refused(struct stand_in *s, uint64_t since_us, uint64_t now_us);
/* Serves the clients that have input, or sleeps for up to timeout_ms. `waits_ms` is how long the
 * disk has not answered. */
void stand_in_turn(struct stand_in *s, unsigned waits_ms, bool certain, int timeout_ms);
void stand_in_end(struct stand_in *s); /* returns the clients once the disk has recovered */

/* One connection to a server: requests are queued, replies come in their order.
 *
 * Both directions move at once, so a pipeline of any length can't lock up two full sockets. Nothing
 * waits longer than timeout_ms (0: forever) without a byte moving; SIGINT ends any wait (after
 * interrupt_install). After a failure the connection is of no use and has to be closed. */
#pragma once

#include <stdbool.h>

#include "client/address.h"
#include "client/secure.h"
#include "wire/resp_reply.h"

#define REPLY_AUTO __attribute__((cleanup(resp_reply_free)))

/* In the text of connection_open()'s ST_CLOSED, if something does listen at the address. */
#define CONNECTION_HANDSHAKE_CLOSED "closed the connection during the TLS handshake"

struct connection;

int connection_open(const struct address *address, const struct secure *secure, uint64_t timeout_ms,
                    struct failure *failure, struct connection **ret_connection);
void connection_set_timeout(struct connection *connection, uint64_t timeout_ms);
/* From now on the pushes of RESP3 are received like replies, instead of being skipped. */
void connection_take_pushes(struct connection *c);
void connection_close(struct connection *connection); /* NULL is allowed */
/* Ends it, but leaves the socket to the caller, and its TLS (NULL: none). No reply is awaited,
 * nothing is queued. */
int connection_take_socket(struct connection *connection, struct tls **ret_tls);

/* Whether the server has closed it, as far as this side knows; call it when no reply is awaited. */
bool connection_is_closed(struct connection *connection);

void connection_queue(struct connection *connection, size_t argc, const struct slice *argv);
size_t connection_unsent_bytes(const struct connection *connection);
/* As much as the socket takes without waiting; the rest leaves while a reply is awaited. */
int connection_send(struct connection *connection, struct failure *failure);

/* Waits for the next reply, sending what is queued. Pushed messages are skipped. */
int connection_receive(struct connection *connection, struct failure *failure,
                       struct resp_reply *ret_reply);
/* Sends and receives what it can without waiting; ST_AGAIN when no reply is there. */
int connection_try_receive(struct connection *connection, struct failure *failure,
                           struct resp_reply *ret_reply);
/* In place of replies: sends what is queued, waits up to wait_ms or until wake_fd is readable, and
 * appends the bytes that came to *out. There may be none, and there may be some with a failure. */
int connection_receive_bytes(struct connection *c, int wait_ms, int wake_fd, struct buffer *out,
                             struct failure *failure);

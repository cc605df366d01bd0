/* A client of one server, or of the first of several that serves: logs in, selects its keyspace and
 * speaks the wanted protocol whenever it connects, and connects again when asked to after a
 * connection was lost. */
#pragma once

#include <stdbool.h>

#include "client/connection.h"

#define CLIENT_KEYSPACE_BYTES_MAX 64
#define CLIENT_LEVEL_BYTES        8

struct client {
    struct address address;
    const struct address_list *servers; /* to choose from; NULL: there is only `address` */
    struct secure secure;               /* TLS */
    const char *user, *password;        /* NULL: none; not owned */
    int keyspace;                       /* selected at each connect, unless there is a */
    char keyspace_name[CLIENT_KEYSPACE_BYTES_MAX + 1]; /* name, which is used then; "": none */
    char level[CLIENT_LEVEL_BYTES]; /* CONSISTENCY, said at each connect; "": the default */
    int protocol;                   /* 2 or 3 wanted; 2 when the server knows no HELLO */
    bool interactive; /* a person can still log in and select what could not be at connect */
    bool retries;     /* see retry_call() */
    bool refuses_old; /* client_connect() includes client_check_release() */
    bool checked;     /* this connection has passed that check */
    uint64_t timeout_ms;
    struct connection *connection; /* NULL: not connected */
};

/* Whether it is a word for CONSISTENCY, in any case. */
bool client_is_level(const char *word);
/* For connections to come; one that is there is not told. */
void client_set_level(struct client *client, const char *word);
/* Connects unless connected. Of several servers the one that was used last comes first; the next is
 * tried when one does not answer, or says that it can't serve its part of a cluster. When none
 * serves, the first that answers is taken. On failure the client is disconnected; but an
 * interactive one that was refused its login or keyspace stays connected, with keyspace 0 from now
 * on. */
int client_connect(struct client *client, struct failure *failure);
void client_disconnect(struct client *client);
/* For a connected client. Returns ST_DENIED, and disconnects, if the server is a Torc older than
 * 0.7.0. It asks by INFO, once for each connection. A server that names no release passes: Redis,
 * or a Torc that refuses INFO. */
int client_check_release(struct client *client, struct failure *failure);

/* One request and its reply, which may be an error; connects when needed. A failure (negative)
 * means that no reply came: the client is disconnected then, or as client_connect() leaves it. A
 * server that is told to stop closes the connection instead of a reply: that counts as one, which
 * says so, and the client is disconnected. */
int client_call(struct client *client, size_t argc, const struct slice *argv,
                struct failure *failure, struct resp_reply *ret_reply);

/* The same for words. */
int client_call_words(struct client *client, struct failure *failure, struct resp_reply *ret_reply,
                      size_t argc, const char *const *argv);

/* The advice that fits an error reply, as " (...)", or "". */
const char *client_advice(const struct resp_reply *error);

/* Whether the first word of an error reply is `code`. */
bool client_error_is(const struct resp_reply *reply, const char *code);

/* Whether a reply to HELLO comes from a node of a cluster, whatever its redis-mode is. */
bool client_hello_clustered(const struct resp_reply *hello);

/* The rule by which torc tries a request again: which errors may pass, how long it pauses, and when
 * it gives up. The deadline is six times --timeout without progress, so a minute by default. */
#pragma once

#include "client/client.h"

#define RETRY_TIMEOUTS 6
#define RETRY_PAUSE_MS 200

enum retry_class {
    RETRY_OWN,       /* no error, or one that concerns only this request */
    RETRY_TEMPORARY, /* not applied, and it may pass by itself */
    RETRY_UNCERTAIN, /* it may have been applied, or may still be */
    RETRY_LASTING,   /* not applied until an operator acts. Only a move waits: it can't resume */
    RETRY_FATAL,     /* no other write would fare better */
};

/* By the error's first word. An EXECABORT has the class of its cause. */
enum retry_class retry_class_of(const struct resp_reply *reply);
/* Whether the reply is temporary or uncertain. */
bool retry_helps(const struct resp_reply *reply);
/* Call it for the reply to a write whose earlier attempt was uncertain. An error which says that it
 * was applied before becomes a status. */
void retry_accept_applied(struct resp_reply *reply);
/* Whether the status of a request says that its connection was lost, or has timed out. */
bool retry_is_loss(int status);

struct retry {
    uint64_t timeout_ms; /* 0: never give up */
    unsigned failures;   /* in a row; the caller resets it after progress */
    uint64_t since_ms;
    bool is_said;
};

/* Call it after a failure. Returns 0 when the next attempt is due, or the status to give up with.
 * The first failure is printed and retried at once, since a source's backlog may be short. */
int retry_wait(struct retry *r, struct failure *failure);
/* Like retry_wait(), but it also gives the client a new connection, to a server that serves if it
 * has several. With `is_uncertain` it returns only when earlier writes can no longer take effect.
 * It is silent if one new connection mends a closed one, as after the server's idle `timeout`. */
int retry_reconnect(struct retry *r, struct client *client, bool is_uncertain,
                    struct failure *failure);

/* client_call() for a write that is safe to repeat. It tries again only if client->retries is set,
 * and clears that when it gives up, so that later calls fail at once. At the deadline it returns
 * the last reply, if there was one. */
int retry_call(struct client *client, size_t argc, const struct slice *argv,
               struct failure *failure, struct resp_reply *ret_reply);
int retry_call_words(struct client *client, struct failure *failure, struct resp_reply *ret_reply,
                     size_t argc, const char *const *words);
/* The same for a command that changes no stored data, so there is no time limit to wait for. */
int retry_read(struct client *client, size_t argc, const struct slice *argv,
               struct failure *failure, struct resp_reply *ret_reply);
int retry_read_words(struct client *client, struct failure *failure, struct resp_reply *ret_reply,
                     size_t argc, const char *const *words);

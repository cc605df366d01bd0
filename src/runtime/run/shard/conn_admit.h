/* Admits a client that was accepted, on the client port or the etcd port: checks protected-mode and
 * max-clients, counts the client, and sets its socket's options. */
#pragma once

#include <stdbool.h>

struct shard_thread;
struct shard_thread_shared;

#define CONN_ADDRESS_MAX 112 /* the longest is a Unix socket's path with ":0" */

struct conn_ends {
    char peer[CONN_ADDRESS_MAX], local[CONN_ADDRESS_MAX];
    bool is_local; /* the peer is on this machine's loopback, or: */
    bool is_unix;
};

/* All steps, for a client of RESP. false: the client was told why not, and fd is closed. After
 * true, call conn_count_out() when the connection ends. */
bool conn_admit(struct shard_thread *thread, int fd, struct conn_ends *ret_ends);
/* Checks only protected-mode, and counts nothing. false: as above. Any thread may call it, to
 * answer in place of a shard's thread. */
bool conn_welcome(const struct shard_thread_shared *shared, int fd, bool *ret_is_unix);

/* --- the steps, for the etcd port, which refuses in its own protocol --- */

bool conn_ends_of(int fd, struct conn_ends *ret_ends); /* false: the peer is gone already */
bool conn_is_denied(const struct shard_thread *thread,
                    const struct conn_ends *ends); /* by protected mode */
/* Counts an accepted client, and sets its socket's options. false: there are max-clients. */
bool conn_count_in(struct shard_thread *thread, int fd);
void conn_count_out(struct shard_thread *thread);

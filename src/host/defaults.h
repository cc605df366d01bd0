/* The data directory and the peer port of servers that share a machine and name neither.
 *
 * The first server in a folder has ./torc-data, and each further one ./torc-data-PORT, after its
 * client port. A folder's only server keeps ./torc-data when its port changes. Two files in the
 * data directory, each with a port and then the node's id, make the choices last:
 *
 *   client-port   of the last server that opened the directory without naming it
 *   peer-port     what the server took instead of the default
 *
 * Servers that start together choose in turn: each holds ./torc-data/start.lock until it has locked
 * its directory and saved its client port. */
#pragma once

#include "host/datadir.h"

#define DEFAULTS_CLIENT_PORT "client-port"
#define DEFAULTS_PEER_PORT   "peer-port"

struct defaults {
    int turn_fd;    /* of start.lock; -1: not held */
    bool is_second; /* the default directory is another server's */
};

/* Waits for this server's turn, and may change s->data_dir. In doubt the default stays, and
 * datadir_open() reports what is wrong with it. */
struct defaults defaults_begin(struct settings *s);
void defaults_end(struct defaults *d);

/* The port in one of the two files of the directory at `path`; 0: none. */
unsigned defaults_load(const char *path, const char *file);
int defaults_save(const struct datadir *dir, const char *file, unsigned port,
                  char error[DATADIR_ERROR_BYTES]);

/* The peer port that a second server tries first. */
unsigned defaults_peer_port(unsigned client_port);

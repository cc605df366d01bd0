/* Default data directories and peer ports for several servers on one machine.
 *
 * The first server in a working directory uses ./torc-data, and each further one ./torc-data-PORT,
 * after its client port. A sole server keeps ./torc-data when its port changes. Two files in the
 * data directory persist the choices. Each holds a port, then the node's id:
 *
 *   client-port   the port of the last server that used this directory by default
 *   peer-port     the port that the server took instead of the default
 *
 * Servers that start together choose one at a time: each holds ./torc-data/start.lock until it has
 * locked its directory and saved its client port. */
#pragma once

#include "host/datadir.h"

#define DEFAULTS_CLIENT_PORT "client-port"
#define DEFAULTS_PEER_PORT   "peer-port"

struct defaults {
    int turn_fd;    /* the lock on start.lock; -1: not held */
    bool is_second; /* the default directory is another server's */
};

/* Waits for start.lock, and may change s->data_dir. On errors it keeps the default, so that
 * datadir_open() reports them. */
struct defaults defaults_begin(struct settings *s);
void defaults_end(struct defaults *d);
/* The directory that defaults_begin() would choose now. Changes nothing. The caller frees it. */
char *defaults_predict(const struct settings *s);

/* Returns the port saved in `file` of the directory `path`, or 0. */
unsigned defaults_load(const char *path, const char *file);
int defaults_save(const struct datadir *dir, const char *file, unsigned port,
                  char error[DATADIR_ERROR_BYTES]);

/* The peer port that a second server tries first. */
unsigned defaults_peer_port(unsigned client_port);

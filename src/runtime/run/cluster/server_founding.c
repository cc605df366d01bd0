/* Checks the bootstrap settings: mode, replicas, read-quorum, write-quorum, election-timeout,
 * expect. A node that can't bootstrap as configured does not start. An existing member starts
 * regardless, so they can stay in its configuration. So does an empty node that joins with a
 * copy of a member's numbers. Both log the values in effect, if these differ. */
#include <stdio.h>

#include "base/logger.h"
#include "base/status.h"
#include "cluster/state/cluster_state.h"
#include "run/server_private.h"

static bool told(const struct settings *s, unsigned setting)
{
    return s->source[setting] != FROM_DEFAULT;
}

/* The node has bootstrap settings, but will only compare them with the cluster that it joins. */
static bool only_joins(const struct server *server)
{
    const struct settings *s = server->settings;
    return s->join[0] != '\0' && server->peer_list.expect == 0 && !s->found_anew &&
           (s->mode == MODE_QUORUM ? !told(s, CONFIG_INDEX_mode) : s->replicas > 0);
}

int server_founding(const struct server *server, bool promised, struct cluster_founding *ret,
                    char error[CONFIG_ERROR_BYTES])
{
    const struct settings *s = server->settings;
    bool asks = (s->mode == MODE_QUORUM || s->replicas > 0) && !only_joins(server);
    bool inferred = s->mode == MODE_QUORUM && !told(s, CONFIG_INDEX_mode);
    if (s->expect > CLUSTER_VOTERS_MAX) {
        snprintf(error, CONFIG_ERROR_BYTES,
                 "expect: at most %u nodes can bootstrap a cluster together, not %u: let %u "
                 "bootstrap it, and start the others without expect and with the same join",
                 CLUSTER_VOTERS_MAX, (unsigned)s->expect, CLUSTER_VOTERS_MAX);
        return ST_SETTING;
    }
    if (asks && server->peer_list.expect < 2 && !promised && datadir_cluster(&server->dir) == 0) {
        if (inferred) { /* without a bootstrap, quorum sizes don't imply the mode and are invalid */
            server->settings->mode = MODE_STRONG;
            return config_check(s, error) < 0 ? ST_SETTING : 0;
        }
        snprintf(error, CONFIG_ERROR_BYTES,
                 "%s is for empty nodes that bootstrap a cluster together: it needs expect and "
                 "join. A standalone node has strong keyspaces with one replica, and one that "
                 "joins a cluster has the cluster's keyspaces: start those without it",
                 s->mode == MODE_QUORUM ? "mode quorum" : "replicas");
        return ST_SETTING;
    }
    if (asks && inferred && datadir_cluster(&server->dir) == 0)
        log_event(LOG_NOTICE, "mode_chosen",
                  "mode=quorum text=read-quorum or write-quorum is set, so databases 0 to 15 "
                  "become quorum keyspaces, which have no leaders. For strong ones, bootstrap "
                  "without these settings");
    uint8_t strong = told(s, CONFIG_INDEX_mode) ? RING_STRONG : 0;
    *ret = (struct cluster_founding){
        .mode = s->mode == MODE_QUORUM ? RING_QUORUM : strong,
        .replicas = (uint8_t)s->replicas,
        .read = (uint8_t)s->read_quorum,
        .write = (uint8_t)s->write_quorum,
        .election_ms = told(s, CONFIG_INDEX_election_timeout) ? (uint16_t)s->election_timeout : 0,
    };
    return 0;
}

int server_founding_data(const struct server *server, bool has_data, char error[CONFIG_ERROR_BYTES])
{
    if (has_data && server->is_backup) {
        snprintf(error, CONFIG_ERROR_BYTES,
                 "a backup must start empty, and data directory %s has data of its own: name a "
                 "new one with --db-path, or leave out --role and --primary to serve this data",
                 server->dir.path);
        return ST_EXISTS;
    }
    if (has_data && only_joins(server) && datadir_cluster(&server->dir) == 0) {
        snprintf(error, CONFIG_ERROR_BYTES,
                 "replicas, read-quorum and write-quorum are for empty nodes, and data directory "
                 "%s has keys of a standalone node: start it without these settings",
                 server->dir.path);
        return ST_SETTING;
    }
    if (!has_data || server->settings->mode != MODE_QUORUM)
        return 0;
    snprintf(error, CONFIG_ERROR_BYTES,
             "mode quorum is for empty nodes, and data directory %s has keys of a standalone node. "
             "Bootstrap the cluster with empty directories, and copy the keys with torc export and "
             "torc import",
             server->dir.path);
    return ST_SETTING;
}

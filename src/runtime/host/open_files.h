/* Divides the process's file descriptor limit among its users:
 *
 *   the server itself  log, loops, standard streams, links to a few other nodes
 *   HTTP clients       if HTTP is enabled
 *   clients            one each, max-clients at most
 *   cold tier          table files that stay open; there is one for every 64 MiB of data
 *
 * The soft limit is raised to their total. If the hard limit is lower, the cold tier's share
 * shrinks first, and it reopens files as needed. Only when that share is at its minimum are fewer
 * clients admitted. */
#pragma once

#include <stdbool.h>

#define OPEN_FILES_MIN 64 /* the server does not start with a lower limit */

struct open_files {
    unsigned limit;         /* the actual limit */
    unsigned wanted;        /* the limit at which no share is reduced */
    unsigned clients, cold; /* the shares of clients and of the cold tier */
    bool has_cold;
};

/* Divides `limit` descriptors. If `cold` is false, the cold tier gets none. */
struct open_files open_files_share(unsigned limit, unsigned clients_wanted, bool cold, bool http);
/* Like open_files_share(), after raising the soft limit. */
struct open_files open_files_raise(unsigned clients_wanted, bool cold, bool http);
/* Whether a share is small enough to deserve a warning. */
bool open_files_short(const struct open_files *files, unsigned clients_wanted);

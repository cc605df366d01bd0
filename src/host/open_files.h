/* How the files that the system lets this process open are shared out.
 *
 *   the server's own   log, loops, standard streams, links to a few other nodes
 *   readers of HTTP    where that is served
 *   clients            one each, max-clients at most
 *   cold tier          table files that stay open; there is one for every 64 MiB of data
 *
 * The soft limit is raised to what they want together. Where the hard limit is lower, the cold tier
 * makes do with less than it wants: it closes files and opens them again. Only when it is down to
 * its least share, fewer clients are let in. */
#pragma once

#include <stdbool.h>

#define OPEN_FILES_MIN 64 /* with less the server does not start */

struct open_files {
    unsigned limit;         /* how many there may be */
    unsigned wanted;        /* how many there should be, so that nobody gets less */
    unsigned clients, cold; /* their shares */
    bool has_cold;
};

/* Of `limit` files; without a cold tier its share is 0. */
struct open_files open_files_share(unsigned limit, unsigned clients_wanted, bool cold, bool http);
/* Raises the soft limit first. */
struct open_files open_files_raise(unsigned clients_wanted, bool cold, bool http);
/* Whether somebody got so little that a person should know. */
bool open_files_short(const struct open_files *files, unsigned clients_wanted);

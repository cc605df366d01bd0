#include "host/open_files.h"

#include "host/machine.h"

#define OWN        40
#define HTTP       72   /* HTTP connections, including those that get a 503, and listeners */
#define LINKS      256  /* extra descriptors for the links of a large cluster */
#define COLD       4096 /* table files for 256 GiB */
#define COLD_LEAST 64   /* a compaction and some reads hold that many at once */
#define COLD_FEW   512
#define LEAST_PART 8 /* a minimum share is at most 1 / LEAST_PART of what is available */

static unsigned smaller(unsigned a, unsigned b)
{
    return a < b ? a : b;
}

struct open_files open_files_share(unsigned limit, unsigned clients_wanted, bool cold, bool http)
{
    struct open_files f = {
        .limit = limit, .wanted = OWN + LINKS + clients_wanted, .has_cold = cold};
    unsigned rest = limit > OWN ? limit - OWN : 0;
    if (http) {
        f.wanted += HTTP;
        rest -= smaller(HTTP, rest / LEAST_PART);
    }
    unsigned cold_least = cold ? smaller(COLD_LEAST, rest / LEAST_PART) : 0;
    f.wanted += cold ? COLD : 0;
    f.clients = smaller(clients_wanted, rest - cold_least);
    f.cold = cold ? smaller(COLD, rest - f.clients) : 0;
    return f;
}

struct open_files open_files_raise(unsigned clients_wanted, bool cold, bool http)
{
    unsigned wanted = open_files_share(0, clients_wanted, cold, http).wanted;
    return open_files_share(machine_raise_files(wanted), clients_wanted, cold, http);
}

bool open_files_short(const struct open_files *files, unsigned clients_wanted)
{
    return files->clients < clients_wanted || (files->has_cold && files->cold < COLD_FEW);
}

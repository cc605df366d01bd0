/* Figures of each member for torc status: what its own INFO says, asked at the address that the
 * cluster has for it. Members that are not heard are not asked, and none is waited for longer than
 * FIGURES_TIMEOUT_MS; what is not known is left out. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "client/client.h"

#define FIGURES_TIMEOUT_MS  1000
#define FIGURES_MEMBERS_MAX 64 /* of larger clusters only so many are asked */
#define FIGURES_VERSION_MAX 24

struct cluster_figures {
    bool known;
    char version[FIGURES_VERSION_MAX];
    int64_t requests;       /* since its start */
    int64_t requests_per_s; /* since somebody last asked */
    int64_t hit_permille;   /* reads answered from memory; -1: none were made */
    uint64_t memory_bytes, history_bytes;
    int64_t read_us, write_us; /* 99 % of those of the last minute took no longer; -1: none */
};

/* One for each member of `status`; freed by the caller. `through`: whose login is used. */
struct cluster_figures *cluster_figures_gather(const struct client *through,
                                               const struct resp_reply *status, size_t *ret_count);
/* From the text of INFO. Pure. */
void cluster_figures_read(struct slice info, struct cluster_figures *ret_figures);
/* The name of the member `id` in the text of CLUSTER NODES, whose lines begin with "id
 * ip:port@port,name "; false: it has none. Pure. */
bool cluster_figures_name(struct slice nodes, const char *id, char *ret_name, size_t size);
/* The health that the page of STATUS says, as an exit code, and why. Pure. */
int cluster_figures_health(struct slice page, struct slice *ret_reason);
/* What INFO and that page say of a node that stands alone, as a JSON object. Pure. Returns the exit
 * code for its health. */
int cluster_figures_alone(struct slice info, struct slice page, struct buffer *out);

/* Persists the reports of `torc backup` on a standalone node. They are stored in the cold tier,
 * with the names and format of cluster/view/cluster_backups.h. */
#include <stdio.h>

#include "base/status.h"
#include "cluster/view/cluster_backups.h"
#include "run/server_private.h"

int server_backups_load(struct server *server, char error[CONFIG_ERROR_BYTES])
{
    struct tier *tier = server->dir.tier;
    for (unsigned r = 0; r < NODE_BACKUPS_REPORTS; r++) {
        BUFFER_AUTO struct buffer text = {0};
        int st = tier->ops->get_meta(tier, slice_str(cluster_backups_name(r)), &text);
        if (st < 0 && st != ST_NOTFOUND) {
            snprintf(error, CONFIG_ERROR_BYTES, "what is known of backups in %s can't be read: %s",
                     server->dir.path, status_text(st));
            return st;
        }
        cluster_backups_keep(server->shared.node, r, buffer_slice(&text));
    }
    return 0;
}

int server_meta_store(void *ctx, const char *name, struct slice text)
{
    struct server *server = ctx;
    struct tier *tier = server->dir.tier;
    return tier->ops->put_meta(tier, slice_str(name), text);
}

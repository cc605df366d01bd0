/* The other members of the cluster that is being backed up. `create` continues at one of them when
 * its node is lost or can't start the backup. Their addresses come from BACKUP CLUSTER NODES, which
 * needs no further rights. */
#pragma once

#include "backup/backup_origin.h"

struct backup_nodes { /* empty when zeroed */
    char cluster[BACKUP_ID_CHARS + 1];
    struct address_list others;
    unsigned next; /* the one to try first */
};

/* Asks the client's node, which is from `origin`. *ret_listed is false for a standalone node, or if
 * the node refuses; the list then stays as it was. */
int backup_nodes_learn(struct backup_nodes *n, struct client *client,
                       const struct backup_origin *origin, struct failure *failure,
                       bool *ret_listed);
/* Connects the client to the next node that answers and is still in the same cluster. If there is
 * none, the client stays as it was. */
void backup_nodes_move(struct backup_nodes *n, struct client *client);

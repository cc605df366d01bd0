#include "backup/backup_nodes.h"

#include <stdio.h>

#include "client/fields.h"
#include "client/interrupt.h"

#define ANSWER_MS 3000 /* then the next node is tried */

int backup_nodes_learn(struct backup_nodes *n, struct client *client,
                       const struct backup_origin *origin, struct failure *failure,
                       bool *ret_listed)
{
    REPLY_AUTO struct resp_reply reply = {0};
    const char *words[] = {"BACKUP", "CLUSTER", "NODES"};
    int st =
        backup_origin_is_cluster(origin) ? client_call_words(client, failure, &reply, 3, words) : 0;
    if (st < 0)
        return st;
    *ret_listed = reply.type == RESP_REPLY_ARRAY;
    if (!*ret_listed)
        return 0;
    *n = (struct backup_nodes){0};
    backup_origin_name(origin, n->cluster);
    for (size_t i = 0; i < reply.count && i < ADDRESS_LIST_MAX; i++) {
        struct address *a = &n->others.items[n->others.count++];
        snprintf(a->host, sizeof(a->host), "%s", fields_text(&reply.items[i], "host"));
        a->port = (uint16_t)fields_int(&reply.items[i], "port", 0);
    }
    return 0;
}

static bool is_member(const struct backup_nodes *n, struct client *client)
{
    struct failure ignored; /* the user is told why the backup left its node */
    struct backup_origin origin = {0};
    bool member = backup_origin_get(client, &ignored, &origin) == 0 &&
                  backup_origin_is_cluster(&origin) && backup_origin_may_be(&origin, n->cluster);
    backup_origin_free(&origin);
    return member;
}

void backup_nodes_move(struct backup_nodes *n, struct client *client)
{
    for (unsigned i = 0; i < n->others.count && !interrupt_pending(); i++) {
        struct client other = *client;
        other.address = n->others.items[n->next++ % n->others.count];
        other.servers = NULL;
        other.connection = NULL;
        other.timeout_ms = ANSWER_MS;
        if (is_member(n, &other)) {
            client_disconnect(client);
            client->address = other.address;
            client->connection = other.connection;
            connection_set_timeout(client->connection, client->timeout_ms);
            return;
        }
        client_disconnect(&other);
    }
}

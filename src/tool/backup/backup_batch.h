/* Writes collections to the target of a restore with RESTOREROWS (handlers/restore_rows.c).
 * Consecutive tree nodes of one key share a command. All nodes of a key must be acknowledged before
 * its head is sent, and all carry the same token. */
#pragma once

#include "backup/backup_page.h"
#include "client/sink.h"

#define BACKUP_BATCH_NODES   128
#define BACKUP_BATCH_BYTES   (256u << 10) /* a longer node is sent by itself */
#define BACKUP_TOKEN_BYTES   16
#define BACKUP_COMMAND_BYTES 256 /* a row's overhead in the target, beyond key and value */

struct backup_batch {
    struct sink *sink;
    const uint8_t *token; /* BACKUP_TOKEN_BYTES */
    bool only_missing;    /* a head replaces no existing key */
    /* The nodes that are not sent yet; all zero at first. */
    struct buffer key, bytes;
    struct {
        uint64_t number;
        size_t len;
    } nodes[BACKUP_BATCH_NODES];
    size_t count;
};

int backup_batch_node(struct backup_batch *b, struct slice key, uint64_t number, struct slice node,
                      struct failure *failure);
int backup_batch_send(struct backup_batch *b, struct failure *failure); /* sends pending nodes */
int backup_batch_head(struct backup_batch *b, const struct backup_item *head,
                      struct failure *failure);
void backup_batch_done(struct backup_batch *b);

/* The mark that identifies a write to this key in the sink's callbacks. */
struct sink_mark backup_batch_mark(struct slice key);

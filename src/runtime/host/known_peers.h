/* Where the other members of the cluster were last, kept in the data directory: so a start finds
 * them without `join`, also when the log is all that says who is a member, and none of it is known
 * to be committed before others are heard.
 *
 * The file "cluster-peers" has a line for each, "10.0.0.3:7401 0000000000000001 n3.example":
 * address, node, and the name that clients know it by, if it has one. */
#pragma once

#include "base/buffer.h"
#include "log/disk.h"

#define KNOWN_PEERS_FILE      "cluster-peers"
#define KNOWN_PEERS_BYTES_MAX (1u << 20)

struct known_peers;

struct known_peers *known_peers_create(void);
void known_peers_free(struct known_peers *k); /* NULL is fine */

/* One more line of what the file holds. */
void known_peers_line(struct buffer *text, uint64_t node, const char *host, uint16_t port,
                      const char *hostname);
/* The file is to hold these lines from now on; copied. From any thread, nothing is written yet. */
void known_peers_set(struct known_peers *k, struct slice text);

/* Writes the file if what it is to hold has changed, durably. After an error the next call tries
 * again. */
int known_peers_write(struct known_peers *k, struct disk *disk);

struct known_peer {                 /* borrowed texts */
    struct slice address, hostname; /* the latter may be empty */
    uint64_t node;                  /* 0: it can't be read */
};
/* Calls found for each address of the file; lines that are none are passed over. No file: none. */
int known_peers_read(struct disk *disk, void (*found)(void *ctx, const struct known_peer *peer),
                     void *ctx);

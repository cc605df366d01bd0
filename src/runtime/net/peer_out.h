/* Something to send to another node: made by whoever has it, queued by a link (net/peer_link.h),
 * sealed in place when it leaves.
 *
 * A frame longer than PEER_OUT_PART_BYTES goes in parts, records of their own, so that what is
 * urgent passes between them: a follower that hears nothing while a value of 64 MiB is on its way
 * to it would take its leader for dead. */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>

#include "wire/sealed.h"

#define PEER_OUT_PART_BYTES (1u << 20)

struct peers;

/* Runs on the thread of the links; from a mailbox. */
struct peers_task {
    void (*run)(struct peers_task *task, struct peers *peers);
    struct peers_task *next;
};

/* struct env_backlog of one node, for any thread. */
struct peer_backlog {
    atomic_uint_least64_t bytes, moved_us;
};

struct peer_out {
    struct peers_task task;
    uint64_t node;           /* to whom */
    struct peer_out *behind; /* its next part; in the queue of a link: whatever is next */
    size_t len;              /* of bytes, header and MAC included */
    uint8_t kind;            /* enum sealed_kind; 0: goes as it is */
    bool urgent, sealed;
    bool probe; /* see peers_probe() */
    /* Not NULL: it is late, goes when nothing else waits, and its bytes are counted there until
     * then. Each part has it. */
    atomic_uint_least64_t *late;
    struct peer_backlog *backlog; /* counts this part until it is freed; may be NULL */
    uint8_t bytes[];
};

/* With all its parts. */
struct peer_out *peer_out_make(uint64_t node, enum sealed_kind kind, struct slice payload);
struct peer_out *peer_out_make_plain(struct slice bytes);
void peer_out_free(struct peer_out *out);
void peer_out_free_part(struct peer_out *out); /* not those behind it */
void peer_out_count(struct peer_out *out, struct peer_backlog *backlog);
/* Late from now on, with all its parts; and not any more. */
void peer_out_late(struct peer_out *out, atomic_uint_least64_t *bytes);
void peer_out_due(struct peer_out *out);
uint64_t peer_out_bytes(const struct peer_out *out);

/* Whether it is one part of several. */
bool peer_out_long(const struct peer_out *out);

/* A copy of the heartbeats and votes of a frame in one piece; NULL: there are none, or it is no
 * frame of this cluster. They may come twice and before what was sent earlier. */
struct peer_out *peer_out_urgent(const struct peer_out *out, uint64_t cluster);

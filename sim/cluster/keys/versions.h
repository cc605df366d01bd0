/* The writes to one key that has a single writer, and which of them a read may show.
 *
 * Writes are numbered from 1 in the order in which they were sent, and a value is the number of its
 * write. Version 0 is the key's initial absence. The *floor* is the newest version that was
 * acknowledged or shown. A read may show any version that was not refused and is at least the floor
 * at the read's start. It may also show any write whose outcome is unknown. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Read results other than a version number. */
#define VERSION_ABSENT  INT64_C(0)
#define VERSION_PRESENT INT64_C(-1) /* the key appears in a listing without values */

enum version_state { VERSION_PENDING, VERSION_ACKED, VERSION_UNCERTAIN, VERSION_GONE };

struct version {
    enum version_state state; /* gone: refused, or known to be lost or replaced */
    bool deletes, shown;
    uint64_t sent_us, acked_us;
};

struct versions {
    struct version *all;
    size_t count, capacity, floor;
};

void versions_init(struct versions *v);
void versions_free(struct versions *v);

/* Returns the number of the new version. */
size_t versions_send(struct versions *v, struct version version);
void versions_end(struct versions *v, size_t number, enum version_state state, uint64_t now_us);

/* Returns true if a version below `end` explains the result `shown`. `floor` is the floor at the
 * read's start. */
bool versions_may_show(const struct versions *v, size_t floor, size_t end, int64_t shown);
void versions_shown(struct versions *v, size_t number);

/* Returns the newest version that was acknowledged before time_us and is not gone. */
size_t versions_acked_before(const struct versions *v, uint64_t time_us);

/* After a restart the key is at this version: no other one may be shown any more, and no
 * later power cut may lose it. */
void versions_settle(struct versions *v, size_t number);

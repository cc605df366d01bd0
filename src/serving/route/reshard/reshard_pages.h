/* Sends the rows of a spreading keyspace to their partitions (reshard.h).
 *
 * Rows gather in a page for each partition. The pages leave together, as a WAVE, and the next ones
 * gather meanwhile. One wave is under way at a time, so each partition gets its rows in order. A
 * page is sent again until it is applied. */
#pragma once

#include "cluster/state/cluster_reshard.h"
#include "machine/machine_reshard.h"

struct front;
struct reshard_pages;

/* How the parts of an attempt get their next step, and report a failure. */
struct reshard_owner {
    struct front *front;
    struct cluster_keyspace keyspace; /* as it was when the attempt began */
    uint16_t place;                   /* of its home */
    uint64_t time;                    /* the stamp of the home's last applied entry */
    enum reshard_reason failure;
    void (*step)(struct reshard_owner *o); /* steps now, which may free the caller */
    void (*step_at)(struct reshard_owner *o, uint64_t due_us); /* 0: in the next turn */
};

enum reshard_wave {
    WAVE_ROWS,      /* the pages that have rows */
    WAVE_REHEARSAL, /* a page for every partition; waits a moment for all replicas to hold it */
    WAVE_LAST,      /* the same, and waits until they do */
    WAVE_PROBE,     /* no pages: asks whether any partition held here has opened the incarnation */
};

struct reshard_pages *reshard_pages_create(struct reshard_owner *o);
void reshard_pages_free(struct reshard_pages *p); /* allowed in flight; NULL is fine */

/* Adds a row to the page of `key`'s partition. */
void reshard_pages_add(struct reshard_pages *p, struct slice key, const struct fill_row *row);
bool reshard_pages_empty(const struct reshard_pages *p);
bool reshard_pages_full(const struct reshard_pages *p);

/* No wave may be under way. */
void reshard_pages_send(struct reshard_pages *p, enum reshard_wave wave);
/* Takes answers and resends. Returns true if no wave is under way. */
bool reshard_pages_step(struct reshard_pages *p);
/* After a rehearsal: all replicas held their page. After a probe: the answer is yes. */
bool reshard_pages_confirmed(const struct reshard_pages *p);

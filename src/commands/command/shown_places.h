/* What a connection has seen in each partition of quorum keyspaces. A replica must have at least
 * that to serve its reads (replica/shown.h). Beyond SHOWN_PLACES_MAX, the least recently updated
 * partition is forgotten and `more` is set. Reads of forgotten partitions ask a majority. */
#pragma once

#include "replica/shown.h"

#define SHOWN_PLACES_MAX 128u

struct shown_place {
    uint16_t place;
    struct shown shown;
};

struct shown_places {       /* a zeroed one is empty */
    struct shown_place *of; /* most recently updated first */
    unsigned count, cap;
    bool more;
};

void shown_places_free(struct shown_places *all);
void shown_places_merge(struct shown_places *all, unsigned place, const struct shown *shown);
/* Gets the minimum that a read of `place` must reflect. Returns false if there is no constraint. */
bool shown_places_find(const struct shown_places *all, unsigned place, struct shown *ret_shown);

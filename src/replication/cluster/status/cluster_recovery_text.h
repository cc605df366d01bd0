/* The words for a note of node/recovery_notes.h. */
#pragma once

#include "cluster/view/cluster_view.h"
#include "node/recovery_notes.h"

const char *cluster_recovery_kind(const struct recovery_note *n); /* "snapshot" */
/* Appends "node n2 gets a snapshot of partition 7: 3.0 MiB of about 9.0 MiB, attempt 1". */
void cluster_recovery_say(const struct cluster_view *view, const struct recovery_note *n,
                          struct buffer *out);

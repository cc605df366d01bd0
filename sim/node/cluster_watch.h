/* What the driver of a simulated cluster promises between its steps, looked at while it runs: that
 * a step too early mostly does no harm is luck.
 *
 *   move_early    a row that has come to its last stage has its new owners in force: so many of
 *                 them hold that configuration that it can't be lost
 *   config_back   no leader goes back to the members of an older row */
#pragma once

#include "sim/node/cluster_app.h"

/* A node got a view. */
void cluster_watch_view(struct cluster_sim *s, const struct cluster_view *view);
/* At a turn's end. */
void cluster_watch_turn(struct cluster_host *h);

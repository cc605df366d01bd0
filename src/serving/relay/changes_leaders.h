/* A round of CHANGES in a cluster (command/scan/changes_round.h): a read at each partition's
 * leader. */
#pragma once

struct changes_round;

void changes_leaders_ask(struct changes_round *round);
void changes_leaders_cancel(struct changes_round *round);

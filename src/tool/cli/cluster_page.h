/* Pages about the cluster for a terminal, drawn from the replies of CLUSTER STATUS, SLOTS, MOVES
 * and PLAN. Pure: replies in, text or status_lines.h out, in plain ASCII. A reply of
 * another shape gives a page with gaps, never an error.
 *
 * width: of the terminal; the status leaves out columns, and other tables go on below.
 * 0: a pipe, whose layout scripts rely on; lines are as long as they are. */
#pragma once

#include "base/buffer.h"
#include "cli/cluster_figures.h"
#include "cli/status_lines.h"
#include "wire/resp_reply.h"

/* "as n1 sees it" */
void cluster_page_seen_by(const struct resp_reply *status, struct buffer *out);

/* The number of replicas of the partitions, in words. */
void cluster_page_replicas(const struct resp_reply *partitions, struct buffer *out);
/* Members in the order of their names: before anything else is drawn of it. */
void cluster_page_sort(struct resp_reply *status);
/* Health, what to do next, members and partitions. figures: one a member, or NULL. torc: what
 * stands before a command that the reader is to type ("torc ", or "" at the prompt of torc itself).
 */
void cluster_page_status(const struct resp_reply *status, const struct cluster_figures *figures,
                         const char *torc, unsigned width, struct status_lines *lines);
/* What to do next alone, a line a step. */
void cluster_page_next(const struct resp_reply *status, const char *torc, unsigned width,
                       struct status_lines *lines);
/* Who leads along the ring, and how the replicas are shared out: a bar a node, `|` at its ideal. */
void cluster_page_ring(const struct resp_reply *status, const struct resp_reply *slots,
                       unsigned width, struct buffer *out);
/* The moves under way, below a bar of what is left of `most`, the most that were seen; 0: no bar.
 */
void cluster_page_moves(const struct resp_reply *moves, uint64_t most, unsigned width,
                        struct buffer *out);
/* What a change would do; `change` as it was said: "leave n2". */
void cluster_page_plan(const struct resp_reply *plan, const char *change, unsigned width,
                       struct buffer *out);

/* Moves under way and to come. */
uint64_t cluster_page_left(const struct resp_reply *moves);

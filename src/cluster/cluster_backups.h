/* What is known of the last backup, here or in the cluster.
 *
 * The cluster log keeps it among the cluster's settings, as words with a space between. Each kind
 * of report has a setting, so that reports which cross undo nothing:
 *
 *   backup.made      moment=1766282400000 told=1766282465123 keys=1040 bytes=3119 still=4200 ...
 *   backup.verified  moment=1766282400000 told=1766284512009
 *   backup.failed    told=1766196065123
 *   backup.unsound   told=1766198410766
 *   backup.archived  moment=1766284800412 every=60000, and failed=1766284870031 after an error
 *   backup.marked    moment=1766281502118
 *   backup.restore   moment=1766282400000 id=88412209 some=1      empty once it has finished
 *
 * Every build keeps settings that it does not know, so no feature has to be on. A node alone keeps
 * the same texts in its cold tier; in a cluster they hold until its log has others. */
#pragma once

#include "base/buffer.h"
#include "cluster/cluster_view.h"
#include "node/backups.h"
#include "node/node.h"

#define CLUSTER_BACKUPS_TEXT_BYTES (CLUSTER_VALUE_BYTES_MAX + 1)

const char *cluster_backups_name(enum node_backups_report report); /* "backup.made" */
void cluster_backups_format(const struct node_backups *b, enum node_backups_report report,
                            char to[CLUSTER_BACKUPS_TEXT_BYTES]);
/* A report to a node alone, from any thread. What the text lacks, or can't be read, is 0. */
void cluster_backups_keep(struct node *node, enum node_backups_report report, struct slice text);

/* From any thread. view: the node's, also while it stands alone; NULL: there is none yet. */
struct node_backups cluster_backups(const struct node *node, const struct cluster_view *view);
/* Whether a backup of that moment was reported, lately. */
bool cluster_backups_has(const struct node_backups *b, uint64_t moment_ms);
/* Whether the last one that was tried failed. */
bool cluster_backups_failed(const struct node_backups *b);
/* Whether the last `verify` failed. */
bool cluster_backups_unsound(const struct node_backups *b);
/* Whether a restore has begun and not finished: it is running, or was interrupted. */
bool cluster_backups_restoring(const struct node_backups *b);
/* The last point in time; 0: there was none. */
uint64_t cluster_backups_point_ms(const struct node_backups *b);
/* The archive has stopped if it told of no other point until then; 0: there is none. */
uint64_t cluster_backups_due_ms(const struct node_backups *b);

/* Backups for people, without a line's end: "none yet". */
void cluster_backups_say(const struct node_backups *b, uint64_t wall_ms, struct buffer *out);
/* Points in time, likewise; nothing where there never was one. */
void cluster_backups_say_points(const struct node_backups *b, uint64_t wall_ms, struct buffer *out);

/* Status of the last backup, on a standalone node or in a cluster.
 *
 * The cluster log stores it in the cluster's settings, as space-separated name=value pairs. Each
 * kind of report has its own setting, so concurrent reports don't overwrite each other:
 *
 *   backup.made      moment=1766282400000 told=1766282465123 keys=1040 bytes=3119 still=4200 ...
 *   backup.verified  moment=1766282400000 told=1766284512009
 *   backup.failed    told=1766196065123
 *   backup.unsound   told=1766198410766
 *   backup.archived  moment=1766284800412 every=60000, and failed=1766284870031 after an error
 *   backup.marked    moment=1766281502118
 *   backup.restore   moment=1766282400000 id=88412209 some=1      empty once it has finished
 *
 * Every build preserves unknown settings, so no feature flag is needed. A standalone node stores
 * the same texts in its cold tier. In a cluster they apply until the cluster log has its own. */
#pragma once

#include "base/buffer.h"
#include "cluster/view/cluster_view.h"
#include "node/backups.h"
#include "node/node.h"

#define CLUSTER_BACKUPS_TEXT_BYTES (CLUSTER_VALUE_BYTES_MAX + 1)

const char *cluster_backups_name(enum node_backups_report report); /* "backup.made" */
void cluster_backups_format(const struct node_backups *b, enum node_backups_report report,
                            char to[CLUSTER_BACKUPS_TEXT_BYTES]);
/* Records a report on a standalone node. Missing or malformed values become 0. Any thread. */
void cluster_backups_keep(struct node *node, enum node_backups_report report, struct slice text);

/* Any thread. `view` is the node's view, even if it is standalone, or NULL if there is none yet. */
struct node_backups cluster_backups(const struct node *node, const struct cluster_view *view);
/* Whether one of the last five reported backups was taken at `moment_ms`. */
bool cluster_backups_has(const struct node_backups *b, uint64_t moment_ms);
/* Whether the last backup attempt failed. */
bool cluster_backups_failed(const struct node_backups *b);
/* Whether the last `verify` failed. */
bool cluster_backups_unsound(const struct node_backups *b);
/* Whether a restore has begun and not finished: it is running, or was interrupted. */
bool cluster_backups_restoring(const struct node_backups *b);
/* Returns the time of the latest point-in-time recovery point, or 0 if there is none. */
uint64_t cluster_backups_point_ms(const struct node_backups *b);
/* Returns the deadline for the archiver's next report, after which it counts as stopped. Returns 0
 * if there is no archiver. */
uint64_t cluster_backups_due_ms(const struct node_backups *b);

/* Appends the backup status as text without a newline, such as "none yet". */
void cluster_backups_say(const struct node_backups *b, uint64_t wall_ms, struct buffer *out);
/* Appends the point-in-time recovery status, or nothing if there never was a recovery point. */
void cluster_backups_say_points(const struct node_backups *b, uint64_t wall_ms, struct buffer *out);

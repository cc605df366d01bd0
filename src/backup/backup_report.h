/* Tells the server how a backup went (BACKUP REPORT): metrics, alerts and status of all nodes come
 * from that. A backup is as good without it, so nothing here fails. A partial backup is
 * never reported as made or sound. */
#pragma once

#include "backup/backup_manifest.h"
#include "backup/backup_points.h"

void backup_report_made(struct client *client, const struct backup_manifest *m);
/* A `verify` went well; restored: also a restore for a trial. */
void backup_report_sound(struct client *client, const struct backup_manifest *m, bool restored);
/* Of a `create`, or a `verify`. */
void backup_report_failed(struct client *client, bool verify);
/* An archive ends with an error. */
void backup_report_archive_failed(struct client *client);
void backup_report_marked(struct client *client, const struct backup_point *p);
/* false: the servers were not told. quiet: that is no news. */
bool backup_report_archived(struct client *client, const struct backup_point *p, uint64_t every_ms,
                            bool quiet);

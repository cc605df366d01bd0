/* Reports backup results to the server (BACKUP REPORT), for the metrics, alerts and status of all
 * nodes. A failed report does not fail the backup. A partial backup is never reported as made or
 * verified. */
#pragma once

#include "backup/backup_manifest.h"
#include "backup/backup_points.h"

void backup_report_made(struct client *client, const struct backup_manifest *m);
/* Reports a successful `verify`. restored: it included a trial restore. */
void backup_report_sound(struct client *client, const struct backup_manifest *m, bool restored);
/* Reports a failed `create` or `verify`. */
void backup_report_failed(struct client *client, bool verify);
/* Reports that an archive is ending with an error. */
void backup_report_archive_failed(struct client *client);
void backup_report_marked(struct client *client, const struct backup_point *p);
/* Returns false if the report failed. quiet: don't warn of that again. */
bool backup_report_archived(struct client *client, const struct backup_point *p, uint64_t every_ms,
                            bool quiet);

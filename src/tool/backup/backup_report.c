#include "backup/backup_report.h"

#include <inttypes.h>
#include <stdio.h>

/* Returns false on failure. quiet: print no warning, as the user sees a worse error or loses
 * nothing. */
static bool report(struct client *client, bool quiet, size_t argc, const char *const *argv)
{
    struct failure failure;
    struct resp_reply reply = {0};
    int st = client_call_words(client, &failure, &reply, argc, argv);
    if (st == 0 && reply.type == RESP_REPLY_ERROR)
        st = failure_set(&failure, ST_DENIED, "%.*s%s", (int)reply.len, (const char *)reply.data,
                         client_advice(&reply));
    if (st < 0 && !quiet)
        fprintf(stderr,
                "torc: the servers were not told of it, so their metrics and status don't say it: "
                "%s\n",
                failure.text);
    resp_reply_free(&reply);
    return st == 0;
}

static bool report_moment(struct client *client, bool quiet, const char *what, uint64_t moment_ms)
{
    char moment[24];
    snprintf(moment, sizeof(moment), "%" PRIu64, moment_ms);
    return report(client, quiet, 4, (const char *[]){"BACKUP", "REPORT", what, moment});
}

void backup_report_made(struct client *client, const struct backup_manifest *m)
{
    const uint64_t numbers[] = {m->moment_ms, backup_manifest_rows(m), backup_manifest_bytes(m),
                                m->still_us};
    char texts[4][24];
    const char *words[7] = {"BACKUP", "REPORT", "MADE"};
    if (m->lack_count > 0)
        return;
    for (unsigned i = 0; i < 4; i++) {
        snprintf(texts[i], sizeof(texts[i]), "%" PRIu64, numbers[i]);
        words[3 + i] = texts[i];
    }
    report(client, false, 7, words);
}

void backup_report_sound(struct client *client, const struct backup_manifest *m, bool restored)
{
    if (m->lack_count == 0)
        report_moment(client, !restored, restored ? "VERIFIED" : "CHECKED", m->moment_ms);
}

void backup_report_failed(struct client *client, bool verify)
{
    report(client, true, verify ? 4 : 3, (const char *[]){"BACKUP", "REPORT", "FAILED", "VERIFY"});
}

void backup_report_archive_failed(struct client *client)
{
    report(client, true, 4, (const char *[]){"BACKUP", "REPORT", "FAILED", "ARCHIVE"});
}

void backup_report_marked(struct client *client, const struct backup_point *p)
{
    report_moment(client, false, "MARKED", p->moment_ms);
}

bool backup_report_archived(struct client *client, const struct backup_point *p, uint64_t every_ms,
                            bool quiet)
{
    char moment[24], every[24];
    snprintf(moment, sizeof(moment), "%" PRIu64, p->moment_ms);
    snprintf(every, sizeof(every), "%" PRIu64, every_ms);
    return report(client, quiet, 5,
                  (const char *[]){"BACKUP", "REPORT", "ARCHIVED", moment, every});
}

#include "backup/backup_unfinished.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/utc.h"
#include "client/retry.h"

#define NUMBER_BYTES 24

static uint64_t info_number(const struct resp_reply *info, const char *start)
{
    const char *at = info->data != NULL ? strstr((const char *)info->data, start) : NULL;
    return at != NULL ? strtoull(at + strlen(start), NULL, 10) : 0;
}

int backup_unfinished_get(struct client *client, struct failure *failure,
                          struct backup_unfinished *ret_unfinished)
{
    struct resp_reply reply;
    int st = retry_read_words(client, failure, &reply, 2, (const char *[]){"INFO", "torc"});
    if (st < 0)
        return st;
    *ret_unfinished = (struct backup_unfinished){
        .id = info_number(&reply, "\nrestore_id:"),
        .moment_ms = info_number(&reply, "\nrestore_moment_ms:"),
    };
    resp_reply_free(&reply);
    return 0;
}

int backup_unfinished_refuse(const struct backup_unfinished *other, struct failure *failure)
{
    char moment[UTC_BYTES];
    utc_text(other->moment_ms, moment);
    return failure_set(failure, ST_EXISTS,
                       "nothing was restored: a restore of these keys as of another moment, %s, "
                       "has not finished. Finish it with `--at %" PRIu64
                       "`, or give it up: `torc BACKUP REPORT DISMISSED`.",
                       moment, other->moment_ms);
}

int backup_unfinished_begin(struct client *client, const struct backup_selection *s,
                            uint64_t moment_ms, struct failure *failure, bool *ret_recorded)
{
    char moment[NUMBER_BYTES], id[NUMBER_BYTES];
    struct resp_reply reply;
    snprintf(moment, sizeof(moment), "%" PRIu64, moment_ms);
    snprintf(id, sizeof(id), "%" PRIu64, backup_selection_id(s, moment_ms));
    int st =
        retry_call_words(client, failure, &reply, backup_selection_is_all(s) || s->replace ? 5 : 6,
                         (const char *[]){"BACKUP", "REPORT", "RESTORING", moment, id, "SOME"});
    if (st < 0)
        return st;
    if (!s->replace && client_error_is(&reply, "NOPERM"))
        fprintf(stderr,
                "torc: if this restore is interrupted, the server's status will not say so. It "
                "refuses BACKUP REPORT RESTORING: %.*s\n",
                (int)reply.len, (const char *)reply.data);
    else if (reply.type == RESP_REPLY_ERROR)
        st = failure_set(failure, ST_DENIED,
                         "no key was restored, as the server can't record that a restore begins: "
                         "%.*s%s",
                         (int)reply.len, (const char *)reply.data, client_advice(&reply));
    if (st == 0)
        *ret_recorded = reply.type != RESP_REPLY_ERROR;
    resp_reply_free(&reply);
    return st;
}

int backup_unfinished_end(struct client *client, const struct backup_selection *s,
                          uint64_t moment_ms, struct failure *failure)
{
    char id[NUMBER_BYTES];
    struct resp_reply reply;
    snprintf(id, sizeof(id), "%" PRIu64, backup_selection_id(s, moment_ms));
    int st = retry_call_words(client, failure, &reply, 4,
                              (const char *[]){"BACKUP", "REPORT", "RESTORED", id});
    if (st < 0)
        return st;
    if (reply.type == RESP_REPLY_ERROR)
        st = failure_set(failure, ST_DENIED,
                         "all keys are written, but the server can't record that: %.*s",
                         (int)reply.len, (const char *)reply.data);
    resp_reply_free(&reply);
    return st;
}

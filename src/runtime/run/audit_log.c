#include "run/audit_log.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "command/access/audit.h"
#include "host/log_writer.h"

#define AUDIT_FILE_MODE 0600
#define CALM_US         1000000 /* a fault is cleared after this long without a recurrence */
#define CLOSE_QUIET_MS  1000    /* shutdown logs a warning if it waits longer than this */

/* Process-wide state: there is only one audit log. */
static char *audit_path;
static int audit_fd = -1;
static struct log_writer *writer;
static enum node_audit told;  /* the state that audit_log_look() last returned */
static uint64_t told_seen_us; /* when that state was last observed */

static int path_open(void)
{
    return open(audit_path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, AUDIT_FILE_MODE);
}

static size_t say_dropped(char line[LOG_LINE_BYTES_MAX], uint64_t count)
{
    return (size_t)snprintf(line, LOG_LINE_BYTES_MAX, "{\"dropped\":%llu}\n",
                            (unsigned long long)count);
}

static bool take(struct slice line, bool needed)
{
    return log_writer_give(writer, (const char *)line.data, line.len, needed);
}

int audit_log_open(const char *path, bool required)
{
    audit_path = mem_strdup(path);
    audit_fd = path_open();
    if (audit_fd < 0)
        return status_from_errno(errno);
    int st = log_writer_create(audit_fd, audit_fd, &writer);
    if (st < 0)
        return st;
    log_writer_say_dropped(writer, say_dropped);
    if (required)
        log_writer_insist(writer);
    audit_sink = take;
    return 0;
}

/* Runs on the writer's thread, because the disk may hang. The descriptor number is kept. */
static void reopen(void)
{
    int fd = path_open();
    if (fd < 0 || dup3(fd, audit_fd, O_CLOEXEC) < 0)
        log_event(LOG_ERROR, "audit_log_not_reopened", "path=%s error=%s", audit_path,
                  strerror(errno));
    if (fd >= 0)
        close(fd);
}

void audit_log_reopen(void)
{
    if (writer != NULL)
        log_writer_call(writer, reopen);
}

enum node_audit audit_log_look(uint64_t now_us)
{
    if (writer == NULL)
        return NODE_AUDIT_WELL;
    struct log_writer_state state = log_writer_state(writer);
    enum node_audit now = state.refuses                     ? NODE_AUDIT_REFUSES
                          : state.error != 0 || state.drops ? NODE_AUDIT_FAILS
                                                            : NODE_AUDIT_WELL;
    if (now < told && now_us - told_seen_us < CALM_US)
        return told;
    const char *why = state.error != 0 ? strerror(state.error) : "its disk is too slow";
    if (now != told && now == NODE_AUDIT_WELL)
        log_event(LOG_NOTICE, "audit_log_written_again", "path=%s", audit_path);
    else if (now != told)
        log_event(LOG_ERROR, "audit_log_failed", "path=%s commands=%s error=%s", audit_path,
                  now == NODE_AUDIT_REFUSES ? "refused" : "served", why);
    told = now;
    told_seen_us = now_us;
    return now;
}

void audit_log_close(void)
{
    audit_sink = NULL;
    if (writer != NULL && log_writer_state(writer).error == 0 &&
        !log_writer_wait(writer, CLOSE_QUIET_MS))
        log_event(LOG_WARNING, "audit_log_awaited", "path=%s lines=%llu", audit_path,
                  (unsigned long long)log_writer_state(writer).waiting);
    uint64_t lost = log_writer_free(writer);
    if (lost > 0)
        log_event(LOG_ERROR, "audit_lines_lost", "path=%s lines=%llu", audit_path,
                  (unsigned long long)lost);
    writer = NULL;
    if (audit_fd >= 0)
        close(audit_fd);
    audit_fd = -1;
    free(audit_path);
    audit_path = NULL;
}

unsigned long long audit_log_dropped(void)
{
    return writer != NULL ? log_writer_dropped(writer) : 0;
}

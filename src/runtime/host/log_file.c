#include "host/log_file.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "host/crash.h"
#include "host/log_writer.h"

#define LOG_FILE_MODE       0640
#define TELL_TEXT_BYTES_MAX 2048 /* less than a pipe takes in one piece */

/* As the logger is one for the process, so is its file. */
static char *log_path;
static int log_fd = STDERR_FILENO;
static struct log_writer *writer;

static int path_open(const char *path)
{
    return open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, LOG_FILE_MODE);
}

/* On the writer's thread: the file's disk may hang. The descriptor stays the same. */
static void reopen(void)
{
    int fd = path_open(log_path);
    if (fd < 0 || dup3(fd, log_fd, O_CLOEXEC) < 0)
        log_event(LOG_ERROR, "log_not_reopened", "path=%s error=%s", log_path, strerror(errno));
    if (fd >= 0)
        close(fd);
}

void log_file_reopen(void)
{
    if (log_path != NULL)
        log_writer_call(writer, reopen);
}

void log_file_wait(void)
{
    if (writer != NULL)
        log_writer_wait(writer, LOG_FILE_WAIT_MS);
}

unsigned long long log_file_dropped(void)
{
    return writer != NULL ? log_writer_dropped(writer) : 0;
}

/* --- the journal of systemd --- */

/* Whether it reads what is logged: it names the stream that it gave (systemd.exec(5)). */
static bool journal_reads(int fd)
{
    const char *given = getenv("JOURNAL_STREAM");
    struct stat st;
    char stream[48];
    if (given == NULL || fstat(fd, &st) < 0)
        return false;
    snprintf(stream, sizeof(stream), "%ju:%ju", (uintmax_t)st.st_dev, (uintmax_t)st.st_ino);
    return strcmp(stream, given) == 0;
}

/* It takes the level from the begin of a line (sd-daemon(3)), and doesn't show it. */
static void journal_line(void *w, enum log_level level, const char *line, size_t len)
{
    static const char priorities[] = {
        [LOG_DEBUG] = '7',   [LOG_INFO] = '6',  [LOG_NOTICE] = '5',
        [LOG_WARNING] = '4', [LOG_ERROR] = '3',
    };
    char marked[3 + LOG_LINE_BYTES_MAX] = {'<', priorities[level], '>'};
    CHECK(len <= LOG_LINE_BYTES_MAX);
    memcpy(marked + 3, line, len);
    log_writer_line(w, level, marked, 3 + len);
}

void log_file_tell(const char *format, ...)
{
    char text[TELL_TEXT_BYTES_MAX];
    bool failed = strncmp(format, "torcd: ", 7) == 0 && journal_reads(STDERR_FILENO);
    size_t mark = failed ? strlen(strcpy(text, "<3>")) : 0;
    va_list args;
    va_start(args, format);
    int printed = vsnprintf(text + mark, sizeof(text) - 1 - mark, format, args);
    va_end(args);
    CHECK(printed >= 0);
    size_t len = strlen(text);
    text[len++] = '\n';
    if (writer != NULL) {
        log_writer_tell(writer, text, len);
        return;
    }
    struct pollfd p = {.fd = STDERR_FILENO, .events = POLLOUT};
    if (poll(&p, 1, LOG_FILE_WAIT_MS) > 0)
        (void)!write(STDERR_FILENO, text, len);
}

/* --- the last lines --- */

static void on_check_failed(const char *text, size_t len)
{
    char marked[TELL_TEXT_BYTES_MAX];
    if (log_fd != STDERR_FILENO)
        log_writer_line(writer, LOG_ERROR, text, len);
    int printed = snprintf(marked, sizeof(marked), "%s%.*s",
                           journal_reads(STDERR_FILENO) ? "<3>" : "", (int)len, text);
    log_writer_tell(writer, marked, (size_t)printed);
}

int log_file_open(const char *path)
{
    if (path[0] != '\0') {
        int fd = path_open(path);
        if (fd < 0)
            return status_from_errno(errno);
        log_fd = fd;
        free(log_path);
        log_path = mem_strdup(path);
    }
    int st = log_writer_create(log_fd, STDERR_FILENO, &writer);
    if (st < 0)
        return st;
    logger_set_sink(journal_reads(log_fd) ? journal_line : log_writer_line, writer);
    check_output = on_check_failed;
    crash_prepare(log_fd, journal_reads(log_fd) ? "<3>" : "", log_file_wait);
    return 0;
}

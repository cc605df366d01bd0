/* A process's last log lines are written however it ends. Each case runs in a child whose standard
 * error is a pipe. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/check.h"
#include "base/logger.h"
#include "host/log_file.h"
#include "support/skip.h"

#define LINES 300 /* less than a pipe holds */

static char output[1 << 16];
static bool journal; /* pretend that standard error is systemd's journal */

/* Returns the child's wait() status, and puts its log in `output`. With `full`, the pipe is full
 * and never read. */
static int end_of(void (*end)(void), bool full)
{
    int fds[2], status;
    assert_int_equal(pipe(fds), 0);
    if (full) {
        fcntl(fds[1], F_SETFL, O_NONBLOCK);
        while (write(fds[1], output, 1) == 1) {
        }
        fcntl(fds[1], F_SETFL, 0);
    }
    pid_t child = fork();
    if (child == 0) {
        dup2(fds[1], STDERR_FILENO);
        struct stat st;
        char stream[48];
        assert_int_equal(fstat(STDERR_FILENO, &st), 0);
        snprintf(stream, sizeof(stream), "%ju:%ju", (uintmax_t)st.st_dev,
                 (uintmax_t)st.st_ino + !journal);
        setenv("JOURNAL_STREAM", stream, 1);
        signal(SIGABRT, SIG_DFL); /* remove cmocka's handlers */
        signal(SIGSEGV, SIG_DFL);
        if (log_file_open("") != 0)
            _exit(99);
        for (int i = 0; i < LINES; i++)
            log_event(LOG_NOTICE, "line", "number=%d", i);
        end();
        _exit(98);
    }
    close(fds[1]);
    assert_int_equal(waitpid(child, &status, 0), child);
    size_t len = 0;
    for (ssize_t n = 1; n > 0 && len<sizeof(output) - 1; len += n> 0 ? (size_t)n : 0)
        n = read(fds[0], output + len, sizeof(output) - 1 - len);
    output[len] = '\0';
    close(fds[0]);
    return status;
}

static void end_check(void)
{
    CHECK(LINES == 0);
}

static void end_fault(void)
{
    raise(SIGSEGV);
}

static void end_refused(void)
{
    log_file_tell("torcd: %s", "can't start");
    log_file_wait();
    _exit(1);
}

static void test_all_lines_are_there(void **state)
{
    char last[40];
    snprintf(last, sizeof(last), "number=%d\n", LINES - 1);
    int status = end_of(end_check, false);
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
    assert_non_null(strstr(output, last));
    assert_non_null(strstr(strstr(output, last), "check_failed expression=\"LINES == 0\""));
    status = end_of(end_fault, false);
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGSEGV);
    assert_non_null(strstr(output, last));
    status = end_of(end_refused, false);
    assert_true(WIFEXITED(status) && WEXITSTATUS(status) == 1);
    assert_non_null(strstr(strstr(output, last), "torcd: can't start\n"));
}

static void test_it_ends_though_nobody_reads(void **state)
{
    if (getenv("TORC_TEST_EMULATED") != NULL)
        skip_because("qemu-user reports the signal to the full pipe, and waits for ever");
    int status = end_of(end_check, true);
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
    status = end_of(end_refused, true);
    assert_true(WIFEXITED(status) && WEXITSTATUS(status) == 1);
}

static void end_error(void)
{
    log_event(LOG_ERROR, "bad", "number=%d", 1);
    log_file_wait();
    _exit(0);
}

static void test_the_journal_gets_levels(void **state)
{
    end_of(end_error, false);
    assert_null(strchr(output, '<'));
    journal = true;
    end_of(end_error, false);
    assert_memory_equal(output, "<5>2", 4);
    assert_non_null(strstr(output, "\n<3>2"));
    end_of(end_refused, false);
    assert_non_null(strstr(output, "\n<3>torcd: can't start\n"));
    end_of(end_fault, false);
    assert_non_null(strstr(output, "\n<3>2"));
    journal = false;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_all_lines_are_there),
        cmocka_unit_test(test_it_ends_though_nobody_reads),
        cmocka_unit_test(test_the_journal_gets_levels),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* Each kind of crash is reported, and the process ends by its signal. Each runs in a child, whose
 * log is a pipe. test/suites/logs crashes a real server, and test_log_file.c blocks the log. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#undef NDEBUG
#include <assert.h>
#include <cmocka.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/check.h"
#include "host/crash.h"
#include "net/thread.h"
#include "support/skip.h"

#define STACK_BYTES (1u << 20)
#define FRAME       __attribute__((noinline, no_sanitize("undefined")))

static char output[1 << 16];
static void (*volatile no_function)(void);
static volatile int *volatile nowhere;
static volatile int zero;

static void nothing(void)
{
}

/* The child runs `before`, crash_prepare() with `flush`, and `end`. */
static void expect_end(int number, void (*before)(void), void (*flush)(void), void (*end)(void))
{
    int fds[2], status;
    assert_int_equal(pipe(fds), 0);
    pid_t child = fork();
    if (child == 0) {
        setrlimit(RLIMIT_CORE, &(struct rlimit){0});
        setrlimit(RLIMIT_STACK, &(struct rlimit){STACK_BYTES, STACK_BYTES});
        dup2(fds[1], STDERR_FILENO);
        for (int each = 1; each <= SIGSYS; each++)
            signal(each, SIG_DFL); /* remove cmocka's handlers */
        before();
        crash_prepare(fds[1], "", flush);
        end();
        _exit(0);
    }
    close(fds[1]);
    FILE *log = fdopen(fds[0], "r");
    output[fread(output, 1, sizeof(output) - 1, log)] = '\0';
    fclose(log);
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFSIGNALED(status));
    assert_int_equal(WTERMSIG(status), number);
}

static void expect_text(const char *text)
{
    if (strstr(output, text) == NULL)
        fail_msg("no \"%s\" in:\n%s", text, output);
}

static FRAME void write_null(void)
{
    *nowhere = 1;
}

static FRAME void call_null(void)
{
    no_function();
    zero = 0; /* no tail call */
}

static FRAME void fail_assert(void)
{
    assert(zero == 1);
}

static FRAME void recurse(void)
{
    if (zero == 0)
        recurse();
    zero = 0;
}

static void *thread_body(void *unused)
{
    thread_name("a thread");
    recurse();
    return NULL;
}

static void recurse_in_thread(void)
{
    pthread_t thread;
    CHECK(pthread_create(&thread, NULL, thread_body, NULL) == 0);
    pthread_join(thread, NULL);
}

static void test_bad_pointers(void **state)
{
    expect_end(SIGSEGV, nothing, nothing, write_null);
    expect_text(" error crashed signal=SIGSEGV origin=fault version=" TORC_VERSION);
    expect_text("function=write_null+0x");
    assert_true(strstr(output, "function=write_null") < strstr(output, "number=1 "));
    expect_end(SIGSEGV, nothing, nothing, call_null);
    expect_text("function=call_null+0x");
    expect_text("function=main+0x");
}

static void test_assert(void **state)
{
    expect_end(SIGABRT, nothing, nothing, fail_assert);
    expect_text("check_failed expression=\"zero == 1\"");
    expect_text("signal=SIGABRT origin=self");
    expect_text("function=fail_assert");
}

static void test_stack_overflow(void **state)
{
#ifdef TORC_SANITIZED
    skip_because("the sanitizer reports stack overflows");
#endif
    expect_end(SIGSEGV, nothing, nothing, recurse);
    expect_text("function=recurse");
    expect_end(SIGSEGV, nothing, nothing, recurse_in_thread);
    expect_text("thread=a_thread\n");
    expect_text("number=63 ");
    assert_null(strstr(output, "number=64 "));
}

static void test_a_fault_in_the_report_keeps_the_signal(void **state)
{
#ifdef __SANITIZE_THREAD__
    skip_because("the sanitizer blocks all signals in a handler");
#endif
    expect_end(SIGABRT, nothing, write_null, fail_assert);
}

static void other_handler(int number)
{
    raise(SIGKILL);
}

static void set_other_handler(void)
{
    signal(SIGSEGV, other_handler);
}

static void test_another_handler_stays(void **state)
{
    expect_end(SIGKILL, set_other_handler, nothing, write_null);
    assert_string_equal(output, "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_bad_pointers),
        cmocka_unit_test(test_assert),
        cmocka_unit_test(test_stack_overflow),
        cmocka_unit_test(test_a_fault_in_the_report_keeps_the_signal),
        cmocka_unit_test(test_another_handler_stays),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

#include "host/crash.h"

#undef NDEBUG /* for the declaration of __assert_fail() */
#include <assert.h>
#include <dlfcn.h>
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#include "base/build.h"
#include "base/check.h"
#include "base/pages.h"
#include "base/utc.h"
#include "host/backtrace.h"

#define LINE_BYTES_MAX      1024
#define NAME_BYTES_MAX      256 /* C++ has longer ones */
#define THREAD_NAME_BYTES   16
#define HANDLER_STACK_BYTES (64u << 10)
#define EXIT_BY_SIGNAL      128 /* plus its number, as shells report it */

static const int SIGNALS[] = {SIGABRT, SIGSEGV, SIGBUS, SIGFPE, SIGILL};

static struct {
    int fd;
    const char *prefix;
    void (*flush)(void);
    _Atomic pid_t reporter; /* the first thread that crashed */
    atomic_int signal;      /* and its signal */
} crash;

/* --- log lines, without stdio and the locks of gmtime_r() --- */

struct line {
    char text[LINE_BYTES_MAX];
    size_t len;
};

static void put_char(struct line *line, char c)
{
    if (line->len < sizeof(line->text) - 1)
        line->text[line->len++] = c;
}

static void put_text(struct line *line, const char *text)
{
    for (; *text != '\0'; text++)
        put_char(line, *text);
}

/* Replaces each byte that would need quotes (base/logger.h). */
static void put_name(struct line *line, const char *before, const char *name)
{
    put_text(line, before);
    for (const char *c = name; *c != '\0' && c - name < NAME_BYTES_MAX; c++)
        put_char(line, *c > ' ' && *c <= '~' && strchr("\"\\=", *c) == NULL ? *c : '_');
}

static void put_number(struct line *line, const char *before, uint64_t n, unsigned base, int width)
{
    if (n >= base || width > 1)
        put_number(line, before, n / base, base, width - 1);
    else
        put_text(line, before);
    put_char(line, "0123456789abcdef"[n % base]);
}

static void line_begin(struct line *line, const char *event)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    uint64_t s = (uint64_t)now.tv_sec;
    struct utc_date date = utc_date(s * 1000);
    line->len = 0;
    put_number(line, crash.prefix, date.year, 10, 4);
    put_number(line, "-", date.month, 10, 2);
    put_number(line, "-", date.day, 10, 2);
    put_number(line, "T", s / 3600 % 24, 10, 2);
    put_number(line, ":", s / 60 % 60, 10, 2);
    put_number(line, ":", s % 60, 10, 2);
    put_number(line, ".", (uint64_t)now.tv_nsec / 1000000, 10, 3);
    put_name(line, "Z error ", event);
}

/* May block until the alarm. */
static void line_write(struct line *line)
{
    line->text[line->len++] = '\n';
    while (write(crash.fd, line->text, line->len) < 0 && (errno == EAGAIN || errno == EINTR))
        poll(&(struct pollfd){.fd = crash.fd, .events = POLLOUT}, 1, -1);
}

/* --- the handler --- */

static const char *origin_of(const siginfo_t *info)
{
    if (info->si_code > 0)
        return "fault";
    return info->si_pid == getpid() ? "self" : "other-process";
}

static void report_signal(const siginfo_t *info)
{
    struct line line;
    char thread[THREAD_NAME_BYTES] = "unknown";
    prctl(PR_GET_NAME, thread);
    line_begin(&line, "crashed");
    put_name(&line, " signal=SIG", sigabbrev_np(info->si_signo));
    put_name(&line, " origin=", origin_of(info));
    put_name(&line, " version=", build_name());
    put_name(&line, " thread=", thread);
    line_write(&line);
}

static void report_frame(const struct backtrace_frame *frame)
{
    struct line line;
    line_begin(&line, "crash_frame");
    put_number(&line, " number=", frame->number, 10, 1);
    put_name(&line, " object=", frame->object);
    put_number(&line, " address=0x", frame->address, 16, 1);
    if (frame->function != NULL) {
        put_name(&line, " function=", frame->function);
        put_number(&line, "+0x", frame->offset, 16, 1);
    }
    line_write(&line);
}

static void set_and_unblock(int number, void (*handler)(int))
{
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, number);
    sigaction(number, &(struct sigaction){.sa_handler = handler}, NULL);
    pthread_sigmask(SIG_UNBLOCK, &set, NULL);
}

/* Returns only in process 1 of a container: the kernel drops the signals that it sends itself. */
static void raise_again(void)
{
    set_and_unblock(crash.signal, SIG_DFL);
    raise(crash.signal);
}

static _Noreturn void end_now(int unused)
{
    raise_again();
    _exit(EXIT_BY_SIGNAL + crash.signal);
}

static void on_crash(int number, siginfo_t *info, void *context)
{
    pid_t first = 0;
    if (!atomic_compare_exchange_strong(&crash.reporter, &first, gettid())) {
        while (first != gettid())
            pause();
        end_now(0); /* the report itself has faulted */
    }
    crash.signal = number;
    signal(SIGPIPE, SIG_IGN);
    set_and_unblock(SIGALRM, end_now);
    alarm(CRASH_REPORT_S_MAX);
    crash.flush();
    report_signal(info);
    backtrace_walk(context, report_frame);
    if (info->si_code <= 0)
        end_now(0);
    raise_again(); /* if it returns, the fault repeats and dumps core */
}

/* glibc's writes to standard error, which may be blocked, or not be the log. */
void __assert_fail(const char *expression, const char *file, unsigned line, const char *function)
{
    check_failed(expression, file, (int)line);
}

/* --- a stack for the handler, in each thread; sanitizers see to that themselves --- */

#ifndef TORC_SANITIZED
struct handler_stack {
    void *(*body)(void *);
    void *argument;
    char bytes[HANDLER_STACK_BYTES]; /* untouched until a crash, so they take no memory */
};

static void *run_with_stack(void *argument)
{
    struct handler_stack *stack = argument;
    sigaltstack(&(stack_t){.ss_sp = stack->bytes, .ss_size = sizeof(stack->bytes)}, NULL);
    void *result = stack->body(stack->argument);
    sigaltstack(&(stack_t){.ss_flags = SS_DISABLE}, NULL);
    munmap(stack, sizeof(*stack));
    return result;
}

/* A thread uses a few kilobytes of its stack. Before Linux 6.7 these may take a huge page. */
static void stack_forbid_huge(pthread_t thread)
{
    pthread_attr_t attributes;
    void *at;
    size_t bytes;
    if (pthread_getattr_np(thread, &attributes) != 0)
        return;
    if (pthread_attr_getstack(&attributes, &at, &bytes) == 0)
        pages_allow_huge(at, bytes, false);
    pthread_attr_destroy(&attributes);
}

/* RocksDB starts its threads inside the shared libstdc++, which the linker's --wrap can't reach. */
int pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*body)(void *),
                   void *argument)
{
    typeof(pthread_create) *create = dlsym(RTLD_NEXT, "pthread_create");
    struct handler_stack *stack = mmap(NULL, sizeof(*stack), PROT_READ | PROT_WRITE,
                                       MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
    if (stack == MAP_FAILED)
        return EAGAIN;
    pages_allow_huge(stack, sizeof(*stack), false);
    stack->body = body;
    stack->argument = argument;
    int err = create(thread, attributes, run_with_stack, stack);
    if (err != 0)
        munmap(stack, sizeof(*stack));
    else if (attributes == NULL) /* otherwise it may be detached, and gone already */
        stack_forbid_huge(*thread);
    return err;
}
#endif

void crash_prepare(int fd, const char *prefix, void (*flush)(void))
{
#ifndef TORC_SANITIZED
    static char stack[HANDLER_STACK_BYTES];
    sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof(stack)}, NULL);
#endif
    crash.fd = fd;
    crash.prefix = prefix;
    crash.flush = flush;
    backtrace_prepare();
    const struct sigaction action = {.sa_sigaction = on_crash, .sa_flags = SA_SIGINFO | SA_ONSTACK};
    for (size_t i = 0; i < ARRAY_SIZE(SIGNALS); i++) {
        struct sigaction before;
        if (sigaction(SIGNALS[i], NULL, &before) == 0 && before.sa_handler == SIG_DFL)
            sigaction(SIGNALS[i], &action, NULL);
    }
}

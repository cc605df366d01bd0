/* Signal handling during shutdown. It has its own thread, since the main thread is busy. */
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/logger.h"
#include "host/log_file.h"
#include "net/thread.h"
#include "run/audit_log.h"
#include "run/server_private.h"

#define SIGNALS_TO_CUT 3

/* Static, because a signal may arrive after the server is freed. */
static unsigned signals; /* stop signals received; owned by the thread that waits for signals */

void server_stop_told(const siginfo_t *signal)
{
    signals++;
    log_event(LOG_NOTICE, "signal", "name=%s count=%u from=%d",
              signal->si_signo == SIGTERM ? "SIGTERM" : "SIGINT", signals, (int)signal->si_pid);
}

static void cut_short(int signal)
{
    log_file_wait(); /* async-signal-safe. NOLINT(bugprone-signal-handler) */
    _exit(EXIT_FAILURE);
}

static void *watch_body(void *argument)
{
    sigset_t set;
    siginfo_t signal;
    thread_name("torc-signals");
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    sigaddset(&set, SIGHUP);
    for (int number; (number = sigwaitinfo(&set, &signal)) > 0 || errno == EINTR;) {
        if (number < 0) /* the process was paused or traced */
            continue;
        if (signal.si_signo == SIGHUP) {
            log_file_reopen();
            audit_log_reopen();
            continue;
        }
        server_stop_told(&signal);
        if (signals >= SIGNALS_TO_CUT) {
            log_event(LOG_WARNING, "cut_short", "text=the third signal: the end is not clean");
            cut_short(signal.si_signo);
        }
    }
    return NULL;
}

void server_stop_watch(void)
{
    pthread_t thread;
    signal(SIGQUIT, cut_short);
    if (thread_start(&thread, watch_body, NULL) == 0)
        pthread_detach(thread);
}

#include "net/thread.h"

#include <signal.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"

#define BACKGROUND_NICE 5 /* more than a shard has: a third of its share */

/* A thread's own faults: blocked ones would end the process without their handlers. */
static const int crashes[] = {SIGABRT, SIGSEGV, SIGBUS, SIGFPE, SIGILL};

int thread_start(pthread_t *thread, void *(*body)(void *), void *argument)
{
    sigset_t all, before;
    sigfillset(&all);
    for (unsigned i = 0; i < ARRAY_SIZE(crashes); i++)
        sigdelset(&all, crashes[i]);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int err = pthread_create(thread, NULL, body, argument);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return err;
}

void thread_cond_init(pthread_cond_t *cond)
{
    pthread_condattr_t attributes;
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(cond, &attributes);
    pthread_condattr_destroy(&attributes);
}

void thread_name(const char *name)
{
    pthread_setname_np(pthread_self(), name);
}

void thread_background(void)
{
    (void)!nice(BACKGROUND_NICE); /* on Linux of this thread only, and inherited */
}

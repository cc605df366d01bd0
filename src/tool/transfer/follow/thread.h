/* Starts the threads of a move. They block all signals, since a signal must wake the main thread.
 */
#pragma once

#include <pthread.h>
#include <signal.h>

#include "client/failure.h"

static inline int thread_start(void *(*run)(void *), void *ctx, struct failure *failure,
                               pthread_t *ret_thread)
{
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, &before);
    int err = pthread_create(ret_thread, NULL, run, ctx);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return err != 0 ? failure_errno(failure, err, "can't start", "a thread") : 0;
}

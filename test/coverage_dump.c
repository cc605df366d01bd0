/* Linked into torcd of the preset `coverage`. gcov writes its counts at exit(), but tests end most
 * servers with SIGKILL. So test/lib/server.py sends SIGRTMIN first: the server writes its counts
 * and kills itself. */
#include <pthread.h>
#include <signal.h>
#include <unistd.h>

#include "base/check.h"

void __gcov_dump(void); /* from libgcov; only gcc has its header */

static sigset_t request;

static void *dump_on_request(void *unused)
{
    int number;
    CHECK(sigwait(&request, &number) == 0);
    __gcov_dump();
    kill(getpid(), SIGKILL);
    return NULL;
}

/* The thread blocks all signals, so that it takes none from the server. All others block SIGRTMIN.
 */
__attribute__((constructor)) static void start(void)
{
    sigset_t all, before;
    pthread_t thread;
    sigemptyset(&request);
    sigaddset(&request, SIGRTMIN);
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, &before);
    CHECK(pthread_create(&thread, NULL, dump_on_request, NULL) == 0);
    sigaddset(&before, SIGRTMIN);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
}

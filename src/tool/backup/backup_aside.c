#include "backup/backup_aside.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "backup/backup_report.h"
#include "client/interrupt.h"
#include "client/now.h"

#define REST_MS_MIN 60000
#define REST_FACTOR 4 /* the pause after a failed backup, as a multiple of its duration */

/* Runs in the child, which closes the inherited connections and files. Servers must notice when the
 * parent closes them, and the child must not write to them. */
static int make_there(backup_aside_fn *make, const struct client *client, const struct store *store)
{
    struct client own = *client;
    struct store *opened = NULL;
    struct failure failure;
    own.connection = NULL;
    close_range(STDERR_FILENO + 1, ~0U, 0);
    int st = store_open_again(store, &failure, &opened);
    if (st == 0)
        st = make(&own, opened, &failure);
    if (st < 0 && !interrupt_pending()) {
        failure_print(&failure);
        backup_report_failed(&own, false);
    }
    return st;
}

void backup_aside_begin(struct backup_aside *a, backup_aside_fn *make, const struct client *client,
                        const struct store *store)
{
    int status;
    pid_t parent = getpid();
    if (a->pid != 0) {
        if (waitpid(a->pid, &status, WNOHANG) == a->pid) {
            uint64_t rest_ms = REST_FACTOR * (now_ms() - a->begun_ms);
            a->pid = 0; /* start no new backup now: the caller's request predates this one's end */
            a->rest_until_ms =
                status == 0 ? 0 : now_ms() + (rest_ms > REST_MS_MIN ? rest_ms : REST_MS_MIN);
        }
        return;
    }
    if (now_ms() < a->rest_until_ms)
        return;
    fflush(NULL);
    a->begun_ms = now_ms();
    a->pid = fork();
    if (a->pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGINT);
        _exit(getppid() == parent && make_there(make, client, store) == 0 ? 0 : 1);
    }
    if (a->pid < 0) {
        fprintf(stderr, "torc: no process for a new backup: %s\n", strerror(errno));
        a->pid = 0;
    }
}

void backup_aside_end(struct backup_aside *a)
{
    if (a->pid != 0 && kill(a->pid, SIGINT) == 0)
        waitpid(a->pid, NULL, 0);
    a->pid = 0;
}

/* A trial restore: restores to a temporary torcd, then reads its rows back as a backup does. Only
 * rows without a TTL are compared, since the others may have expired by then. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <signal.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "backup/backup_restore.h"
#include "backup/backup_source.h"
#include "backup/backup_trees.h"
#include "backup/restore.h"
#include "base/mem.h"
#include "client/interrupt.h"

#define READY_MS       60000
#define LOOK_MS        50
#define TRIAL_NAME     "/torc-verify-XXXXXX"

#define PASSWORD_BYTES 24

struct trial {
    char dir[PATH_MAX], log[PATH_MAX + 8];
    char password[2 * PASSWORD_BYTES + 1]; /* keeps other local users out */
    pid_t pid;
    struct client client;
};

static int remove_one(const char *path, const struct stat *st, int kind, struct FTW *where)
{
    remove(path);
    return 0;
}

static void trial_end(struct trial *t)
{
    client_disconnect(&t->client);
    if (t->pid > 0) {
        kill(t->pid, SIGKILL); /* its data is discarded anyway */
        waitpid(t->pid, NULL, 0);
    }
    if (t->log[0] != '\0')
        unlink(t->log);
    if (t->dir[0] != '\0')
        nftw(t->dir, remove_one, 16, FTW_DEPTH | FTW_PHYS);
}

/* Runs in the forked child. */
static void become_server(const struct trial *t, const char *torcd)
{
    int log = open(t->log, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    prctl(PR_SET_PDEATHSIG, SIGKILL); /* the server dies even if torc is killed */
    dup2(log, STDOUT_FILENO);
    dup2(log, STDERR_FILENO);
    char password[sizeof("TORC_PASSWORD=") + sizeof(t->password)];
    snprintf(password, sizeof(password), "TORC_PASSWORD=%s", t->password);
    char *environment[] = {password, NULL};
    execve(torcd,
           (char *[]){(char *)torcd, "--port", "0", "--address", "127.0.0.1", "--data-dir",
                      (char *)t->dir, "--fsync", "no", NULL},
           environment);
    _exit(127);
}

/* Returns the port from the server's log, or 0 if the server is not ready yet. */
static uint16_t find_port(const struct trial *t)
{
    char line[1000];
    unsigned port = 0;
    FILE *log = fopen(t->log, "re");
    while (log != NULL && port == 0 && fgets(line, sizeof(line), log) != NULL) {
        const char *at = strstr(line, " port=");
        if (strstr(line, "ready") != NULL && at != NULL)
            port = (unsigned)strtoul(at + strlen(" port="), NULL, 10);
    }
    if (log != NULL)
        fclose(log);
    return (uint16_t)port;
}

static int trial_begin(struct trial *t, struct failure *failure)
{
    char torcd[PATH_MAX];
    const char *parent = getenv("TMPDIR");
    if (!restore_find_torcd(torcd))
        return failure_set(failure, ST_NOTFOUND,
                           "there is no torcd beside torc, and none on the PATH: verify --restore "
                           "starts one.");
    snprintf(t->dir, sizeof(t->dir) - sizeof(TRIAL_NAME), "%s", parent != NULL ? parent : "/tmp");
    strcat(t->dir, TRIAL_NAME);
    if (mkdtemp(t->dir) == NULL) {
        int err = errno;
        t->dir[0] = '\0';
        return failure_errno(failure, err, "can't make a directory in", parent ? parent : "/tmp");
    }
    snprintf(t->log, sizeof(t->log), "%s.log", t->dir);
    uint8_t chance[PASSWORD_BYTES];
    randombytes_buf(chance, sizeof(chance));
    sodium_bin2hex(t->password, sizeof(t->password), chance, sizeof(chance));
    t->client.password = t->password;
    t->pid = fork();
    if (t->pid == 0)
        become_server(t, torcd);
    if (t->pid < 0)
        return failure_errno(failure, errno, "can't start", torcd);
    snprintf(t->client.address.host, sizeof(t->client.address.host), "127.0.0.1");
    t->client.protocol = 2;
    for (unsigned waited_ms = 0; waited_ms < READY_MS && !interrupt_pending();
         waited_ms += LOOK_MS) {
        if (waitpid(t->pid, NULL, WNOHANG) == t->pid) {
            t->pid = 0;
            return failure_set(failure, ST_IO, "%s did not start on %s.", torcd, t->dir);
        }
        t->client.address.port = find_port(t);
        if (t->client.address.port != 0)
            return client_connect(&t->client, failure);
        interrupt_poll(NULL, 0, LOOK_MS);
    }
    return failure_set(failure, ST_AGAIN, "%s was not ready in time.", torcd);
}

struct found { /* what was read back from the trial's server */
    struct backup_manifest m;
    struct backup_trees **trees; /* one per keyspace */
};

static int count_row(void *ctx, unsigned partition, struct backup_keyspace *k,
                     const struct backup_item *item, struct failure *failure)
{
    struct found *found = ctx;
    backup_sum_add(&k->sum, item);
    backup_trees_add(found->trees[k - found->m.keyspaces], item);
    return 0;
}

/* *ret_trees_hash: computed like backup_restored.trees_hash. */
static int read_back(struct backup_source *source, struct found *found, struct failure *failure,
                     uint64_t *ret_trees_hash)
{
    const struct backup_visit visit = {.row = count_row, .ctx = found};
    MEM_AUTO struct backup_trees **trees =
        mem_alloc(found->m.keyspace_count * sizeof(struct backup_trees *));
    for (size_t i = 0; i < found->m.keyspace_count; i++)
        trees[i] = backup_trees_create();
    found->trees = trees;
    int st = backup_source_read(source, &visit, failure);
    found->trees = NULL;
    *ret_trees_hash = 0;
    for (size_t i = 0; i < found->m.keyspace_count; i++) {
        *ret_trees_hash += backup_trees_summary(trees[i]).hash;
        backup_trees_free(trees[i]);
    }
    return st;
}

static const struct backup_keyspace *find(const struct backup_manifest *m, const char *name)
{
    for (size_t i = 0; i < m->keyspace_count; i++)
        if (strcmp(m->keyspaces[i].name, name) == 0)
            return &m->keyspaces[i];
    return NULL;
}

static int compare(const struct backup_manifest *m, const struct backup_manifest *found,
                   struct failure *failure)
{
    for (size_t i = 0; i < m->keyspace_count; i++) {
        const struct backup_keyspace *a = &m->keyspaces[i], *b = find(found, a->name);
        if (b == NULL || a->sum.rows != b->sum.rows || a->sum.hash != b->sum.hash)
            return failure_set(failure, ST_CORRUPT,
                               "keyspace %s is not what it was once it is restored.", a->name);
    }
    return 0;
}

int backup_verify_restore(struct store *store, const struct backup_manifest *m,
                          struct failure *failure, uint64_t *ret_siblings_left)
{
    struct trial t = {0};
    struct backup_restored restored;
    struct found found = {0};
    uint64_t trees_hash;
    struct backup_source *source = NULL;
    int st = trial_begin(&t, failure);
    if (st == 0)
        st =
            backup_restore(&t.client, store, m, &(struct backup_restore_options){.rows_only = true},
                           failure, &restored);
    if (st == 0)
        st = backup_source_begin(&t.client, failure, &found.m, &source);
    if (st == 0)
        st = read_back(source, &found, failure, &trees_hash);
    if (st == 0)
        st = compare(m, &found.m, failure);
    if (st == 0 && trees_hash != restored.trees_hash)
        st = failure_set(failure, ST_CORRUPT,
                         "a collection is not what it was once it is restored.");
    if (st == 0)
        *ret_siblings_left = restored.siblings_left;
    backup_source_end(source);
    backup_manifest_free(&found.m);
    trial_end(&t);
    return st;
}

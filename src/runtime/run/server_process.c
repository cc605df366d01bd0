/* What INFO and STATUS show of the process. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "host/log_file.h"
#include "run/cluster/server_cluster.h"
#include "run/server_private.h"

/* Of a line "name:  123 kB" in /proc/self/status. */
static uint64_t status_bytes(const char *status, const char *name)
{
    const char *line = strstr(status, name);
    return line == NULL ? 0 : strtoull(line + strlen(name), NULL, 10) * 1024;
}

/* jemalloc's, where the program is linked with it: torcd, but not under sanitizers. */
extern int mallctl(const char *name, void *old, size_t *old_len, void *fresh, size_t fresh_len)
    __attribute__((weak));

static size_t heap_figure(const char *name)
{
    size_t bytes, len = sizeof(bytes);
    return mallctl(name, &bytes, &len, NULL, 0) == 0 ? bytes : 0;
}

/* Fragments, and pages freed that have not gone back to the system. */
static uint64_t heap_unused_bytes(void)
{
    uint64_t epoch = 1;
    if (mallctl == NULL || mallctl("epoch", NULL, NULL, &epoch, sizeof(epoch)) != 0)
        return 0;
    size_t held = heap_figure("stats.resident");
    size_t used = heap_figure("stats.allocated") + heap_figure("stats.metadata");
    return held > used ? held - used : 0;
}

void server_process_trim(uint64_t unused_bytes_max)
{
    struct rusage usage; /* far cheaper than the allocator's figures */
    if (getrusage(RUSAGE_SELF, &usage) == 0 && (uint64_t)usage.ru_maxrss << 10 <= unused_bytes_max)
        return;
    if (heap_unused_bytes() > unused_bytes_max)
        mallctl("arena.4096.purge", NULL, NULL, NULL, 0); /* 4096: MALLCTL_ARENAS_ALL */
}

void server_process_release_above(size_t bytes)
{
    unsigned arenas;
    size_t len = sizeof(arenas);
    if (mallctl == NULL || mallctl("opt.narenas", &arenas, &len, NULL, 0) != 0)
        return;
    for (unsigned i = 0; i < arenas; i++) {
        char name[64];
        snprintf(name, sizeof(name), "arena.%u.oversize_threshold", i);
        mallctl(name, NULL, NULL, &bytes, sizeof(bytes)); /* fails until a thread uses the arena */
    }
}

/* What was allocated and mapped says little: pages count when they are first written. */
static void memory_figures(struct node_process *process)
{
    char status[4096];
    FILE *file = fopen("/proc/self/status", "re");
    if (file == NULL)
        return;
    status[fread(status, 1, sizeof(status) - 1, file)] = '\0';
    fclose(file);
    process->rss_bytes = status_bytes(status, "\nVmRSS:");
    /* Not ru_maxrss, which starts at the peak of the process that started this one. */
    process->rss_bytes_max = status_bytes(status, "\nVmHWM:");
    uint64_t held = process->rss_bytes + status_bytes(status, "\nVmSwap:");
    uint64_t unused = heap_unused_bytes();
    process->used_bytes = held > unused ? held - unused : held;
}

static void allocator_figures(struct node_process *process)
{
    const char *version = NULL;
    size_t len = sizeof(version);
    snprintf(process->allocator, sizeof(process->allocator), "libc");
    if (mallctl == NULL || mallctl("version", &version, &len, NULL, 0) != 0)
        return;
    snprintf(process->allocator, sizeof(process->allocator), "jemalloc-%.*s",
             (int)strcspn(version, "-"), version);
    size_t active = heap_figure("stats.active"), allocated = heap_figure("stats.allocated");
    process->fragmented_bytes = active > allocated ? active - allocated : 0;
}

static uint64_t time_us(struct timeval t)
{
    return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_usec;
}

/* Of the thread that asks the system knows it exactly, of others in ticks. */
static void add_thread_time(int tid, struct node_process *process)
{
    struct rusage usage;
    char path[64], text[1024];
    unsigned long user = 0, system = 0;
    if (tid == gettid() && getrusage(RUSAGE_THREAD, &usage) == 0) {
        process->shards_user_us += time_us(usage.ru_utime);
        process->shards_system_us += time_us(usage.ru_stime);
        return;
    }
    snprintf(path, sizeof(path), "/proc/self/task/%d/stat", tid);
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return;
    text[fread(text, 1, sizeof(text) - 1, file)] = '\0';
    fclose(file);
    const char *end = strrchr(text, ')'); /* of the thread's name, the second field */
    if (end != NULL)
        sscanf(end + 1, " %*c %*d %*d %*d %*d %*d %*u %*u %*u %*u %*u %lu %lu", &user, &system);
    uint64_t tick_us = 1000000 / (uint64_t)sysconf(_SC_CLK_TCK);
    process->shards_user_us += user * tick_us;
    process->shards_system_us += system * tick_us;
}

void server_process_begin(struct server *server)
{
    struct node_process process = {0};
    memory_figures(&process);
    server->startup_bytes = process.used_bytes;
}

void server_process(void *ctx, struct node_process *process)
{
    const struct server *server = ctx;
    struct rusage usage;
    struct utsname name;
    process->pid = (uint64_t)getpid();
    process->tcp_port = server->listeners.port;
    memory_figures(process);
    allocator_figures(process);
    process->startup_bytes = server->startup_bytes;
    for (unsigned i = 0; i < server->shared.count; i++)
        add_thread_time(atomic_load(&server->shared.threads[i]->tid), process);
    server_cluster_messages(server, &process->peer_messages_sent, &process->peer_messages_received);
    process->memory_bytes = metrics_read(&server->shared.node->large.machine_bytes);
    if (getrusage(RUSAGE_SELF, &usage) == 0) {
        process->cpu_user_us = time_us(usage.ru_utime);
        process->cpu_system_us = time_us(usage.ru_stime);
    }
    if (uname(&name) == 0)
        snprintf(process->os, sizeof(process->os), "%.40s %.60s %.20s", name.sysname, name.release,
                 name.machine);
    ssize_t len = readlink("/proc/self/exe", process->executable, sizeof(process->executable) - 1);
    process->executable[len > 0 ? len : 0] = '\0';
    if (!node_loading(server->shared.node) && server->shared.committer != NULL) {
        struct committer_stats stats;
        committer_stats(server->shared.committer, &stats);
        process->log_synced_lsn = stats.synced_lsn;
        process->log_syncs = stats.syncs;
        process->log_sync_us_total = stats.sync_us_total;
        process->log_sync_us_mean = stats.syncs == 0 ? 0 : stats.sync_us_total / stats.syncs;
        process->log_sync_us_max = stats.sync_us_max;
        process->log_sync_us_now = stats.sync_us_now;
    }
    process->log_lines_dropped = log_file_dropped();
    process->log_start_lsn = __atomic_load_n(&server->retention.truncated_lsn, __ATOMIC_RELAXED);
}

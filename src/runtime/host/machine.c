#include "host/machine.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/check.h"

/* Files that could not be read for lack of descriptors or memory. They may still have a limit. */
static _Thread_local unsigned starved_reads;

/* A small file's text with the last newline cut; "" when it can't be read. */
static void read_text(const char *path, char *out, size_t bytes)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t n = fd < 0 ? -1 : read(fd, out, bytes - 1);
    starved_reads += n < 0 && (errno == EMFILE || errno == ENFILE || errno == ENOMEM);
    if (fd >= 0)
        close(fd);
    n = n < 0 ? 0 : n;
    while (n > 0 && isspace((unsigned char)out[n - 1]))
        n--;
    out[n] = '\0';
}

/* --- control groups: 0 means no limit --- */

static uint64_t least_limit(uint64_t a, uint64_t b)
{
    return a == 0 || (b != 0 && b < a) ? b : a;
}

/* The file's first number, and its second. "max" and -1 are 0. */
static uint64_t numbers_in(const char *directory, const char *file, uint64_t *ret_second)
{
    char path[PATH_MAX + 32], text[64], *end = text;
    snprintf(path, sizeof(path), "%s/%s", directory, file);
    read_text(path, text, sizeof(text));
    uint64_t first = isdigit((unsigned char)text[0]) ? strtoull(text, &end, 10) : 0;
    if (ret_second != NULL)
        *ret_second = strtoull(end, NULL, 10);
    return first;
}

static uint64_t number_after(const char *directory, const char *file, const char *label)
{
    char path[PATH_MAX + 32], text[2048];
    snprintf(path, sizeof(path), "%s/%s", directory, file);
    read_text(path, text, sizeof(text));
    const char *found = strstr(text, label);
    return found == NULL ? 0 : strtoull(found + strlen(label), NULL, 10);
}

static uint64_t cores_of(uint64_t quota_us, uint64_t period_us)
{
    return period_us == 0 ? 0 : quota_us / period_us + (quota_us % period_us != 0);
}

static uint64_t memory_v2(const char *directory)
{
    return least_limit(numbers_in(directory, "memory.max", NULL),
                       numbers_in(directory, "memory.high", NULL));
}

/* memory.stat includes the parent groups that a container can't see. */
static uint64_t memory_v1(const char *directory)
{
    return least_limit(numbers_in(directory, "memory.limit_in_bytes", NULL),
                       number_after(directory, "memory.stat", "hierarchical_memory_limit"));
}

static uint64_t cores_v2(const char *directory)
{
    uint64_t period_us, quota_us = numbers_in(directory, "cpu.max", &period_us);
    return cores_of(quota_us, period_us);
}

static uint64_t cores_v1(const char *directory)
{
    return cores_of(numbers_in(directory, "cpu.cfs_quota_us", NULL),
                    numbers_in(directory, "cpu.cfs_period_us", NULL));
}

typedef uint64_t limit_reader(const char *directory);

/* The least limit of a group and those above it. A container may see its own group at the mount
 * point, and none of the directories that the name has. */
static uint64_t limit_above(const char *root, const char *controller, const char *group,
                            limit_reader *read_limit)
{
    char directory[PATH_MAX];
    int mount_len = snprintf(directory, sizeof(directory), "%s/sys/fs/cgroup/%s", root, controller);
    CHECK(mount_len < PATH_MAX);
    snprintf(directory + mount_len, sizeof(directory) - (size_t)mount_len, "%s", group);
    for (uint64_t least = 0;;) {
        least = least_limit(least, read_limit(directory));
        char *slash = strrchr(directory + mount_len, '/');
        if (slash == NULL)
            return least;
        *slash = '\0';
    }
}

/* That of this process. A line of the file is `number:controllers:group`; version 2 names no
 * controllers. */
static uint64_t group_limit(const char *root, const char *controller, limit_reader *v1,
                            limit_reader *v2)
{
    char path[PATH_MAX], text[8192], *rest = text, *line;
    uint64_t least = 0;
    snprintf(path, sizeof(path), "%s/proc/self/cgroup", root);
    read_text(path, text, sizeof(text));
    while ((line = strsep(&rest, "\n")) != NULL) {
        strsep(&line, ":");
        char *controllers = strsep(&line, ":"), *name;
        if (line == NULL)
            continue;
        if (controllers[0] == '\0')
            least = least_limit(least, limit_above(root, "", line, v2));
        while ((name = strsep(&controllers, ",")) != NULL)
            if (strcmp(name, controller) == 0)
                least = least_limit(least, limit_above(root, controller, line, v1));
    }
    return least;
}

static uint64_t memory_limit(const char *root)
{
    return least_limit(number_after(root, "proc/meminfo", "MemTotal:") * 1024,
                       group_limit(root, "memory", memory_v1, memory_v2));
}

struct config_machine machine_confine(struct config_machine machine, const char *root)
{
    uint64_t cores = group_limit(root, "cpu", cores_v1, cores_v2);
    return (struct config_machine){
        .memory_bytes = least_limit(machine.memory_bytes, memory_limit(root)),
        .cores = (unsigned)least_limit(machine.cores, cores),
    };
}

static uint64_t physical_bytes(void)
{
    return (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
}

uint64_t machine_memory_bytes(void)
{
    unsigned before = starved_reads;
    uint64_t bytes = least_limit(physical_bytes(), memory_limit(""));
    return starved_reads == before ? bytes : 0;
}

struct config_machine machine_probe(void)
{
    struct config_machine machine = {.memory_bytes = physical_bytes(), .cores = 1};
    cpu_set_t set;
    if (sched_getaffinity(0, sizeof(set), &set) == 0)
        machine.cores = (unsigned)CPU_COUNT(&set);
    return machine_confine(machine, "");
}

unsigned machine_raise_files(unsigned wanted)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) < 0)
        return 0;
    if (limit.rlim_cur < wanted) {
        struct rlimit more = limit;
        more.rlim_cur = limit.rlim_max < wanted ? limit.rlim_max : wanted;
        if (setrlimit(RLIMIT_NOFILE, &more) == 0)
            limit = more;
    }
    return limit.rlim_cur > wanted ? wanted : (unsigned)limit.rlim_cur;
}

void machine_boot_id(char *out, size_t bytes)
{
    read_text("/proc/sys/kernel/random/boot_id", out, bytes);
}

/* cgroup limits, read from files that the test creates. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "host/machine.h"
#include "support/temp_dir.h"

#define GIB (UINT64_C(1) << 30)

struct file {
    const char *path, *text;
};

static void file_make(const char *root, const struct file *f)
{
    char path[256];
    snprintf(path, sizeof(path), "%s/%s", root, f->path);
    for (char *slash = path + strlen(root); (slash = strchr(slash + 1, '/')) != NULL;) {
        *slash = '\0';
        mkdir(path, 0700);
        *slash = '/';
    }
    FILE *out = fopen(path, "we");
    assert_non_null(out);
    fprintf(out, "%s\n", f->text);
    assert_int_equal(fclose(out), 0);
}

/* Checks the limits on a machine with 64 GiB and 32 cores. A NULL path ends `files`. */
static void expect(const struct file *files, uint64_t memory_bytes, unsigned cores)
{
    char root[64];
    temp_dir_make(root);
    for (; files->path != NULL; files++)
        file_make(root, files);
    struct config_machine machine = machine_confine((struct config_machine){64 * GIB, 32}, root);
    temp_dir_remove(root);
    assert_int_equal(machine.memory_bytes, memory_bytes);
    assert_int_equal(machine.cores, cores);
}

static void test_container(void **state)
{
    expect((struct file[]){{"proc/self/cgroup", "0::/"},
                           {"sys/fs/cgroup/memory.max", "2147483648"},
                           {"sys/fs/cgroup/cpu.max", "350000 100000"},
                           {0}},
           2 * GIB, 4);
}

static void test_the_least_of_all_levels(void **state)
{
    expect((struct file[]){{"proc/self/cgroup", "0::/pods/a:b"},
                           {"sys/fs/cgroup/pods/memory.max", "4294967296"},
                           {"sys/fs/cgroup/pods/cpu.max", "5000 50000"},
                           {"sys/fs/cgroup/pods/a:b/memory.max", "max"},
                           {"sys/fs/cgroup/pods/a:b/memory.high", "3221225472"},
                           {"sys/fs/cgroup/pods/a:b/cpu.max", "800000 100000"},
                           {0}},
           3 * GIB, 1);
}

static void test_version_1(void **state)
{
    expect((struct file[]){{"proc/self/cgroup",
                            "5:cpuset:/other\n4:memory:/docker/1\n3:cpu,cpuacct:/docker/1\n0::/"},
                           {"sys/fs/cgroup/memory/memory.limit_in_bytes", "1073741824"},
                           {"sys/fs/cgroup/cpu/cpu.cfs_quota_us", "300000"},
                           {"sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000"},
                           {"sys/fs/cgroup/cpu/other/cpu.cfs_quota_us", "100000"},
                           {"sys/fs/cgroup/cpu/other/cpu.cfs_period_us", "100000"},
                           {0}},
           GIB, 3);
}

static void test_limits_of_hidden_groups(void **state)
{
    expect((struct file[]){{"proc/self/cgroup", "0::/"},
                           {"sys/fs/cgroup/memory.max", "max"},
                           {"proc/meminfo", "MemTotal:        2097152 kB\nMemFree: 9 kB"},
                           {0}},
           2 * GIB, 32);
    expect((struct file[]){{"proc/self/cgroup", "4:memory:/ecs/task/1"},
                           {"sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712"},
                           {"sys/fs/cgroup/memory/memory.stat",
                            "rss 9\nhierarchical_memory_limit 1073741824"},
                           {"proc/meminfo", "MemTotal:        2097152 kB"},
                           {0}},
           GIB, 32);
}

static void test_a_lack_of_descriptors_lifts_no_limit(void **state)
{
    struct rlimit files;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &files), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, files.rlim_max}), 0);
    uint64_t starved = machine_memory_bytes();
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &files), 0);
    assert_int_equal(starved, 0);
    assert_int_equal(machine_memory_bytes(), machine_probe().memory_bytes);
}

static void test_no_limits(void **state)
{
    expect((struct file[]){{0}}, 64 * GIB, 32);
    expect((struct file[]){{"proc/self/cgroup", "junk\n2:cpu:/\n1:memory:/\n0::/a"},
                           {"sys/fs/cgroup/cpu.max", "max 100000"},
                           {"sys/fs/cgroup/a/cpu.max", "100000 0"},
                           {"sys/fs/cgroup/cpu/cpu.cfs_quota_us", "-1"},
                           {"sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000"},
                           {"sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712"},
                           {0}},
           64 * GIB, 32);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_container),
        cmocka_unit_test(test_the_least_of_all_levels),
        cmocka_unit_test(test_version_1),
        cmocka_unit_test(test_limits_of_hidden_groups),
        cmocka_unit_test(test_a_lack_of_descriptors_lifts_no_limit),
        cmocka_unit_test(test_no_limits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

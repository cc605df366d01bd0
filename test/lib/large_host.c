/* For LD_PRELOAD: the host has 32 cores, and behaves as with transparent_hugepage=always: private
 * memory gets huge pages unless the program forbids them. The C library's own mappings, such as
 * stacks, don't pass through here. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <sched.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#define CORES 32

/* jemalloc calls these functions as it starts, so they can't use dlsym(), which may allocate. */
long real_sysconf(int name) __asm__("__sysconf");

long sysconf(int name)
{
    return name == _SC_NPROCESSORS_ONLN || name == _SC_NPROCESSORS_CONF ? CORES
                                                                        : real_sysconf(name);
}

int sched_getaffinity(pid_t pid, size_t bytes, cpu_set_t *set)
{
    memset(set, 0, bytes);
    for (unsigned core = 0; core < CORES; core++)
        CPU_SET_S(core, bytes, set);
    return 0;
}

void *mmap(void *hint, size_t bytes, int protection, int flags, int fd, off_t offset)
{
    void *at = (void *)syscall(SYS_mmap, hint, bytes, protection, flags, fd, offset);
    if (at != MAP_FAILED && (flags & MAP_ANONYMOUS) && (flags & MAP_PRIVATE))
        madvise(at, bytes, MADV_HUGEPAGE);
    return at;
}

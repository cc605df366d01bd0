/* For LD_PRELOAD: every hundred reads of the page cache add a second to their thread's CPU time. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

static _Thread_local time_t reads;

ssize_t preadv2(int fd, const struct iovec *iov, int count, off_t offset, int flags)
{
    reads++;
    return syscall(SYS_preadv2, fd, iov, count, offset, 0L, flags);
}

int clock_gettime(clockid_t clock, struct timespec *ret_time)
{
    int st = (int)syscall(SYS_clock_gettime, clock, ret_time);
    if (st == 0 && clock == CLOCK_THREAD_CPUTIME_ID)
        ret_time->tv_sec += reads / 100;
    return st;
}

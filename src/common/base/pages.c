#include "base/pages.h"

#include <stdint.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/check.h"
#include "base/oom.h"

void *pages_map(size_t bytes, size_t align)
{
    CHECK(align == 0 || (align | bytes) % PAGES_UNIT_BYTES == 0);
    size_t spare = align; /* more than needed, to cut the aligned part out of it */
    uint8_t *at = mmap(NULL, bytes + spare, PROT_READ | PROT_WRITE,
                       MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (at == MAP_FAILED)
        oom_stop(bytes + spare);
    if (spare > 0) {
        size_t before = -(uintptr_t)at & (align - 1);
        if (before > 0)
            munmap(at, before);
        at += before;
        if (spare > before)
            munmap(at + bytes, spare - before);
    }
    /* The kernel merges adjacent mappings, so even a small one could get a huge page. */
    pages_allow_huge(at, bytes, bytes >= PAGES_HUGE_BYTES);
    return at;
}

/* What one page of page table entries maps: 2, 32 or 512 MiB with pages of 4, 16 or 64 KiB. */
static size_t huge_page_bytes(void)
{
    size_t page_bytes = (size_t)getpagesize();
    return page_bytes / sizeof(uint64_t) * page_bytes;
}

void pages_allow_huge(void *at, size_t bytes, bool allowed)
{
    allowed = allowed && huge_page_bytes() <= PAGES_HUGE_BYTES;
    madvise(at, bytes, allowed ? MADV_HUGEPAGE : MADV_NOHUGEPAGE); /* a hint: it may fail */
}

void pages_ready(void *at, size_t bytes)
{
#ifdef MADV_POPULATE_WRITE
    madvise(at, bytes, MADV_POPULATE_WRITE); /* a hint as well */
#endif
}

void pages_unmap(void *at, size_t bytes)
{
    CHECK(munmap(at, bytes) == 0);
}

void pages_forget(void *at, size_t bytes)
{
    CHECK(((uintptr_t)at | bytes) % PAGES_UNIT_BYTES == 0);
    CHECK(madvise(at, bytes, MADV_DONTNEED) == 0);
}

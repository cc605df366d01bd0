/* Memory in whole pages, zeroed, for big arrays: huge pages where the system has them, and parts
 * can be given back. As mem.h, mapping aborts when there is none. Pages take memory when they are
 * first written.
 *
 * The size of a page depends on the kernel, so parts are given back in units of PAGES_UNIT_BYTES.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#define PAGES_UNIT_BYTES ((size_t)64 << 10) /* the largest page of x86-64 and arm64 */
#define PAGES_HUGE_BYTES ((size_t)2 << 20)

/* The address is a multiple of `align`: a power of two, or 0 when that of a page will do. Unless it
 * is 0, both arguments are whole units. */
void *pages_map(size_t bytes, size_t align);

/* Makes pages ready that are about to be written, as far as the system lets us; what is written
 * already, or meanwhile, stays. For another thread than the one that must not wait. */
void pages_ready(void *at, size_t bytes);

/* Unmaps a part or all; whole units, except that the end may lie inside the mapping's last one. */
void pages_unmap(void *at, size_t bytes);

/* The bytes (whole units) read as zero from now on and take no memory until written. */
void pages_forget(void *at, size_t bytes);

/* Whether the system may make further huge pages there; pages_map() allows it from PAGES_HUGE_BYTES
 * on. It makes one in the background around any page that is in use, and so takes back what was
 * forgotten beside it. Huge pages that are larger than PAGES_HUGE_BYTES are never allowed. */
void pages_allow_huge(void *at, size_t bytes, bool allowed);

/* What the machine gives: memory, cores, descriptors. */
#pragma once

#include "node/config.h"

/* The machine's memory and the cores that this process may run on, within machine_confine(). */
struct config_machine machine_probe(void);

/* Only the memory, for a running server. 0: unknown, as no file can be opened right now. */
uint64_t machine_memory_bytes(void);

/* Lowers both to the limits of the process's control groups, of version 1 or 2, and the memory to
 * MemTotal, where LXC shows its limit. A quota of CPU time is rounded up to whole cores. `root` is
 * put before /proc and /sys: "", but for tests. */
struct config_machine machine_confine(struct config_machine machine, const char *root);

/* Raises the soft limit of open files to `wanted` if the hard one allows it; what there is now. */
unsigned machine_raise_files(unsigned wanted);

/* Changes with every boot of the operating system; "" unknown. */
void machine_boot_id(char *out, size_t bytes);

/* Tests whether io_uring works. A kernel may lack or refuse it, and a container's syscall filter
 * may even kill the caller. So a child process tries a real exchange. */
#pragma once

#define LOOP_PROBE_BYTES 80

/* Returns 0, or ST_DENIED with the reason. Call before starting any thread, since the forked child
 * allocates memory. */
int loop_probe(char ret_reason[LOOP_PROBE_BYTES]);

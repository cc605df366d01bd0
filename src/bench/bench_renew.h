/* Connects a load again to servers that were lost, in a thread of its own, until it is stopped. Of
 * a cluster it also asks who owns the slots meanwhile. */
#pragma once

#include "client/client.h"
#include "load/load.h"

struct bench_renew;

/* All but the threads' array has to outlive it, and no thread may end before it is stopped. */
struct bench_renew *bench_renew_start(const struct client *client, struct load_field *field,
                                      struct load_thread *const *threads, unsigned count);
/* Frees it. Why a server could not be reached last; "": all could. */
void bench_renew_stop(struct bench_renew *renew, struct failure *ret_last);

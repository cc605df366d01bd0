/* A background thread that reopens a load's lost connections. In a cluster it also refreshes the
 * slot owners. */
#pragma once

#include "client/client.h"
#include "load/load.h"

struct bench_renew;

/* The arguments, except the `threads` array itself, must outlive the result. No load thread may be
 * ended before bench_renew_stop(). */
struct bench_renew *bench_renew_start(const struct client *client, struct load_field *field,
                                      struct load_thread *const *threads, unsigned count);
/* Stops and frees `renew`. *ret_last: the last connection failure; its text is "" if none. */
void bench_renew_stop(struct bench_renew *renew, struct failure *ret_last);

/* Threads: all are started with every signal blocked but those of a
 * crash, so that only the main thread gets them. */
#pragma once

#include <pthread.h>

int thread_start(pthread_t *thread, void *(*body)(void *), void *argument); /* 0 or an errno */
/* One whose waits end by the monotonic clock: nobody sets that. */
void thread_cond_init(pthread_cond_t *cond);
void thread_name(const char *name); /* of the calling one */
/* For work that no client waits for: the calling thread, and those that it starts from now on, get
 * a smaller share of busy processors. There is no way back. */
void thread_background(void);

/* SIGINT, without races: from interrupt_install() on it is delivered only inside interrupt_poll(),
 * and a long computation asks interrupt_pending() now and then. Before, it ends the program.
 *
 * SIGTERM and SIGHUP end the program at once, except while it has something to clean up. */
#pragma once

#include <poll.h>
#include <stdbool.h>
#include <stdint.h>

void interrupt_install(void);
bool interrupt_pending(void); /* came, and was not cleared yet */
/* For cleanup that began at begun_ms (client/now.h): an interrupt is pending, and grace_ms have
 * passed since both. */
bool interrupt_overdue(uint64_t begun_ms, uint64_t grace_ms);
void interrupt_clear(void);
void interrupt_again(void); /* as if it had not been cleared */

/* From now on SIGTERM and SIGHUP are interrupts, too, unless they are ignored (nohup). After one of
 * them no further signal cuts the cleanup short. Call it before any thread is started. */
void interrupt_defer_exit(void);
/* Undoes that. If one of them came, the program ends by that signal now. */
void interrupt_allow_exit(void);

/* Makes interrupt_poll(), for at most one descriptor, read the standard input too. It takes `key`
 * for an interrupt; any other byte only causes an EINTR. 0 ends that. Safe in a signal handler. */
void interrupt_set_key(unsigned char key);
bool interrupt_was_key(void); /* the pending interrupt is that key */

/* poll(2) that an interrupt ends: -1 with EINTR, also when it came before. timeout_ms -1: forever.
 */
int interrupt_poll(struct pollfd *fds, nfds_t count, int timeout_ms);

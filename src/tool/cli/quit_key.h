/* Makes the key q an interrupt (client/interrupt.h), by turning off the terminal's line mode and
 * echo. A signal that ends or suspends torc restores the terminal first. */
#pragma once

#include <stdbool.h>

/* Returns whether q works: torc must be in the foreground, with its input and output on a terminal.
 * Call it regularly, as a shell can bring a running job to the foreground without a signal. */
bool quit_key_enable(void);
void quit_key_disable(void);

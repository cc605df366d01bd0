/* Yes/no questions at a terminal.
 *
 * If the user pastes several lines, those after a question are not answers, and must not be lost or
 * cut. At torc's prompt, a line that is neither yes nor no is run as a command. When torc runs from
 * a shell, pending lines are left unread for the shell. In both cases the answer is no. */
#pragma once

#include <stdbool.h>

#include "base/slice.h"

/* Callbacks that read the answer at torc's interactive prompt. */
struct asker {
    /* One line, valid until the next call. False at the end of the input. */
    bool (*read)(void *ctx, const char *prompt, struct slice *ret_line);
    void (*run_later)(void *ctx, struct slice line); /* queues a non-answer as a command */
    void *ctx;
};

/* Shows `text` and "Go on? [y/N]". If `asker` is NULL, reads the terminal directly. Unless the
 * answer is yes, prints that nothing was changed. */
bool question_confirm(const struct asker *asker, struct slice text);

/* Questions at a terminal that are answered by yes or no.
 *
 * Whoever pastes several lines has typed those behind a question before it was asked. They are no
 * answers, and none of them is lost or cut: at the prompt of torc a line that is neither yes nor no
 * is run as the command that it is; below a shell, which runs what it reads, nothing is read while
 * lines wait. In both cases the answer is no. */
#pragma once

#include <stdbool.h>

#include "base/slice.h"

/* The prompt of torc, which reads what is typed there. */
struct asker {
    /* One line, valid until the next call. False at the end of the input. */
    bool (*read)(void *ctx, const char *prompt, struct slice *ret_line);
    void (*run_later)(void *ctx, struct slice line); /* a line that was no answer */
    void *ctx;
};

/* Shows `text` and "Go on? [y/N]". `asker` NULL: below a shell, on the terminal itself. When the
 * answer is not yes, it says that nothing was changed. */
bool question_confirm(const struct asker *asker, struct slice text);

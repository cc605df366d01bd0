/* The lines of a cluster's status page, each with a label and a rank. A pipe gets all of them. A
 * window that is too low loses the lowest ranks first, and within a rank the last lines. */
#pragma once

#include <stdbool.h>

#include "base/buffer.h"

#define STATUS_LABEL_COLUMNS 12

enum status_rank {
    STATUS_DETAIL,
    STATUS_HEALTHY_NODE,
    STATUS_ADVICE,
    STATUS_REASON,
    STATUS_ESSENTIAL, /* is never left out */
};

struct status_lines { /* begins zeroed */
    struct status_line *items;
    size_t count;
};
#define STATUS_LINES_AUTO __attribute__((cleanup(status_lines_free)))

/* Adds a line, and returns the buffer for its text, which is valid until the next call. The text
 * takes no newline. `label` is not copied. "" continues the line above; NULL is for a table's row,
 * which is not indented. */
struct buffer *status_lines_add(struct status_lines *lines, const char *label,
                                enum status_rank rank);
void status_lines_free(struct status_lines *lines);

/* Appends all lines. */
void status_lines_print(const struct status_lines *lines, struct buffer *out);
/* Appends the lines that fit the window once they are wrapped. A last line counts the others; it is
 * within `height`. A page that may scroll loses only details. */
void status_lines_fit(const struct status_lines *lines, unsigned width, size_t height,
                      bool may_scroll, struct buffer *out);

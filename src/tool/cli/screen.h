/* Pages on the standard output. A terminal gets them fitted to its window; a pipe, unchanged. */
#pragma once

#include <stdbool.h>

#include "base/buffer.h"

#define SCREEN_CUT_MARK "..."

unsigned screen_width(void); /* 0: the output is no terminal */
unsigned screen_height(void);
void screen_print(const struct buffer *page);
/* Replaces the previous page on a terminal, and follows it in a pipe. A page that is higher than
 * the window loses its end, so that its first lines stay in view. */
void screen_redraw(const struct buffer *page, bool first, bool q_quits);
/* Returns false if it was interrupted. */
bool screen_pause(unsigned ms);

size_t screen_count_lines(const struct buffer *page);
/* Appends the first `lines` lines of the page, each cut to `width`. */
void screen_clip(const char *page, unsigned width, size_t lines, struct buffer *out);

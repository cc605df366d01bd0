/* Shortens a cluster's status to the height of a window. Details go first, then the rows of healthy
 * nodes, the advice, and further reasons. The health and the rows of troubled nodes always stay. */
#pragma once

#include <stdbool.h>

#include "base/buffer.h"

/* `page` is that of cluster_page_status(). A last line counts what was left out; it is within
 * `height`. A page that may scroll loses only details. */
void status_height_fit(struct buffer *page, unsigned width, size_t height, bool may_scroll);

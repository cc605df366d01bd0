/* Hints and completions at torc's prompt, for struct editor_ops (cli/editor.h). They cover server
 * commands, cli/verbs.def and the prompt's own commands. `docs` is NULL until a server has sent its
 * command list. */
#pragma once

#include "base/buffer.h"
#include "cli/docs.h"

void offers_hint(const struct docs *docs, struct slice line, struct buffer *out);
void offers_complete(const struct docs *docs, struct slice line, size_t start,
                     void (*found)(void *found_ctx, const char *word), void *found_ctx);

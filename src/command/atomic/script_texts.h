/* Texts of scripts that a shard knows, by SHA-1.
 *
 * Each shard keeps its own, so no lock is needed. A text that EVALSHA names and this shard lacks is
 * looked for at the others, which are held for it once. Texts of EVAL, and copies, go when there is
 * no room, those first that were not used for longest; those of SCRIPT LOAD stay until SCRIPT
 * FLUSH, and are refused when there is no room for them. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/list.h"
#include "base/slice.h"
#include "script/script.h"

struct script_text {
    struct list_node link; /* those used last are at the end */
    char sha1[SCRIPT_SHA1_BYTES];
    struct slice text; /* behind it */
    bool loaded;       /* by SCRIPT LOAD */
};

struct script_texts {
    struct map *by_sha1; /* NULL: there was none yet */
    struct list_head used, loaded;
    uint64_t bytes, loaded_bytes;
};

void script_texts_init(struct script_texts *t);
void script_texts_clear(struct script_texts *t); /* also frees its memory */
/* NULL: not here. Valid until the next one is added. */
const struct script_text *script_texts_find(struct script_texts *t,
                                            const char sha1[SCRIPT_SHA1_BYTES]);
/* The text, which is kept if it fits. bytes_max: of all of this shard's. NULL: it was to be loaded,
 * and there is no room. */
const struct script_text *script_texts_add(struct script_texts *t,
                                           const char sha1[SCRIPT_SHA1_BYTES], struct slice text,
                                           bool loaded, uint64_t bytes_max);
size_t script_texts_count(const struct script_texts *t);

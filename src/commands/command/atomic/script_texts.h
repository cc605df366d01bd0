/* A shard's cache of script texts, by SHA-1.
 *
 * Each shard has its own, so no lock is needed. If EVALSHA names a text that this shard lacks, the
 * other shards are held once to copy it. When the cache is full, such copies and texts from EVAL
 * are evicted in LRU order. Texts from SCRIPT LOAD stay until SCRIPT FLUSH, and are refused if they
 * don't fit. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/list.h"
#include "base/slice.h"
#include "script/script.h"

struct script_text {
    struct list_node link; /* LRU order, most recent last */
    char sha1[SCRIPT_SHA1_BYTES];
    struct slice text; /* stored right after this struct */
    bool loaded;       /* by SCRIPT LOAD */
};

struct script_texts {
    struct map *by_sha1; /* NULL until the first text is added */
    struct list_head used, loaded;
    uint64_t bytes, loaded_bytes;
};

void script_texts_init(struct script_texts *t);
void script_texts_clear(struct script_texts *t); /* also frees its memory */
/* Returns NULL if the text is not cached. The result is valid until the next script_texts_add(). */
const struct script_text *script_texts_find(struct script_texts *t,
                                            const char sha1[SCRIPT_SHA1_BYTES]);
/* Caches the text and returns its entry. bytes_max limits this shard's cache. Returns NULL if
 * `loaded` is set and the text does not fit. */
const struct script_text *script_texts_add(struct script_texts *t,
                                           const char sha1[SCRIPT_SHA1_BYTES], struct slice text,
                                           bool loaded, uint64_t bytes_max);
size_t script_texts_count(const struct script_texts *t);

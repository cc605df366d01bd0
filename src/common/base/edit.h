/* An edit overwrites parts of a string, its base, and may extend it. A gap between the base's end
 * and a run is filled with zeros. An edit has at least one run. Its runs are in ascending order and
 * do not overlap. They are borrowed, and do not point into the base. */
#pragma once

#include "base/slice.h"

struct edit_run {
    uint64_t offset;
    struct slice bytes;
};

struct edit {
    const struct edit_run *runs;
    size_t count;
};

static inline uint64_t edit_run_end(const struct edit_run *run)
{
    return run->offset + run->bytes.len;
}

/* The length of the edited string. */
static inline uint64_t edit_length(const struct edit *edit, uint64_t base_len)
{
    uint64_t end = edit_run_end(&edit->runs[edit->count - 1]);
    return end > base_len ? end : base_len;
}

/* Writes the edited string. `to` has room for it, and is either base.data or apart from it. */
void edit_apply(uint8_t *to, struct slice base, const struct edit *edit);
/* Copies `len` bytes of a string, from `offset` on. Bytes past its end are zeros. */
void edit_read(uint8_t *to, struct slice string, uint64_t offset, size_t len);

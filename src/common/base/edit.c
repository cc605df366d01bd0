#include "base/edit.h"

#include "base/check.h"
#include "base/planted.h"

void edit_apply(uint8_t *to, struct slice base, const struct edit *edit)
{
    uint64_t end = 0;
    if (to != base.data && base.len > 0)
        memcpy(to, base.data, base.len);
    for (size_t i = 0; i < edit->count; i++) {
        const struct edit_run *run = &edit->runs[i];
        uint64_t filled = end > base.len ? end : base.len;
        CHECK(run->offset >= end);
        if (run->offset > filled && !(PLANTED(edits_gap_unzeroed) && to == base.data))
            memset(to + filled, 0, run->offset - filled);
        if (run->bytes.len > 0)
            memcpy(to + run->offset, run->bytes.data, run->bytes.len);
        end = edit_run_end(run);
    }
}

void edit_read(uint8_t *to, struct slice string, uint64_t offset, size_t len)
{
    size_t left = offset < string.len ? string.len - offset : 0, copied = left < len ? left : len;
    if (copied > 0)
        memcpy(to, string.data + offset, copied);
    if (copied < len)
        memset(to + copied, 0, len - copied);
}

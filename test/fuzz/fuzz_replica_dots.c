/* Fuzzes encoded dot sets, as from peers or disk. Only the canonical encoding is accepted, and a
 * merge of two sets covers both. The input is also read as a replica's saved state. */
#include "base/check.h"
#include "base/status.h"
#include "replica/dots.h"
#include "replica/replica_private.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice all = slice_make(data, size);
    struct replica_kept kept;
    if (replica_state_look(all, &kept) == 0) {
        CHECK(kept.id == replica_state_id(all));
        dots_free(&kept.seen);
    }

    struct dots d = {0}, other = {0};
    int st = dots_decode(all, &d);
    if (st != 0) {
        CHECK(st == ST_PROTOCOL || st == ST_VERSION);
        return 0;
    }
    BUFFER_AUTO struct buffer again = {0};
    dots_encode(&again, &d);
    CHECK(slice_equal(buffer_slice(&again), all));

    for (unsigned i = 0; i < d.count; i++) {
        const struct dots_actor *a = &d.actors[i];
        CHECK(dots_has(&d, (struct dot){a->actor, dots_highest(&d, a->actor)}));
        CHECK(!dots_has(&d, (struct dot){a->actor, a->counter + 1}));
        if (i % 2 == 0)
            dots_add(&other, (struct dot){a->actor, a->counter + 1});
    }
    dots_merge(&other, &d);
    /* Filling a gap never adds ranges, so the merge had to drop none. */
    CHECK(d.count == 0 || dots_cover(&other, &d));
    dots_free(&other);
    dots_free(&d);
    return 0;
}

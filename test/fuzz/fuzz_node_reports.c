/* The records that end a member's load report: refused requests and flush events. Also a shard's
 * report of recoveries. */
#include "base/check.h"
#include "base/mem.h"
#include "node/flush_events.h"
#include "node/recovery_notes.h"
#include "node/refused.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    MEM_AUTO struct refused *refused = refused_create();
    MEM_AUTO struct flush_events *events = flush_events_create();
    struct flush_event list[FLUSH_EVENTS_MAX];
    refused_decode(refused, 1, 0, slice_make(data, size));
    flush_events_decode(events, 0, slice_make(data, size));
    for (unsigned i = 0, count = flush_events_list(events, list); i < count; i++) {
        CHECK(list[i].at_ms <= (i == 0 ? FLUSH_EVENTS_SENT_MS : list[i - 1].at_ms));
        CHECK(memchr(list[i].text, 0, sizeof(list[i].text)) != NULL);
    }
    struct recovery_notes *notes = recovery_notes_create();
    recovery_notes_decode(notes, 1, 0, slice_make(data, size));
    RECOVERY_LIST_AUTO struct recovery_list sum = recovery_notes_list(notes, 0);
    for (unsigned i = 0; i < sum.count; i++)
        CHECK(sum.notes[i].kind < RECOVERY_KINDS);
    recovery_notes_free(notes);
    return 0;
}

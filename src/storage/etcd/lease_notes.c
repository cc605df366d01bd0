#include "etcd/lease_notes.h"

static size_t rank_of(const struct lease_notes *notes, int64_t id)
{
    size_t low = 0, high = lease_notes_count(notes);
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if ((uint64_t)lease_notes_at(notes, middle)->id < (uint64_t)id)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct lease_note *lease_notes_find(const struct lease_notes *notes, int64_t id)
{
    if (notes == NULL)
        return NULL;
    size_t rank = rank_of(notes, id);
    bool found = rank < lease_notes_count(notes) && lease_notes_at(notes, rank)->id == id;
    return found ? lease_notes_at(notes, rank) : NULL;
}

void lease_notes_put(struct lease_notes *notes, struct lease_note note)
{
    size_t rank = rank_of(notes, note.id), after = lease_notes_count(notes) - rank;
    if (after == 0 || lease_notes_at(notes, rank)->id != note.id) {
        buffer_append(&notes->sorted, &note, sizeof(note));
        memmove(lease_notes_at(notes, rank + 1), lease_notes_at(notes, rank), after * sizeof(note));
    }
    *lease_notes_at(notes, rank) = note;
}

void lease_notes_remove(struct lease_notes *notes, int64_t id)
{
    struct lease_note *note = lease_notes_find(notes, id);
    if (note == NULL)
        return;
    size_t after = lease_notes_count(notes) - rank_of(notes, id) - 1;
    memmove(note, note + 1, after * sizeof(*note));
    notes->sorted.len -= sizeof(*note);
}

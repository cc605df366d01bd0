#include "command/tracking/own_writes.h"

#include <stddef.h>

struct own_write *own_writes_find(struct own_writes *w, uint64_t hash)
{
    for (unsigned i = 0; i < w->count && i < OWN_WRITES_MAX; i++)
        if (w->latest[i].hash == hash)
            return &w->latest[i];
    return NULL;
}

void own_writes_note_write(struct own_writes *w, uint64_t hash, bool tracked)
{
    struct own_write *e = own_writes_find(w, hash);
    bool read = tracked;
    if (e == NULL)
        e = &w->latest[w->count++ % OWN_WRITES_MAX];
    else if (e->run >= w->first_run) /* a discarded run may have tracked the key */
        read = e->read_before || (e->read_after && e->run == w->run);
    *e = (struct own_write){.hash = hash, .run = w->run, .read_before = read || w->unordered};
}

void own_writes_note_read(struct own_writes *w, uint64_t hash)
{
    struct own_write *e = own_writes_find(w, hash);
    if (e == NULL)
        return;
    e->read_before |= e->read_after && e->run < w->first_run; /* this request may change the key */
    e->read_after = true;
    e->run = w->run;
}

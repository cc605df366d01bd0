#include "node/recovery_notes.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/mem.h"
#include "node/spin.h"
#include "wire/sizes_formats.h"

#define HEAD_BYTES 3
#define NOTE_BYTES sizeof(struct recovery_note)
#define FIELDS     (NOTE_BYTES / 8)

union fields {
    struct recovery_note note;
    uint64_t values[FIELDS];
};

struct recovery_notes {
    bool locked; /* a spin lock */
    unsigned count;
    struct heard {
        uint64_t from, shard, until_us;
        struct recovery_note note;
    } * heard; /* NULL until the first report */
};

static bool is_before(const struct recovery_note *a, const struct recovery_note *b)
{
    if (a->kind != b->kind)
        return a->kind < b->kind;
    return a->node != b->node ? a->node < b->node : a->other < b->other;
}

void recovery_list_add(struct recovery_list *list, const struct recovery_note *note)
{
    unsigned i = 0;
    while (i < list->count && is_before(&list->notes[i], note))
        i++;
    if (i == list->count || is_before(note, &list->notes[i])) {
        list->notes = mem_realloc(list->notes, (list->count + 1) * NOTE_BYTES);
        memmove(list->notes + i + 1, list->notes + i, (list->count++ - i) * NOTE_BYTES);
        list->notes[i] = *note;
        return;
    }
    struct recovery_note *sum = &list->notes[i];
    sum->partitions += note->partitions;
    sum->sent += note->sent;
    sum->total += note->total;
    sum->behind += note->behind;
    sum->still += note->still;
    sum->first = note->first < sum->first ? note->first : sum->first;
    sum->attempt = note->attempt > sum->attempt ? note->attempt : sum->attempt;
    sum->healed_ms = note->healed_ms > sum->healed_ms ? note->healed_ms : sum->healed_ms;
}

void recovery_list_free(struct recovery_list *list)
{
    free(list->notes);
    *list = (struct recovery_list){0};
}

void recovery_list_encode(const struct recovery_list *list, unsigned shard, struct buffer *out)
{
    buffer_append_u8(out, SIZES_FORMAT_RECOVERY);
    buffer_append_u16(out, (uint16_t)shard);
    for (unsigned i = 0; i < list->count; i++) {
        const union fields f = {list->notes[i]};
        for (unsigned v = 0; v < FIELDS; v++)
            buffer_append_u64(out, f.values[v]);
    }
}

struct recovery_notes *recovery_notes_create(void)
{
    return mem_zalloc(sizeof(struct recovery_notes));
}

void recovery_notes_free(struct recovery_notes *r)
{
    if (r != NULL)
        free(r->heard);
    free(r);
}

void recovery_notes_decode(struct recovery_notes *r, uint64_t from, uint64_t now_us,
                           struct slice report)
{
    if (report.len % NOTE_BYTES != HEAD_BYTES || report.data[0] != SIZES_FORMAT_RECOVERY)
        return;
    unsigned shard = bytes_get_u16(report.data + 1), kept = 0;
    spin_lock(&r->locked);
    if (r->heard == NULL)
        r->heard = mem_alloc(RECOVERY_NOTES_MAX * sizeof(*r->heard));
    for (const struct heard *h = r->heard; h < r->heard + r->count; h++)
        if (now_us < h->until_us && (h->from != from || h->shard != shard))
            r->heard[kept++] = *h;
    for (size_t at = HEAD_BYTES; at < report.len && kept < RECOVERY_NOTES_MAX;) {
        union fields f;
        for (unsigned v = 0; v < FIELDS; v++, at += 8)
            f.values[v] = bytes_get_u64(report.data + at);
        if (f.note.kind < RECOVERY_KINDS && f.note.kind != RECOVERY_UNUSED)
            r->heard[kept++] = (struct heard){from, shard, now_us + RECOVERY_VALID_US, f.note};
    }
    r->count = kept;
    spin_unlock(&r->locked);
}

struct recovery_list recovery_notes_list(struct recovery_notes *r, uint64_t now_us)
{
    struct recovery_list list = {0};
    spin_lock(&r->locked);
    for (unsigned i = 0; i < r->count; i++)
        if (now_us < r->heard[i].until_us)
            recovery_list_add(&list, &r->heard[i].note);
    spin_unlock(&r->locked);
    return list;
}

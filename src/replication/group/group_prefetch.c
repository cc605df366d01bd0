#include "group/group_prefetch.h"

#include "base/prefetch.h"
#include "base/reader.h"
#include "group/group_private.h"
#include "raft/prefetch.h"

#define ENTRIES_MAX     (2 * GROUP_PREFETCH_MAX)
#define ENTRY_BYTES_MAX 512 /* the hardware prefetcher loads the rest of a longer entry */
#define HASHES_MAX      128

static void state_at(const struct group *g, unsigned depth)
{
    const struct group_log_entries *entries = g->log.entries;
    if (g->raft != NULL)
        raft_prefetch(g->raft, depth);
    if (depth == 0) {
        prefetch_bytes(g->work, sizeof(*g->work));
        __builtin_prefetch(entries);
    } else if (depth == 1) {
        if (entries != NULL)
            prefetch_bytes(&entries->list[entries->skip + entries->count], sizeof(*entries->list));
        __builtin_prefetch(list_first(&g->work->waiting));
    }
}

void group_prefetch_state(struct group *const *groups, unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        prefetch_bytes(groups[i], sizeof(struct group));
    for (unsigned depth = 0; depth < RAFT_PREFETCH_DEPTHS; depth++)
        for (unsigned i = 0; i < count; i++)
            state_at(groups[i], depth);
}

/* Collects the key hashes of an entry that is not validated yet. Returns their count. */
static unsigned entry_hashes(const struct group *g, struct slice data, unsigned room,
                             uint64_t *ret_hashes)
{
    struct group_machine *machine = group_machine(g);
    struct reader r = {.left = data};
    unsigned count = 0;
    reader_u8(&r);
    reader_u64(&r);
    for (uint32_t n = reader_u32(&r); n > 0 && count + GROUP_GUESSES_MAX <= room; n--) {
        reader_u64(&r);
        reader_u64(&r);
        struct slice command = reader_bytes(&r);
        if (r.failed || machine->guess == NULL)
            break;
        count += machine->guess(machine, g, command, ret_hashes + count);
    }
    return count;
}

void group_prefetch_rows(struct group *const *groups, unsigned count)
{
    struct {
        const struct group *group;
        struct slice data;
    } entries[ENTRIES_MAX];
    uint64_t hashes[HASHES_MAX];
    unsigned found = 0, hashed = 0;
    for (unsigned i = 0; i < count; i++) {
        const struct group *g = groups[i];
        struct raft_entry e;
        for (uint64_t index = g->applied + 1; index <= g->commit && found < ENTRIES_MAX; index++) {
            if (g->raft == NULL || raft_entry(g->raft, index, &e) != 0 || e.type != RAFT_COMMAND)
                break;
            prefetch_bytes(e.data.data,
                           e.data.len < ENTRY_BYTES_MAX ? e.data.len : ENTRY_BYTES_MAX);
            entries[found].group = g;
            entries[found++].data = e.data;
        }
    }
    for (unsigned i = 0; i < found; i++) {
        const struct group *g = entries[i].group;
        unsigned added = entry_hashes(g, entries[i].data, HASHES_MAX - hashed, hashes + hashed);
        for (; added > 0; added--)
            engine_prefetch(g->shard->engine, hashes[hashed++]);
    }
    for (unsigned i = 0; i < hashed; i++)
        engine_prefetch_record(groups[0]->shard->engine, hashes[i]);
}

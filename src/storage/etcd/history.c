#include "etcd/history.h"

#include "base/check.h"
#include "base/planted.h"
#include "etcd/proto.h"

#define PREVIOUS_ENTRIES 4 /* cost of reading a previous value, in page entries */
#define SWEEP_EVENTS     256
#define SWEEP_BYTES      (4u << 20) /* read limit for one sweep step */

/* --- events --- */

/* Appends the key's value from before this revision. Skips versions of the same revision, because a
 * Txn can put a key and then delete it. */
static void append_previous(struct etcd *e, const struct etcd_change *change, struct buffer *out)
{
    struct etcd_change older = *change;
    do {
        struct etcd_place place = older.ended;
        bool is_earlier = place.revision < change->version.place.revision ||
                          place.position < older.version.place.position;
        if (place.revision == 0 || !is_earlier || !etcd_change_get(e, place, &older))
            return;
    } while (older.version.place.revision == change->version.place.revision);
    etcd_pair_append(out, 3, older.key, &older.version, older.value);
}

static void append_event(struct etcd *e, const struct etcd_change *change, struct buffer *out)
{
    size_t begun = proto_begin(out, 11);
    proto_put_number(out, 1, change->deleted ? ETCD__EVENT__KIND__DELETE : ETCD__EVENT__KIND__PUT);
    etcd_pair_append(out, 2, change->key, &change->version, change->value);
    append_previous(e, change, out);
    proto_end(out, begun);
}

void etcd_history_read(struct etcd *e, struct etcd_keys keys, struct etcd_position *at,
                       struct buffer *out)
{
    struct etcd_changes changes;
    struct etcd_change change;
    uint64_t entries = 0, bytes = 0;
    if (at->revision < e->head.compacted || at->revision > e->head.revision)
        return;
    etcd_changes_begin(e, at->revision, at->position, UINT64_MAX, &changes);
    while (etcd_changes_next(&changes, &change)) {
        const struct etcd_place place = change.version.place;
        uint64_t pages = place.position == 0 ? 1 : 4;
        if (entries >= pages * e->page_entries || bytes >= pages * ETCD_PAGE_BYTES) {
            *at = (struct etcd_position){place.revision, place.position};
            return;
        }
        entries++;
        bytes += change.key.len + change.value.len;
        if (!etcd_keys_have(keys, change.key))
            continue;
        entries += change.ended.revision != 0 ? PREVIOUS_ENTRIES : 0;
        bytes += (uint64_t)change.ended.bytes;
        append_event(e, &change, out);
    }
    *at = (struct etcd_position){e->head.revision + 1, 0};
}

/* --- compaction --- */

/* A pending compaction is not replaced, so that frequent compactions cannot postpone the sweep. */
static void schedule(struct etcd *e)
{
    if (e->head.pending == 0 && e->head.compacted > e->head.floor) {
        e->head.pending = e->head.compacted;
        e->head.pending_ms = e->now_ms;
    }
}

enum etcd_error etcd_history_compact(struct etcd *e, int64_t revision)
{
    if (revision <= e->head.compacted)
        return ETCD_ERROR_COMPACTED;
    if (revision > e->head.revision)
        return ETCD_ERROR_FUTURE;
    e->head.compacted = revision;
    schedule(e);
    return ETCD_OK;
}

/* Starts only when the oldest event is 10% older than keep_ms, to avoid constant writes. Each step
 * probes a few events at growing distances, and compacts at least a quarter of the old events. */
static bool compact_by_age(struct etcd *e, int64_t keep_ms)
{
    struct etcd_changes changes;
    struct etcd_change change;
    int64_t before_ms = e->now_ms - keep_ms, begin_ms = before_ms - keep_ms / 10;
    uint64_t ahead = 0;
    etcd_changes_begin(e, e->head.compacted + 1, 0, UINT64_MAX, &changes);
    for (; ahead < changes.left; ahead = 4 * ahead + 3) {
        if (!etcd_changes_peek(&changes, ahead, &change) ||
            change.time_ms >= (ahead == 0 ? begin_ms : before_ms))
            break;
        if (change.version.place.revision > e->head.compacted)
            e->head.compacted = change.version.place.revision;
    }
    return ahead > 0;
}

static bool sweep(struct etcd *e)
{
    BUFFER_AUTO struct buffer taken = {0}, keys = {0}; /* copies, as the tree is going to change */
    struct etcd_head *h = &e->head;
    struct etcd_changes changes;
    struct etcd_change change;
    int64_t end = h->floor + PLANTED(etcd_compaction_takes_its_events);
    uint64_t events = 0, bytes = 0;
    if (h->swept_revision == h->floor)
        return false;
    etcd_changes_begin(e, h->swept_revision, h->swept_position, SWEEP_EVENTS + 1, &changes);
    h->swept_revision = h->floor;
    h->swept_position = 0;
    while (etcd_changes_next(&changes, &change) && change.version.place.revision < end) {
        if (events++ == SWEEP_EVENTS || bytes >= SWEEP_BYTES) {
            h->swept_revision = change.version.place.revision;
            h->swept_position = change.version.place.position;
            break;
        }
        bytes += change.key.len + change.value.len + (uint64_t)change.ended.bytes;
        buffer_append(&taken, &change, sizeof(change));
        leaf_append_word(&keys, change.key);
    }
    struct slice rest = buffer_slice(&keys);
    for (size_t at = 0; at < taken.len; at += sizeof(change)) {
        memcpy(&change, taken.data + at, sizeof(change));
        if (etcd_step_is_full(e)) {
            h->swept_revision = change.version.place.revision;
            h->swept_position = change.version.place.position;
            break;
        }
        CHECK(leaf_take_word(&rest, &change.key));
        etcd_change_forget(e, &change);
    }
    return h->swept_revision < h->floor;
}

bool etcd_history_upkeep(struct etcd *e, int64_t keep_ms)
{
    struct etcd_head *h = &e->head;
    bool more = keep_ms > 0 && compact_by_age(e, keep_ms);
    int64_t waited_ms = e->now_ms - h->pending_ms; /* the clock may have been set back */
    if (h->pending != 0 && (waited_ms >= e->grace_ms || waited_ms <= -e->grace_ms)) {
        h->floor = h->pending > h->floor ? h->pending : h->floor;
        h->pending = h->pending_ms = 0;
    }
    schedule(e);
    return sweep(e) || more;
}

#include "etcd/leases.h"

#include "base/check.h"
#include "base/planted.h"
#include "etcd/lease_notes.h"
#include "etcd/versions.h"

#define STEP_MS_MIN      (ETCD_UPKEEP_MS * 3 / 4) /* so that a timer that fires early finds work */
#define STEP_LEASES      256
#define SEARCH_LEASES    1024
#define ID_NAME_BYTES    9  /* 'A' | lease: the prefix before the key (state.h) */
#define ORDER_NAME_BYTES 17 /* 'D' | deadline | lease */

struct lease {
    int64_t id, ttl_s, deadline_ms;
    bool padded;
};

/* --- the clock --- */

static int64_t clock_now(const struct etcd *e)
{
    int64_t passed = e->now_ms - e->head.clock_at_ms;
    if (passed > LEASE_STEP_MS_MAX && !PLANTED(etcd_lease_clock_uncapped))
        passed = LEASE_STEP_MS_MAX;
    return e->head.clock_ms + (passed > 0 ? passed : 0);
}

static void clock_step(struct etcd *e)
{
    e->head.clock_ms = clock_now(e);
    e->head.clock_at_ms = e->now_ms;
}

/* --- entries --- */

static struct slice id_name(struct etcd *e, char kind, int64_t id)
{
    etcd_name(e, kind);
    return etcd_name_add_number(e, id);
}

static struct slice order_name(struct etcd *e, const struct lease *l)
{
    id_name(e, 'D', l->deadline_ms);
    return etcd_name_add_number(e, l->id);
}

static bool lease_decode(struct etcd *e, int64_t id, struct slice value, struct lease *ret_lease)
{
    int64_t n[2];
    if (!etcd_numbers_take(&value, n, ARRAY_SIZE(n)) || (uint64_t)n[0] > LEASE_TTL_S_MAX ||
        n[1] < 0) {
        nodes_corrupt(e->nodes, 0);
        return false;
    }
    *ret_lease = (struct lease){id, n[0], n[1], .padded = value.len > 0};
    return true;
}

static bool lease_get(struct etcd *e, int64_t id, struct lease *ret_lease)
{
    struct slice value;
    return etcd_entry_get(e, TREE_FIRST, id_name(e, 'L', id), &value) &&
           lease_decode(e, id, value, ret_lease);
}

static void lease_put(struct etcd *e, const struct lease *l)
{
    buffer_clear(&e->bytes);
    etcd_numbers_append(&e->bytes, (const int64_t[]){l->ttl_s, l->deadline_ms}, 2);
    if (l->padded)
        buffer_append_u8(&e->bytes, 1);
    etcd_entry_put(e, TREE_FIRST, id_name(e, 'L', l->id), buffer_slice(&e->bytes));
    etcd_entry_put(e, TREE_FIRST, order_name(e, l), slice_str(""));
}

static void lease_move(struct etcd *e, struct lease *l, int64_t deadline_ms, bool padded)
{
    if (l->deadline_ms != 0) /* else it is being granted */
        etcd_entry_remove(e, TREE_FIRST, order_name(e, l));
    l->deadline_ms = deadline_ms;
    l->padded = padded;
    lease_put(e, l);
}

static void walk_keys(struct etcd *e, int64_t id, struct tree_walk *walk)
{
    uint64_t first = etcd_entry_rank(e, TREE_FIRST, id_name(e, 'A', id));
    struct slice end = id == -1 ? etcd_name(e, 'A' + 1) /* -1 sorts last as a be64 */
                                : id_name(e, 'A', (int64_t)((uint64_t)id + 1));
    etcd_entry_walk(e, first, etcd_entry_rank(e, TREE_FIRST, end), walk);
}

static bool next_key(struct tree_walk *walk, struct slice *ret_key)
{
    struct leaf_entry entry;
    if (!tree_walk_next(walk, &entry))
        return false;
    if (entry.key.len <= ID_NAME_BYTES) {
        nodes_corrupt(walk->nodes, 0);
        return false;
    }
    *ret_key = leaf_from(entry.key, ID_NAME_BYTES);
    return true;
}

/* Gets the lease with the earliest deadline. Does not fill in ttl_s. */
static bool lease_first(struct etcd *e, struct lease *ret_lease)
{
    struct tree_path path;
    uint64_t rank = etcd_entry_rank(e, TREE_FIRST, etcd_name(e, 'D'));
    if (etcd_failed(e) || !tree_seek_rank(e->nodes, TREE_FIRST, rank, &path) || !path.found ||
        path.entry.key.len != ORDER_NAME_BYTES || path.entry.key.data[0] != 'D')
        return false;
    *ret_lease = (struct lease){.deadline_ms = (int64_t)bytes_get_be64(path.entry.key.data + 1),
                                .id = (int64_t)bytes_get_be64(path.entry.key.data + ID_NAME_BYTES)};
    return true;
}

/* Does one step of revoking a lease, and adds the number of deleted keys to *deleted. Returns true
 * if keys remain. */
static bool lease_end(struct etcd *e, struct lease *l, unsigned *deleted)
{
    BUFFER_AUTO struct buffer keys = {0};
    struct tree_walk walk;
    struct slice key;
    walk_keys(e, l->id, &walk);
    for (int i = 0; i < LEASE_STEP_KEYS && keys.len < ETCD_PAGE_BYTES && next_key(&walk, &key); i++)
        leaf_append_word(&keys, key);
    struct slice rest = buffer_slice(&keys);
    for (; !etcd_step_is_full(e) && leaf_take_word(&rest, &key); ++*deleted)
        etcd_version_delete(e, key);
    bool more = walk.count > 0 || rest.len > 0;
    etcd_entry_remove(e, TREE_FIRST, order_name(e, l));
    l->deadline_ms = 0;
    l->padded = false;
    if (more)
        lease_put(e, l);
    else
        etcd_entry_remove(e, TREE_FIRST, id_name(e, 'L', l->id));
    return more;
}

/* --- renewals --- */

static int64_t renewed_end_ms(const struct etcd *e, const struct lease *l)
{
    return clock_now(e) + l->ttl_s * 1000 + LEASE_STEP_MS_MAX;
}

/* May be after the stored deadline, while the write of a renewal is not yet committed. */
static int64_t noted_end_ms(const struct etcd *e, const struct lease *l)
{
    const struct lease_note *note = lease_notes_find(e->notes, l->id);
    return note != NULL && note->ttl_s == l->ttl_s ? note->end_ms : renewed_end_ms(e, l);
}

static int64_t real_end_ms(const struct lease *l, int64_t noted_ms)
{
    return l->padded && noted_ms < l->deadline_ms ? noted_ms : l->deadline_ms;
}

static void lease_renew(struct etcd *e, struct lease *l, struct buffer *out)
{
    int64_t end_ms = renewed_end_ms(e, l), pad_ms = l->ttl_s * 1000 * LEASE_PAD_TTLS;
    bool pads = e->notes != NULL && !etcd_failed(e) &&
                (l->padded || lease_notes_count(e->notes) < LEASE_NOTES_MAX);
    if (pads)
        lease_notes_put(e->notes, (struct lease_note){l->id, l->ttl_s, end_ms});
    if (!pads || !l->padded || end_ms > l->deadline_ms) {
        pad_ms = pad_ms < LEASE_PAD_MS_MAX ? pad_ms : LEASE_PAD_MS_MAX;
        clock_step(e);
        lease_move(e, l, pads ? end_ms + pad_ms : end_ms, pads);
    }
    proto_put_number(out, 2, l->id);
    proto_put_number(out, 3, l->ttl_s);
}

/* --- calls --- */

bool etcd_lease_lives(struct etcd *e, int64_t id)
{
    struct lease l;
    return lease_get(e, id, &l) && l.deadline_ms != 0;
}

enum etcd_error etcd_lease_grant(struct etcd *e, const Etcd__Grant *grant, struct buffer *out)
{
    struct tree_rows *rows = e->nodes->rows;
    struct lease other,
        l = {.id = grant->id, .ttl_s = grant->ttl > LEASE_TTL_S_MIN ? grant->ttl : LEASE_TTL_S_MIN};
    if (l.ttl_s > LEASE_TTL_S_MAX)
        return ETCD_ERROR_TTL_TOO_LARGE;
    while (l.id == 0 || lease_get(e, l.id, &other)) {
        if (grant->id != 0)
            return ETCD_ERROR_LEASE_EXISTS;
        l.id = (int64_t)(rows->ops->random(rows) >> 1);
    }
    lease_renew(e, &l, out);
    return ETCD_OK;
}

void etcd_lease_keep_alive(struct etcd *e, int64_t id, struct buffer *out)
{
    struct lease l;
    if (!lease_get(e, id, &l) || l.deadline_ms == 0) {
        proto_put_number(out, 2, id);
        return;
    }
    lease_renew(e, &l, out);
}

enum etcd_error etcd_lease_revoke(struct etcd *e, int64_t id, bool again, bool *ret_more)
{
    struct lease l;
    bool found = lease_get(e, id, &l);
    if (!found && !again)
        return ETCD_ERROR_LEASE_NOT_FOUND;
    /* Between two calls, upkeep may have removed the lease, and a Grant may have reused its id. */
    *ret_more = found && !(again && l.deadline_ms != 0) && lease_end(e, &l, &(unsigned){0});
    if (!again)
        lease_notes_remove(e->notes, id);
    return ETCD_OK;
}

enum etcd_error etcd_lease_time_to_live(struct etcd *e, const Etcd__TimeToLive *ask,
                                        struct buffer *out)
{
    struct tree_walk walk;
    struct slice key;
    struct lease l;
    proto_put_number(out, 2, ask->id);
    if (!lease_get(e, ask->id, &l) || l.deadline_ms == 0) {
        proto_put_number(out, 3, -1);
        return ETCD_OK;
    }
    int64_t left_ms = real_end_ms(&l, noted_end_ms(e, &l)) - LEASE_STEP_MS_MAX - clock_now(e);
    proto_put_number(out, 3, left_ms > 0 ? left_ms / 1000 : 0);
    proto_put_number(out, 4, l.ttl_s);
    if (!ask->want_keys)
        return ETCD_OK;
    for (walk_keys(e, l.id, &walk); next_key(&walk, &key);) {
        if (out->len > e->body_bytes_max)
            return ETCD_ERROR_TOO_MUCH;
        proto_put_bytes(out, 5, key);
    }
    return ETCD_OK;
}

enum etcd_error etcd_lease_list(struct etcd *e, struct buffer *out)
{
    struct tree_walk walk;
    struct leaf_entry entry;
    uint64_t first = etcd_entry_rank(e, TREE_FIRST, id_name(e, 'D', 1));
    etcd_entry_walk(e, first, etcd_entry_rank(e, TREE_FIRST, etcd_name(e, 'D' + 1)), &walk);
    while (tree_walk_next(&walk, &entry) &&
           (entry.key.len == ORDER_NAME_BYTES || nodes_corrupt(e->nodes, 0))) {
        if (out->len > e->body_bytes_max)
            return ETCD_ERROR_TOO_MUCH;
        size_t begun = proto_begin(out, 2);
        proto_put_number(out, 1, (int64_t)bytes_get_be64(entry.key.data + ID_NAME_BYTES));
        proto_end(out, begun);
    }
    return ETCD_OK;
}

/* --- upkeep --- */

/* Gives notes to the next few padded leases. The search goes round for ever, because a run that
 * was dropped may have removed a note. */
static void note_padded(struct etcd *e)
{
    struct tree_walk walk;
    struct leaf_entry entry;
    struct lease l = {0};
    uint64_t first = etcd_entry_rank(e, TREE_FIRST, id_name(e, 'L', e->notes->next_id));
    etcd_entry_walk(e, first, etcd_entry_rank(e, TREE_FIRST, etcd_name(e, 'L' + 1)), &walk);
    for (int i = 0; i < SEARCH_LEASES && tree_walk_next(&walk, &entry); i++) {
        if (entry.key.len == ID_NAME_BYTES &&
            lease_decode(e, (int64_t)bytes_get_be64(entry.key.data + 1), entry.value, &l) &&
            l.padded)
            lease_notes_put(e->notes, (struct lease_note){l.id, l.ttl_s, noted_end_ms(e, &l)});
    }
    if (!etcd_failed(e))
        e->notes->next_id = walk.count > 0 ? l.id : 0;
}

/* Trims the deadlines of leases that are due. Their notes stay until the next step, as
 * this one may be a dry run. Returns true if more are left. */
static bool trim_padded(struct etcd *e)
{
    size_t kept = 0, trimmed = 0;
    int64_t due_ms = clock_now(e);
    bool more = false;
    for (size_t i = 0; i < lease_notes_count(e->notes); i++) {
        const struct lease_note note = *lease_notes_at(e->notes, i);
        struct lease l;
        if (note.end_ms <= due_ms && !more && !etcd_failed(e)) {
            if (lease_get(e, note.id, &l) && l.padded && l.ttl_s == note.ttl_s)
                lease_move(e, &l, real_end_ms(&l, note.end_ms), false);
            else if (!etcd_failed(e))
                continue;
            more = ++trimmed == STEP_LEASES || etcd_step_is_full(e);
        }
        *lease_notes_at(e->notes, kept++) = note;
    }
    e->notes->sorted.len = kept * sizeof(struct lease_note);
    return more;
}

static bool end_expired(struct etcd *e)
{
    unsigned deleted = 0;
    struct lease l;
    int64_t passed = e->now_ms - e->head.clock_at_ms;
    for (int ended = 0; lease_first(e, &l); ended++) {
        if (ended == 0 && (passed >= STEP_MS_MIN || passed < 0))
            clock_step(e);
        if (l.deadline_ms > e->head.clock_ms)
            break;
        if (ended == STEP_LEASES || deleted >= LEASE_STEP_KEYS || etcd_step_is_full(e))
            return true;
        if (lease_get(e, l.id, &l))
            lease_end(e, &l, &deleted);
        else
            nodes_corrupt(e->nodes, 0);
        etcd_commit(e);
    }
    return false;
}

bool etcd_lease_upkeep(struct etcd *e)
{
    bool more = e->notes != NULL && trim_padded(e);
    more |= end_expired(e);
    if (e->notes != NULL)
        note_padded(e);
    return more;
}

/* The conflict ledger lists records that lost against a concurrent write, so that a person can
 * review them and write them again.
 *
 * A conflict needs a local and an incoming record that began with different SETs or DELs. The one
 * with the later base wins. The loser is listed, except in these cases:
 *
 *   - An owner is known to have seen both. Then the later write was made with knowledge of the
 *     earlier one, or that owner has already checked the pair.
 *   - The winner is less than a second old, so its writer could reach this replica: two clients
 *     wrote at the same moment, or one after the other. But an older loser is still listed if so
 *     few owners have it that a majority read could miss it: a network split has just ended.
 *   - Nothing is lost: both have the same value, or the loser has expired.
 *
 * So each pair of writes from the two sides of a split is listed by the first replica that has
 * both. The ledger row is logged before the record that replaces the loser.
 *
 * An owner sends its dots once a second, and with some of its records. While another owner does not
 * answer, it sends them with every record. So a replica that stalled for seconds, and then receives
 * all records at once, can tell which were concurrent. For the first moments of the stall it can
 * tell only if one replica wrote both.
 *
 * Messages could instead carry the dot that a write replaces. But that dot is unknown for keys on
 * disk, and does not help a replica that missed several writes. */
#include "base/hlc.h"
#include "base/planted.h"
#include "base/status.h"
#include "replica/lost.h"
#include "replica/replica_private.h"

#define APART_MS  1000
#define HIDDEN_MS 2000  /* within this time, owners that have a record have announced it */
#define SAY_US    50000 /* interval between records that carry the sender's dots */
#define SILENT_US 20000 /* if an owner is silent this long, every record carries the dots */

/* --- the other owners' dots --- */

void lost_heard(struct replica *r, unsigned from, struct slice seen)
{
    struct dots theirs = {0};
    if (seen.len == 0)
        return;
    if (dots_decode(seen, &theirs) != 0)
        r->dropped++;
    dots_merge(&r->owner[from].heard, &theirs);
    r->owner[from].known = true;
    r->owner[from].heard_us = r->ops->now_us(r->ctx);
    dots_free(&theirs);
}

/* Whether a reachable owner is slow to answer. Called before a record is sent to all owners. */
static bool any_silent(struct replica *r, uint64_t now_us)
{
    bool silent = false;
    for (unsigned i = 0; i < r->slots; i++) {
        struct replica_owner *owner = &r->owner[i];
        if (i == r->self || owner->id == 0 || (!owner->there && !replica_there(r, i)))
            continue;
        silent |= !owner->there; /* it has just become reachable again */
        silent |= owner->asked_us != 0 && now_us >= owner->asked_us + SILENT_US;
        owner->asked_us = owner->asked_us != 0 ? owner->asked_us : now_us;
    }
    return silent;
}

/* Sends dots only if all puts are logged, so that a crash can't lose dots that were reported. */
struct slice lost_say(struct replica *r, bool old)
{
    uint64_t now_us = r->ops->now_us(r->ctx);
    bool silent = any_silent(r, now_us);
    buffer_clear(&r->saying);
    if (r->written != r->puts || (!old && !silent && now_us < r->said_us + SAY_US))
        return slice_make(NULL, 0);
    r->said_us = now_us;
    dots_encode(&r->saying, &r->seen);
    return buffer_slice(&r->saying);
}

/* If the owner wrote the record, it has seen all earlier writes of that actor, too. */
static void hear_writer(struct replica_owner *owner, const struct record *record)
{
    struct version_base base = version_base(record);
    if (base.actor != 0 && replica_is_actor(owner->id, base.actor))
        dots_close(&owner->heard, base.actor, base.counter);
}

/* Whether the owner has seen the record's base write. */
static bool has_base(const struct replica_owner *owner, const struct record *record)
{
    struct version_base base = version_base(record);
    if (version_on_delete(record))
        return replica_is_actor(owner->id, record->actor) || version_known(record, &owner->heard);
    return (base.actor != 0 && replica_is_actor(owner->id, base.actor)) ||
           version_known(record, &owner->heard) ||
           dots_has(&owner->heard, (struct dot){base.actor, base.counter});
}

static bool is_apart(const struct record *record, uint64_t now_ms)
{
    return hlc_wall_ms(version_base(record).stamp) + APART_MS <= now_ms;
}

/* Whether the dots of the record's writer are known from about the time of the write. */
static bool is_writer_heard(const struct replica *r, const struct record *record)
{
    for (unsigned i = 0; i < r->slots; i++) {
        const struct replica_owner *owner = &r->owner[i];
        if (owner->id != 0 && replica_is_actor(owner->id, record->actor))
            return i == r->self ||
                   (owner->known &&
                    r->ops->now_us(r->ctx) < owner->heard_us + APART_MS * UINT64_C(1000));
    }
    return false;
}

/* Whether a majority read could miss all of these holders. */
static bool is_few(const struct replica *r, unsigned holders)
{
    return holders < (r->members + 1) / 2;
}

static bool is_hidden(const struct replica *r, const struct record *loser, bool held,
                      uint64_t now_ms)
{
    unsigned holders = held;
    if (hlc_wall_ms(loser->stamp) + HIDDEN_MS > now_ms)
        return false;
    for (unsigned i = 0; i < r->slots && is_few(r, holders); i++)
        holders += i != r->self && version_value_known(loser, &r->owner[i].heard);
    return is_few(r, holders);
}

/* Whether a majority read could miss some record that is on disk here. */
static bool disk_hides(const struct replica *r)
{
    unsigned holders = 1;
    if (r->recall.needed)
        return true;
    if (r->ops->now_us(r->ctx) < r->disk_us + HIDDEN_MS * UINT64_C(1000))
        return false;
    for (unsigned i = 0; i < r->slots && is_few(r, holders); i++)
        holders += i != r->self && r->owner[i].id != 0 && dots_cover(&r->owner[i].heard, &r->disk);
    return is_few(r, holders);
}

void lost_disk_look(struct replica *r)
{
    uint64_t freezes = r->ops->lost != NULL ? r->ops->freezes(r->ctx) + 1 : 0;
    if (freezes == r->disk_freezes)
        return;
    dots_copy(&r->disk, &r->seen);
    r->disk_freezes = freezes;
    r->disk_us = r->ops->now_us(r->ctx);
}

bool lost_unread(struct replica *r, const struct record *come)
{
    if (r->ops->lost == NULL || PLANTED(quorum_lost_unread))
        return false;
    lost_disk_look(r);
    if (!is_apart(come, r->ops->now_ms(r->ctx)) && !(disk_hides(r) && is_writer_heard(r, come)))
        return false;
    if (r->recall.needed)
        return true; /* `disk` lacks the dots of records that the scan has not reached */
    for (unsigned i = 0; i < r->slots; i++) {
        const struct replica_owner *owner = &r->owner[i];
        if (i != r->self && owner->id != 0 && has_base(owner, come) &&
            dots_cover(&owner->heard, &r->disk))
            return false;
    }
    return true;
}

/* --- the ledger --- */

static uint64_t writer_of(const struct replica *r, uint64_t actor)
{
    for (unsigned i = 0; i < r->slots; i++)
        if (r->owner[i].id != 0 && replica_is_actor(r->owner[i].id, actor))
            return r->ops->node != NULL ? r->ops->node(r->ctx, r->owner[i].id) : r->owner[i].id;
    return 0;
}

static void list(struct replica *r, const struct key *key, const struct record *loser,
                 uint64_t now_ms)
{
    uint8_t bytes[LOST_KEY_BYTES] = {0};
    BUFFER_AUTO struct buffer value = {0};
    struct record held;
    struct key row = {.bytes = slice_make(bytes, sizeof(bytes)),
                      .keyspace = ROW_KEYSPACE_LOST,
                      .partition = (uint16_t)r->place};
    lost_key(bytes, key->keyspace, key->bytes, loser);
    if (r->ops->get(r->ctx, &row, REPLICA_PEEKS, &held) == 0)
        return; /* another replica has already listed it */
    lost_write(
        &value,
        &(struct lost){.node = writer_of(r, loser->actor), .key = key->bytes, .record = *loser});
    uint64_t keep_ms = r->ops->lost(r->ctx, key->keyspace, sizeof(bytes) + value.len);
    if (keep_ms == 0 || value.len > VALUE_BYTES_MAX)
        return;
    struct dot dot = replica_next_dot(r);
    r->count++;
    struct record record = {.value = buffer_slice(&value),
                            .actor = dot.actor,
                            .counter = dot.counter,
                            .stamp = r->ops->stamp(r->ctx),
                            .flags = RECORD_EXPIRES,
                            .expire_ms = now_ms + keep_ms};
    replica_put(r, &row, &record);
    take_tell(r, &row, &record);
}

/* Whether replacing the loser with the winner loses no information. */
static bool says_the_same(const struct record *loser, const struct record *winner, uint64_t now_ms)
{
    if (loser->flags & RECORD_TOMBSTONE)
        return !record_live(winner, now_ms);
    return !record_live(loser, now_ms) ||
           (record_live(winner, now_ms) && slice_equal(loser->value, winner->value));
}

void lost_look(struct replica *r, const struct key *key, const struct record *held,
               const struct record *come)
{
    struct version_base a = version_base(held), b = version_base(come);
    int order = version_compare(&a, &b);
    const struct record *loser = order < 0 ? held : come, *winner = order < 0 ? come : held;
    uint64_t now_ms = r->ops->now_ms(r->ctx);
    if (order == 0 || r->ops->lost == NULL || key->keyspace == ROW_KEYSPACE_LOST ||
        loser->stamp <= r->purge)
        return;
    bool apart = is_apart(winner, now_ms) ||
                 (is_hidden(r, loser, loser == held, now_ms) && is_writer_heard(r, winner));
    if (!apart || says_the_same(loser, winner, now_ms))
        return;
    for (unsigned i = 0; i < r->slots; i++) {
        struct replica_owner *owner = &r->owner[i];
        if (i == r->self || owner->id == 0)
            continue;
        hear_writer(owner, winner);
        if (version_value_known(loser, &owner->heard) &&
            (has_base(owner, winner) || PLANTED(quorum_lost_by_one)))
            return;
    }
    list(r, key, loser, now_ms);
}

void lost_free(struct replica *r)
{
    dots_free(&r->disk);
    buffer_free(&r->saying);
}

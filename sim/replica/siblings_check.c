#include "sim/replica/siblings_check.h"

#include "base/check.h"
#include "base/codec.h"
#include "base/number.h"
#include "replica/siblings.h"
#include "sim/replica/replica_floor.h"

#define PARTS_MAX 256u

struct history {
    struct writes all;
    struct writes read; /* the values that any write in `all` has read */
};

/* The writes that share one dot. */
struct batch {
    struct dot dot;
    uint64_t stamp;
    unsigned key, first; /* first: the id of the batch's first write */
    struct history history;
};

struct oracle {
    struct replica_rig *rig;
    struct oracle_write writes[SIBLINGS_WRITES_MAX];
    uint64_t stamps[SIBLINGS_WRITES_MAX]; /* each write's stamp; 0: it was never put */
    struct batch *batches[2 * SIBLINGS_WRITES_MAX];
    unsigned batches_count;
    /* each host's batch that is not put yet; stamp 0: none */
    struct batch edited[REPLICA_HOSTS_MAX];
};

struct decoded {
    struct dot dots[PARTS_MAX];
    unsigned count, empty; /* number of parts, and of parts without values */
    struct writes values;
};

void writes_join(struct writes *into, const struct writes *from)
{
    for (unsigned i = 0; i < ARRAY_SIZE(into->bits); i++)
        into->bits[i] |= from->bits[i];
}

unsigned writes_count(const struct writes *w)
{
    unsigned count = 0;
    for (unsigned i = 0; i < ARRAY_SIZE(w->bits); i++)
        count += (unsigned)__builtin_popcountll(w->bits[i]);
    return count;
}

struct oracle *oracle_new(struct replica_rig *rig)
{
    struct oracle *o = arena_alloc(&rig->arena, sizeof(*o));
    o->rig = rig;
    return o;
}

/* --- records --- */

static bool decode_value(struct oracle *o, unsigned key, struct slice *packed, struct decoded *d)
{
    uint64_t expire_ms, len, id;
    struct slice text;
    if (!take_varint(packed, &expire_ms) || !take_varint(packed, &len) ||
        !take_bytes(packed, len, &text) || number_parse_u64(text, &id) != 0 ||
        id >= SIBLINGS_WRITES_MAX)
        return false;
    if (writes_has(&d->values, (unsigned)id))
        world_fail(o->rig->world, "twice", "key %u has the value of write %" PRIu64 " twice", key,
                   id);
    writes_add(&d->values, (unsigned)id);
    const struct oracle_write *w = &o->writes[id];
    return w->key == key && !w->deletes && w->expire_ms == expire_ms;
}

static bool decode_parts(struct oracle *o, unsigned key, const struct record *r, struct decoded *d)
{
    struct slice in = r->versions, packed = r->value;
    uint8_t kind;
    uint64_t others, stamp, gone, values, counter;
    if (!take_u8(&in, &kind) || kind != 2 || !take_varint(&in, &others) || others >= PARTS_MAX)
        return false;
    d->dots[d->count++] = (struct dot){r->actor, r->counter};
    for (; d->count <= others; d->count++)
        if (!take_u64(&in, &d->dots[d->count].actor) ||
            !take_varint(&in, &d->dots[d->count].counter))
            return false;
    for (unsigned i = 0; i < d->count; i++) {
        if (!take_u64(&in, &stamp) || !take_varint(&in, &gone) || !take_varint(&in, &values))
            return false;
        if (values > SIBLINGS_VALUES_MAX)
            world_fail(o->rig->world, "bound", "a part of key %u has %" PRIu64 " values", key,
                       values);
        d->empty += values == 0;
        for (; values > 0; values--)
            if (!take_varint(&in, &counter) || !decode_value(o, key, &packed, d))
                return false;
    }
    return in.len == 0 && packed.len == 0 && version_check(r) == 0;
}

static void decode(struct oracle *o, unsigned key, const struct record *r, struct decoded *d)
{
    d->count = d->empty = 0;
    d->values = (struct writes){0};
    if (r != NULL && !decode_parts(o, key, r, d))
        world_fail(o->rig->world, "record", "a record of key %u is malformed", key);
}

static bool has_dot(const struct decoded *d, struct dot dot)
{
    for (unsigned i = 0; i < d->count; i++)
        if (d->dots[i].actor == dot.actor && d->dots[i].counter == dot.counter)
            return true;
    return false;
}

/* --- histories --- */

static void history_join(struct history *into, const struct history *from)
{
    writes_join(&into->all, &from->all);
    writes_join(&into->read, &from->read);
}

/* A row's history also includes all writes to its key in its host's version vector. */
static struct history history_of(const struct oracle *o, const struct replica_host *h, unsigned key,
                                 const struct decoded *d)
{
    struct history history = {0};
    const struct dots *seen = h != NULL && h->core != NULL ? replica_seen(h->core) : NULL;
    for (unsigned i = o->batches_count; i-- > 0;) {
        const struct batch *b = o->batches[i];
        if (b->key == key && !writes_has(&history.all, b->first) &&
            (has_dot(d, b->dot) || (seen != NULL && dots_has(seen, b->dot))))
            history_join(&history, &b->history);
    }
    return history;
}

void oracle_edited(struct oracle *o, const struct replica_host *h, const struct oracle_write *write,
                   const struct version_base *dot)
{
    struct batch *b = &o->edited[h->i];
    if (b->stamp != dot->stamp || b->dot.actor != dot->actor)
        *b = (struct batch){.dot = {dot->actor, dot->counter},
                            .stamp = dot->stamp,
                            .key = write->key,
                            .first = write->id};
    o->writes[write->id] = *write;
    writes_add(&b->history.all, write->id);
    writes_join(&b->history.read, &write->read);
}

/* Registers the host's edited batch when the host puts it. */
static void batch_add(struct oracle *o, const struct replica_host *h)
{
    struct batch *b = arena_dup(&o->rig->arena, &o->edited[h->i], sizeof(*b));
    struct decoded row;
    o->edited[h->i].stamp = 0;
    for (unsigned id = 0; id < SIBLINGS_WRITES_MAX; id++)
        o->stamps[id] = writes_has(&b->history.all, id) ? b->stamp : o->stamps[id];
    if (writes_count(&b->history.all) > 1)
        world_mark(o->rig->world, "writes_share_dot");
    decode(o, b->key, host_record(h, b->key), &row);
    struct history before = history_of(o, h, b->key, &row);
    history_join(&b->history, &before);
    /* A dot is used again when a process died before its record was in the log. */
    for (unsigned i = 0; i < o->batches_count; i++)
        if (o->batches[i]->dot.actor == b->dot.actor &&
            o->batches[i]->dot.counter == b->dot.counter)
            o->batches[i]->dot.counter = 0;
    CHECK(o->batches_count < ARRAY_SIZE(o->batches));
    o->batches[o->batches_count++] = b;
}

/* --- checks --- */

/* Returns true if a write with a stamp of at most `stamp` has read value `id`. */
static bool was_read(const struct oracle *o, unsigned id, uint64_t stamp)
{
    for (unsigned other = id + 1; other < SIBLINGS_WRITES_MAX; other++)
        if (o->stamps[other] != 0 && o->stamps[other] <= stamp &&
            writes_has(&o->writes[other].read, id))
            return true;
    return false;
}

static bool has_lasting_value(const struct oracle *o, unsigned id)
{
    const struct oracle_write *w = &o->writes[id];
    return !w->deletes && (w->expire_ms == 0 || w->expire_ms > hlc_wall_ms(o->rig->floor));
}

/* The lowest number from `id` on that is in a and not in b; SIBLINGS_WRITES_MAX: none. */
static unsigned next_only(const struct writes *a, const struct writes *b, unsigned id)
{
    while (id < SIBLINGS_WRITES_MAX) {
        uint64_t bits = (a->bits[id / 64] & ~b->bits[id / 64]) >> id % 64;
        if (bits != 0)
            return id + (unsigned)__builtin_ctzll(bits);
        id += 64 - id % 64;
    }
    return id;
}

#define writes_foreach_only(id, a, b) \
    for (uint32_t id = 0; ((id) = next_only(a, b, id)) < SIBLINGS_WRITES_MAX; (id)++)

static const struct writes nothing;

/* Checks a record against its history. A write below the floor no longer has a dot in the record,
 * but still replaces the values that it read. */
static void judge(struct oracle *o, const struct replica_host *h, unsigned key,
                  const struct decoded *d)
{
    struct history history = history_of(o, h, key, d);
    struct writes accounted = history.read;
    const char *what = h != NULL ? "a row" : "a read";
    hosts_floor(o->rig);
    writes_join(&accounted, &d->values);
    writes_foreach_only (id, &history.all, &accounted)
        if (has_lasting_value(o, id) && !was_read(o, id, o->rig->floor))
            world_fail(o->rig->world, "vanished",
                       "%s of key %u lacks value %u, which nobody replaced", what, key, id);
    writes_foreach_only (id, &d->values, &nothing)
        if (writes_has(&history.read, id) && has_lasting_value(o, id))
            world_fail(o->rig->world, "returned", "%s of key %u has value %u, which was replaced",
                       what, key, id);
}

static void judge_promised(struct oracle *o, unsigned key, const struct decoded *d,
                           const struct writes *promised)
{
    struct writes replaced = {0};
    writes_foreach_only (id, promised, &nothing)
        writes_join(&replaced, &o->writes[id].read);
    writes_foreach_only (id, &d->values, &nothing)
        if (writes_has(&replaced, id) && has_lasting_value(o, id))
            world_fail(o->rig->world, "read", "key %u shows value %u, which was replaced at quorum",
                       key, id);
    writes_join(&replaced, &d->values);
    writes_foreach_only (id, promised, &replaced)
        if (has_lasting_value(o, id) && !was_read(o, id, UINT64_MAX))
            world_fail(o->rig->world, "read", "key %u lacks value %u, which was acknowledged", key,
                       id);
}

static void note(const struct oracle *o, unsigned node, unsigned key, const struct record *record,
                 const struct decoded *d)
{
    BUFFER_AUTO struct buffer text = {0};
    if (!world_prints(o->rig->world) || record == NULL)
        return;
    siblings_vector_format(&text, record);
    writes_foreach_only (id, &d->values, &nothing)
        buffer_printf(&text, " %u", id);
    world_note(o->rig->world, node, "  key %u: %.*s", key, (int)text.len, (const char *)text.data);
}

struct writes oracle_put(struct oracle *o, const struct replica_host *h, unsigned key,
                         const struct record *record)
{
    const struct batch *edited = &o->edited[h->i];
    struct decoded d;
    decode(o, key, record, &d);
    note(o, h->i + 1, key, record, &d);
    if (edited->stamp != 0 && edited->key == key && has_dot(&d, edited->dot))
        batch_add(o, h);
    judge(o, h, key, &d);
    return d.values;
}

struct writes oracle_shown(struct oracle *o, unsigned key, const struct record *record,
                           const struct writes *promised)
{
    struct decoded d;
    decode(o, key, record, &d);
    note(o, 0, key, record, &d);
    judge(o, NULL, key, &d);
    judge_promised(o, key, &d, promised);
    return d.values;
}

struct writes oracle_final(struct oracle *o, const struct replica_host *h, unsigned key,
                           const struct record *record, const struct writes *promised)
{
    struct decoded d;
    decode(o, key, record, &d);
    judge(o, h, key, &d);
    judge_promised(o, key, &d, promised);
    if (d.empty > 0)
        world_fail(o->rig->world, "leftover", "key %u keeps %u parts without values", key, d.empty);
    return d.values;
}

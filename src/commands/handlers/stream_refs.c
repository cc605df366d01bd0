/* XDELEX, XACKDEL, and trimming by DELREF and ACKED. */
#include "handlers/stream_refs.h"

#include "base/mem.h"
#include "call/handlers.h"

#define SKIP_AFTER 64 /* entries in a row that are not pending; then a seek is cheaper */

bool stream_refs_parse(const struct call *c, int i, enum stream_refs *refs)
{
    if (*refs != REFS_DEFAULT)
        return false;
    *refs = call_arg_is(c, i, "keepref")  ? REFS_KEEP
            : call_arg_is(c, i, "delref") ? REFS_DELETE
            : call_arg_is(c, i, "acked")  ? REFS_ACKED
                                          : REFS_DEFAULT;
    return *refs != REFS_DEFAULT;
}

/* A copy of what is needed of all groups, which stays valid while the stream changes. */
struct readers {
    struct buffer names; /* for leaf_take_word() */
    size_t count;
    struct stream_id read; /* every group has read up to here */
};

#define READERS_AUTO __attribute__((cleanup(readers_free)))

static void readers_free(struct readers *readers)
{
    buffer_free(&readers->names);
}

static struct readers readers_of(struct call *c, struct collection *stream)
{
    struct readers readers = {.read = STREAM_ID_MAX};
    struct stream_group group;
    struct stream_walk walk;
    stream_group_walk(stream, &walk);
    while (stream_group_next(&walk, &group) &&
           call_may_hold(c, readers.names.len + group.name.len)) {
        leaf_append_word(&readers.names, group.name);
        readers.count++;
        if (stream_id_less(group.last, readers.read))
            readers.read = group.last;
    }
    return readers;
}

/* --- trimming --- */

uint64_t stream_trim_with_refs(struct call *c, struct collection *stream, uint64_t count)
{
    if (count == 0)
        return 0;
    READERS_AUTO struct readers readers = readers_of(c, stream);
    struct stream_id first = type_stream_first_id(stream);
    struct stream_entry entry;
    if (!type_stream_at(stream, count - 1, &entry)) /* last, so that one run asks for all three */
        return 0;
    struct stream_pending_query query = {.range = {first, entry.id}, .limit = UINT64_MAX};
    for (struct slice names = buffer_slice(&readers.names); leaf_take_word(&names, &query.group);) {
        BUFFER_AUTO struct buffer ids = {0};
        struct stream_pending pending;
        struct stream_walk walk;
        stream_pending_walk(stream, query, &walk);
        /* Entries that were deleted earlier stay pending. */
        while (stream_pending_next(&walk, &pending))
            if (type_stream_get(stream, pending.id, &entry))
                stream_id_append(&ids, pending.id);
        for (struct slice rest = buffer_slice(&ids); stream_id_take(&rest, &pending.id);)
            stream_pending_remove(stream, query.group, pending.id);
    }
    return type_stream_trim(stream, count, false);
}

struct cursor { /* over one group's pending entries */
    struct stream_walk walk;
    struct stream_pending at;
    bool valid;
};

/* Ids must ascend from call to call. */
static bool is_pending(struct cursor *cursors, size_t count, struct stream_id id)
{
    for (struct cursor *k = cursors; k < cursors + count; k++) {
        while (k->valid && stream_id_less(k->at.id, id))
            k->valid = stream_pending_next(&k->walk, &k->at);
        if (k->valid && stream_id_equal(k->at.id, id))
            return true;
    }
    return false;
}

static struct stream_id next_pending(const struct cursor *cursors, size_t count)
{
    struct stream_id id = STREAM_ID_MAX;
    for (const struct cursor *k = cursors; k < cursors + count; k++)
        if (k->valid && stream_id_less(k->at.id, id))
            id = k->at.id;
    return id;
}

/* Removes the first `count` entries of `span` that are not pending. The cursors end with that.
 * Only the leaves near pending entries are read. */
static uint64_t remove_unless_pending(struct call *c, struct collection *stream,
                                      struct stream_span span, uint64_t count,
                                      struct cursor *cursors, size_t groups)
{
    BUFFER_AUTO struct buffer runs = {0};
    struct stream_span run = {span.first,
                              0}; /* its ranks are those after the earlier runs are gone */
    struct collection_walk walk;
    struct stream_entry entry;
    uint64_t removed = 0;
    collection_walk(stream, span.first, span.count, false, &walk);
    collection_search_anew(&walk);
    while (removed < count && type_stream_next(&walk, &entry) && call_going(c)) {
        if (is_pending(cursors, groups, entry.id)) {
            if (run.count > 0)
                buffer_append(&runs, &run, sizeof(run));
            run = (struct stream_span){run.first + 1, 0};
        } else {
            uint64_t taken = 1;
            if ((run.count + 1) % SKIP_AFTER == 0)
                taken += type_stream_skip(stream, &walk, next_pending(cursors, groups),
                                          count - removed - 1);
            run.count += taken;
            removed += taken;
        }
    }
    buffer_append(&runs, &run, sizeof(run));
    for (size_t i = 0; i < runs.len / sizeof(run) && call_going(c); i++)
        type_stream_remove(stream, ((const struct stream_span *)runs.data)[i]);
    return removed;
}

uint64_t stream_trim_acked(struct call *c, struct collection *stream, uint64_t count,
                           struct stream_id last)
{
    if (count == 0)
        return 0;
    READERS_AUTO struct readers readers = readers_of(c, stream);
    struct stream_range range = {type_stream_first_id(stream),
                                 stream_id_less(last, readers.read) ? last : readers.read};
    if (!call_may_hold(c, readers.count * sizeof(struct cursor)))
        return 0;
    MEM_AUTO struct cursor *cursors = mem_alloc(readers.count * sizeof(*cursors));
    struct stream_pending_query query = {.range = range, .limit = UINT64_MAX, .search = true};
    struct stream_range front = range; /* below all pending entries: its leaves need not be read */
    struct slice names = buffer_slice(&readers.names);
    for (struct cursor *k = cursors; leaf_take_word(&names, &query.group); k++) {
        stream_pending_walk(stream, query, &k->walk);
        k->valid = stream_pending_next(&k->walk, &k->at);
        if (k->valid && !stream_id_less(front.end, k->at.id)) {
            front.end = k->at.id;
            stream_id_previous(&front.end);
        }
    }
    uint64_t all = type_stream_span(stream, range).count;
    uint64_t first = type_stream_span(stream, front).count, further = 0;
    if (first < count && first < all)
        further = remove_unless_pending(c, stream, (struct stream_span){first, all - first},
                                        count - first, cursors, readers.count);
    return call_going(c) ? further + type_stream_trim(stream, first < count ? first : count, false)
                         : 0;
}

/* --- XDELEX and XACKDEL --- */

enum outcome { OUTCOME_ABSENT = -1, OUTCOME_DELETED = 1, OUTCOME_KEPT = 2 }; /* as replied */

struct deletion {
    enum stream_refs refs;
    int first, end; /* the arguments that are ids */
};

static bool deletion_parse(struct call *c, int from, struct deletion *d)
{
    for (int i = from; i < c->argc; i++) {
        int64_t count;
        if (stream_refs_parse(c, i, &d->refs))
            continue;
        if (!call_arg_is(c, i, "ids") || ++i == c->argc) {
            reply_syntax_error(c);
            return false;
        }
        if (!call_arg_range(c, i, 1, INT64_MAX, "ERR Number of IDs must be a positive integer",
                            &count))
            return false;
        if (count >= c->argc - i) {
            reply_error(c, "ERR The `numids` parameter must match the number of arguments");
            return false;
        }
        d->first = i + 1;
        d->end = d->first + (int)count;
        i = d->end - 1;
    }
    CHECK(d->first > 0); /* the arity asks for more words than one option */
    return true;
}

static enum outcome delete_entry(struct collection *stream, const struct readers *readers,
                                 enum stream_refs refs, struct stream_id id)
{
    struct slice names = buffer_slice(&readers->names), group;
    struct stream_pending pending;
    if (refs == REFS_ACKED && stream_id_less(readers->read, id))
        return OUTCOME_KEPT;
    while (!stream->nodes.rows->stopped && leaf_take_word(&names, &group)) {
        if (refs == REFS_DELETE)
            stream_pending_remove(stream, group, id);
        else if (stream_pending_get(stream, group, id, &pending))
            return OUTCOME_KEPT;
    }
    return type_stream_delete(stream, id) ? OUTCOME_DELETED : OUTCOME_ABSENT;
}

/* With a `group`, only its pending entries count, and each is acknowledged first. */
static void delete_ids(struct call *c, struct open_key *key, const struct slice *group)
{
    READERS_AUTO struct readers readers = {0};
    struct collection *stream = &key->collection;
    struct deletion d = {0};
    struct stream_group found;
    struct stream_id id;
    bool deleted = false;
    if (!deletion_parse(c, group != NULL ? 3 : 2, &d))
        return;
    bool exists = group != NULL ? stream_group_get(stream, *group, &found) : key->found;
    for (int i = d.first; exists && i < d.end; i++)
        if (!stream_arg_id(c, i, &id))
            return;
    if (d.refs == REFS_DELETE || d.refs == REFS_ACKED)
        readers = readers_of(c, stream);
    reply_array(c, (uint64_t)(d.end - d.first));
    for (int i = d.first; i < d.end; i++) {
        if (!exists ||
            (group != NULL && !stream_pending_remove(stream, *group, stream_checked_id(c, i)))) {
            reply_int(c, OUTCOME_ABSENT);
            continue;
        }
        enum outcome outcome = delete_entry(stream, &readers, d.refs, stream_checked_id(c, i));
        deleted |= outcome == OUTCOME_DELETED;
        reply_int(c, group != NULL && outcome == OUTCOME_ABSENT ? OUTCOME_DELETED : outcome);
    }
    call_save(c, key, deleted ? EVENT_XDEL : EVENT_NONE);
}

void cmd_xdelex(struct call *c)
{
    OPEN_KEY_AUTO struct open_key stream;
    if (call_open(c, call_key(c, 1), TYPE_STREAM, &stream))
        delete_ids(c, &stream, NULL);
}

void cmd_xackdel(struct call *c)
{
    OPEN_KEY_AUTO struct open_key stream;
    if (stream_open_as_read(c, 1, &stream))
        delete_ids(c, &stream, &c->argv[2]);
}

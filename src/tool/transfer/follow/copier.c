#include "transfer/follow/copier.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "client/fields.h"
#include "transfer/scan_collections.h"

#define LARGE_WORDS 10000 /* a key is large if its commands exceed either */
#define LARGE_BYTES ((size_t)1 << 20)

struct copy {
    struct copier *copier;
    int database;
    enum copier_reason reason;
    struct sink *sink;      /* turns parts into commands */
    struct map *found;      /* of the current batch */
    struct failure skipped; /* of a key whose type Torc lacks */

    /* Of the key that is under way: */
    struct slice key;
    size_t words, bytes;
    bool is_split; /* Torc may hold a part of it */
};

int copier_flush(struct copier *c, struct failure *failure)
{
    c->waits_for_torc = true;
    int st = mirror_flush(c->mirror, failure);
    c->waits_for_torc = false;
    c->has_failed |= st < 0;
    c->on_progress(c->ctx);
    return st;
}

int copier_call(struct copier *c, int database, size_t argc, const struct slice *argv,
                struct failure *failure, struct resp_reply *ret_reply)
{
    c->waits_for_torc = true;
    int st = applier_call(&c->mirror->applier, mirror_target(c->mirror, database), argc, argv,
                          failure, ret_reply);
    c->waits_for_torc = false;
    c->has_failed |= st < 0;
    return st;
}

int copier_select(struct copier *c, int database, struct failure *failure)
{
    REPLY_AUTO struct resp_reply pong = {0};
    return copier_call(c, database, 1, (struct slice[]){slice_str("PING")}, failure, &pong);
}

void copier_tell_left_out(const struct copier *c)
{
    if (c->mirror->applier.empty_replies > 0) /* of XCLAIM */
        fputs("torc: pending entries are left out if their stream no longer has the entry. "
              "--verify names those streams.\n",
              stderr);
}

/* --- keys --- */

static int end_unit(struct copier *c, struct failure *failure)
{
    applier_end_unit(&c->mirror->applier);
    return applier_is_full(&c->mirror->applier) ? copier_flush(c, failure) : 0;
}

static int delete_key(struct copy *k, struct slice key, struct failure *failure)
{
    struct copier *c = k->copier;
    if (!c->has_databases)
        names_remove(&c->streams, key);
    applier_add(&c->mirror->applier, mirror_target(c->mirror, k->database), 2,
                (struct slice[]){slice_str("DEL"), key});
    return end_unit(c, failure);
}

static bool is_large(const struct copy *k)
{
    return k->words > LARGE_WORDS || k->bytes > LARGE_BYTES;
}

static int on_command(void *ctx, size_t argc, const struct slice *argv, struct buffer *error,
                      struct failure *failure)
{
    struct copy *k = ctx;
    k->is_split = is_large(k);
    int st = k->is_split ? end_unit(k->copier, failure) : 0;
    k->words += argc;
    for (size_t i = 0; i < argc; i++)
        k->bytes += argv[i].len;
    if (st == 0)
        st = mirror_write(k->copier->mirror, k->database, k->is_split, argc, argv, failure);
    k->copier->has_failed |= st < 0;
    return st;
}

static void on_stored(void *ctx, const struct sink_mark *mark)
{
}

static void forget_key(struct copy *k)
{
    k->words = k->bytes = 0;
    k->is_split = false;
}

/* Leaves nothing of the key that is under way. A flush drops the open unit. */
static int abandon_key(struct copy *k, struct failure *failure)
{
    struct applier *applier = &k->copier->mirror->applier;
    int st = k->words > 0 ? applier_flush(applier, failure) : 0;
    if (k->is_split && (delete_key(k, k->key, failure) < 0 || applier_flush(applier, failure) < 0))
        st = failure->status;
    k->copier->has_failed |= st < 0;
    forget_key(k);
    return st;
}

static void postpone(struct copier *c, struct slice key)
{
    struct sink_mark mark;
    sink_mark_key(&mark, key);
    if (!names_has(&c->postponed, key))
        fprintf(stderr,
                "torc: key %s is large and keeps changing. It is copied at the end, which "
                "lengthens the writers' pause.\n",
                mark.key);
    names_add(&c->postponed, key);
}

static int on_refusal(struct copy *k, struct slice why, struct failure *failure)
{
    struct sink_mark mark;
    bool was_changing = scan_collections_was_changing(why);
    sink_mark_key(&mark, k->key);
    if (!was_changing || k->copier->is_ending)
        return failure_set(failure, was_changing ? ST_CLOSED : ST_UNSUPPORTED, "key %s: %.*s.",
                           mark.key, (int)why.len, (const char *)why.data);
    postpone(k->copier, k->key);
    return abandon_key(k, failure);
}

static int on_entry(void *ctx, const struct entry_view *entry, struct failure *failure)
{
    static const struct sink_mark no_mark;
    struct copy *k = ctx;
    struct copier *c = k->copier;
    k->key = entry->key;
    map_put(k->found, entry->key, k);
    if (entry->part.kind == PART_REFUSED)
        return on_refusal(k, entry->value, failure);
    int st = part_store(k->sink, NULL, entry->key, entry, &no_mark, failure);
    if (st < 0 || entry->part.more)
        return st;
    if (part_forms[entry->part.kind].type == TYPE_STREAM)
        names_add(&c->streams, entry->key);
    if (is_large(k) && k->reason == COPIER_CHANGED)
        names_add(&c->large, entry->key);
    st = end_unit(c, failure);
    if (st == 0 && k->is_split) /* while a failure can still delete it */
        st = copier_flush(c, failure);
    if (st == 0)
        forget_key(k);
    return st;
}

static void on_skipped(void *ctx, struct slice key, const char *type)
{
    struct sink_mark mark;
    sink_mark_key(&mark, key);
    failure_set(&((struct copy *)ctx)->skipped, ST_UNSUPPORTED, "key %s: Torc has no type %s.",
                mark.key, type);
}

/* A source that has lost its data must neither overwrite nor delete a key, hence the two checks. */
static int copy_batch(void *ctx, struct masters_batch *b, struct failure *failure)
{
    struct copy *k = ctx;
    struct tracker *tracker = k->copier->tracker;
    struct failure why;
    int st = k->reason == COPIER_EXTRA ? masters_keep_missing(b, failure) : 0;
    if (st < 0 || b->keys.count == 0)
        return st;
    b->from.skipped = on_skipped;
    k->found = map_create(0);
    if (tracker != NULL)
        st = tracker_check(tracker, b->node, failure);
    if (st == 0)
        st = scan_keys(&b->from, &b->keys, on_entry, k, failure);
    if (st == 0 && k->skipped.status < 0)
        st = (*failure = k->skipped).status;
    if (st == 0 && tracker != NULL && map_count(k->found) < b->keys.count)
        st = tracker_check(tracker, b->node, failure);
    for (size_t i = 0; st == 0 && i < b->keys.count; i++)
        if (map_get(k->found, resp_reply_text(&b->keys.items[i])) == NULL)
            st = delete_key(k, resp_reply_text(&b->keys.items[i]), failure);
    map_free(k->found);
    CHECK(st < 0 || k->words == 0);
    return st < 0 && abandon_key(k, &why) < 0 ? (*failure = why).status : st;
}

int copier_copy(struct copier *c, int database, const struct resp_reply *keys,
                enum copier_reason reason, struct failure *failure)
{
    static const struct sink_ops ops = {.stored = on_stored};
    char name[NUMBER_TEXT_MAX];
    MEM_AUTO struct resp_reply *items = mem_alloc(keys->count * sizeof(*items));
    struct resp_reply due = {.items = items};
    for (size_t i = 0; i < keys->count; i++)
        if (c->is_ending || !names_has(&c->postponed, resp_reply_text(&keys->items[i])))
            items[due.count++] = keys->items[i];
    struct copy k = {.copier = c, .database = database, .reason = reason};
    k.sink = sink_create(c->mirror->applier.client, &ops, &k);
    sink_set_dry(k.sink, on_command, &k);
    snprintf(name, sizeof(name), "%d", database);
    int st = masters_read(c->masters, name, &due, copy_batch, &k, failure);
    sink_free(k.sink);
    return st;
}

void copier_postpone_busy(struct copier *c, const struct names *changed)
{
    struct slice key;
    for (size_t at = 0; !c->is_ending && names_next(changed, &at, &key);)
        if (names_has(&c->large, key))
            postpone(c, key);
}

/* --- libraries --- */

static int list_libraries(struct masters *m, size_t node, struct names *names, struct names *codes,
                          struct failure *failure)
{
    REPLY_AUTO struct resp_reply list = {0};
    const struct scan_from from = redis_source_scan(m->nodes[node]);
    int st =
        masters_call(m, node, 3, (const char *[]){"FUNCTION", "LIST", "WITHCODE"}, failure, &list);
    if (list.type == RESP_REPLY_ERROR && !client_error_is(&list, "ERR unknown"))
        return scan_unexpected(&from, "FUNCTION LIST", &list, failure);
    for (size_t i = 0; i < list.count; i++) {
        const char *name = fields_text(&list.items[i], "library_name");
        const struct resp_reply *code = fields_get(&list.items[i], "library_code");
        if (code == NULL || code->type != RESP_REPLY_STRING)
            return scan_unexpected(&from, "FUNCTION LIST", &list, failure);
        names_add(names, slice_str(name));
        names_add(codes, resp_reply_text(code));
        if (codes->has_overflowed)
            return failure_set(failure, ST_LIMIT, "the source's libraries are too large.");
        if (names_count(codes) > names_count(names))
            return failure_set(failure, ST_CLOSED,
                               "the source's masters have different code for library %.100s: load "
                               "the same on all.",
                               name);
    }
    return st;
}

/* After any change all are loaded again, since a function may have moved to another library. */
int copier_copy_libraries(struct copier *c, struct failure *failure)
{
    struct applier *applier = &c->mirror->applier;
    __attribute__((cleanup(names_clear))) struct names names = {0}, codes = {0};
    struct slice function = slice_str("FUNCTION"), text;
    int st = 0;
    for (size_t i = 0; st == 0 && i < c->masters->count; i++)
        st = c->masters->map.serves[i] ? list_libraries(c->masters, i, &names, &codes, failure) : 0;
    bool is_same = names_count(&codes) == names_count(&c->library_codes);
    for (size_t at = 0; names_next(&codes, &at, &text);)
        is_same &= names_has(&c->library_codes, text);
    if (st < 0 || is_same)
        return st;
    for (size_t at = 0; names_next(&c->library_names, &at, &text);)
        applier_add(applier, APPLIER_OWN_KEYSPACE, 3,
                    (struct slice[]){function, slice_str("DELETE"), text});
    for (size_t at = 0; names_next(&codes, &at, &text);)
        applier_add(applier, APPLIER_OWN_KEYSPACE, 4,
                    (struct slice[]){function, slice_str("LOAD"), slice_str("REPLACE"), text});
    applier_end_unit(applier);
    names_clear(&c->library_names);
    names_clear(&c->library_codes);
    names_move(&c->library_names, &names, 0);
    names_move(&c->library_codes, &codes, 0);
    return 0;
}

void copier_done(struct copier *c)
{
    names_clear(&c->postponed);
    names_clear(&c->streams);
    names_clear(&c->large);
    names_clear(&c->library_names);
    names_clear(&c->library_codes);
}

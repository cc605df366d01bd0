#include "call/call_edit.h"

#include "call/history_notes.h"
#include "call/host.h"
#include "call/place.h"
#include "node/config.h"
#include "node/log_splice.h"

#define COMPARED_BYTES    512 /* a replaced string has at most one run in each piece of this size */
#define REPLACED_RUNS_MAX 16

int call_read_unassembled(struct call *c, const struct key *key, struct record *ret_record)
{
    c->reads_parts = true;
    int st = call_read(c, key, ret_record);
    c->reads_parts = false;
    return st;
}

bool call_string_open(struct call *c, const struct key *key, struct call_string *ret_string)
{
    struct record record;
    c->reads_parts = true;
    int st = call_read_string(c, key, &record);
    c->reads_parts = false;
    if (call_ends(st))
        return false;
    if (st != 0)
        record = (struct record){0};
    *ret_string = (struct call_string){key, st == 0, record.value.len, record};
    return true;
}

void call_string_read(struct call *c, const struct call_string *s, uint64_t offset, size_t len,
                      uint8_t *to)
{
    if (record_is_header(&s->record))
        c->place->ops->read_part(c, s->key, offset, len, to);
    else
        edit_read(to, s->record.value, offset, len);
}

struct slice call_string_part(struct call *c, const struct call_string *s, uint64_t offset,
                              size_t len)
{
    CHECK(offset + len <= s->len);
    if (!record_is_header(&s->record))
        return slice_make(s->record.value.data + offset, len);
    uint8_t *to = buffer_reserve(call_scratch(c), len);
    call_string_read(c, s, offset, len, to);
    return slice_make(to, len);
}

static bool edits_in_place(const struct call *c, const struct call_string *s)
{
    bool is_long = s->len >= CALL_EDIT_BYTES_MIN || record_is_header(&s->record) ||
                   (call_settings(c)->debug_tiny_nodes && s->len >= CALL_EDIT_TINY_BYTES_MIN);
    return is_long &&
           (c->place != NULL ? c->place->ops->edit != NULL : !history_covers(c->shard, s->key));
}

uint64_t call_string_room(const struct call *c, const struct call_string *s,
                          const struct edit *edit)
{
    struct record base;
    uint64_t bytes = 0;
    if (s->len >= CALL_EDIT_BYTES_MIN && c->place == NULL && !history_covers(c->shard, s->key)) {
        const struct shard *owner =
            node_shard(c->node, node_shard_index(c->node, s->key->partition));
        bytes = log_splice_edit_bytes(owner->engine, s->key, edit, &base);
    }
    return bytes > 0 ? bytes : edit_length(edit, s->len);
}

static void edit_in_place(struct call *c, const struct key *key, const struct record *old,
                          const struct edit *edit, enum event event)
{
    const struct record base = record_make(old->value, record_expiry(old), false);
    if (c->place != NULL) {
        c->place->ops->edit(c, key, &base, edit);
    } else {
        call_touch(c, key);
        shard_edit(c->shard, key, &base, edit);
        c->gate = c->shard->turn;
    }
    call_event(c, event, key);
}

void call_string_edit(struct call *c, const struct call_string *s, const struct edit *edit,
                      enum event event)
{
    if (!edits_in_place(c, s)) {
        uint64_t len = edit_length(edit, s->len);
        uint8_t *to = buffer_reserve(call_scratch(c), len);
        edit_apply(to, s->record.value, edit);
        call_put(c, s->key, slice_make(to, len), call_expiry_kept(c, s->found, &s->record), event);
        return;
    }
    edit_in_place(c, s->key, &s->record, edit, event);
}

/* Trims the words that are equal from both ends of [begin, end). */
static struct edit_run differing_run(const uint8_t *old, const uint8_t *new, size_t begin,
                                     size_t end)
{
    while (end - begin > 8 && memcmp(old + begin, new + begin, 8) == 0)
        begin += 8;
    while (end - begin > 8 && memcmp(old + end - 8, new + end - 8, 8) == 0)
        end -= 8;
    return (struct edit_run){begin, slice_make(new + begin, end - begin)};
}

/* Returns the number of runs, or 0 if there are too many. */
static size_t differing_runs(const uint8_t *old, struct slice new,
                             struct edit_run runs[REPLACED_RUNS_MAX])
{
    size_t count = 0;
    for (size_t at = 0; at < new.len; at += COMPARED_BYTES) {
        size_t len = new.len - at < COMPARED_BYTES ? new.len - at : COMPARED_BYTES;
        if (memcmp(old + at, new.data + at, len) == 0)
            continue;
        if (count == REPLACED_RUNS_MAX)
            return 0;
        runs[count++] = differing_run(old, new.data, at, at + len);
    }
    return count;
}

void call_string_replace(struct call *c, const struct key *key, const struct record *old,
                         struct slice value, enum event event)
{
    struct edit_run runs[REPLACED_RUNS_MAX];
    struct edit edit = {runs, 0};
    if (c->place == NULL && node_upgraded(c->node) && value.len == old->value.len &&
        !history_covers(c->shard, key))
        edit.count = differing_runs(old->value.data, value, runs);
    if (edit.count > 0)
        edit_in_place(c, key, old, &edit, event);
    else
        call_put(c, key, value, record_expiry(old), event);
}

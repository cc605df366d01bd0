#include "call/call_edit.h"

#include "call/history_notes.h"
#include "call/host.h"
#include "call/place.h"
#include "node/config.h"
#include "node/log_splice.h"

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
    const struct record base = record_make(s->record.value, record_expiry(&s->record), false);
    if (c->place != NULL) {
        c->place->ops->edit(c, s->key, &base, edit);
    } else {
        call_touch(c, s->key);
        shard_edit(c->shard, s->key, &base, edit);
        c->gate = c->shard->turn;
    }
    call_event(c, event, s->key);
}

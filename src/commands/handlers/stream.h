/* What the handlers of streams share: ids as arguments, replies, and finding a group. A function
 * that returns false has replied with an error, or the run has failed. */
#pragma once

#include "call/call_collection.h"
#include "types/type_stream_groups.h"

#define STREAM_BAD_ID "ERR Invalid stream ID specified as stream command argument"

/* For "%.*s". */
#define STREAM_SHOWN(slice) (int)(slice).len, (const char *)(slice).data

static inline bool stream_arg_is(const struct call *c, int i, const char *sign)
{
    return slice_equal(c->argv[i], slice_str(sign));
}

/* "ms-seq", or "ms" for "ms-0". */
bool stream_arg_id(struct call *c, int i, struct stream_id *ret_id);
/* Checks the ids from argv[first] to the end. stream_checked_id() then returns each. */
bool stream_arg_ids(struct call *c, int first);
struct stream_id stream_checked_id(const struct call *c, int i);
/* The start or end of a range: also "-" and "+", and "(id" to leave the id out. */
bool stream_arg_bound(struct call *c, int i, bool is_end, struct stream_id *ret_id);

/* Opens the stream at argv[key], and sends `keymiss` if it is absent. For the writes where Redis
 * sends that event. */
bool stream_open_as_read(struct call *c, int key, struct open_key *ret_stream);
/* Both reply NOGROUP if the group at argv[name] is absent. The first is for XGROUP and XINFO. */
bool stream_find_group(struct call *c, struct open_key *stream, int name,
                       struct stream_group *ret_group);
bool stream_find_key_and_group(struct call *c, struct open_key *stream, int name,
                               struct stream_group *ret_group);
/* Updates the consumer's seen time, and creates it if necessary. `active`: it has got new pending
 * entries. Returns true if it is new. */
bool stream_see_consumer(struct call *c, struct collection *stream, struct slice group,
                         struct slice name, bool active);

/* Clocks of nodes differ, so `then_ms` may be in the future. */
static inline int64_t stream_idle_ms(const struct call *c, uint64_t then_ms)
{
    return c->now_ms > then_ms ? (int64_t)(c->now_ms - then_ms) : 0;
}

void stream_reply_id(struct call *c, struct stream_id id);
void stream_reply_entry(struct call *c, struct stream_entry entry);
void stream_reply_span(struct call *c, struct collection *stream, struct stream_span span,
                       bool reverse);
/* `ids` is a sequence of ids in storage format. stream_reply_entries() gives a deleted entry as its
 * id and a null. */
void stream_reply_ids(struct call *c, struct slice ids);
void stream_reply_entries(struct call *c, struct collection *stream, struct slice ids);
void stream_reply_bad_subcommand(struct call *c, const char *container);

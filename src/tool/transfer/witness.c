#include "transfer/witness.h"

#include "client/keyspaces.h"
#include "client/now.h"
#include "client/retry.h"
#include "transfer/part.h"
#include "types/leaf.h"

#define CLOCK_SLACK_MS 2000 /* how far the server's clock may be ahead */

static bool goes_by_length(enum part_kind kind)
{
    return kind == PART_LIST || kind == PART_ENTRIES;
}

static bool may_have_expired(const struct witness *w)
{
    return w->expires_at_ms != 0 && w->expires_at_ms < (int64_t)wall_ms() + CLOCK_SLACK_MS;
}

int witness_enter(struct witness *w, struct sink *sink, struct failure *failure)
{
    char name[CLIENT_KEYSPACE_BYTES_MAX + 1];
    if (w->client == NULL || strcmp(keyspaces_current(w->client, name), w->keyspace) == 0)
        return 0;
    int st = sink_finish(sink, failure);
    if (st == 0)
        st = keyspaces_check_limit(w->client, failure, &w->may_evict);
    if (st == 0)
        keyspaces_current(w->client, w->keyspace);
    return st;
}

void witness_note(struct witness *w, const struct entry_view *entry)
{
    struct slice rows = entry->value, row;
    if (entry->part.number == 1) {
        w->kind = entry->part.kind;
        w->expected = w->expires_at_ms = 0;
    }
    if (entry->part.kind != w->kind || w->kind > PART_ENTRIES)
        return;
    while (goes_by_length(w->kind) && leaf_take_word(&rows, &row))
        w->expected++;
    while (w->expected == 0 && leaf_take_word(&rows, &row)) {
        buffer_clear(&w->member);
        buffer_reserve(&w->member, 1); /* the empty member is not NULL */
        buffer_append_slice(&w->member, part_take_word(&row));
        part_take_word(&row);
        w->expires_at_ms = part_take_number(&row);
        w->expected = !may_have_expired(w);
    }
}

int witness_check(struct witness *w, struct sink *sink, struct slice key, struct failure *failure)
{
    static const char *const reads[] = {[PART_HASH] = "HEXISTS",
                                        [PART_SET] = "SISMEMBER",
                                        [PART_LIST] = "LLEN",
                                        [PART_ZSET] = "ZSCORE",
                                        [PART_ENTRIES] = "XLEN"};
    REPLY_AUTO struct resp_reply found = {0}, deleted = {0};
    if (!w->may_evict || w->expected == 0)
        return 0;
    const struct slice read[] = {slice_str(reads[w->kind]), key, buffer_slice(&w->member)};
    int st = retry_read(w->client, goes_by_length(w->kind) ? 2 : 3, read, failure, &found);
    if (found.type == RESP_REPLY_ERROR && !client_error_is(&found, "NOPERM"))
        sink_spoil(sink, resp_reply_text(&found));
    bool lacks = found.type == RESP_REPLY_NIL ||
                 (found.type == RESP_REPLY_INTEGER && found.integer < w->expected);
    if (st < 0 || !lacks || may_have_expired(w))
        return st;
    st = client_call(w->client, 2, (struct slice[]){slice_str("DEL"), key}, failure, &deleted);
    if (st == 0 && (deleted.type != RESP_REPLY_INTEGER || deleted.integer != 0))
        sink_spoil(
            sink,
            slice_str(
                "the key was evicted or changed while it was written, so it is not stored. "
                "Lift the keyspace's limit until the move is over: KEYSPACE ALTER name MAXSIZE 0"));
    return st;
}

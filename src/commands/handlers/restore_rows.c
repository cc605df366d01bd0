/* RESTOREROWS: `torc backup restore` uses it to write a collection of any size from the backup's
 * raw rows.
 *
 *   RESTOREROWS key token NODES number node [number node ...]    any number of times; then
 *   RESTOREROWS key token HEAD head unix-time-milliseconds [NX]  0: it never expires
 *
 * Tree nodes go into an open object (types/nodes.h), whose owner row keeps their totals. The head
 * is stored only if its totals match, which closes the object. Until then the key keeps its old
 * value. So no flush, sweep or repeated request leaves a key with an incomplete tree.
 *
 * With NX an existing key stays, and the reply is null. The object is closed, and so is garbage.
 *
 * The input is untrusted. The object's id is a digest of token and key, so no request can name
 * another key's tree, and a closed object accepts no more writes. Each node is validated in
 * isolation, and an inline head completely. Inconsistent nodes make a collection that reads as
 * damaged.
 *
 * A restored etcd store continues at a far higher revision, with all earlier ones compacted. */
#include <sodium/crypto_hash_sha256.h>

#include "call/call_collection.h"
#include "call/handlers.h"
#include "etcd/state.h"
#include "types/verify.h"

#define TOKEN_BYTES_MAX   64
#define RESTORE_REVISIONS 1000000000 /* skipped if the store's revision is ahead of the clock */
#define NODES_MAX         1024       /* in one command */
/* An idle object refuses writes well before the sweep may delete it, because the lane would not
 * notice the sweep's mark. */
#define IDLE_MS_MAX (NODES_OPEN_MS - NODES_OPEN_MS / 24)

enum { ARG_KEY = 1, ARG_TOKEN, ARG_WORD, ARG_FIRST };

struct object {
    const struct key *key;
    uint8_t id[crypto_hash_sha256_BYTES]; /* only the first HEAD_OBJECT_BYTES are used */
    struct nodes_owner owner;
};

static void object_name(const struct call *c, struct object *o)
{
    crypto_hash_sha256_state digest;
    const uint8_t token_len = (uint8_t)c->argv[ARG_TOKEN].len;
    crypto_hash_sha256_init(&digest);
    crypto_hash_sha256_update(&digest, &token_len, 1);
    crypto_hash_sha256_update(&digest, c->argv[ARG_TOKEN].data, token_len);
    crypto_hash_sha256_update(&digest, o->key->bytes.data, o->key->bytes.len);
    crypto_hash_sha256_final(&digest, o->id);
}

/* An object without an owner row is open and empty. Returns false if the handler must stop. */
static bool object_open(struct call *c, struct object *o)
{
    uint8_t name[NODES_OWNER_KEY_BYTES];
    struct slice row;
    *o = (struct object){.key = call_key(c, ARG_KEY)};
    object_name(c, o);
    int st = call_node_get(c, o->key, nodes_owner_key(name, o->id), &row);
    if (st == 0 && (nodes_owner_decode(row, &o->owner) != 0 || o->owner.state != NODES_OPEN ||
                    c->now_ms > o->owner.written_ms + IDLE_MS_MAX)) {
        reply_error(c, "ERR The restore of this key with this token is over. Begin again with "
                       "another token");
        return false;
    }
    o->owner.key = o->key->bytes;
    return st != ST_COLD;
}

static void object_put(struct call *c, struct object *o, enum nodes_owner_state state)
{
    uint8_t name[NODES_OWNER_KEY_BYTES];
    BUFFER_AUTO struct buffer row = {0};
    o->owner.state = state;
    o->owner.written_ms = c->now_ms;
    nodes_owner_encode(&row, &o->owner);
    call_node_put(c, o->key, nodes_owner_key(name, o->id), buffer_slice(&row));
}

/* Validates the nodes and adds them to the object's totals. Returns false after an error reply. */
static bool check_nodes(struct call *c, struct object *o)
{
    uint8_t name[NODES_KEY_BYTES];
    struct slice row;
    int64_t number = 0;
    for (int i = ARG_FIRST; i < c->argc; i += 2) {
        if (!call_arg_range(c, i, number + 1, INT64_MAX - 1,
                            "ERR The numbers of nodes must be positive, and ascend", &number))
            return false;
        if (!verify_node_row(c->argv[i + 1], &o->owner.totals)) {
            reply_error(c, "ERR A node is malformed");
            return false;
        }
        if (call_node_get(c, o->key, nodes_key(name, o->id, (uint64_t)number), &row) == 0) {
            reply_error(c, "ERR A node was sent before");
            return false;
        }
    }
    return true;
}

static uint64_t write_bytes(const struct call *c)
{
    uint64_t bytes = 0;
    for (int i = 0; i < c->argc; i++)
        bytes += c->argv[i].len + SHARD_WRITE_BYTES;
    return bytes;
}

static void restore_nodes(struct call *c)
{
    uint8_t name[NODES_KEY_BYTES];
    struct object o;
    int64_t number;
    if (!object_open(c, &o) || !check_nodes(c, &o) || !call_may_write(c, write_bytes(c)))
        return;
    shard_atomic_begin(c->shard);
    object_put(c, &o, NODES_OPEN);
    for (int i = ARG_FIRST; i < c->argc; i += 2) {
        CHECK(call_arg_i64(c, i, &number));
        call_node_put(c, o.key, nodes_key(name, o.id, (uint64_t)number), c->argv[i + 1]);
    }
    shard_atomic_end(c->shard);
    reply_ok(c);
}

/* Gives the head the object's id. Returns false if the handler must stop. */
static bool claim_object(struct call *c, struct head *head, struct object *o)
{
    if (!object_open(c, o))
        return false;
    if (!nodes_totals_equal(o->owner.totals, nodes_totals_of(head))) {
        reply_error(c, "ERR The nodes that were sent are not all of this head's, or the keyspace "
                       "was flushed meanwhile. Begin again with another token");
        return false;
    }
    memcpy(head->object, o->id, HEAD_OBJECT_BYTES);
    return true;
}

/* Clients may have seen later revisions than the backup's: from the replaced store, the lost store,
 * or an earlier restore of this backup. So the revision becomes the time in microseconds, which
 * grows faster than any store's revision. Returns false if the head is malformed. */
static bool raise_revision(struct head *head, const struct record *old, uint64_t now_ms)
{
    struct etcd_head restored, replaced = {0};
    struct head old_head;
    if (!etcd_head_decode(head, &restored))
        return false;
    if (old != NULL && record_typed(old) && head_is_etcd(old->value) &&
        head_decode(old->value, &old_head) == 0)
        etcd_head_decode(&old_head, &replaced); /* a damaged head has no revision */
    int64_t seen = restored.revision > replaced.revision ? restored.revision : replaced.revision;
    int64_t now_us = (int64_t)now_ms * 1000;
    etcd_head_raise(&restored, now_us > seen ? now_us : seen + RESTORE_REVISIONS);
    etcd_head_encode(&restored, head);
    return true;
}

static void restore_head(struct call *c, bool nx)
{
    const struct key *key = call_key(c, ARG_KEY);
    BUFFER_AUTO struct buffer value = {0};
    struct record old;
    struct head head;
    struct object o;
    int64_t expire_ms;
    if (!call_arg_range(c, ARG_FIRST + 1, 0, INT64_MAX,
                        "ERR The expiry must be a Unix time in milliseconds, or 0", &expire_ms))
        return;
    int st = call_look(c, key, &old);
    if (st == ST_COLD)
        return;
    if (!verify_head(c->argv[ARG_FIRST], &head) ||
        (head.type == TYPE_ETCD && !raise_revision(&head, st == 0 ? &old : NULL, c->now_ms))) {
        reply_error(c, "ERR The head is malformed, or of a newer version of Torc");
        return;
    }
    if ((!head.is_inline && !claim_object(c, &head, &o)) || !call_may_write(c, write_bytes(c)))
        return;
    if (nx && st == 0) {
        if (!head.is_inline)
            object_put(c, &o, NODES_OWNED);
        reply_null(c);
        return;
    }
    head_encode(&value, &head);
    const struct record record = record_make(buffer_slice(&value), (uint64_t)expire_ms, true);
    shard_atomic_begin(c->shard);
    if (!head.is_inline)
        object_put(c, &o, NODES_OWNED);
    call_move_due(c, key, 0, record_fields_due_ms(&record));
    if (record_live(&record, c->now_ms))
        call_write(c, key, &record, EVENT_RESTORE);
    else if (st == 0)
        call_delete(c, key, EVENT_DEL);
    shard_atomic_end(c->shard);
    reply_ok(c);
}

void cmd_restorerows(struct call *c)
{
    bool nx = c->argc == ARG_FIRST + 3 && call_arg_is(c, ARG_FIRST + 2, "NX");
    if (c->argv[ARG_TOKEN].len > TOKEN_BYTES_MAX)
        reply_error(c, "ERR A token has at most %d bytes", TOKEN_BYTES_MAX);
    else if (c->argc > ARG_FIRST + 2 * NODES_MAX)
        reply_error(c, "ERR One command takes at most %d nodes", NODES_MAX);
    else if (call_arg_is(c, ARG_WORD, "NODES") && (c->argc - ARG_FIRST) % 2 == 0)
        restore_nodes(c);
    else if (call_arg_is(c, ARG_WORD, "HEAD") && (c->argc == ARG_FIRST + 2 || nx))
        restore_head(c, nx);
    else
        reply_error(c, "ERR syntax error");
}

/* The fake environment of the replica in fuzz_replica_step.c: rows (some cold), a clock, and a
 * network that only records the last requests. Also reads the fuzz input as a script, in which most
 * numbers are small or close to the replica's own. */
#pragma once

#include <stdlib.h>
#include <string.h>

#include "base/hlc.h"
#include "base/mem.h"
#include "base/prng.h"
#include "base/status.h"
#include "replica/replay.h"
#include "replica/replica_private.h"

#define PLACE    9u
#define KEYSPACE 4u /* KEYSPACE + 1 is dropped, KEYSPACE + 2 is not known yet */
#define BEGIN_MS UINT64_C(1700000000000)
#define SKEW_MS  40500
#define CLIENTS  8u
#define WALKS    3u

struct row {
    struct buffer key, record; /* an empty record means that the key is known to be absent */
    uint32_t keyspace;
    bool cold;
};

struct client {
    struct replica_write write;
    struct replica_read read;
    uint8_t does;
    bool writes, reads;
};

struct fetch {
    struct replica_fetch *fetch;
    struct key key;
};

struct world {
    const uint8_t *data;
    size_t size;
    struct replica *r;
    struct ring_row map;
    struct row *rows;
    unsigned rows_count;
    struct buffer state;
    struct replay replay; /* fed with all stored records and states */
    struct fetch *fetches;
    unsigned fetches_count;
    struct replica_walk *walks[WALKS]; /* walks that wait for a page */
    struct latest_pool latest;
    struct client clients[CLIENTS];
    struct prng random;
    uint64_t clock, now_us, frozen, freezes;
    uint64_t sent[MESSAGE_Q_SCRUBBED - MESSAGE_Q_WRITE + 1]; /* the last id, stream or round */
    uint64_t sent_to[MESSAGE_Q_SCRUBBED - MESSAGE_Q_WRITE + 1];
    uint64_t source;
    uint32_t page;  /* the page of rows that the replica last requested */
    uint64_t range; /* the range that the replica is comparing */
};

/* --- the script --- */

static uint8_t byte(struct world *w)
{
    if (w->size == 0)
        return 0;
    w->size--;
    return *w->data++;
}

static uint64_t number(struct world *w)
{
    uint8_t kind = byte(w);
    if (kind < 230)
        return kind % 16;
    if (kind < 240)
        return UINT64_MAX - kind % 4;
    uint64_t value = 0;
    for (unsigned i = 0; i < 8; i++)
        value = value << 8 | byte(w);
    return value;
}

static struct slice raw(struct world *w)
{
    size_t len = byte(w);
    len = len < w->size ? len : w->size;
    struct slice bytes = slice_make(w->data, len);
    w->data += len;
    w->size -= len;
    return bytes;
}

/* --- the replica's callbacks --- */

static uint64_t on_now_ms(void *ctx)
{
    return BEGIN_MS + ((struct world *)ctx)->now_us / 1000;
}

static uint64_t on_now_us(void *ctx)
{
    return ((struct world *)ctx)->now_us;
}

static struct row *row_of(struct world *w, const struct key *key, bool make)
{
    for (unsigned i = 0; i < w->rows_count; i++)
        if (w->rows[i].keyspace == key->keyspace &&
            slice_equal(buffer_slice(&w->rows[i].key), key->bytes))
            return &w->rows[i];
    if (!make)
        return NULL;
    w->rows = mem_realloc(w->rows, (w->rows_count + 1) * sizeof(*w->rows));
    struct row *row = &w->rows[w->rows_count++];
    *row = (struct row){.keyspace = key->keyspace};
    buffer_append_slice(&row->key, key->bytes);
    return row;
}

static int on_get(void *ctx, const struct key *key, enum replica_access how,
                  struct record *ret_record)
{
    struct world *w = ctx;
    const struct row *row = row_of(w, key, false);
    if (row == NULL ? w->freezes > 0 : row->cold)
        return ST_COLD;
    return row == NULL || row->record.len == 0
               ? ST_NOTFOUND
               : record_decode(buffer_slice(&row->record), ret_record);
}

static void on_put(void *ctx, const struct key *key, const struct record *record)
{
    struct world *w = ctx;
    struct buffer bytes = {0};
    record_encode(&bytes, record); /* copy first: `record` may point into the row */
    CHECK(version_check(record) == 0);
    replay_record(&w->replay, key, record);
    struct row *row = row_of(w, key, true);
    buffer_free(&row->record);
    row->record = bytes;
    row->cold = false;
}

static void on_fetch(void *ctx, const struct key *key, struct replica_fetch *fetch)
{
    struct world *w = ctx;
    w->fetches = mem_realloc(w->fetches, (w->fetches_count + 1) * sizeof(*w->fetches));
    w->fetches[w->fetches_count++] = (struct fetch){.fetch = fetch, .key = *key};
}

static void on_fetch_cancel(void *ctx, struct replica_fetch *fetch)
{
    struct world *w = ctx;
    for (unsigned i = 0; i < w->fetches_count; i++)
        if (w->fetches[i].fetch == fetch)
            w->fetches[i--] = w->fetches[--w->fetches_count];
}

static bool on_later(void *ctx, const struct key *key, uint64_t stamp)
{
    return stamp <= ((struct world *)ctx)->frozen;
}

static uint64_t on_freezes(void *ctx)
{
    return ((struct world *)ctx)->freezes;
}

static void on_keep(void *ctx, struct slice state)
{
    struct world *w = ctx;
    buffer_clear(&w->state);
    buffer_append_slice(&w->state, state);
    replay_state(&w->replay, state);
}

static uint64_t on_stamp(void *ctx)
{
    struct world *w = ctx;
    uint64_t now = hlc_stamp(on_now_ms(w), 0);
    w->clock = now > w->clock ? now : w->clock + 1;
    return w->clock;
}

static int on_merge(void *ctx, uint64_t stamp)
{
    struct world *w = ctx;
    if (stamp > hlc_stamp(on_now_ms(w) + SKEW_MS, 0))
        return ST_RANGE;
    if (stamp % 32 == 31)
        return ST_AGAIN;
    w->clock = stamp > w->clock ? stamp : w->clock;
    return 0;
}

static uint64_t on_random(void *ctx)
{
    return prng_u64(&((struct world *)ctx)->random);
}

static void on_send(void *ctx, const struct raft_message *m)
{
    struct world *w = ctx;
    BUFFER_AUTO struct buffer bytes = {0};
    struct raft_message got;
    message_encode(&bytes, m);
    struct slice encoded = buffer_slice(&bytes);
    CHECK(message_decode(&encoded, &got) == 0);
    uint64_t *sent = &w->sent[m->code - MESSAGE_Q_WRITE];
    w->sent_to[m->code - MESSAGE_Q_WRITE] = m->to;
    switch (m->code) {
    case MESSAGE_Q_WRITE:
        *sent = m->q_write.id;
        break;
    case MESSAGE_Q_READ:
        *sent = m->q_read.id;
        break;
    case MESSAGE_Q_WANT:
        *sent = m->q_want.stream;
        w->page = m->q_want.page;
        break;
    case MESSAGE_Q_ROWS:
        *sent = m->q_rows.stream;
        w->source = m->q_rows.source;
        break;
    case MESSAGE_Q_FLOOR:
        *sent = m->q_floor.round;
        break;
    case MESSAGE_Q_SCRUB:
        *sent = m->q_scrub.id;
        w->range = m->q_scrub.page;
        break;
    default:
        break;
    }
}

static enum replica_space on_space(void *ctx, uint32_t keyspace)
{
    return keyspace == KEYSPACE + 1   ? REPLICA_SPACE_GONE
           : keyspace == KEYSPACE + 2 ? REPLICA_SPACE_NEW
                                      : REPLICA_SPACE_THERE;
}

static bool on_there(void *ctx, uint64_t replica)
{
    return ((struct world *)ctx)->now_us / 8000000 % 4 != replica;
}

static uint64_t on_lost(void *ctx, uint32_t keyspace, uint64_t bytes)
{
    return keyspace == KEYSPACE ? 1000 : 0;
}

static void on_walk(void *ctx, struct replica_walk *walk)
{
    struct world *w = ctx;
    unsigned slot = 0;
    while (slot < WALKS && w->walks[slot] != NULL)
        slot++;
    CHECK(slot < WALKS);
    w->walks[slot] = walk;
    walk->impl = w;
}

static void on_walk_end(void *ctx, struct replica_walk *walk)
{
    struct world *w = ctx;
    for (unsigned i = 0; i < WALKS; i++)
        w->walks[i] = w->walks[i] == walk ? NULL : w->walks[i];
    walk->impl = NULL;
}

static const struct replica_ops ops = {
    .space = on_space,
    .get = on_get,
    .put = on_put,
    .fetch = on_fetch,
    .fetch_cancel = on_fetch_cancel,
    .later = on_later,
    .freezes = on_freezes,
    .keep = on_keep,
    .stamp = on_stamp,
    .now_ms = on_now_ms,
    .now_us = on_now_us,
    .random = on_random,
    .merge = on_merge,
    .send = on_send,
    .there = on_there,
    .lost = on_lost,
    .walk = on_walk,
    .walk_end = on_walk_end,
};

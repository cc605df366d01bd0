/* Fixture: one real replica with one row. The test plays the two other replicas, and chooses the
 * order of their replies. replica.c and replica_messages.c are compiled in, so that bugs can be
 * planted there. */
#pragma once

#ifndef TORC_PLANTED
#define TORC_PLANTED
#endif

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>

#include "base/prng.h"
#include "base/status.h"
#include "replica/replay.h"
#include "replica/replica.c"
#include "replica/replica_messages.c"

#define PLACE    9u
#define KEYSPACE 4u
#define TICK_US  20000u
#define DELETED  UINT64_C(1000) /* the stamp of a DEL that the floor passes */

struct hand {
    struct replica *core;
    struct prng random;
    struct buffer state; /* the last persisted state */
    struct buffer row;   /* the record under the key, encoded; empty: none */
    struct buffer scratch;
    struct dots told; /* the dots that the replica reported as seen */
    uint64_t clock, now_us, asked, written;
    bool beaten;                 /* the `beaten` flag of its last reply */
    uint64_t merges_to;          /* highest stamp that the clock accepts; 0: any */
    uint32_t heard_to;           /* highest keyspace id that the node knows; 0: all */
    uint32_t flushed, outlived;  /* results of replica_ops.flushed */
    bool anew;                   /* the node is re-bootstrapping a cluster */
    struct replica_walk *walk;   /* the walk that waits for a page */
    bool cold;                   /* the row is only on disk */
    struct replica_fetch *fetch; /* the last one that was asked for */
    struct replay *replay;       /* the log replay passed to the replica at start */
};

static struct key the_key(void)
{
    return (struct key){
        .bytes = slice_str("k"), .hash = 1, .keyspace = KEYSPACE, .partition = PLACE};
}

/* --- the replica's callbacks --- */

static int on_get(void *ctx, const struct key *key, enum replica_access how,
                  struct record *ret_record)
{
    struct hand *h = ctx;
    if (h->cold)
        return ST_COLD;
    return h->row.len == 0 ? ST_NOTFOUND : record_decode(buffer_slice(&h->row), ret_record);
}

static void on_fetch(void *ctx, const struct key *key, struct replica_fetch *fetch)
{
    ((struct hand *)ctx)->fetch = fetch;
}

static void on_put(void *ctx, const struct key *key, const struct record *record)
{
    struct hand *h = ctx;
    struct buffer row = {0};
    record_encode(&row, record);
    buffer_free(&h->row);
    h->row = row;
}

static bool on_later(void *ctx, const struct key *key, uint64_t stamp)
{
    return false;
}

static uint64_t on_freezes(void *ctx)
{
    return 0;
}

static void on_keep(void *ctx, struct slice state)
{
    struct hand *h = ctx;
    buffer_clear(&h->state);
    buffer_append_slice(&h->state, state);
}

static uint64_t on_stamp(void *ctx)
{
    return ++((struct hand *)ctx)->clock;
}

static uint64_t on_now_ms(void *ctx)
{
    return 1;
}

static uint64_t on_now_us(void *ctx)
{
    return ((struct hand *)ctx)->now_us;
}

static uint64_t on_random(void *ctx)
{
    return prng_u64(&((struct hand *)ctx)->random);
}

static int on_merge(void *ctx, uint64_t stamp)
{
    struct hand *h = ctx;
    if (h->merges_to != 0 && stamp > h->merges_to)
        return ST_RANGE;
    h->clock = stamp > h->clock ? stamp : h->clock;
    return 0;
}

static void on_send(void *ctx, const struct raft_message *m)
{
    struct hand *h = ctx;
    if (m->code == MESSAGE_Q_READ)
        h->asked = m->q_read.id;
    if (m->code == MESSAGE_Q_WRITE)
        h->written = m->q_write.id;
    if (m->code == MESSAGE_Q_WROTE)
        h->beaten = m->q_wrote.beaten;
    if (m->code == MESSAGE_Q_DOTS) {
        dots_free(&h->told);
        assert_int_equal(dots_decode(m->q_dots.dots, &h->told), 0);
    }
}

static enum replica_space on_space(void *ctx, uint32_t keyspace)
{
    const struct hand *h = ctx;
    return h->heard_to != 0 && keyspace > h->heard_to ? REPLICA_SPACE_NEW : REPLICA_SPACE_THERE;
}

static uint32_t on_flushed(void *ctx, uint32_t *ret_outlived)
{
    const struct hand *h = ctx;
    *ret_outlived = h->outlived;
    return h->flushed;
}

static void on_walk(void *ctx, struct replica_walk *walk)
{
    ((struct hand *)ctx)->walk = walk;
}

static void on_walk_end(void *ctx, struct replica_walk *walk)
{
    ((struct hand *)ctx)->walk = NULL;
}

static const struct replica_ops ops = {
    .walk = on_walk,
    .walk_end = on_walk_end,
    .get = on_get,
    .fetch = on_fetch,
    .put = on_put,
    .later = on_later,
    .freezes = on_freezes,
    .keep = on_keep,
    .stamp = on_stamp,
    .now_ms = on_now_ms,
    .now_us = on_now_us,
    .random = on_random,
    .merge = on_merge,
    .space = on_space,
    .flushed = on_flushed,
    .send = on_send,
};

static void settle(struct hand *h)
{
    replica_written(h->core, replica_puts(h->core));
    replica_durable(h->core, replica_puts(h->core));
}

static void core_start(struct hand *h, enum replica_past past, struct slice state)
{
    struct replica_start start = {.ops = &ops,
                                  .ctx = h,
                                  .place = PLACE,
                                  .id = 1,
                                  .epoch = 1,
                                  .owners = {.count = 3, .list = {{1, 1}, {2, 2}, {3, 3}}},
                                  .home = 1,
                                  .anew = h->anew,
                                  .past = past,
                                  .state = state,
                                  .replay = h->replay,
                                  .timeout_us = 1000000000};
    assert_int_equal(replica_create(&start, &h->core), 0);
    replica_begin(h->core);
    settle(h);
}

static void hand_start(struct hand *h)
{
    *h = (struct hand){.clock = 2 * DELETED};
    h->random = prng_make(1);
    core_start(h, REPLICA_NEW, slice_make(NULL, 0));
}

static void hand_end(struct hand *h)
{
    replica_free(h->core);
    buffer_free(&h->state);
    buffer_free(&h->row);
    buffer_free(&h->scratch);
    dots_free(&h->told);
}

/* Returns the record that results when another replica writes on top of `held`. */
static struct record made(struct hand *h, const struct record *held, uint64_t actor, uint64_t stamp,
                          const char *value)
{
    struct version_edit edit;
    struct version_base write = {.stamp = stamp, .actor = actor, .counter = 1};
    int64_t total;
    version_edit_begin(&edit, held, write, 1, &h->scratch);
    if (value == NULL)
        version_edit_delete(&edit);
    else if (*value == '+')
        assert_int_equal(version_edit_add(&edit, 1, &total), 0);
    else
        version_edit_set(&edit, slice_str(value), 0);
    return edit.record;
}

/* Delivers a message from replica `from`, which reports `floor` as its floor. */
static void tell(struct hand *h, uint64_t from, struct raft_message *m, const struct record *record,
                 uint64_t floor)
{
    uint8_t known[33] = {1};
    struct buffer op = {0};
    for (unsigned i = 0; i < 8; i++)
        known[4 + i] = known[12 + i] = (uint8_t)(floor >> 8 * i);
    known[20] = 3;
    for (unsigned i = 0; i < 3; i++)
        known[21 + 4 * i] = 1;
    if (record != NULL)
        record_op_encode(&op, &(struct record_op){.key = the_key(), .record = *record});
    m->group = PLACE;
    m->to = 1;
    m->from = from;
    m->term = 1;
    if (m->code == MESSAGE_Q_WRITE) {
        m->q_write.known = slice_make(known, sizeof(known));
        m->q_write.op = buffer_slice(&op);
    } else if (m->code == MESSAGE_Q_WROTE) {
        m->q_wrote.known = slice_make(known, sizeof(known));
        m->q_wrote.op = buffer_slice(&op);
    } else {
        m->q_value.known = slice_make(known, sizeof(known));
        m->q_value.op = buffer_slice(&op);
    }
    uint64_t dropped = h->core->dropped;
    replica_message(h->core, m);
    assert_int_equal(h->core->dropped, dropped + replica_outdated(h->core));
    buffer_free(&op);
    settle(h);
}

static void tell_write(struct hand *h, uint64_t from, const struct record *record, uint64_t floor)
{
    struct raft_message m = {.code = MESSAGE_Q_WRITE};
    m.q_write.id = 7;
    tell(h, from, &m, record, floor);
}

#include "node/busy.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/check.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/reader.h"
#include "base/status.h"
#include "node/config.h"
#include "node/node.h"

#define WORKED_US 1000 /* CPU time between two looks, below which a thread counts as blocked */
/* A shard that was busy has not read its messages, so it excuses the silence of all others. That
 * hides real failures, and so it is only for turns that ordinary load does not cause. */
#define STALLED_US  200000
#define HELD_US     100000
#define CAP_MS_MAX  120000
#define SENDERS_MAX 128 /* a further sender replaces the one whose last signal is the oldest */

/* All fields are relaxed atomics. A reader that races with a replacement gets one wrong excuse. */
struct sender {
    uint64_t node, shards, cap_us;
    uint64_t any_us, shard_us[NODE_SHARDS_MAX]; /* arrival times */
    uint64_t unread_us;                         /* of the last busy_unread() */
};

struct busy {
    bool held_long;                       /* relaxed atomic */
    uint64_t sampled_us[NODE_SHARDS_MAX]; /* when ran_us was taken */
    uint64_t ran_us[NODE_SHARDS_MAX];     /* of each local shard, at its last sample */
    struct sender senders[SENDERS_MAX];   /* filled from the front; `shards` is 0 in unused ones */
};

#define GET(field)        __atomic_load_n(&(field), __ATOMIC_RELAXED)
#define SET(field, value) __atomic_store_n(&(field), value, __ATOMIC_RELAXED)

struct busy *busy_create(void)
{
    return mem_zalloc(sizeof(struct busy));
}

void busy_free(struct busy *b)
{
    free(b);
}

static struct sender *find(struct busy *b, uint64_t node)
{
    for (struct sender *s = b->senders; s < b->senders + SENDERS_MAX && GET(s->shards) != 0; s++)
        if (GET(s->node) == node)
            return s;
    return NULL;
}

static struct sender *oldest(struct busy *b)
{
    struct sender *found = b->senders;
    for (struct sender *s = b->senders; s < b->senders + SENDERS_MAX && found->shards != 0; s++)
        if (s->shards == 0 || s->any_us < found->any_us)
            found = s;
    return found;
}

static void record(struct busy *b, uint64_t node, unsigned shards, uint64_t mask, uint32_t cap_ms,
                   uint64_t now_us)
{
    struct sender *s = find(b, node);
    bool known = s != NULL && s->shards == shards;
    if (s == NULL)
        s = oldest(b);
    for (unsigned i = 0; i < shards; i++) {
        if (mask >> i & 1)
            SET(s->shard_us[i], now_us);
        else if (!known)
            SET(s->shard_us[i], 0);
    }
    SET(s->any_us, now_us);
    SET(s->cap_us, UINT64_C(1000) * (cap_ms < CAP_MS_MAX ? cap_ms : CAP_MS_MAX));
    SET(s->node, node);
    SET(s->shards, shards);
}

static uint32_t own_cap_ms(const struct node *node)
{
    const struct settings *settings = __atomic_load_n(&node->settings, __ATOMIC_ACQUIRE);
    return (uint32_t)settings->script_time_max + BUSY_SPARE_US / 1000;
}

struct busy_look busy_look(struct node *node, const struct busy_sample *samples, uint64_t now_us)
{
    struct busy *b = node->busy;
    uint64_t mask = 0, stalled = 0;
    bool works = false, again = false, held_long = false;
    for (unsigned i = 0; i < node->shards; i++) {
        const struct busy_sample *s = &samples[i];
        if (s->turn_us < BUSY_TURN_US)
            continue;
        /* At a turn's first sample, the CPU time may all be that of earlier turns. */
        bool first = b->sampled_us[i] + s->turn_us < now_us;
        bool worked = s->ran_us >= b->ran_us[i] + WORKED_US && !(first && s->sleeps);
        b->ran_us[i] = s->ran_us;
        b->sampled_us[i] = now_us;
        again = true;
        held_long |= s->held && s->turn_us >= HELD_US;
        if (worked || s->logs_large || PLANTED(busy_without_cpu))
            works = true;
        else if (s->sleeps && !s->held)
            continue;
        mask |= UINT64_C(1) << i;
        stalled |= (uint64_t)(s->turn_us >= STALLED_US) << i;
    }
    SET(b->held_long, held_long);
    if (!works || node_disk_hung(node))
        return (struct busy_look){.again = again};

    uint32_t cap_ms = own_cap_ms(node);
    struct busy_look look = {.again = true, .signals = true, .stalled = stalled};
    bytes_put_u16(look.signal, (uint16_t)node->shards);
    bytes_put_u64(look.signal + 2, mask);
    bytes_put_u32(look.signal + 10, cap_ms);
    if (stalled != 0)
        record(b, BUSY_SELF, node->shards, stalled, cap_ms, now_us);
    return look;
}

void busy_name_all(struct busy_look *look)
{
    CHECK(look->signals);
    bytes_put_u64(look->signal + 2, UINT64_MAX >> (64 - bytes_get_u16(look->signal)));
}

bool busy_held_long(const struct node *node)
{
    return GET(node->busy->held_long);
}

int busy_heard(struct node *node, uint64_t from, struct slice signal, uint64_t now_us)
{
    struct reader r = {.left = signal};
    unsigned shards = reader_u16(&r);
    uint64_t mask = reader_u64(&r);
    uint32_t cap_ms = reader_u32(&r);
    if (signal.len < BUSY_SIGNAL_BYTES || from == BUSY_SELF || shards == 0 ||
        shards > NODE_SHARDS_MAX || mask == 0 || mask >> (shards - 1) > 1)
        return ST_PROTOCOL;
    record(node->busy, from, shards, mask, cap_ms, now_us);
    return 0;
}

static void record_unread(struct busy *b, uint64_t node, uint32_t cap_ms, uint64_t now_us)
{
    const struct sender *s = find(b, node);
    if (s != NULL && s->cap_us / 1000 > cap_ms)
        cap_ms = (uint32_t)(s->cap_us / 1000);
    record(b, node, s != NULL ? (unsigned)s->shards : 1, 0, cap_ms, now_us);
    SET(find(b, node)->unread_us, now_us);
}

void busy_unread(struct node *node, uint64_t from, uint64_t now_us)
{
    record_unread(node->busy, from, own_cap_ms(node), now_us);
    /* This tells leaders here that the answers they read next may be old. */
    record_unread(node->busy, BUSY_SELF, own_cap_ms(node), now_us);
}

uint64_t busy_excuse_us(const struct node *node, uint64_t of, uint32_t group, uint64_t heard_us)
{
    const struct sender *s = find(node->busy, of);
    if (s == NULL)
        return 0;
    uint64_t at_us = group == BUSY_ANY ? GET(s->any_us) : GET(s->shard_us[group % GET(s->shards)]);
    uint64_t unread_us = GET(s->unread_us), end_us = heard_us + GET(s->cap_us);
    at_us = unread_us > at_us ? unread_us : at_us;
    return at_us < end_us || PLANTED(busy_without_cap) ? at_us : end_us;
}

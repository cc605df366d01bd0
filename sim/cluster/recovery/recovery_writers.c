#include "sim/cluster/recovery/recovery_writers.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "ring/slot.h"
#include "sim/node/cluster_conn.h"

#define HOME_WRITERS 4
#define WRITERS_MAX  (HOME_WRITERS + 2)
#define KEYS         (RECOVERY_HOME_KEYS / HOME_WRITERS) /* of each writer */
#define TOKEN_BYTES  7                                   /* six digits and a comma */
#define OTHERS_US    100000 /* between two writes outside the home, and after a failure */

struct writer {
    struct recovery_writers *of;
    struct cluster_conn conn;
    struct world_event event;
    const char *keyspace;
    bool home, appends, selected;
    unsigned first;       /* N of its first key */
    unsigned key, number; /* of the last write */
    unsigned awaited;     /* replies */
    unsigned filled;      /* keys */
    uint64_t sent_us, served_us;
    struct buffer acked[KEYS]; /* tokens */
};

struct recovery_writers {
    struct cluster_sim *sim;
    struct prng random;
    struct writer all[WRITERS_MAX];
    unsigned count, per_s, avoided;
    uint64_t acked;
};

static void on_lost(void *ctx)
{
    struct writer *w = ctx;
    cluster_conn_close(&w->conn);
    w->selected = false;
    world_after(w->of->sim->world, &w->event, OTHERS_US);
}

static void on_reply(void *ctx, const struct resp_reply *r)
{
    struct writer *w = ctx;
    struct recovery_writers *ws = w->of;
    struct world *world = ws->sim->world;
    if (r->type == RESP_REPLY_ERROR) {
        world_note(world, 0, "writer of %s: %s", w->keyspace, (const char *)r->data);
        on_lost(w);
    } else if (!w->selected) {
        w->selected = true;
        world_after(world, &w->event, 0);
    } else if (--w->awaited == 0) {
        buffer_printf(&w->acked[w->key], "%06u,", w->number);
        w->filled += w->filled < KEYS;
        w->served_us = world_now_us(world);
        ws->acked += w->home;
        uint64_t us = w->home && ws->per_s > 0 ? HOME_WRITERS * 1000000 / ws->per_s : OTHERS_US;
        world_at(world, &w->event, w->sent_us + (w->filled < KEYS ? 0 : us));
    }
}

static void send_write(struct writer *w)
{
    BUFFER_AUTO struct buffer lines = {0};
    w->key = w->filled < KEYS ? w->filled : (unsigned)prng_below(&w->of->random, KEYS);
    w->number++;
    w->awaited = 1 + w->appends;
    w->sent_us = world_now_us(w->of->sim->world);
    if (w->appends)
        buffer_printf(&lines, "APPEND a%03u %06u,\r\n", w->first + w->key, w->number);
    if (w->appends && !w->home) {
        buffer_printf(&lines, "SET c%03u 1 PX 1\r\n", w->first + w->key);
        w->awaited++;
    }
    buffer_printf(&lines, "SET b%03u %06u,%0*u\r\n", w->first + w->key, w->number,
                  w->home ? RECOVERY_WRITE_BYTES - TOKEN_BYTES : 1, 0);
    cluster_conn_send(&w->conn, buffer_slice(&lines));
}

static void act(struct world_event *event)
{
    struct writer *w = container_of(event, struct writer, event);
    struct recovery_writers *ws = w->of;
    if (ws->per_s > 0 && w->selected)
        send_write(w);
    else if (ws->per_s > 0 && cluster_conn_any(&w->conn, ws->sim, &ws->random) &&
             process_id(w->conn.host->p) != ws->avoided)
        cluster_conn_say(&w->conn, (unsigned)(w - ws->all), "KEYSPACE USE %s\r\n", w->keyspace);
    else
        on_lost(w);
}

struct recovery_writers *recovery_writers_new(struct cluster_sim *s, bool quorum)
{
    static const struct cluster_conn_ops ops = {.reply = on_reply, .lost = on_lost};
    static const char *const keyspaces[WRITERS_MAX] = {"h", "h", "h", "h", "s", "q"};
    struct recovery_writers *ws = mem_zalloc(sizeof(*ws));
    ws->sim = s;
    ws->random = world_prng(s->world, "recovery writers", 0);
    ws->count = WRITERS_MAX - !quorum;
    for (unsigned i = 0; i < ws->count; i++) {
        struct writer *w = &ws->all[i];
        *w = (struct writer){.of = ws,
                             .conn = {.ops = &ops, .ctx = w},
                             .event.fire = act,
                             .keyspace = keyspaces[i],
                             .home = i < HOME_WRITERS,
                             .appends = i <= HOME_WRITERS,
                             .first = i * KEYS};
        world_after(s->world, &w->event, 0);
    }
    return ws;
}

void recovery_writers_free(struct recovery_writers *ws)
{
    for (unsigned i = 0; i < ws->count; i++) {
        cluster_conn_close(&ws->all[i].conn);
        world_cancel(ws->sim->world, &ws->all[i].event);
        for (unsigned k = 0; k < KEYS; k++)
            buffer_free(&ws->all[i].acked[k]);
    }
    free(ws);
}

void recovery_writers_pace(struct recovery_writers *ws, unsigned per_s)
{
    ws->per_s = per_s;
}

void recovery_writers_avoid(struct recovery_writers *ws, unsigned node)
{
    ws->avoided = node;
    for (struct writer *w = ws->all; w < ws->all + ws->count; w++)
        if (w->conn.host != NULL && process_id(w->conn.host->p) == node)
            on_lost(w);
}

bool recovery_writers_filled(const struct recovery_writers *ws)
{
    for (unsigned i = 0; i < ws->count; i++)
        if (ws->all[i].filled < KEYS)
            return false;
    return true;
}

uint64_t recovery_writers_acked(const struct recovery_writers *ws)
{
    return ws->acked;
}

uint64_t recovery_writers_served_us(const struct recovery_writers *ws)
{
    uint64_t us = UINT64_MAX;
    for (unsigned i = 0; i < ws->count; i++)
        us = ws->all[i].served_us < us ? ws->all[i].served_us : us;
    return us;
}

/* Key 2N is aN, and key 2N + 1 is bN. */
bool recovery_writers_key(void *ctx, const struct cluster_host *h, unsigned i, char bytes[16],
                          struct key *ret_key)
{
    const struct recovery_writers *ws = ctx;
    if (i / 2 / KEYS >= ws->count)
        return false;
    const struct cluster_keyspace *k =
        cluster_state_keyspace(h->shard->view->state, slice_str(ws->all[i / 2 / KEYS].keyspace));
    snprintf(bytes, 16, "%c%03u", "ab"[i % 2], i / 2);
    *ret_key = key_make_in(slice_str(bytes), k->incarnation, k->home, h->node->partitions,
                           h->node->hash_seed);
    ret_key->partition = (uint16_t)slot_place(k->layer, ret_key->partition, h->node->partitions);
    return true;
}

/* Returns an acknowledged token that the value lacks, or NULL. A write that failed may take effect
 * at any later time, so it may also have replaced the last value that was set. */
static const uint8_t *lacking(struct slice acked, struct slice value, bool appended)
{
    CHECK(acked.data != NULL); /* all keys were filled */
    const uint8_t *last = acked.data + acked.len - TOKEN_BYTES;
    if (!appended) {
        bool undone = value.len < TOKEN_BYTES ||
                      memmem(acked.data, acked.len - TOKEN_BYTES, value.data, TOKEN_BYTES) != NULL;
        return undone ? last : NULL;
    }
    const uint8_t *token = acked.data;
    for (size_t at = 0; token <= last && at + TOKEN_BYTES <= value.len; at += TOKEN_BYTES)
        token += memcmp(token, value.data + at, TOKEN_BYTES) == 0 ? TOKEN_BYTES : 0;
    return token <= last ? token : NULL;
}

void recovery_writers_audit(struct recovery_writers *ws)
{
    struct cluster_sim *s = ws->sim;
    const struct ring_map *map = cluster_state_map(cluster_sim_newest(s));
    char name[16];
    struct key key;
    for (unsigned i = 0; recovery_writers_key(ws, cluster_sim_host(s, 1), i, name, &key); i++) {
        const struct writer *w = &ws->all[i / 2 / KEYS];
        const struct ring_row *row =
            ring_map_row(map, slot_place_layer(key.partition, s->partitions),
                         slot_place_partition(key.partition, s->partitions));
        BUFFER_AUTO struct buffer value = {0};
        if (i % 2 == 0 && !w->appends)
            continue;
        cluster_sim_row(cluster_sim_host(s, (unsigned)row->owners.list[0].node), &key, &value);
        const uint8_t *token =
            lacking(buffer_slice(&w->acked[i / 2 % KEYS]), buffer_slice(&value), i % 2 == 0);
        if (token != NULL)
            world_fail(s->world, "lost", "key %s of %s lacks the acknowledged write %.6s", name,
                       w->keyspace, (const char *)token);
    }
}

#include "sim/node/cluster_talk.h"

#include <stdio.h>

#include "base/check.h"

#define PATIENCE_US 12000000 /* longer than cluster-timeout */
#define AGAIN_US    100000
#define CLIENT      99

static void on_reply(void *ctx, const struct resp_reply *r)
{
    struct cluster_talk *t = ctx;
    struct slice text = resp_reply_text(r), rest = text;
    unsigned key = t->replies++ - 1;
    t->refused |= r->type == RESP_REPLY_ERROR;
    t->uncertain |= r->type == RESP_REPLY_ERROR && slice_is_word(slice_word(&rest), "uncertain");
    if (r->type == RESP_REPLY_ERROR)
        world_note(t->sim->world, 0, "client %u: %.*s", CLIENT, (int)text.len,
                   (const char *)text.data);
    if (key >= CLUSTER_TALK_KEYS)
        return;
    snprintf(t->shown[key], sizeof(t->shown[key]), "%.*s",
             r->type == RESP_REPLY_NIL ? 0 : (int)text.len, (const char *)text.data);
    t->obeyed |= (unsigned)(r->type != RESP_REPLY_ERROR) << key;
}

static void on_lost(void *ctx)
{
    ((struct cluster_talk *)ctx)->sent_us = 0;
}

void cluster_talk_init(struct cluster_talk *t, struct cluster_sim *s)
{
    static const struct cluster_conn_ops ops = {.reply = on_reply, .lost = on_lost};
    *t = (struct cluster_talk){.sim = s, .conn = {.ops = &ops, .ctx = t}};
}

void cluster_talk_end(struct cluster_talk *t)
{
    cluster_conn_close(&t->conn);
}

bool cluster_talk(struct cluster_talk *t, unsigned node, const char *lines, bool clean)
{
    struct cluster_host *h = cluster_sim_host(t->sim, node);
    uint64_t now_us = world_now_us(t->sim->world);
    if (t->sent_us != 0 && t->replies == t->expected && (!t->refused || !clean)) {
        t->sent_us = 0;
        cluster_conn_close(&t->conn);
        return true;
    }
    uint64_t wait_us = t->replies == t->expected ? AGAIN_US : PATIENCE_US;
    if (h == NULL || (t->sent_us != 0 && now_us < t->sent_us + wait_us))
        return false;
    cluster_conn_close(&t->conn);
    cluster_conn_open(&t->conn, h, 0);
    t->sent_us = now_us;
    t->replies = t->expected = t->obeyed = 0;
    t->refused = false;
    for (const char *at = lines; *at != '\0'; at++)
        t->expected += *at == '\n';
    cluster_conn_say(&t->conn, CLIENT, "%s", lines);
    return false;
}

bool cluster_talk_each(struct cluster_talk *t, unsigned node, const char *keyspace, unsigned keys,
                       const char *before, const char *behind, bool clean)
{
    BUFFER_AUTO struct buffer lines = {0};
    CHECK(keys <= CLUSTER_TALK_KEYS);
    buffer_printf(&lines, "KEYSPACE USE %s\r\n", keyspace);
    for (unsigned i = 0; i < keys; i++)
        buffer_printf(&lines, "%s k%u%s\r\n", before, i, behind);
    buffer_append_u8(&lines, 0);
    return cluster_talk(t, node, (const char *)lines.data, clean);
}

void cluster_talk_pair(struct cluster_sim *s, struct prng *random, unsigned *ret_one,
                       unsigned *ret_other)
{
    unsigned first = (unsigned)prng_below(random, CLUSTER_SIM_NODES);
    *ret_one = *ret_other = 0;
    for (unsigned i = 0; i < CLUSTER_SIM_NODES; i++) {
        unsigned node = 1 + (first + i) % CLUSTER_SIM_NODES;
        const struct cluster_host *h = cluster_sim_host(s, node);
        if (h == NULL || h->drained || cluster_state_member(cluster_sim_newest(s), node) == NULL)
            continue;
        *ret_other = *ret_one;
        *ret_one = node;
    }
}

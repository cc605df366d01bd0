/* SESSION and REQ in a cluster: numbered requests, each carried out once (requests.h), and tokens
 * of what a connection has seen (token.h).
 *
 * A number stands for one command with the same keys each time it is sent, so it goes to the same
 * partitions, and each of them knows whether it has carried it out; a transaction over several is
 * known by the lowest of them, whatever it watches. Reads are read again. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "command/token.h"
#include "group/groups.h"
#include "relay/relay_private.h"
#include "ring/slot.h"
#include "route/route_shown.h"

/* --- tokens --- */

static void token_take(struct session *s, struct call *c)
{
    unsigned places = s->front->node->places;
    MEM_AUTO uint64_t *index = mem_zalloc(places * sizeof(*index));
    int st = token_read(c->argv[2], s->front->reach->view->cluster, index, places, &s->shown);
    if (st == ST_INVALID) {
        reply_error(c, "ERR the token is from another cluster");
        return;
    }
    if (st != 0) {
        reply_error(c, "ERR this is not a token: pass it exactly as SESSION TOKEN returned it");
        return;
    }
    if (s->token == NULL)
        s->token = mem_zalloc(places * sizeof(*s->token));
    for (unsigned i = 0; i < places; i++)
        if (index[i] > s->token[i])
            s->token[i] = index[i];
    reply_ok(c);
}

static bool is_touched(const struct session *s, unsigned place)
{
    return s->touched != NULL && (s->touched[place / 64] >> place % 64 & 1);
}

/* A node that has not heard of a switch reads at the former home. With that home's index in the
 * token, it meets the seal there. */
static void touch_former_homes(struct session *s)
{
    unsigned count, partitions = s->front->node->partitions;
    const struct cluster_keyspace *all =
        cluster_state_keyspaces(s->front->reach->view->state, &count);
    for (const struct cluster_keyspace *k = all; k < all + count; k++) {
        bool used = false;
        for (unsigned p = 0; k->former_home != SLOT_NO_HOME && p < partitions && !used; p++)
            used = is_touched(s, slot_place(k->layer, p, partitions));
        if (used && !PLANTED(reroute_token_lacks_home))
            session_touch(s, slot_place(k->layer, slot_home_partition(k->former_home), partitions));
    }
}

/* Asks the leaders of all partitions used how far they are: whatever this connection was shown is
 * not behind that. */
static enum verdict token_ask(struct session *s, struct call *c)
{
    struct relay *y = relay_get(s);
    struct relay_answer *answer = relay_answer_add(y, RELAY_TOKEN);
    y->gather.full = true;
    touch_former_homes(s);
    for (unsigned i = 0; s->touched != NULL && i < s->front->node->places; i++) {
        struct machine_head head = {
            .op = MACHINE_INDEX,
            .version = 2,
            .value_bytes_max = MACHINE_VALUE_BYTES,
            .bulk_bytes_max = MACHINE_BULK_BYTES,
        };
        struct buffer *out;
        if (!is_touched(s, i))
            continue;
        const struct cluster_view *view = s->front->reach->view;
        if (cluster_view_quorum(view, i) ||
            (i > s->front->node->partitions && cluster_view_row(view, i) == NULL))
            continue; /* its keyspaces were dropped, or this shard knows what was seen there */
        route_add(y->route, (uint16_t)i, false, &out);
        machine_write_head(out, &head);
        route_added(y->route);
        answer->items++;
    }
    return relay_gathered(y, c);
}

bool relay_token(struct relay *y, const struct relay_answer *answer, struct reply *reply)
{
    BUFFER_AUTO struct buffer text = {0};
    const struct session *s = y->gather.session;
    unsigned places = s->front->node->places;
    MEM_AUTO uint64_t *index = mem_zalloc(places * sizeof(*index));
    for (unsigned i = 0; s->token != NULL && i < places; i++)
        index[i] = s->token[i];
    for (unsigned i = answer->item; i < answer->item + answer->items; i++) {
        struct slice result = route_result(y->route, i);
        uint64_t *at = &index[route_partition(y->route, i)];
        if (route_outcome(y->route, i) != ROUTE_DONE || result.len < 8) {
            route_item_error(y->route, i, reply);
            return false;
        }
        if (bytes_get_u64(result.data) > *at)
            *at = bytes_get_u64(result.data);
    }
    struct shown_places shown = {.more = s->shown.more};
    for (unsigned i = s->shown.count; i-- > 0;)
        shown_places_merge(&shown, s->shown.of[i].place, &s->shown.of[i].shown);
    if (s->touched != NULL)
        route_shown_collect(s->front->reach, s->touched, &shown,
                            &index[token_stamp_place(s->front->node->partitions)]);
    token_write(&text, s->front->reach->view->cluster, index, places, &shown);
    shown_places_free(&shown);
    reply_write_bulk(reply, buffer_slice(&text));
    return true;
}

enum verdict relay_session(struct session *s, struct call *c)
{
    struct groups *gs = s->front->node->groups[s->shard->id];
    if (inner_session(s, c, false, groups_logs_now_ms(gs)))
        return VERDICT_DONE;
    if (c->argc == 2)
        return token_ask(s, c);
    token_take(s, c);
    return VERDICT_DONE;
}

/* --- requests --- */

enum verdict relay_request(struct session *s, struct call *c)
{
    uint64_t number;
    enum verdict verdict;
    struct call req = *c;
    if (!inner_request(s, c, false, &number))
        return VERDICT_DONE;
    if (c->command->does == DO_exec) {
        if (gather_first(s))
            return VERDICT_PARKED;
        c->reply = &s->reply;
        s->request_number = number;
        verdict = relay_exec(s, c, false);
    } else if (!relay_quorum_admits(s, &req, relay_dbs(s, c))) {
        c->errors++;
        return VERDICT_DONE;
    } else {
        s->request_number = number;
        verdict = c->command->flags & CMD_SCRIPT ? relay_script(s, c) : relay_data(s, c);
    }
    s->request_number = 0;
    if (verdict == VERDICT_GATHERED)
        relay_get(s)->numbered = true;
    return verdict;
}

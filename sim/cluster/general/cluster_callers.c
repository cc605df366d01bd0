#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "machine/machine_private.h"
#include "sim/cluster/general/cluster_callers_private.h"

#define FEW 3 /* callers */

static const char *name_of(unsigned i, char name[16])
{
    if (i < SINGLES)
        snprintf(name, 16, "k%u", i);
    else if ((i -= SINGLES) < ROWS * ROW_KEYS)
        snprintf(name, 16, "r%uk%u", i / ROW_KEYS, i % ROW_KEYS);
    else if ((i -= ROWS * ROW_KEYS) < ACCOUNTS)
        snprintf(name, 16, "a%u", i);
    else if ((i -= ACCOUNTS) < SERIAL_LISTS)
        snprintf(name, 16, "l%u", i);
    else
        return NULL;
    return name;
}

/* In keyspace 0 also when all else is apart. */
bool callers_is_common(unsigned account)
{
    return account % 2 == 0;
}

bool cluster_callers_key(const struct cluster_callers *c, const struct cluster_host *h, unsigned i,
                         char name[16], struct key *ret_key)
{
    unsigned accounts = SINGLES + ROWS * ROW_KEYS;
    bool common = i >= accounts && i < accounts + ACCOUNTS && callers_is_common(i - accounts);
    if (name_of(i, name) == NULL)
        return false;
    *ret_key = node_key(h->node, 0, slice_str(name));
    if (!c->apart || common)
        return true;
    const struct cluster_keyspace *k =
        cluster_state_keyspace(h->shard->view->state, slice_str(CLUSTER_CALLERS_SPACE));
    if (k == NULL)
        return false;
    *ret_key = key_make_in(slice_str(name), k->incarnation, k->home, h->node->partitions,
                           h->node->hash_seed);
    ret_key->partition = (uint16_t)slot_place(k->layer, ret_key->partition, h->node->partitions);
    return true;
}

unsigned callers_partition(const struct cluster_callers *c, unsigned single)
{
    char name[16];
    name_of(single, name);
    return key_make(slice_str(name), 0, c->sim->partitions, 0).partition;
}

/* --- how requests end --- */

static void again(struct sim_caller *a, uint64_t mean_us)
{
    struct cluster_callers *c = a->of;
    world_after(c->sim->world, &a->event, 1 + prng_below(&c->random, 2 * mean_us));
}

static void rest(struct sim_caller *a)
{
    a->busy = a->entering = false;
    if (a->of->quiet)
        a->proof = PROOF_NONE;
    if (!a->of->quiet || a->owed)
        again(a, THINK_MEAN_US);
    else
        world_cancel(a->of->sim->world, &a->event);
}

void caller_over(struct sim_caller *a)
{
    a->noted = a->numbered = a->owed = a->repeated = false;
    a->piped = 0;
    a->counted = 0;
    rest(a);
}

void caller_succeeded(struct sim_caller *a, int64_t result)
{
    struct cluster_callers *c = a->of;
    ++c->clock;
    for (unsigned i = 0; a->noted && i < a->ops; i++)
        history_return(&c->history, a->op + i, c->clock, result);
    c->done++;
    c->kinds |= 1u << a->kind;
    if (a->kind < KIND_ROW_SET)
        c->served |= UINT64_C(1) << a->partition;
    if (c->auditing)
        c->audit++;
    caller_over(a);
}

void caller_refused(struct sim_caller *a)
{
    for (unsigned i = 0; a->noted && i < a->ops; i++)
        history_refused(&a->of->history, a->op + i);
    if (a->kind == KIND_APPEND || a->kind == KIND_LOOK)
        a->of->txns[a->txn].refused = true;
    caller_over(a);
}

void caller_unknown(struct sim_caller *a)
{
    a->owed |= a->numbered && !a->entering && a->repeats++ < REPEATS_MAX;
    if (a->owed) {
        rest(a);
        return;
    }
    if (a->noted && a->of->history.ops[a->op].kind == LINEAR_READ)
        history_refused(&a->of->history, a->op);
    caller_over(a);
}

/* --- whom --- */

/* One that stands still, too: what it is asked meanwhile it reads when others may lead. */
static bool takes_clients(const struct cluster_callers *c, unsigned i)
{
    struct cluster_host *h = cluster_sim_life(c->sim, i);
    return h != NULL && h->parts[0].front != NULL && !cluster_sim_removed(h) &&
           (i == c->alone || cluster_view_clustered(h->shard->view));
}

/* Into the keyspace and the session that its requests are of. */
static void enter(struct sim_caller *a)
{
    struct cluster_callers *c = a->of;
    const char *use = c->apart ? "KEYSPACE USE " CLUSTER_CALLERS_SPACE "\r\n" : "";
    a->busy = a->entering = true;
    if (c->numbers && !a->owed && a->proof == PROOF_NONE && prng_below(&c->number_random, 4) == 0)
        a->session[0] = '\0';
    if (!c->numbers)
        caller_say(a, 1, "%s", use);
    else
        caller_say(a, 1 + c->apart, "%sSESSION %s\r\n", use,
                   a->session[0] != '\0' ? a->session : "NEW");
}

/* Refused: the keyspace is not there yet, or not heard of. Or the session is of a node whose clock
 * was more than its life ahead: nothing of it is ever answered. */
static void entered(struct sim_caller *a, const struct resp_reply *r)
{
    static const char no_id[] = "ERR this is not a session id";
    struct slice text = resp_reply_text(r);
    a->inside = !a->refused;
    if (a->refused && text.data != NULL && text.len >= sizeof(no_id) - 1 &&
        memcmp(text.data, no_id, sizeof(no_id) - 1) == 0) {
        a->session[0] = '\0';
        a->proof = PROOF_NONE; /* in another session it is another request */
        caller_over(a);
        return;
    }
    if (a->inside && a->of->numbers && a->session[0] == '\0') {
        CHECK(r->type == RESP_REPLY_STRING && r->len == SESSION_CHARS && r->data != NULL);
        memcpy(a->session, r->data, SESSION_CHARS);
        a->number = 0;
    }
    rest(a);
}

/* false: it is on its way into the keyspace, or there is nobody to ask. */
static bool connected(struct sim_caller *a)
{
    struct cluster_callers *c = a->of;
    unsigned nodes[CLUSTER_SIM_NODES], count = 0;
    if ((c->apart || c->numbers) && a->conn.host != NULL && !a->inside)
        cluster_conn_close(&a->conn);
    if (a->conn.host != NULL && prng_below(&c->random, 16) > 0)
        return true;
    cluster_conn_close(&a->conn);
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        if (takes_clients(c, i))
            nodes[count++] = i;
    }
    if (count == 0)
        return false;
    unsigned node = nodes[prng_below(&c->random, count)];
    struct cluster_host *h = cluster_sim_life(c->sim, node);
    unsigned shard = h->shards > 1 ? (unsigned)prng_below(&c->random, h->shards) : 0;
    cluster_conn_open(&a->conn, h, shard);
    if (!c->apart && !c->numbers)
        return true;
    enter(a);
    return false;
}

static void on_reply(void *ctx, const struct resp_reply *reply)
{
    struct sim_caller *a = ctx;
    if (!a->busy || a->replies == 0) {
        caller_wrong(a, "reply", "one too many", reply);
        return;
    }
    world_note(a->of->sim->world, process_id(a->conn.host->p),
               "client %u at %" PRIu64 " gets type %d, %" PRId64 ", %zu items, %.*s", a->id,
               a->of->clock, reply->type, reply->integer, reply->count, (int)reply->len,
               reply->data != NULL ? (const char *)reply->data : "");
    a->refused |= reply->type == RESP_REPLY_ERROR;
    if (a->piped > 0)
        caller_piped(a, reply);
    if (--a->replies > 0)
        return;
    if (a->entering) {
        entered(a, reply);
        return;
    }
    if (a->refused && (a->kind == KIND_SWAP || a->kind == KIND_ROW_SWAP) && !a->second) {
        cluster_conn_close(&a->conn);
        if (a->repeated)
            caller_unknown(a);
        else
            caller_refused(a);
        return;
    }
    caller_answered(a, reply);
}

static void on_lost(void *ctx)
{
    struct sim_caller *a = ctx;
    if (a->busy)
        caller_unknown(a);
}

static const struct cluster_conn_ops conn_ops = {.reply = on_reply, .lost = on_lost};

/* Where there are flushes: lists would be lost, and a row's keys are not gone together to who reads
 * them one by one. */
static enum kind kind_with_flushes(struct cluster_callers *c, enum kind kind)
{
    /* A flush cancels a spread, so it has to be rare then. */
    unsigned every = world_reshards(c->sim->world) ? 10 * FLUSH_EVERY : FLUSH_EVERY;
    if (prng_below(&c->flush_random, every) == 0)
        return KIND_FLUSH;
    return kind == KIND_ROW_PEEK ? KIND_ROW_GET
           : kind == KIND_APPEND ? KIND_MOVE
           : kind == KIND_LOOK   ? KIND_SUM
                                 : kind;
}

static void fire(struct world_event *event)
{
    struct sim_caller *a = container_of(event, struct sim_caller, event);
    struct cluster_callers *c = a->of;
    if (a->busy) { /* no patience left */
        world_mark(c->sim->world, "caller_went_away");
        cluster_conn_close(&a->conn);
        caller_unknown(a);
        return;
    }
    if (c->quiet && !a->owed)
        return;
    if (!connected(a) || c->txn_count == TXNS_MAX) {
        if (a->busy)
            world_after(c->sim->world, &a->event, PATIENCE_US);
        else
            again(a, THINK_MEAN_US);
        return;
    }
    if (a->owed) {
        caller_repeat(a);
    } else if (a->proof != PROOF_NONE) {
        caller_prove(a);
    } else {
        a->kind = (enum kind)prng_below(&c->random, KINDS);
        if (c->flushes)
            a->kind = kind_with_flushes(c, a->kind);
        caller_ask(a);
    }
    world_after(c->sim->world, &a->event, PATIENCE_US);
}

/* --- outside --- */

struct cluster_callers *cluster_callers_new(struct cluster_sim *s, unsigned alone, bool apart)
{
    struct cluster_callers *c = mem_zalloc(sizeof(*c));
    c->sim = s;
    c->alone = alone;
    c->apart = apart;
    c->random = world_prng(s->world, "cluster callers", 0);
    c->flush_random = world_prng(s->world, "cluster flushes", 0);
    c->flushes = prng_below(&c->flush_random, 3) == 0;
    if (c->flushes)
        world_mark(s->world, "with_flushes");
    c->script_random = world_prng(s->world, "cluster scripts", 0);
    c->number_random = world_prng(s->world, "cluster requests", 0);
    c->numbers = prng_below(&c->number_random, 3) == 0;
    if (c->numbers)
        world_mark(s->world, "with_numbers");
    c->history.ops_max = HISTORY_MAX;
    c->txns = mem_zalloc(TXNS_MAX * sizeof(*c->txns));
    for (unsigned i = 0; i < SINGLES; i++)
        c->all |= UINT64_C(1) << callers_partition(c, i);
    for (unsigned i = 0; i < CLUSTER_CALLERS; i++) {
        struct sim_caller *a = &c->callers[i];
        a->of = c;
        a->id = i;
        a->event.fire = fire;
        a->conn.ops = &conn_ops;
        a->conn.ctx = a;
    }
    return c;
}

struct cluster_command cluster_callers_create_space(const struct cluster_callers *c,
                                                    unsigned replicas)
{
    struct slice name = slice_str(CLUSTER_CALLERS_SPACE);
    uint16_t home = slot_home(world_seed(c->sim->world) % c->sim->partitions);
    if (world_reshards(c->sim->world))
        return (struct cluster_command){
            .code = CLUSTER_HOME_CREATE,
            .home_create = {.name = name, .replicas = (uint8_t)replicas, .home = home}};
    return (struct cluster_command){
        .code = CLUSTER_KEYSPACE_CREATE,
        .keyspace_create = {.name = name, .mode = RING_STRONG, .replicas = (uint8_t)replicas}};
}

void cluster_callers_lossy(struct cluster_callers *c)
{
    c->lossy = true;
}

void cluster_callers_beside(struct cluster_callers *c)
{
    c->beside = true;
}

void cluster_callers_free(struct cluster_callers *c)
{
    callers_backup_free(c);
    for (unsigned i = 0; i < CLUSTER_CALLERS; i++) {
        cluster_conn_close(&c->callers[i].conn);
        world_cancel(c->sim->world, &c->callers[i].event);
    }
    for (unsigned l = 0; l < SERIAL_LISTS; l++)
        free(c->last[l]);
    history_free(&c->history);
    free(c->txns);
    free(c);
}

void cluster_callers_begin(struct cluster_callers *c)
{
    for (unsigned i = 0; i < (c->beside ? FEW : CLUSTER_CALLERS); i++)
        again(&c->callers[i], THINK_MEAN_US);
}

void cluster_callers_mark(struct cluster_callers *c)
{
    c->served = 0;
    c->kinds = 0;
}

bool cluster_callers_lively(const struct cluster_callers *c)
{
    uint32_t drawn = (1u << KINDS) - 1;
    if (c->flushes)
        drawn &= ~(1u << KIND_ROW_PEEK | 1u << KIND_APPEND | 1u << KIND_LOOK);
    return c->served == c->all && (c->kinds & drawn) == drawn;
}

void cluster_callers_quiet(struct cluster_callers *c)
{
    c->quiet = true;
    for (unsigned i = 0; i < CLUSTER_CALLERS; i++) {
        if (!c->callers[i].busy && !c->callers[i].owed)
            world_cancel(c->sim->world, &c->callers[i].event);
    }
}

bool cluster_callers_idle(const struct cluster_callers *c)
{
    for (unsigned i = 0; i < CLUSTER_CALLERS; i++) {
        if (c->callers[i].busy || c->callers[i].owed)
            return false;
    }
    return !callers_backup_busy(c);
}

static const char *locked(struct cluster_callers *c)
{
    const struct cluster_state *state = cluster_sim_newest(c->sim);
    unsigned layers = ring_map_layers(cluster_state_map(state));
    for (unsigned i = 0; i < layers * c->sim->partitions; i++) {
        if (cluster_state_is_quorum(state, i / c->sim->partitions))
            continue;
        unsigned p = slot_place(i / c->sim->partitions, i % c->sim->partitions, c->sim->partitions);
        struct cluster_host *h = cluster_sim_leader(c->sim, p);
        struct machine_gate gate;
        if (h == NULL)
            return "nobody leads";
        if (machine_gate_look(groups_find(cluster_host_groups(h, p), p), &gate) == 0 &&
            gate.txns > 0)
            return "keys stay locked";
    }
    return NULL;
}

const char *cluster_callers_audit(struct cluster_callers *c)
{
    struct sim_caller *a = &c->callers[0];
    const unsigned rows = 2, singles = rows + ROWS, end = singles + SINGLES;
    c->auditing = true;
    if (a->busy)
        return "what is there can't be read";
    if (c->audit >= end)
        return locked(c);
    if (!connected(a))
        return a->busy ? "a client enters the keyspace" : "nobody takes clients";
    a->second = a->noted = false;
    a->busy = true;
    a->proof = PROOF_NONE; /* what is answered now is no proof */
    a->kind = c->audit == 0 ? KIND_LOOK : c->audit < rows ? KIND_SUM : KIND_GET;
    if (c->audit < rows) {
        caller_ask(a);
    } else if (c->audit < singles) {
        a->kind = KIND_ROW_GET;
        caller_ask_row(a, c->audit - rows, 0);
    } else {
        caller_ask_single(a, c->audit - singles);
    }
    world_after(c->sim->world, &a->event, PATIENCE_US);
    return "what is there is read";
}

uint64_t cluster_callers_done(const struct cluster_callers *c)
{
    return c->done;
}

void cluster_callers_judge(struct cluster_callers *c)
{
    struct world *w = c->sim->world;
    struct serial_list lists[SERIAL_LISTS];
    struct linear_limits limits = LINEAR_LIMITS_DEFAULT;
    struct linear_result result;
    BUFFER_AUTO struct buffer report = {0};
    for (unsigned l = 0; l < SERIAL_LISTS; l++)
        lists[l] = (struct serial_list){c->last[l], c->last_count[l]};
    if (serial_check(c->txns, c->txn_count, lists, &report) != 0)
        world_fail(w, "serial", "not strictly serializable: %.*s", (int)report.len,
                   (const char *)report.data);
    buffer_clear(&report);
    CHECK(linear_check(c->history.ops, c->history.count, &limits, &report, &result) == 0);
    world_note(w, 0, "%.*s", (int)report.len, (const char *)report.data);
    if (result.verdict == LINEAR_VIOLATION)
        world_fail(w, "linear", "key %" PRIu64 " is not linearizable: %.*s", result.key,
                   (int)report.len, (const char *)report.data);
    else if (result.verdict == LINEAR_UNKNOWN)
        world_fail(w, "undecided", "key %" PRIu64 " is too hard to judge", result.key);
}

/* Commands of a session whose keys are all on one other shard of a node that stands alone. Unless
 * that shard can be borrowed (command/dispatch_shards.h), they run there, on that shard's thread
 * (command/gather.h). A script that asks for keys of further shards runs there again, with these
 * held.
 *
 * Those for the same shard travel together: one task there and back for each shard. Any other
 * command (transactions, commands of several shards or of the connection's state) waits for them
 * first: no two parts of one session are ever under way to the same shard.
 *
 * A script may use any key, so it keeps its place: it waits for the parts of other shards, and
 * later commands for other shards wait for it. Such a wait is for their execution only. The parts
 * are *hurried*: they come back once they are in the log, and the session's replies await the sync.
 *
 * What is under way is bounded, as output is: a part whose replies have come to front.part_bytes
 * comes back with some of its commands not run. The session gets the replies up to the first one
 * that is missing; once most of them were sent, the part goes on. It also comes back if the node's
 * budget has no room for a long reply, and goes on when its session has waited for that.
 *
 * Any other part comes back when its replies may be shown: when the turn they depend on is
 * committed at the shard that ran it. When the client goes away meanwhile the parts still run, and
 * the last one that comes back frees all. */
#include "relay/shards.h"

#include <stdlib.h>

#include "acl/user.h"
#include "base/mem.h"
#include "base/planted.h"
#include "call/deferred.h"
#include "call/handlers.h"
#include "call/read_ahead.h"
#include "command/admit.h"
#include "command/dispatch.h"
#include "command/dispatch_shards.h"
#include "command/fetch.h"
#include "command/gather.h"
#include "command/pubsub/pubsub.h"
#include "command/relay_ops.h"
#include "command/stats/limit_errors.h"
#include "relay/scatter_shards.h"
#include "relay/wait_shards.h"

#define SPARE_PARTS_MAX  64                      /* that a shard keeps for reuse, */
#define SPARE_PART_BYTES (2 * REPLY_CHUNK_BYTES) /* each with so much memory at most */
#define PREFETCH_ITEMS   32
#define PUSH_FLAGS       (CMD_PUSH | CMD_SCRIPT)
#define ANY_FLAGS        UINT64_MAX

struct item {
    const struct command *command;
    int arg_first, argc;
    uint64_t hash;      /* of its first key */
    uint64_t reply_end; /* position in the part's replies */
    bool failed;
};

struct part { /* commands for one shard */
    struct env_task task;
    struct list_node link; /* front->forwarded, outbox, spare_parts */
    struct shards *of;
    unsigned shard;
    struct buffer items; /* struct item */
    struct buffer args;  /* struct slice; offsets into bytes until it is sent */
    struct buffer bytes;
    struct reply reply;
    uint64_t reply_bytes_max; /* with so many it comes back */
    uint64_t counted_bytes;   /* in the node's budget */
    uint64_t wanted_bytes;    /* its next command waits for so much of that; 0: it does not */
    bool overdraws;           /* its session did when it was sent */
    uint64_t gate;            /* turn of the shard that runs it */
    uint64_t unsynced_lsn;    /* it came back before the log was synced up to here; 0: never */
    uint64_t due_us;
    unsigned ran, taken; /* items; taken: their replies */
    unsigned unawaited;  /* no push waits for the first so many items */
    struct fetch *fetch;
    int fetch_error;
    struct fetch_tries fetches;
    struct cold_keys cold;
    struct call_script script;
    struct shard_hold hold; /* of the shards that a script wants beside this one */
    uint64_t wanted;        /* a bit each */
    bool holding;
    bool fetching; /* the fetch is being begun: it may end before that returns */
    bool slowed;
    bool published; /* a script of it has a message for subscribers */
};

struct shards {
    struct gather gather; /* a command's item there is its shard */
    struct shard *home;
    const struct front_group *group;
    unsigned db;
    uint32_t space;        /* as the session's */
    uint64_t keys_version; /* of the keyspace map that chose the parts' shards */
    uint64_t client_id;
    char peer[SESSION_ADDRESS_BYTES];
    struct caller *caller;        /* a copy of the session's, for scripts */
    unsigned left;                /* parts under way */
    struct session_client client; /* once it is closed, reads fetch nothing more */
    uint64_t may_wait; /* command flags: PUSH_FLAGS, or ANY_FLAGS once a script is gathered */
    bool hurried;
    struct part *parts[NODE_SHARDS_MAX];
};

static struct front *front_of(const struct shards *w, const struct shard *s)
{
    return w->group->fronts[s->id];
}

/* --- gathering, at home --- */

static const struct gather_ops shards_ops;

/* Whether its keys are on one shard, and it needs nothing of the connection. */
static bool may_travel(const struct session *s, const struct call *c)
{
    const uint64_t stateful = CMD_SESSION | CMD_ALL | CMD_ASYNC | CMD_KEYSPACES | CMD_OTHER_DB;
    if (c->key_count == 0 || (c->command->flags & stateful) != 0 || s->multi != NULL ||
        s->reply_mode != REPLIES_ON || c->wrap != WRAP_NONE)
        return false;
    /* A SORT that may read any key keeps its place in the pipeline. A script tracks keys here. */
    if (unlikely(c->command->flags & (CMD_MOVABLE | CMD_SCRIPT)) &&
        (s->caller.reader != 0 || command_asks_for_keys(c->command, c->argv, c->argc)))
        return false;
    const struct node *node = s->front->node;
    unsigned shard = node_shard_index(node, c->keys[0].key.partition);
    for (int i = 1; i < c->key_count; i++)
        if (node_shard_index(node, c->keys[i].key.partition) != shard)
            return false;
    return true;
}

static struct shards *shards_of(struct session *s, const struct call *c)
{
    if (s->gather != NULL) {
        CHECK(s->gather->ops == &shards_ops);
        return container_of(s->gather, struct shards, gather);
    }
    struct shards *w = mem_zalloc(sizeof(*w));
    w->home = s->shard;
    w->group = s->front->group;
    w->db = s->db;
    w->space = s->space;
    w->keys_version = s->front->keys_version;
    w->client = (struct session_client){.gone = s->ops->gone, .fd = s->fd, .no_touch = s->no_touch};
    w->client_id = s->id;
    w->may_wait = PUSH_FLAGS;
    memcpy(w->peer, s->peer, sizeof(w->peer));
    w->caller = caller_copy(c->caller);
    gather_begin(&w->gather, &shards_ops, s);
    return w;
}

static void part_free(struct part *part)
{
    buffer_free(&part->items);
    buffer_free(&part->args);
    buffer_free(&part->bytes);
    reply_free(&part->reply);
    free(part);
}

static struct part *part_new(struct front *f)
{
    struct list_node *spare = list_pop_front(&f->spare_parts);
    if (spare == NULL)
        return mem_zalloc(sizeof(struct part));
    f->spare_part_count--;
    return list_entry(spare, struct part, link);
}

static void part_count(struct part *part, struct front *f)
{
    struct budget *budget = &f->node->large.budget;
    bool is_long = reply_pending(&part->reply) > budget->small_bytes;
    budget_count(budget, BUDGET_HELD, &part->counted_bytes, is_long ? part->reply.memory_bytes : 0);
}

static void part_end(struct part *part, struct front *f)
{
    budget_count(&f->node->large.budget, BUDGET_HELD, &part->counted_bytes, 0);
    cold_keys_clear(&part->cold);
    uint64_t bytes = part->items.cap + part->args.cap + part->bytes.cap + part->reply.memory_bytes;
    if (f->spare_part_count == SPARE_PARTS_MAX || bytes > SPARE_PART_BYTES ||
        reply_pending(&part->reply) > 0 || part->reply.exceeded) {
        part_free(part);
        return;
    }
    *part = (struct part){
        .items = part->items, .args = part->args, .bytes = part->bytes, .reply = part->reply};
    buffer_clear(&part->items);
    buffer_clear(&part->args);
    buffer_clear(&part->bytes);
    list_node_init(&part->link);
    list_push_front(&f->spare_parts, &part->link);
    f->spare_part_count++;
}

static void shards_free(struct front *f)
{
    list_foreach_safe (node, spare, &f->spare_parts)
        part_free(list_entry(node, struct part, link));
}

static struct part *part_get(struct shards *w, unsigned shard)
{
    struct part *part = w->parts[shard];
    if (part == NULL) {
        part = w->parts[shard] = part_new(w->gather.front);
        part->of = w;
        part->shard = shard;
        part->reply_bytes_max = w->gather.front->part_bytes;
        list_node_init(&part->link);
        part->reply.version = w->gather.home.version;
        part->reply.pending_max = w->gather.home.pending_max;
    }
    return part;
}

static unsigned item_count(const struct part *part)
{
    return (unsigned)(part->items.len / sizeof(struct item));
}

/* --- the order of scripts and of pushes (push_order.h), while parts are gathered --- */

static const struct item *item_at(const struct part *part, unsigned at)
{
    return (const struct item *)part->items.data + at;
}

/* false: its keys are not at a fixed place, or there are several. */
static bool item_only_key(const struct part *part, const struct item *item, struct slice *ret_key)
{
    const struct command *cmd = item->command;
    if ((cmd->flags & (CMD_SCRIPT | CMD_MOVABLE)) ||
        (cmd->last != cmd->first && cmd->first + cmd->step < item->argc))
        return false;
    struct slice arg = ((const struct slice *)part->args.data)[item->arg_first + cmd->first];
    *ret_key = slice_make(part->bytes.data + (uintptr_t)arg.data, arg.len);
    return true;
}

static bool is_awaited(const struct part *part, const struct item *item)
{
    struct slice key, pushed;
    if ((item->command->flags & (CMD_WRITE | PUSH_FLAGS)) != CMD_WRITE)
        return false;
    if (!item_only_key(part, item, &key))
        return true;
    for (unsigned at = item_count(part); at-- > 0;)
        if ((item_at(part, at)->command->flags & CMD_PUSH) &&
            item_only_key(part, item_at(part, at), &pushed) && slice_equal(key, pushed))
            return false;
    return true;
}

/* Whether a push for that shard has to wait for a write that is gathered for another one. */
static bool push_waits(struct shards *w, unsigned shard)
{
    for (unsigned i = 0; i < w->home->node->shards; i++) {
        struct part *part = w->parts[i];
        if (part == NULL || i == shard)
            continue;
        for (; part->unawaited < item_count(part); part->unawaited++)
            if (is_awaited(part, item_at(part, part->unawaited)))
                return !PLANTED(push_overtakes);
    }
    return false;
}

static bool involves_script(const struct shards *w, const struct call *c)
{
    return w->may_wait == ANY_FLAGS || (c->command->flags & CMD_SCRIPT);
}

/* Whether a command for that shard has to wait for those that are gathered. */
static __attribute__((noinline)) bool must_wait(struct shards *w, const struct call *c,
                                                unsigned shard)
{
    if (!involves_script(w, c))
        return push_waits(w, shard);
    for (unsigned i = 0; i < w->home->node->shards; i++)
        if (w->parts[i] != NULL && i != shard)
            return true;
    return false;
}

static enum verdict await_gathered(struct shards *w, const struct call *c)
{
    w->hurried = involves_script(w, c);
    CHECK(gather_first(w->gather.session));
    return VERDICT_PARKED;
}

/* --- what is done with a command --- */

/* Then the borrowed shard judges a write itself: by its own memory, and after its own upkeep. */
static inline bool meets_pressure(const struct call *c, unsigned shard)
{
    return (c->command->flags & (CMD_WRITE | CMD_SCRIPT)) &&
           (engine_pressure(c->shard->engine) > 0 ||
            engine_pressure(node_shard(c->node, shard)->engine) > 0);
}

static enum verdict shards_take(struct session *s, struct call *c)
{
    if (s->holding || node_loading(s->front->node))
        return VERDICT_RUN;
    if (!may_travel(s, c))
        return s->gather != NULL ? await_gathered(shards_of(s, c), c) : VERDICT_RUN;
    unsigned shard = node_shard_index(s->front->node, c->keys[0].key.partition);
    struct shards *w = s->gather != NULL ? container_of(s->gather, struct shards, gather) : NULL;
    if (w != NULL && unlikely(c->command->flags & w->may_wait) && must_wait(w, c, shard))
        return await_gathered(w, c);
    if (shard == s->shard->id)
        return VERDICT_RUN;
    bool follows = w != NULL && w->parts[shard] != NULL;
    if ((!follows || PLANTED(single_loan_overtakes)) && dispatch_borrows(s, c->command, shard) &&
        !meets_pressure(c, shard))
        return VERDICT_RUN;
    if (unlikely(c->command->flags & CMD_SCRIPT)) {
        if (!follows && dispatch_script_borrows(s, shard) && !meets_pressure(c, shard))
            return VERDICT_RUN;
        shards_of(s, c)->may_wait = ANY_FLAGS;
    }
    dispatch_forget_tries(s);
    w = shards_of(s, c);
    struct part *part = part_get(w, shard);
    struct item item = {
        .command = c->command,
        .arg_first = (int)(part->args.len / sizeof(struct slice)),
        .argc = c->argc,
        .hash = c->keys[0].key.hash,
    };
    for (int i = 0; i < c->argc; i++) {
        struct slice arg = {(const uint8_t *)part->bytes.len, c->argv[i].len};
        buffer_append(&part->args, &arg, sizeof(arg));
        buffer_append_slice(&part->bytes, c->argv[i]);
    }
    buffer_append(&part->items, &item, sizeof(item));
    metrics_add(&s->front->node->metrics[s->shard->id].commands_forwarded, 1);
    return gather_add(&w->gather, c, shard);
}

/* --- at the shard that runs it --- */

static void part_back(struct env_task *task, struct shard *on);
static void part_fetched(void *owner, int error);

static bool part_has_room(const struct part *part)
{
    return reply_pending(&part->reply) < part->reply_bytes_max && !part->reply.exceeded;
}

static void part_wait(struct part *part, struct front *f, uint64_t us)
{
    part->due_us = front_now_us(f) + us;
    list_push_back(&f->forwarded, &part->link);
    front_timer_by(f, part->due_us);
}

/* Whether the write may go on; else it is answered, or waits (*ret_wait). */
static bool may_write(struct part *part, struct call *c, bool *ret_wait)
{
    uint64_t bytes = 0, wait_us;
    for (int i = 1; i < c->argc; i++)
        bytes += c->argv[i].len;
    const char *refusal = admit_write_refusal(c, bytes, part->slowed, &wait_us);
    *ret_wait = refusal == NULL && wait_us > 0;
    if (refusal != NULL)
        reply_error(c, "%s", refusal);
    if (*ret_wait) {
        part->slowed = true;
        part_wait(part, c->front, wait_us);
    }
    return refusal == NULL && wait_us == 0;
}

/* A script's writes are asked about one by one; only whether it is to be slowed is asked before. */
static bool script_waits(struct part *part, struct call *c)
{
    uint64_t wait_us;
    if ((c->command->flags & (CMD_SCRIPT | CMD_READONLY)) != CMD_SCRIPT)
        return false;
    admit_write_refusal(c, 0, part->slowed, &wait_us);
    if (likely(wait_us == 0))
        return false;
    part->slowed = true;
    part_wait(part, c->front, wait_us);
    return true;
}

/* What it tells subscribers has to find room, as at its client's shard. */
static bool messages_wait(struct part *part, const struct call *c)
{
    bool tells = (c->command->flags & CMD_SCRIPT) != 0 ||
                 (c->notices != NULL && (c->command->flags & CMD_WRITE) != 0);
    if (likely(!tells || !pubsub_full(c->front)))
        return false;
    part_wait(part, c->front, WRITE_RETRY_US);
    return true;
}

/* dispatch_call() while the budget is tight. false: the part waits, or has to go back. */
static bool call_within_budget(struct part *part, struct call *c)
{
    if (session_budget_awaits_cache(c, part->fetches.rounds > 0)) {
        part_wait(part, c->front, BUDGET_POLL_US);
        return false;
    }
    part->wanted_bytes =
        session_budget_call(c, !budget_is_full(&c->node->large.budget), part->overdraws);
    if (part->wanted_bytes != 0 && part->fetches.rounds > 1) /* a wait has wasted the rounds */
        part->fetches = (struct fetch_tries){.rounds = 1};
    return part->wanted_bytes == 0;
}

enum item_result { ITEM_DONE, ITEM_AGAIN, ITEM_WAITS, ITEM_LACKS_ROOM };

static void fetch_ahead(struct part *part, struct front *f)
{
    struct read_ahead ahead = {.shard = f->shard, .rows = fetch_rows(part->fetch)};
    for (unsigned i = part->ran + 1; i < item_count(part); i++) {
        const struct item *item = item_at(part, i);
        struct call next = {.command = item->command,
                            .argv = (const struct slice *)part->args.data + item->arg_first,
                            .argc = item->argc,
                            .db = part->of->db};
        int first;
        dispatch_keys(f, next.command, next.argv, next.argc, next.db, &first, &next.key_count);
        next.keys = f->keys + first;
        if (!read_ahead(&ahead, &next))
            return;
    }
}

/* Has what the command misses read from disk. */
static enum item_result item_fetch(struct part *part, struct call *c)
{
    metrics_add(&c->node->metrics[c->shard->id].cold_waits, 1);
    part->fetching = true;
    fetch_begin(c, part_fetched, part, &part->fetch);
    part->fetching = false;
    if (part->fetch == NULL)
        return ITEM_AGAIN;
    fetch_ahead(part, c->front);
    return ITEM_WAITS;
}

static void part_run(struct part *part, struct front *f);

/* What is left of the part runs with these shards, up to a script that wants more. */
static void part_held(struct shard_hold *hold)
{
    struct part *part = container_of(hold, struct part, hold);
    part->holding = true;
    part_run(part, front_of(part->of, hold->home));
    part->holding = false;
    shard_release(hold); /* last: the shard may be another's from here on */
}

/* The script runs again once the shards are at hand. */
static enum item_result item_hold(struct part *part, struct call *c)
{
    if ((c->shards_wanted & ~part->wanted) != 0)
        part->fetches = (struct fetch_tries){0};
    part->wanted |= c->shards_wanted | UINT64_C(1) << c->shard->id;
    metrics_add(&c->node->metrics[c->shard->id].shard_holds, 1);
    if (part->holding) { /* they are let go first: shards are acquired in ascending order */
        part_wait(part, c->front, 0);
        return ITEM_WAITS;
    }
    part->hold = (struct shard_hold){.ready = part_held};
    list_node_init(&part->hold.link);
    shard_acquire(c->shard, &part->hold, part->wanted);
    return ITEM_WAITS;
}

/* The shards that the command needs and does not hold. There are some if its keyspace got another
 * home while the part travelled, or if it copies a key to a database with another home. */
static uint64_t shards_lacking(const struct shards *w, const struct call *c)
{
    if (likely(w->keys_version == node_keyspaces_version(c->node) &&
               !(c->command->flags & CMD_OTHER_DB)))
        return 0;
    return dispatch_key_shards(c) & ~c->held & ~(UINT64_C(1) << c->shard->id);
}

/* A part that waits goes on with the same item. */
static enum item_result item_run(struct part *part, struct item *item, struct front *f)
{
    struct shards *w = part->of;
    struct call c = {
        .command = item->command,
        .argv = (const struct slice *)part->args.data + item->arg_first,
        .argc = item->argc,
        .db = w->db,
        .now_ms = f->shard->now_ms,
        .node = f->node,
        .shard = f->shard,
        .front = f,
        .reply = &part->reply,
        .client_id = w->client_id,
        .script = &part->script,
        .held = part->holding ? part->hold.mask : 0,
        .cold = &part->cold,
        .notices = f->shard->notices,
        .caller = w->caller,
    };
    int first;
    part->script.client = &w->client;
    f->key_count = 0;
    f->keys_of = NULL;
    dispatch_keys(f, c.command, c.argv, c.argc, c.db, &first, &c.key_count);
    c.keys = f->keys;
    deferred_before(&c);
    bool wait = false;
    struct reply_mark mark = reply_mark(&part->reply);
    if (part->fetch_error < 0) {
        reply_error(&c, "ERR reading from disk failed: %s", status_text(part->fetch_error));
        part->fetch_error = 0;
    } else if (unlikely(f->group->relay != NULL) &&
               f->group->relay->look(f)) { /* its rows are a group's now */
        reply_error(&c, "TRYAGAIN this node has just become part of a cluster: send it again");
    } else if (unlikely(w->db >= NODE_DBS) && f->node->keyspaces.born[w->db] != w->space) {
        reply_error(&c, SPACE_GONE_TEXT);
    } else if (unlikely((c.shards_wanted = shards_lacking(w, &c)) != 0)) {
        c.status = ST_AGAIN;
    } else if (unlikely(messages_wait(part, &c) || script_waits(part, &c))) {
        wait = true;
    } else if (!(c.command->flags & CMD_WRITE) || may_write(part, &c, &wait)) {
        if (likely(!budget_is_tight(&f->node->large.budget)))
            dispatch_call(&c);
        else
            wait = !call_within_budget(part, &c);
    }
    if (wait)
        return part->wanted_bytes != 0 ? ITEM_LACKS_ROOM : ITEM_WAITS;
    if (c.status == ST_COLD || c.status == ST_AGAIN)
        reply_truncate(&part->reply, mark);
    if (unlikely(c.status == ST_AGAIN))
        return item_hold(part, &c);
    if (c.status == ST_COLD && !((c.command->flags & CMD_READONLY) &&
                                 __atomic_load_n(&w->client.closed, __ATOMIC_RELAXED))) {
        if (!fetch_gives_up(&c, &part->fetches))
            return item_fetch(part, &c);
    }
    part->slowed = false;
    part->fetches = (struct fetch_tries){0};
    part->wanted = 0;
    call_script_end(&part->script);
    if (unlikely(part->cold.count > 0))
        cold_keys_clear(&part->cold);
    item->reply_end = part->reply.written;
    item->failed = c.errors > 0;
    if (c.gate > part->gate)
        part->gate = c.gate;
    struct command_stats *stats = &f->stats[c.command->id];
    if (unlikely(reply_pending(&part->reply) > f->node->large.budget.small_bytes)) {
        command_stats_replied(stats, part->reply.written - mark.written);
        part_count(part, f);
        timing_end(f); /* it may have taken long */
    }
    stats->calls++;
    stats->failed += c.errors > 0;
    metrics_add(&f->node->metrics[f->shard->id].commands_processed, 1);
    return ITEM_DONE;
}

static void hurry_turn(const struct shards *w, struct front *f)
{
    if (unlikely(w->hurried))
        f->hurried_turn = f->shard->turn;
}

/* Until nothing is left to run, or enough to be sent first. */
static void part_run(struct part *part, struct front *f)
{
    f->settings = __atomic_load_n(&f->node->settings, __ATOMIC_ACQUIRE);
    struct item *items = (struct item *)part->items.data;
    enum item_result result = ITEM_DONE;
    const struct shard_metrics *metrics = &f->node->metrics[f->shard->id];
    uint64_t published = metrics->pubsub_published;
    f->timing.peer = part->of->peer;
    shard_defer_begin(f->shard);
    while (part->ran < item_count(part) && result < ITEM_WAITS && part_has_room(part)) {
        result = item_run(part, &items[part->ran], f);
        part->ran += result == ITEM_DONE;
    }
    shard_defer_end(f->shard);
    timing_end(f);
    f->timing.peer = NULL;
    if (unlikely(metrics->pubsub_published != published) && front_hands_out(f)) {
        part->published = true;
        part->gate = f->shard->turn;
    }
    hurry_turn(part->of, f);
    if (result == ITEM_WAITS)
        return;
    part->task.run = part_back;
    list_push_back(&f->outbox, &part->link); /* goes at the end of a turn */
}

static void part_fetched(void *owner, int error)
{
    struct part *part = owner;
    part->fetch = NULL;
    part->fetch_error = error;
    if (part->fetching)
        return; /* item_fetch() sees that it has ended */
    part_run(part, front_of(part->of, node_shard(part->of->home->node, part->shard)));
}

static void part_arrived(struct env_task *task, struct shard *on)
{
    struct part *part = container_of(task, struct part, task);
    unsigned end = item_count(part) < part->ran + PREFETCH_ITEMS ? item_count(part)
                                                                 : part->ran + PREFETCH_ITEMS;
    for (unsigned i = part->ran; i < end; i++)
        engine_prefetch(on->engine, item_at(part, i)->hash);
    for (unsigned i = part->ran; i < end; i++)
        engine_prefetch_record(on->engine, item_at(part, i)->hash);
    part_run(part, front_of(part->of, on));
}

/* --- sending --- */

/* Returns false if it must wait for a commit, or the other mailbox is full. Messages to subscribers
 * leave only with the commit, and their client's next ones must not pass them. */
static bool part_post(struct part *part, struct front *from)
{
    bool back = part->task.run == part_back;
    if (back && part->gate > from->shard->committed_turn) {
        if (!part->of->hurried || part->published)
            return false;
        part->unsynced_lsn = shard_settle(from->shard);
    }
    unsigned to = back ? part->of->home->id : part->shard;
    return from->shard->env->ops->post(from->shard->env, to, &part->task, false);
}

static void shards_turn_end(struct front *f)
{
    if (likely(list_empty(&f->outbox)))
        return;
    list_foreach_safe (node, spare, &f->outbox) {
        struct part *part = list_entry(node, struct part, link);
        list_remove(node); /* once it is posted it is the other thread's */
        if (!part_post(part, f))
            list_insert_after(spare->prev, node);
    }
    if (!list_empty(&f->outbox))
        front_timer_by(f, front_now_us(f) + WRITE_RETRY_US);
}

static void shards_tick(struct front *f, uint64_t now_us)
{
    list_foreach_safe (node, spare, &f->forwarded) {
        struct part *part = list_entry(node, struct part, link);
        if (part->due_us > now_us)
            continue;
        list_remove(node);
        part_run(part, f);
    }
}

static void args_settle(struct part *part)
{
    struct slice *args = (struct slice *)part->args.data;
    for (size_t i = 0; i < part->args.len / sizeof(*args); i++)
        args[i].data = part->bytes.data + (uintptr_t)args[i].data;
}

static void part_send(struct part *part, struct front *f)
{
    part->of->left++;
    part->wanted_bytes = 0;
    part->overdraws = part->of->gather.session->budget.overdraws;
    part->task.run = part_arrived;
    if (part_post(part, f))
        return;
    list_push_back(&f->outbox, &part->link);
    front_timer_by(f, front_now_us(f) + WRITE_RETRY_US);
}

static bool shards_send(struct gather *g)
{
    struct shards *w = container_of(g, struct shards, gather);
    hurry_turn(w, g->front);
    for (unsigned i = 0; i < g->front->node->shards; i++) {
        if (w->parts[i] == NULL)
            continue;
        args_settle(w->parts[i]);
        part_send(w->parts[i], g->front);
    }
    return false;
}

/* --- back at home --- */

static void move_error(struct session *s, struct part *part, const struct item *item)
{
    struct reply_mark mark = reply_mark(&s->reply);
    reply_move(&s->reply, &part->reply, item->reply_end);
    limit_errors_note(s, errors_said(&s->reply, mark), item->command,
                      (const struct slice *)part->args.data + item->arg_first, item->argc);
}

/* Appends the reply of the part's next item to the session's. */
static bool shards_reply(struct gather *g, const struct gather_command *command)
{
    struct part *part = container_of(g, struct shards, gather)->parts[command->item];
    if (part->taken == part->ran) {
        g->wanted_bytes = part->wanted_bytes;
        return false;
    }
    const struct item *item = (const struct item *)part->items.data + part->taken++;
    if (unlikely(item->failed))
        move_error(g->session, part, item);
    else
        reply_move(&g->session->reply, &part->reply, item->reply_end);
    if (unlikely(part->counted_bytes != 0))
        part_count(part, g->front);
    return true;
}

/* Parts go on when there is room for what they will say. */
static void shards_resume(struct gather *g)
{
    struct shards *w = container_of(g, struct shards, gather);
    for (unsigned i = 0; i < g->front->node->shards; i++) {
        struct part *part = w->parts[i];
        if (part != NULL && part->ran < item_count(part) && part_has_room(part))
            part_send(part, g->front);
    }
    CHECK(w->left > 0); /* all of the missing reply's part was taken */
}

static void shards_end(struct gather *g)
{
    struct shards *w = container_of(g, struct shards, gather);
    __atomic_store_n(&w->client.closed, true, __ATOMIC_RELAXED);
    if (w->left > 0)
        return; /* part_back() has it freed */
    for (unsigned i = 0; i < w->home->node->shards; i++)
        if (w->parts[i] != NULL)
            part_end(w->parts[i], g->front);
    buffer_free(&g->commands);
    caller_free(w->caller);
    free(w);
}

static bool any_exceeded(const struct shards *w)
{
    bool exceeded = false;
    for (unsigned i = 0; i < w->home->node->shards; i++)
        exceeded |= w->parts[i] != NULL && w->parts[i]->reply.exceeded;
    return exceeded;
}

static void part_back(struct env_task *task, struct shard *on)
{
    const struct part *part = container_of(task, struct part, task);
    struct shards *w = part->of;
    struct session *s = w->gather.session;
    if (unlikely(part->unsynced_lsn != 0)) {
        shard_await(on, part->unsynced_lsn);
        w->gather.home_gate = on->turn;
        hurry_turn(w, w->gather.front);
    }
    if (--w->left > 0)
        return;
    if (s != NULL && any_exceeded(w)) {
        session_over_output(s);
        session_kill(s); /* gather_cancel() frees it */
    } else {
        gather_back(&w->gather);
    }
}

static const struct gather_ops shards_ops = {
    .take = shards_take,
    .send = shards_send,
    .reply = shards_reply,
    .resume = shards_resume,
    .end = shards_end,
    .turn_end = shards_turn_end,
    .tick = shards_tick,
    .free = shards_free,
};

void shards_install(struct front_group *group)
{
    group->scatter = &scatter_shards;
    group->waits = &wait_shards;
    if (group->node->shards > 1)
        group->shards = &shards_ops;
}

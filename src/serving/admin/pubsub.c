/* SUBSCRIBE, PUBLISH and related commands, with the replies of Redis 7.0. */
#include "command/pubsub/pubsub.h"
#include "admin/all_nodes.h"
#include "base/codec.h"
#include "base/glob.h"
#include "base/mem.h"
#include "call/handlers.h"
#include "command/admin.h"
#include "command/atomic/overlay_rows.h"
#include "command/pending.h"
#include "command/relay_ops.h"
#include "command/session_state.h"
#include "node/shares.h"
#include "node/timing.h"
#include "route/nodes/census.h"
#include "route/reach.h"

#define NAMES_A_LOOK 64 /* names processed between two clock reads */
/* A list of all nodes' names is made within one turn on each, and merged within one. These limits
 * keep that from causing an election, and grow with its timeout. */
#define PART_US_MAX      100000
#define MERGED_NAMES_MAX 50000

/* --- subscribing --- */

/* The client's subscription count for replies. Sharded channels are counted separately. */
static uint32_t count_of(const struct session *s, enum topic_kind kind)
{
    if (kind == TOPIC_SHARD)
        return pubsub_count(s, TOPIC_SHARD);
    return pubsub_count(s, TOPIC_CHANNEL) + pubsub_count(s, TOPIC_PATTERN);
}

/* Sends the confirmation for one name, even if the client has muted replies. `name` is NULL if
 * there was nothing to unsubscribe from. */
static void confirm(struct call *c, const char *what, const struct slice *name, uint32_t count)
{
    struct reply *r = c->reply;
    bool muted = r->muted;
    r->muted = false;
    reply_raw(r, r->version == 3 ? ">3\r\n" : "*3\r\n", 4);
    reply_write_bulk(r, slice_str(what));
    if (name != NULL)
        reply_write_bulk(r, *name);
    else
        reply_write_null(r);
    reply_write_int(r, count);
    r->muted = muted;
}

static bool name_fits(struct call *c, enum topic_kind kind, struct slice name)
{
    bool pattern = kind == TOPIC_PATTERN;
    size_t longest = pattern ? PATTERN_BYTES_MAX : CHANNEL_BYTES_MAX;
    if (name.len > longest)
        reply_error(c, "ERR the name of a %s has up to %zu bytes", pattern ? "pattern" : "channel",
                    longest);
    return name.len <= longest;
}

/* Replies with an error and returns true if this node was removed. */
static bool refused_in_cluster(struct call *c)
{
    bool removed = c->front->clustered && c->front->reach->view->removed;
    if (removed)
        reply_error(c, "CLUSTERDOWN " REMOVED_TEXT);
    return removed;
}

/* Whether the new subscriptions are within the node's limits. If not, replies with an error. */
static bool fits(struct call *c, enum topic_kind kind)
{
    if (refused_in_cluster(c))
        return false;
    const struct settings *settings = call_settings(c);
    uint64_t more = (uint64_t)c->argc - 1;
    uint64_t before = c->front->pubsub->kept_bytes, after = before;
    for (int i = 1; i < c->argc; i++) {
        if (!name_fits(c, kind, call_arg(c, i)))
            return false;
        after += SUBSCRIPTION_BYTES + topic_bytes(kind, call_arg(c, i));
    }
    if (pubsub_subscriptions(c->front) + more > (uint64_t)settings->pubsub_subscriptions_max) {
        reply_error(c, "ERR this node keeps up to pubsub-subscriptions-max subscriptions (%lld)",
                    (long long)settings->pubsub_subscriptions_max);
        return false;
    }
    if (kind == TOPIC_PATTERN &&
        pubsub_patterns(c->front) + more > (uint64_t)settings->pubsub_patterns_max) {
        reply_error(c, "ERR this node keeps up to pubsub-patterns-max patterns (%lld)",
                    (long long)settings->pubsub_patterns_max);
        return false;
    }
    if (!pubsub_exempt(c->front, kind) && !shares_may_keep(c->node, before, after)) {
        reply_error(c, SHARES_KEPT_TEXT ", or set pubsub-subscriptions-max");
        return false;
    }
    return true;
}

/* The progress of a subscribe or unsubscribe command. Thousands of names take several turns. */
struct naming {
    struct pubsub_rest rest;
    void (*one)(struct session *s, enum topic_kind kind, struct slice name);
    enum topic_kind kind;
    int next; /* index of the next argument */
    bool all; /* no names were given: unsubscribe from all */
};

/* Returns false if no name is left. */
static bool next_name(const struct call *c, const struct naming *n, struct slice *ret_name)
{
    if (n->all && pubsub_count(c->session, n->kind) > 0)
        *ret_name = pubsub_first(c->session, n->kind); /* valid until the turn ends */
    else if (!n->all && n->next < c->argc)
        *ret_name = call_arg(c, n->next);
    else
        return false;
    return true;
}

static void naming_go_on(struct call *c);

/* Returns false if the command continues in the next turn. */
static bool naming_run(struct call *c, struct naming *n)
{
    struct slice name;
    uint64_t end_us = c->pending != NULL ? front_now_us(c->front) + PUBSUB_SLICE_US : 0;
    for (unsigned done = 1; next_name(c, n, &name); done++) {
        n->one(c->session, n->kind, name);
        n->next++;
        confirm(c, c->command->name, &name, count_of(c->session, n->kind));
        if (c->pending == NULL || done % NAMES_A_LOOK != 0 || front_now_us(c->front) < end_us)
            continue;
        if (c->state == NULL)
            n = c->state = mem_dup(n, sizeof(*n));
        pubsub_next_turn(c, &n->rest, naming_go_on, NULL);
        return false;
    }
    return true;
}

static void naming_go_on(struct call *c)
{
    if (naming_run(c, c->state))
        call_resume(c);
}

static void subscribe(struct call *c, enum topic_kind kind)
{
    struct naming n = {.one = pubsub_subscribe, .kind = kind, .next = 1};
    if (fits(c, kind))
        naming_run(c, &n);
}

static void unsubscribe(struct call *c, enum topic_kind kind)
{
    struct naming n = {.one = pubsub_unsubscribe, .kind = kind, .next = 1, .all = c->argc == 1};
    if (n.all && pubsub_count(c->session, kind) == 0)
        confirm(c, c->command->name, NULL, count_of(c->session, kind));
    else
        naming_run(c, &n);
}

void cmd_subscribe(struct call *c)
{
    subscribe(c, TOPIC_CHANNEL);
}

void cmd_unsubscribe(struct call *c)
{
    unsubscribe(c, TOPIC_CHANNEL);
}

void cmd_psubscribe(struct call *c)
{
    subscribe(c, TOPIC_PATTERN);
}

void cmd_punsubscribe(struct call *c)
{
    unsubscribe(c, TOPIC_PATTERN);
}

void cmd_ssubscribe(struct call *c)
{
    subscribe(c, TOPIC_SHARD);
}

void cmd_sunsubscribe(struct call *c)
{
    unsubscribe(c, TOPIC_SHARD);
}

/* --- publishing --- */

static void publish(struct call *c, enum topic_kind kind)
{
    int64_t receivers;
    if (!pubsub_message_fits(c) || refused_in_cluster(c) ||
        !pubsub_publish(c, kind, call_arg(c, 1), call_arg(c, 2), &receivers))
        return;
    if (all_nodes_asks(c) && !c->reply->muted)
        c->front->group->relay->publish_count(c, kind, receivers);
    else
        reply_int(c, receivers);
}

void cmd_publish(struct call *c)
{
    publish(c, TOPIC_CHANNEL);
}

void cmd_spublish(struct call *c)
{
    publish(c, TOPIC_SHARD);
}

/* --- PUBSUB in a cluster's script, which runs again when the other nodes have answered --- */

static struct overlay_rows *script_rows(const struct call *c) /* NULL for other calls */
{
    return c->in_script && c->script == NULL ? container_of(c->place, struct overlay_rows, place)
                                             : NULL;
}

/* Asks about the arguments from `first` on. Returns false after replying with an error. A run that
 * has to be repeated gets no answers. */
static bool script_asks(struct call *c, struct census_query query, int first,
                        struct slice *ret_answers)
{
    struct overlay_rows *rows = script_rows(c);
    BUFFER_AUTO struct buffer items = {0};
    for (int i = first; i < c->argc; i++)
        buffer_append_sized(&items, call_arg(c, i));
    query.items = buffer_slice(&items);
    *ret_answers = slice_str("");
    if (rows->below->census(rows, &query, ret_answers) != ST_LIMIT)
        return true;
    call_refuse(c, REFUSAL_SCRIPT_CALL_BYTES,
                "ERR the script asks other nodes about too many channels: use PUBSUB outside");
    return false;
}

/* Whether a script's list of names needs other nodes: all of them, or that of its client. */
static bool script_lists_others(const struct call *c)
{
    return script_rows(c) != NULL &&
           (settings_one_redis(call_settings(c)) || script_rows(c)->asker != 0);
}

/* `parts` has this node's part, and gets the others'. Returns false after replying with an error.
 */
static bool script_gather_parts(struct call *c, struct buffer *parts)
{
    struct census_query query = {.question = CENSUS_COMMAND};
    struct slice answers, answer;
    uint8_t type;
    if (!settings_one_redis(call_settings(c))) {
        query.node = script_rows(c)->asker;
        buffer_clear(parts);
    }
    if (!script_asks(c, query, 0, &answers))
        return false;
    while (take_sized(&answers, &answer) && take_u8(&answer, &type)) {
        if (type != '+' && answer.len > 2) {
            reply_error(c, "%.*s", (int)answer.len - 2, (const char *)answer.data); /* no CR LF */
            return false;
        }
        buffer_append_slice(parts, answer);
    }
    return true;
}

/* --- PUBSUB --- */

/* Collects the names, over several turns if there are many, for a single reply. */
struct listing {
    struct pubsub_rest rest;
    enum topic_kind kind;
    struct pubsub_walk walk;
    uint64_t count;
    struct reply names;
};

static void listing_cancel(struct call *c)
{
    reply_free(&((struct listing *)c->state)->names);
}

static void listing_go_on(struct call *c);

/* Returns false if the command continues in the next turn. */
static bool listing_run(struct call *c, struct listing *l)
{
    struct slice name;
    uint64_t end_us = front_now_us(c->front) + PUBSUB_SLICE_US;
    for (unsigned done = 1; pubsub_next(c->front, l->kind, &l->walk, &name); done++) {
        if (c->argc == 2 || glob_match(call_arg(c, 2), name, false)) {
            reply_write_bulk(&l->names, name);
            l->count++;
        }
        if (c->pending == NULL || done % NAMES_A_LOOK != 0 || front_now_us(c->front) < end_us)
            continue;
        if (c->state == NULL)
            l = c->state = mem_dup(l, sizeof(*l));
        pubsub_next_turn(c, &l->rest, listing_go_on, listing_cancel);
        return false;
    }
    struct iovec iov;
    reply_array(c, l->count);
    while (reply_iovec(&l->names, l->names.written, &iov, 1) > 0) {
        reply_raw(c->reply, iov.iov_base, iov.iov_len);
        reply_sent(&l->names, iov.iov_len);
    }
    reply_free(&l->names);
    return true;
}

static void listing_go_on(struct call *c)
{
    if (listing_run(c, c->state))
        call_resume(c);
}

/* Replies with the distinct names, or for NUMPAT with their number. */
static void reply_merged(struct call *c, struct slice parts, const char *missing)
{
    struct map *names = map_create(c->node->hash_seed);
    struct slice name;
    void *unused;
    uint64_t names_max = timing_scaled(c->node, MERGED_NAMES_MAX);
    for (uint64_t n = 0; n < names_max && take_sized(&parts, &name); n++)
        map_put(names, name, c);
    if (parts.len > 0) {
        reply_error(c, CENSUS_TOO_LARGE_TEXT);
    } else if (c->command->does == DO_pubsub_numpat) {
        reply_int(c, (int64_t)map_count(names));
    } else {
        reply_array(c, map_count(names));
        for (size_t at = 0; map_next(names, &at, &name, &unused);)
            reply_bulk(c, name);
    }
    map_free(names);
}

/* A node's part is `u32 length | name` for each of its topics that match. */
static void list_all_nodes(struct call *c, enum topic_kind kind)
{
    BUFFER_AUTO struct buffer part = {0};
    struct pubsub_walk walk = {0};
    struct slice name;
    uint64_t end_us = front_now_us(c->front) + timing_scaled(c->node, PART_US_MAX);
    for (unsigned done = 1; pubsub_next(c->front, kind, &walk, &name); done++) {
        if (c->argc == 2 || glob_match(call_arg(c, 2), name, false))
            buffer_append_sized(&part, name);
        if (part.len >= CENSUS_PART_BYTES_MAX) {
            reply_error(c, CENSUS_TOO_LARGE_TEXT);
            return;
        }
        if (done % NAMES_A_LOOK == 0 && front_now_us(c->front) >= end_us) {
            reply_error(c, "ERR a node has too many channels to search them at once: ask for "
                           "single ones with PUBSUB NUMSUB");
            return;
        }
    }
    if (script_rows(c) == NULL || script_gather_parts(c, &part))
        all_nodes_reply(c, buffer_slice(&part), 0, reply_merged);
}

static void list(struct call *c, enum topic_kind kind)
{
    struct listing l = {.kind = kind};
    if (c->argc > 3) {
        reply_subcommand_error(c);
        return;
    }
    if (all_nodes_asks(c) || all_nodes_serves(c) || script_lists_others(c)) {
        list_all_nodes(c, kind);
        return;
    }
    reply_init(&l.names);
    listing_run(c, &l);
}

static void count(struct call *c, enum topic_kind kind)
{
    if (c->front->clustered && c->pending != NULL) { /* an EXEC gets only local counts */
        c->front->group->relay->pubsub_numsub(c, kind);
        return;
    }
    struct slice answers = {0}, answer;
    size_t channels = (size_t)c->argc - 2;
    if (script_rows(c) != NULL &&
        !script_asks(c, (struct census_query){.question = (uint8_t)kind}, 2, &answers))
        return;
    MEM_AUTO uint64_t *others = mem_zalloc((channels + 1) * sizeof(*others));
    while (take_sized(&answers, &answer))
        census_add(others, channels, answer);
    reply_array(c, 2 * channels);
    for (int i = 2; i < c->argc; i++) {
        reply_bulk(c, call_arg(c, i));
        reply_int(c, (int64_t)(others[i - 2] + pubsub_subscribers(c->front, kind, call_arg(c, i))));
    }
}

void cmd_pubsub_channels(struct call *c)
{
    list(c, TOPIC_CHANNEL);
}

void cmd_pubsub_shardchannels(struct call *c)
{
    list(c, TOPIC_SHARD);
}

void cmd_pubsub_numsub(struct call *c)
{
    count(c, TOPIC_CHANNEL);
}

void cmd_pubsub_shardnumsub(struct call *c)
{
    count(c, TOPIC_SHARD);
}

void cmd_pubsub_numpat(struct call *c)
{
    if (all_nodes_asks(c) || all_nodes_serves(c) || script_lists_others(c))
        list_all_nodes(c, TOPIC_PATTERN);
    else
        reply_int(c, (int64_t)pubsub_topics(c->front, TOPIC_PATTERN));
}

void cmd_pubsub_help(struct call *c)
{
    reply_help(c);
}

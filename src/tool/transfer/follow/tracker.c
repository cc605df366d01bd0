#include "transfer/follow/tracker.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "client/now.h"
#include "transfer/follow/thread.h"

#define COLLECT_EVERY_MS 5
#define MESSAGES_MAX     10000 /* of one link, before the lock is released */
#define PING_EVERY_MS    500   /* the source's `timeout` closes idle connections */

struct id {
    char text[41]; /* "": unknown */
};

struct link {
    struct redis_source *source; /* NULL: not tracking */
    struct id run;
    unsigned pings; /* without a reply */
    uint64_t pinged_ms;
    bool has_gap; /* keys may have changed without their names */
};

struct history { /* from a node's last INFO */
    struct id run, replication;
    uint64_t infos, swaps, migrations, silent_writes; /* calls */
};

struct tracker {
    struct masters *masters;
    struct tracker_facts *facts;
    struct history histories[REDIS_SOURCE_NODES_MAX];
    struct masters_map trusted; /* at the last poll that succeeded */
    bool has_polled;
    pthread_t thread;
    _Atomic bool is_running;

    pthread_mutex_t lock; /* guards the rest */
    struct link links[REDIS_SOURCE_NODES_MAX];
    struct names changed;
};

/* --- INFO --- */

static struct id id_of(const char *info, const char *field)
{
    struct id id = {0};
    const char *at = strstr(info, field);
    if (at != NULL && sscanf(at + strlen(field), "%40[^\r\n]", id.text) == 1 &&
        id.text[strspn(id.text, "0")] != '\0')
        return id;
    return (struct id){0};
}

static bool is_same(const struct id *a, const struct id *b)
{
    return a->text[0] != '\0' && strcmp(a->text, b->text) == 0;
}

/* The calls of all commands whose names begin so. */
static uint64_t calls_of(const char *info, const char *prefix)
{
    char line[32];
    uint64_t sum = 0;
    snprintf(line, sizeof(line), "\ncmdstat_%s", prefix);
    for (const char *at = info; (at = strstr(at, line)) != NULL && (at = strchr(at, '=')) != NULL;)
        sum += strtoull(at + 1, NULL, 10);
    return sum;
}

/* A command on streams that is not listed here counts as silent, so that future ones do. */
static struct history history_of(const char *info)
{
    static const char *const harmless[] = {"xadd:",      "xdel:",  "xtrim:", "xlen:",    "xrange:",
                                           "xrevrange:", "xread:", "xinfo",  "xpending:"};
    struct history h = {.run = id_of(info, "\nrun_id:"),
                        .replication = id_of(info, "\nmaster_replid:"),
                        .infos = calls_of(info, "info:"),
                        .swaps = calls_of(info, "swapdb:"),
                        .migrations = calls_of(info, "migrate:"),
                        .silent_writes = calls_of(info, "x")};
    for (size_t i = 0; i < ARRAY_SIZE(harmless); i++)
        h.silent_writes -= calls_of(info, harmless[i]);
    return h;
}

/* Redis 6 takes one section at a time. The databases come last, so they reflect a counted swap. */
static int ask_info(struct redis_source *node, struct buffer *text, struct failure *failure)
{
    static const char *const sections[] = {"server", "replication", "stats", "commandstats",
                                           "keyspace"};
    const struct scan_from from = redis_source_scan(node);
    int st = 0;
    for (size_t i = 0; i < ARRAY_SIZE(sections); i++)
        scan_queue(&from, 2, (struct slice[]){slice_str("INFO"), slice_str(sections[i])});
    for (size_t i = 0; st == 0 && i < ARRAY_SIZE(sections); i++) {
        REPLY_AUTO struct resp_reply reply = {0};
        st = scan_receive(&from, "INFO", RESP_REPLY_STRING, failure, &reply);
        buffer_append_slice(text, resp_reply_text(&reply));
    }
    buffer_append_u8(text, '\0');
    if (st < 0)
        client_disconnect(&node->client);
    return st;
}

/* Whether the node's data descends from what has been followed. */
static bool continues(const struct tracker *t, size_t node, const struct history *now,
                      const char *info)
{
    const struct masters_map *map = &t->masters->map, *old = &t->trusted;
    const struct id former = id_of(info, "\nmaster_replid2:");
    /* Since Redis 7 a master also takes its former id from its RDB file, which may be old. Unlike a
     * promoted replica, that process has never received data from a master. */
    bool was_replica = strstr(info, "\ntotal_net_repl_input_bytes:0\r") == NULL;
    for (size_t i = 0; i < t->masters->count; i++)
        if (is_same(&t->histories[i].replication, &now->replication) ||
            (is_same(&t->histories[i].replication, &former) &&
             (was_replica || is_same(&t->histories[i].run, &now->run))))
            return true;
    /* A master takes a new id for its first replica, and some time after its last one has left. */
    if (is_same(&t->histories[node].run, &now->run) && former.text[0] == '\0' &&
        strstr(info, "\nrole:master") != NULL)
        return true;
    /* A new shard gets its slots from masters that go on. */
    for (size_t slot = 0; slot < REDIS_SOURCE_SLOTS; slot++)
        if (map->owner[slot] == node && !map->serves[old->owner[slot]])
            return false;
    return !old->serves[node];
}

static void mark_stale(struct masters *m, size_t node)
{
    for (size_t slot = 0; slot < REDIS_SOURCE_SLOTS; slot++)
        m->is_stale[slot] |= m->map.owner[slot] == node || m->map.importer[slot] == node;
}

/* is_sure: the node is known to be a master still, so a loss of its data is final. */
static int inspect(struct tracker *t, size_t node, bool is_sure, struct failure *failure)
{
    BUFFER_AUTO struct buffer text = {0};
    const char *name = t->masters->nodes[node]->name;
    int st = ask_info(t->masters->nodes[node], &text, failure);
    if (st < 0)
        return st;
    const char *info = (const char *)text.data;
    struct history *known = &t->histories[node], now = history_of(info);
    if (now.run.text[0] == '\0' || now.replication.text[0] == '\0' || now.infos == 0)
        return failure_set(failure, ST_CLOSED,
                           "the INFO of %s lacks run_id, master_replid or commandstats, which "
                           "would show a restart or SWAPDB.",
                           name);
    if (strstr(info, "\nmaster_link_status:down") != NULL)
        return failure_set(failure, ST_CLOSED, "%s has lost its primary.", name);
    if (t->has_polled && !continues(t, node, &now, info))
        return failure_set(
            failure, is_sure ? ST_CORRUPT : ST_CLOSED,
            "%s has another replication id, so it may have restarted without its data. Torc keeps "
            "what was copied: check the source before you flush that.",
            name);
    if (now.swaps != known->swaps || now.infos <= known->infos) /* RESETSTAT could hide a swap */
        mark_stale(t->masters, node);
    t->facts->silent_writes += t->has_polled && now.silent_writes != known->silent_writes;
    t->facts->migrations += now.migrations != known->migrations;
    *known = now;
    for (const char *at = info; (at = strstr(at, "\ndb")) != NULL; at++) {
        char number[12];
        if (sscanf(at, "\ndb%11[0-9]", number) == 1)
            keyspaces_add(&t->facts->databases, number, 0);
    }
    if (t->facts->databases.count == KEYSPACES_MAX) /* the list drops further ones */
        return failure_set(failure, ST_LIMIT, "%s uses more than %d databases.", name,
                           KEYSPACES_MAX - 1);
    return 0;
}

int tracker_check(struct tracker *t, size_t node, struct failure *failure)
{
    return inspect(t, node, false, failure);
}

/* --- links. The caller holds the lock --- */

static void close_link(struct link *link)
{
    redis_source_close(link->source);
    *link = (struct link){0};
}

static int open_link(struct link *link, const struct redis_source *node, struct failure *failure)
{
    static const struct {
        size_t argc;
        const char *words[4];
    } steps[] = {
        {2, {"INFO", "server"}}, {2, {"HELLO", "3"}}, {4, {"CLIENT", "TRACKING", "ON", "BCAST"}}};
    *link = (struct link){.source = redis_source_at(node, &node->url.address), .has_gap = true};
    const struct scan_from from = redis_source_scan(link->source);
    if (redis_source_use(link->source, 0, "0", failure) < 0)
        return failure->status = ST_CLOSED;
    for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
        REPLY_AUTO struct resp_reply reply = {0};
        int st = client_call_words(from.client, failure, &reply, steps[i].argc, steps[i].words);
        if (st < 0)
            return st;
        if (reply.type == RESP_REPLY_ERROR || (i == 0 && reply.type != RESP_REPLY_STRING))
            return scan_unexpected(&from, i == 0 ? "INFO" : "CLIENT TRACKING", &reply, failure);
        if (i == 0 && strstr((const char *)reply.data, "torc_version:") != NULL)
            return failure_set(failure, ST_UNSUPPORTED,
                               "it is a Torc, whose invalidations may be late.");
        if (i == 0)
            link->run = id_of((const char *)reply.data, "\nrun_id:");
    }
    connection_take_pushes(from.client->connection);
    return 0;
}

static void ping(struct link *link)
{
    connection_queue(link->source->client.connection, 1, (struct slice[]){slice_str("PING")});
    link->pings++;
    link->pinged_ms = now_ms();
}

static int receive(struct tracker *t, struct link *link, bool waits, struct failure *failure)
{
    REPLY_AUTO struct resp_reply reply = {0};
    const struct scan_from from = redis_source_scan(link->source);
    int st = (waits ? connection_receive : connection_try_receive)(from.client->connection, failure,
                                                                   &reply);
    if (st < 0)
        return st;
    if (link->pings > 0 && redis_source_is_pong(&reply)) {
        link->pings--;
    } else if (reply.type != RESP_REPLY_PUSH) {
        return scan_unexpected(&from, "PING", &reply, failure);
    } else if (reply.count > 0 && slice_is_word(resp_reply_text(reply.items), "invalidate")) {
        size_t count = reply.count == 2 ? reply.items[1].count : 0;
        link->has_gap |= count == 0; /* a flush, or an unknown form */
        for (size_t i = 0; i < count; i++) {
            if (reply.items[1].items[i].type == RESP_REPLY_STRING)
                names_add(&t->changed, resp_reply_text(&reply.items[1].items[i]));
            else
                link->has_gap = true;
        }
    }
    return 0;
}

/* Receives the names of all earlier writes. A server sends them at the end of a turn of its loop,
 * so they may follow the reply to the first PING. */
static int catch_up(struct tracker *t, size_t node, struct failure *failure)
{
    struct link *link = &t->links[node];
    int st = link->source == NULL ? open_link(link, t->masters->nodes[node], failure) : 0;
    for (int i = 0; st == 0 && i < 2; i++)
        for (ping(link); st == 0 && link->pings > 0;)
            st = receive(t, link, true, failure);
    if (link->has_gap)
        mark_stale(t->masters, node);
    link->has_gap = false;
    if (st < 0)
        close_link(link);
    return st;
}

static void collect(struct tracker *t, struct link *link)
{
    struct failure ignored; /* the next poll opens the link again */
    int st = 0;
    if (link->pings == 0 && now_ms() - link->pinged_ms >= PING_EVERY_MS)
        ping(link);
    for (int i = 0; st == 0 && i < MESSAGES_MAX; i++)
        st = receive(t, link, false, &ignored);
    if (st < 0 && st != ST_AGAIN)
        close_link(link);
}

/* --- the tracker --- */

static void *run(void *ctx)
{
    struct tracker *t = ctx;
    for (; t->is_running; poll(NULL, 0, COLLECT_EVERY_MS)) {
        pthread_mutex_lock(&t->lock);
        for (size_t i = 0; i < ARRAY_SIZE(t->links); i++)
            if (t->links[i].source != NULL)
                collect(t, &t->links[i]);
        pthread_mutex_unlock(&t->lock);
    }
    return NULL;
}

/* INFO comes after the names, so that it lists their databases. */
static int poll_node(struct tracker *t, size_t node, struct failure *failure)
{
    struct redis_source *reader = t->masters->nodes[node];
    int st = catch_up(t, node, failure);
    if (st == 0)
        st = masters_use(t->masters, node, NULL, failure);
    if (st == 0)
        st = inspect(t, node, t->masters->is_agreed, failure);
    if (st < 0 || is_same(&t->links[node].run, &t->histories[node].run))
        return st;
    close_link(&t->links[node]);
    client_disconnect(&reader->client);
    return failure_set(failure, ST_CLOSED, "two connections to %s have reached different servers.",
                       reader->name);
}

int tracker_poll(struct tracker *t, struct failure *failure, struct names *ret_changed)
{
    int st = masters_refresh(t->masters, failure);
    pthread_mutex_lock(&t->lock);
    for (size_t i = 0; st == 0 && i < t->masters->count; i++) {
        if (t->masters->map.serves[i])
            st = poll_node(t, i, failure);
        else
            close_link(&t->links[i]);
    }
    if (st == 0) {
        *ret_changed = t->changed;
        t->changed = (struct names){0};
        t->trusted = t->masters->map;
        t->has_polled = true;
    }
    pthread_mutex_unlock(&t->lock);
    return st;
}

int tracker_create(struct masters *masters, struct tracker_facts *facts, struct failure *failure,
                   struct tracker **ret_tracker)
{
    struct tracker *t = mem_zalloc(sizeof(*t));
    t->masters = masters;
    t->facts = facts;
    t->is_running = true;
    pthread_mutex_init(&t->lock, NULL);
    int st = thread_start(run, t, failure, &t->thread);
    if (st < 0)
        free(t);
    else
        *ret_tracker = t;
    return st;
}

void tracker_free(struct tracker *t)
{
    if (t == NULL)
        return;
    t->is_running = false;
    pthread_join(t->thread, NULL);
    pthread_mutex_destroy(&t->lock);
    for (size_t i = 0; i < ARRAY_SIZE(t->links); i++)
        close_link(&t->links[i]);
    names_clear(&t->changed);
    free(t);
}

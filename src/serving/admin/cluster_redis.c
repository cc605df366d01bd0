/* CLUSTER as clients of Redis Cluster know it.
 *
 * They are told a map of slots and may use it or not: any node executes any command for any key,
 * and none answers ASK, or MOVED but one that has left the cluster. Those that add up what masters
 * answer are told of one master (cluster_client.h). For all others a slot is served by the node
 * that leads its partition as far as this node knows, its replicas are the other owners; so one
 * node serves some slots and is replica of others, which Redis' own nodes never are, and which
 * clients take. */
#include <stdlib.h>

#include "admin/cluster_client.h"
#include "base/mem.h"
#include "base/number.h"
#include "call/handlers.h"
#include "cluster/status/cluster_isolated.h"
#include "cluster/status/cluster_serving.h"
#include "command/admin.h"
#include "command/cluster_call.h"
#include "command/pending.h"

#define KEYS_IN_SLOT_MAX 65536 /* of one reply, whatever was asked for */
#define SLOT_BATCH_ROWS  4096
#define BULK_HEADER_MAX  32 /* "$", a length, and both ends of line */
#define SLOT_BATCH_BYTES (UINT64_C(64) << 20)
#define SLOT_REPLY_BYTES (UINT64_C(64) << 20)

typedef unsigned long long ull;

/* Who serves a partition, and who else owns it, ascending. */
struct served {
    uint64_t by;
    uint64_t others[RING_REPLICAS_MAX];
    uint8_t other_count;
    uint16_t partition;
};

static int compare_u64(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return x < y ? -1 : x > y;
}

static bool hears(const struct call *c, uint64_t node)
{
    struct cluster_facts facts = cluster_look_facts(c);
    return cluster_look_how(facts.view, node) == CLUSTER_ALIVE &&
           cluster_reaches(&facts, c->shard->env, node);
}

/* Whether this member hears no majority. Suspects count as lost: after a silent cut, the node stops
 * naming them as leaders long before it misses its links. */
static bool is_apart(const struct call *c, const struct cluster_view *view)
{
    unsigned count, heard = 0;
    if (node_loading(c->node) || view->removed || cluster_look_self(view) == NULL)
        return false;
    const struct ring_member *members = ring_map_members(cluster_state_map(view->state), &count);
    for (unsigned i = 0; i < count; i++)
        heard += hears(c, members[i].id);
    return count >= STRANDED_MEMBERS_MIN && 2 * heard <= count;
}

/* A node that is apart knows no leaders. It names an owner on the other side, where the majority
 * may be. */
static uint64_t server_of(const struct call *c, const struct cluster_view *view, unsigned partition,
                          bool apart)
{
    const struct ring_row *row = cluster_view_row(view, partition);
    if (apart && row != NULL && !cluster_look_served(c, partition, row)) {
        for (unsigned i = 0; i < row->owners.count; i++)
            if (!hears(c, row->owners.list[i].node))
                return row->owners.list[i].node;
    }
    return cluster_look_server(c, view, partition);
}

static struct served served_of(const struct call *c, const struct cluster_view *view,
                               unsigned partition, bool apart)
{
    struct served s = {.by = server_of(c, view, partition, apart),
                       .partition = (uint16_t)partition};
    const struct ring_row *row = cluster_view_row(view, partition);
    for (unsigned i = 0; row != NULL && i < row->owners.count; i++) {
        if (row->owners.list[i].node != s.by)
            s.others[s.other_count++] = row->owners.list[i].node;
    }
    qsort(s.others, s.other_count, sizeof(s.others[0]), compare_u64);
    return s;
}

static bool served_alike(const struct served *a, const struct served *b)
{
    return a->by == b->by && a->other_count == b->other_count &&
           memcmp(a->others, b->others, a->other_count * sizeof(a->others[0])) == 0;
}

static int compare_served(const void *left, const void *right)
{
    const struct served *a = left, *b = right;
    if (a->by != b->by)
        return a->by < b->by ? -1 : 1;
    if (a->other_count != b->other_count)
        return a->other_count < b->other_count ? -1 : 1;
    for (unsigned i = 0; i < a->other_count; i++) {
        if (a->others[i] != b->others[i])
            return a->others[i] < b->others[i] ? -1 : 1;
    }
    return a->partition < b->partition ? -1 : a->partition > b->partition;
}

/* Freed by the caller; as many as partitions, in their order. */
static struct served *serve_all(const struct call *c, const struct cluster_view *view,
                                unsigned *ret_partitions)
{
    unsigned partitions = ring_map_partitions(cluster_state_map(view->state));
    struct served *all = mem_alloc(partitions * sizeof(*all));
    bool apart = is_apart(c, view);
    for (unsigned i = 0; i < partitions; i++)
        all[i] = served_of(c, view, i, apart);
    *ret_partitions = partitions;
    return all;
}

static unsigned slot_first(unsigned partition, unsigned partitions)
{
    return partition * (SLOT_COUNT / partitions);
}

/* --- INFO --- */

static void append_line(struct buffer *out, const char *name, uint64_t value)
{
    buffer_printf(out, "%s:%llu\r\n", name, (ull)value);
}

struct slot_figures {
    unsigned assigned, ok, fail; /* slots */
    unsigned owning;             /* members that own some */
};

/* In the layers of all keyspaces: Redis knows of one. Where a keyspace was created just now, its
 * layer is about to be placed. */
static bool slots_served(const struct call *c, const struct cluster_view *view, unsigned partition)
{
    unsigned partitions = ring_map_partitions(cluster_state_map(view->state));
    for (unsigned used = cluster_state_layers(view->state); used != 0; used &= used - 1) {
        unsigned place = slot_place((unsigned)__builtin_ctz(used), partition, partitions);
        const struct ring_row *row = cluster_view_row(view, place);
        if (row != NULL && !cluster_look_served(c, place, row))
            return false;
    }
    return true;
}

static struct slot_figures slot_figures(const struct call *c, const struct cluster_view *view)
{
    struct slot_figures f = {0};
    unsigned count;
    const struct ring_map *map = cluster_state_map(view->state);
    unsigned partitions = ring_map_partitions(map), slots = SLOT_COUNT / partitions;
    const struct ring_member *members = ring_map_members(map, &count);
    for (unsigned i = 0; i < partitions; i++) {
        const struct ring_row *row = cluster_view_row(view, i);
        bool served = row != NULL && slots_served(c, view, i);
        f.assigned += row != NULL ? slots : 0;
        f.ok += served ? slots : 0;
        f.fail += row != NULL && !served ? slots : 0;
    }
    for (unsigned m = 0; m < count; m++) {
        bool owns = false;
        for (unsigned i = 0; i < partitions && !owns; i++) {
            const struct ring_row *row = cluster_view_row(view, i);
            owns = row != NULL && ring_set_has_node(&row->owners, members[m].id);
        }
        f.owning += owns;
    }
    return f;
}

static void append_messages(const struct call *c, struct buffer *out)
{
    struct node_process process = {0};
    if (c->node->hooks.process != NULL)
        c->node->hooks.process(c->node->hooks.ctx, &process);
    append_line(out, "cluster_stats_messages_sent", process.peer_messages_sent);
    append_line(out, "cluster_stats_messages_received", process.peer_messages_received);
    append_line(out, "total_cluster_links_buffer_limit_exceeded", 0);
}

/* Alone, or not taken in yet. */
static void append_no_cluster(struct buffer *out, bool enabled)
{
    buffer_printf(out,
                  "cluster_enabled:%d\r\ncluster_state:fail\r\n"
                  "cluster_slots_assigned:0\r\ncluster_slots_ok:0\r\n"
                  "cluster_slots_pfail:0\r\ncluster_slots_fail:0\r\n"
                  "cluster_known_nodes:1\r\ncluster_size:0\r\n"
                  "cluster_current_epoch:0\r\ncluster_my_epoch:0\r\n",
                  enabled);
}

void cmd_cluster_info(struct call *c)
{
    if (cluster_look_refused(c))
        return;
    struct buffer *out = call_scratch(c);
    const struct cluster_view *view = c->shard->view;
    if (!cluster_look_known(c)) {
        append_no_cluster(out, cluster_look_clustered(c));
        append_messages(c, out);
        reply_verbatim(c, buffer_slice(out));
        return;
    }
    const struct ring_member *self = cluster_look_self(view);
    struct slot_figures f = slot_figures(c, view);
    unsigned count;
    cluster_state_members(view->state, &count);
    struct cluster_facts facts = cluster_look_facts(c);
    bool ok = f.ok == SLOT_COUNT && !view->removed && !cluster_isolated(&facts, c->shard->env);
    buffer_printf(out, "cluster_enabled:1\r\ncluster_state:%s\r\n", ok ? "ok" : "fail");
    append_line(out, "cluster_slots_assigned", f.assigned);
    append_line(out, "cluster_slots_ok", f.ok);
    append_line(out, "cluster_slots_pfail", 0);
    append_line(out, "cluster_slots_fail", f.fail);
    append_line(out, "cluster_known_nodes", count);
    append_line(out, "cluster_size", f.owning);
    append_line(out, "cluster_current_epoch", cluster_state_epoch(view->state));
    append_line(out, "cluster_my_epoch", self == NULL ? 0 : self->epoch);
    append_messages(c, out);
    reply_verbatim(c, buffer_slice(out));
}

/* --- where members are --- */

/* As the setting advertise-endpoint wants it. By default names are not shown at all, as before
 * there was the setting. */
struct endpoint {
    const char *ip, *hostname; /* the latter "": none, or not shown */
    const char *preferred;     /* NULL: the host that the client knows already */
};

static struct endpoint endpoint_of(const struct call *c, const struct cluster_view *view,
                                   const struct ring_member *m)
{
    enum config_endpoint kind = (enum config_endpoint)call_settings(c)->advertise_endpoint;
    static const char none[] = "";
    if (m == NULL)
        return (struct endpoint){none, none, none};
    return (struct endpoint){
        .ip = cluster_look_host(view, m),
        .hostname = kind == ENDPOINT_IP ? "" : cluster_hostname(&view->hostnames, m->id),
        .preferred = cluster_look_endpoint(view, m, kind),
    };
}

/* --- NODES --- */

static void append_flags(struct buffer *out, const struct cluster_view *view, uint64_t node)
{
    enum cluster_reach how = cluster_look_how(view, node);
    buffer_printf(out, "%smaster%s%s", node == view->self ? "myself," : "",
                  how == CLUSTER_SUSPECT                       ? ",fail?"
                  : how == CLUSTER_DEAD || how == CLUSTER_LEFT ? ",fail"
                                                               : "",
                  how == CLUSTER_UNKNOWN ? ",handshake" : "");
}

static uint64_t heard_wall_ms(const struct call *c, const struct cluster_view *view, uint64_t node)
{
    const struct cluster_peer *peer = cluster_view_peer(view, node);
    if (node == view->self || peer == NULL || peer->heard_us == 0)
        return 0;
    uint64_t ago_ms =
        c->shard->now_us > peer->heard_us ? (c->shard->now_us - peer->heard_us) / 1000 : 0;
    return c->now_ms > ago_ms ? c->now_ms - ago_ms : 0;
}

static void append_slots(struct buffer *out, const struct served *all, unsigned partitions,
                         uint64_t node)
{
    for (unsigned i = 0; i < partitions; i++) {
        unsigned first = i;
        if (all[i].by != node)
            continue;
        while (i + 1 < partitions && all[i + 1].by == node)
            i++;
        unsigned from = slot_first(first, partitions), to = slot_first(i + 1, partitions) - 1;
        if (from == to)
            buffer_printf(out, " %u", from);
        else
            buffer_printf(out, " %u-%u", from, to);
    }
}

void cmd_cluster_nodes(struct call *c)
{
    const struct cluster_view *view = cluster_look(c);
    if (view == NULL)
        return;
    cluster_client_asked_nodes(c->session);
    unsigned count, partitions;
    MEM_AUTO struct served *all = serve_all(c, view, &partitions);
    const struct ring_member *members = ring_map_members(cluster_state_map(view->state), &count);
    struct buffer *out = call_scratch(c);
    for (unsigned m = 0; m < count; m++) {
        const struct ring_member *member = &members[m];
        struct endpoint at = endpoint_of(c, view, member);
        char id[CLUSTER_ID_BYTES];
        buffer_printf(out, "%s %s:%u@%u%s%s ", cluster_look_id(member->id, id), at.ip,
                      member->client_port, member->peer_port, at.hostname[0] != '\0' ? "," : "",
                      at.hostname);
        append_flags(out, view, member->id);
        bool connected = cluster_look_how(view, member->id) <= CLUSTER_SUSPECT;
        buffer_printf(out, " - 0 %llu %llu %s", (ull)heard_wall_ms(c, view, member->id),
                      (ull)member->epoch, connected ? "connected" : "disconnected");
        append_slots(out, all, partitions, member->id);
        buffer_append_str(out, "\n");
    }
    reply_verbatim(c, buffer_slice(out));
}

/* --- SLOTS, SHARDS --- */

static void reply_slot_node(struct call *c, const struct cluster_view *view, uint64_t node)
{
    const struct ring_member *m = ring_map_member(cluster_state_map(view->state), node);
    struct endpoint at = endpoint_of(c, view, m);
    bool ip = at.preferred != at.ip,
         hostname = at.hostname[0] != '\0' && at.preferred != at.hostname;
    char id[CLUSTER_ID_BYTES];
    reply_array(c, 4);
    if (at.preferred != NULL)
        reply_text(c, at.preferred);
    else
        reply_null(c);
    reply_int(c, m == NULL ? 0 : m->client_port);
    reply_text(c, cluster_look_id(node, id));
    reply_map(c, (uint64_t)ip + hostname); /* its other names */
    if (ip)
        reply_field(c, "ip", at.ip);
    if (hostname)
        reply_field(c, "hostname", at.hostname);
}

static unsigned add_once(uint64_t *nodes, unsigned count, uint64_t node)
{
    for (unsigned i = 0; i < count; i++)
        if (nodes[i] == node)
            return count;
    if (node != 0 && count < RING_MEMBERS_MAX)
        nodes[count++] = node;
    return count;
}

/* All slots have one master, and the other nodes that own some are its replicas. */
static bool reply_one_master(struct call *c, const struct cluster_view *view,
                             const struct served *all, unsigned partitions)
{
    uint64_t nodes[RING_MEMBERS_MAX];
    unsigned count = 0;
    for (unsigned i = 0; i < partitions; i++) {
        count = add_once(nodes, count, all[i].by);
        for (unsigned n = 0; n < all[i].other_count; n++)
            count = add_once(nodes, count, all[i].others[n]);
    }
    qsort(nodes, count, sizeof(nodes[0]), compare_u64);
    uint64_t master = cluster_client_master(c, view, nodes, count);
    if (master == 0)
        return false;
    reply_array(c, 1);
    reply_array(c, 2 + (uint64_t)count);
    reply_int(c, 0);
    reply_int(c, SLOT_COUNT - 1);
    reply_slot_node(c, view, master);
    for (unsigned i = 0; i < count; i++)
        if (nodes[i] != master)
            reply_slot_node(c, view, nodes[i]);
    return true;
}

void cmd_cluster_slots(struct call *c)
{
    const struct cluster_view *view = cluster_look(c);
    if (view == NULL)
        return;
    /* Any one master would be a guess. After an error these libraries ask the next node; redis-py 4
     * looks for the code in the text behind it. */
    struct cluster_facts facts = cluster_look_facts(c);
    char why[CLUSTER_REASON_BYTES];
    if (cluster_client_adds_up(c->session) && is_apart(c, view) &&
        !cluster_serving(&facts, c->shard->env, why, sizeof(why))) {
        reply_error(c,
                    "CLUSTERDOWN this node is cut off; CLUSTERDOWN sends clients to other nodes");
        return;
    }
    unsigned partitions, ranges = 0;
    MEM_AUTO struct served *all = serve_all(c, view, &partitions);
    if (reply_one_master(c, view, all, partitions))
        return;
    for (unsigned i = 0; i < partitions; i++)
        ranges += all[i].by != 0 && (i == 0 || !served_alike(&all[i - 1], &all[i]));
    reply_array(c, ranges);
    for (unsigned first = 0, end; first < partitions; first = end) {
        for (end = first + 1; end < partitions && served_alike(&all[first], &all[end]);)
            end++;
        if (all[first].by == 0)
            continue;
        reply_array(c, 3 + (uint64_t)all[first].other_count);
        reply_int(c, slot_first(first, partitions));
        reply_int(c, (int64_t)slot_first(end, partitions) - 1);
        reply_slot_node(c, view, all[first].by);
        for (unsigned i = 0; i < all[first].other_count; i++)
            reply_slot_node(c, view, all[first].others[i]);
    }
}

static void reply_shard_node(struct call *c, const struct cluster_view *view, uint64_t node,
                             bool master)
{
    const struct ring_member *m = ring_map_member(cluster_state_map(view->state), node);
    struct endpoint at = endpoint_of(c, view, m);
    char id[CLUSTER_ID_BYTES];
    reply_map(c, 7 + (at.hostname[0] != '\0'));
    reply_field(c, "id", cluster_look_id(node, id));
    reply_field_int(c, "port", m == NULL ? 0 : m->client_port);
    reply_field(c, "ip", at.ip);
    reply_field(c, "endpoint", at.preferred != NULL ? at.preferred : "");
    if (at.hostname[0] != '\0')
        reply_field(c, "hostname", at.hostname);
    reply_field(c, "role", master ? "master" : "replica");
    reply_field_int(c, "replication-offset", 0);
    reply_field(c, "health", cluster_look_live(view, node) ? "online" : "fail");
}

/* Of partitions served alike, ascending. */
static void reply_shard(struct call *c, const struct cluster_view *view, const struct served *list,
                        unsigned count, unsigned partitions)
{
    unsigned ranges = 0;
    for (unsigned i = 0; i < count; i++)
        ranges += i == 0 || list[i].partition != list[i - 1].partition + 1;
    reply_map(c, 2);
    reply_text(c, "slots");
    reply_array(c, 2 * (uint64_t)ranges);
    for (unsigned i = 0; i < count; i++) {
        if (i == 0 || list[i].partition != list[i - 1].partition + 1)
            reply_int(c, slot_first(list[i].partition, partitions));
        if (i + 1 == count || list[i + 1].partition != list[i].partition + 1)
            reply_int(c, (int64_t)slot_first(list[i].partition + 1u, partitions) - 1);
    }
    reply_text(c, "nodes");
    reply_array(c, 1 + (uint64_t)list->other_count);
    reply_shard_node(c, view, list->by, true);
    for (unsigned i = 0; i < list->other_count; i++)
        reply_shard_node(c, view, list->others[i], false);
}

void cmd_cluster_shards(struct call *c)
{
    const struct cluster_view *view = cluster_look(c);
    if (view == NULL)
        return;
    unsigned partitions, shards = 0;
    MEM_AUTO struct served *all = serve_all(c, view, &partitions);
    qsort(all, partitions, sizeof(*all), compare_served);
    for (unsigned i = 0; i < partitions; i++)
        shards += all[i].by != 0 && (i == 0 || !served_alike(&all[i - 1], &all[i]));
    reply_array(c, shards);
    for (unsigned first = 0, end; first < partitions; first = end) {
        for (end = first + 1; end < partitions && served_alike(&all[first], &all[end]);)
            end++;
        if (all[first].by != 0)
            reply_shard(c, view, &all[first], end - first, partitions);
    }
}

/* --- small answers --- */

void cmd_cluster_myid(struct call *c)
{
    if (cluster_look_refused(c))
        return;
    reply_text(c, c->node->id);
}

void cmd_cluster_keyslot(struct call *c)
{
    if (cluster_look_refused(c))
        return;
    reply_int(c, slot_of(call_arg(c, 2)));
}

void cmd_cluster_count_failure_reports(struct call *c)
{
    const struct cluster_view *view = cluster_look(c);
    const struct ring_member *m = view == NULL ? NULL : cluster_look_named(c, view, 2);
    if (m == NULL)
        return;
    enum cluster_reach how = cluster_look_how(view, m->id);
    reply_int(c, how == CLUSTER_SUSPECT || how == CLUSTER_DEAD);
}

/* Which nodes are heard, and whether the link to them works; the buffers of links, which Redis
 * shows, are the peers' thread's. */
void cmd_cluster_links(struct call *c)
{
    const struct cluster_view *view = cluster_look(c);
    if (view == NULL)
        return;
    unsigned count, heard = 0;
    const struct cluster_member *members = cluster_state_members(view->state, &count);
    for (unsigned i = 0; i < count; i++)
        heard += members[i].id != view->self && cluster_look_how(view, members[i].id) != 0;
    reply_array(c, heard);
    for (unsigned i = 0; i < count; i++) {
        char id[CLUSTER_ID_BYTES];
        const struct cluster_peer *peer = cluster_view_peer(view, members[i].id);
        if (members[i].id == view->self || cluster_look_how(view, members[i].id) == 0)
            continue;
        reply_map(c, 5);
        reply_field(c, "direction", "to");
        reply_field(c, "node", cluster_look_id(members[i].id, id));
        reply_field(c, "reach", cluster_look_reach(view, members[i].id));
        reply_field(c, "name", members[i].name);
        reply_field(c, "link", peer != NULL && peer->unlinked ? "broken" : "ok");
    }
}

/* CLUSTER SHOW subcommand. It is Torc's own command, so redis-mode does not refuse it. */
void cmd_cluster_show(struct call *c)
{
    static const struct {
        const char *name;
        void (*handler)(struct call *c);
    } subs[] = {
        {"info", cmd_cluster_info},     {"nodes", cmd_cluster_nodes}, {"slots", cmd_cluster_slots},
        {"shards", cmd_cluster_shards}, {"links", cmd_cluster_links}, {"myid", cmd_cluster_myid},
    };
    for (size_t i = 0; i < ARRAY_SIZE(subs); i++) {
        if (call_arg_is(c, 2, subs[i].name)) {
            subs[i].handler(c);
            return;
        }
    }
    reply_error(c, "ERR CLUSTER SHOW takes INFO, NODES, SLOTS, SHARDS, LINKS or MYID");
}

/* READONLY, READWRITE, ASKING: every node reads and writes, and nobody is told to ask. */
void cmd_cluster_accepted(struct call *c)
{
    if (cluster_look(c) != NULL)
        reply_ok(c);
}

/* What Redis Cluster has operators do by hand. */
void cmd_cluster_not_here(struct call *c)
{
    static const struct {
        const char *sub, *instead;
    } texts[] = {
        {"forget", "LEAVE node, or CLUSTER REMOVE node for one that is dead"},
        {"reset", "LEAVE; a node comes back into a cluster with an empty data directory"},
        {"failover", "CLUSTER TRANSFER; when a leader dies another takes over by itself"},
        {"replicate", "KEYSPACE ALTER name REPLICAS n: each partition has its own replicas"},
        {"replicas", "CLUSTER SLOTS: each partition has its own replicas"},
        {"slaves", "CLUSTER SLOTS: each partition has its own replicas"},
        {"addslots", "CLUSTER WEIGHT: partitions are placed by themselves"},
        {"addslotsrange", "CLUSTER WEIGHT: partitions are placed by themselves"},
        {"delslots", "CLUSTER WEIGHT: partitions are placed by themselves"},
        {"delslotsrange", "CLUSTER WEIGHT: partitions are placed by themselves"},
        {"setslot", "CLUSTER WEIGHT: partitions are placed by themselves"},
        {"flushslots", "LEAVE: partitions are given away first"},
        {"bumpepoch", "nothing: epochs are the cluster log's"},
        {"set-config-epoch", "nothing: epochs are the cluster log's"},
        {"saveconfig", "nothing: what is agreed is on disk"},
    };
    if (cluster_look_refused(c))
        return;
    const char *sub = strchr(c->command->name, '|') + 1;
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        if (strcmp(texts[i].sub, sub) == 0)
            reply_error(c, "ERR Torc has no CLUSTER %.*s. Use %s", (int)call_arg(c, 1).len,
                        (const char *)call_arg(c, 1).data, texts[i].instead);
    }
}

void cmd_cluster_help(struct call *c)
{
    reply_help(c);
}

/* --- keys of a slot, of this node's replica --- */

/* c->state, in one block: whoever suspends the call frees it with the call when the client leaves.
 * Its bytes are the keys as they are replied, and behind them the key where the next batch goes on.
 */
struct slot_keys {
    uint16_t slot;
    uint16_t home; /* the keyspace's, when the batch began */
    bool count_only, driving, arrived, finished, has_last;
    uint64_t wanted, found;
    size_t len, last_len, cap;
    uint8_t bytes[];
};

static struct slot_keys *slot_keys_of(struct call *c)
{
    return c->state;
}

/* Room for `bytes` behind the keys; the block may move. */
static struct slot_keys *slot_keys_reserve(struct call *c, size_t bytes)
{
    struct slot_keys *k = slot_keys_of(c);
    return call_state_reserve(c, sizeof(*k), &k->cap, k->len + bytes);
}

static void slot_keys_add(struct call *c, struct slice key)
{
    struct slot_keys *k = slot_keys_reserve(c, key.len + BULK_HEADER_MAX);
    uint8_t *to = k->bytes + k->len;
    *to++ = '$';
    to += number_format_u64((char *)to, key.len);
    to = mempcpy(to, "\r\n", 2);
    if (key.len > 0)
        to = mempcpy(to, key.data, key.len);
    to = mempcpy(to, "\r\n", 2);
    k->len = (size_t)(to - k->bytes);
}

static void slot_keys_go_on_behind(struct call *c, struct slice key)
{
    struct slot_keys *k = slot_keys_reserve(c, key.len);
    if (key.len > 0)
        memcpy(k->bytes + k->len, key.data, key.len);
    k->last_len = key.len;
    k->has_last = true;
}

static void slot_keys_end(struct call *c, int st)
{
    struct slot_keys *k = slot_keys_of(c);
    k->finished = true;
    if (st < 0) {
        reply_scan_error(c, st);
    } else if (k->count_only) {
        reply_int(c, (int64_t)k->found);
    } else {
        reply_array(c, k->found);
        reply_raw(c->reply, k->bytes, k->len);
    }
}

static void slot_keys_drive(struct call *c);

static void on_slot_rows(struct call *c, int st, const struct call_rows *rows)
{
    slot_keys_of(c)->arrived = true;
    if (slot_keys_of(c)->home != c->front->homes[c->db]) { /* the slot is in another partition */
        if (!slot_keys_of(c)->driving)
            slot_keys_drive(c);
        return;
    }
    for (uint64_t i = 0; st == 0 && i < rows->count; i++) {
        struct slot_keys *k = slot_keys_of(c);
        struct slice key = rows->rows[i].key;
        if (k->found == k->wanted)
            break;
        if (slot_of(key) != k->slot)
            continue;
        k->found++;
        if (!k->count_only)
            slot_keys_add(c, key);
        if (slot_keys_of(c)->len > SLOT_REPLY_BYTES)
            st = ST_LIMIT;
    }
    const struct slot_keys *k = slot_keys_of(c);
    if (st < 0 || !rows->more || k->found == k->wanted) {
        slot_keys_end(c, st);
    } else {
        slot_keys_go_on_behind(c, rows->rows[rows->count - 1].key);
        if (!slot_keys_of(c)->driving)
            slot_keys_drive(c);
    }
}

static void slot_keys_drive(struct call *c)
{
    slot_keys_of(c)->driving = true;
    do {
        struct slot_keys *k = slot_keys_of(c);
        k->arrived = false;
        k->home = c->front->homes[c->db];
        struct call_scan scan = {
            .start = slice_make(k->bytes + k->len, k->last_len),
            .has_start = k->has_last,
            .start_exclusive = true,
            .keys_only = true,
            .limit_rows = SLOT_BATCH_ROWS,
            .limit_bytes = SLOT_BATCH_BYTES,
            .held_bytes = k->len,
            .partition = slot_partition_in(k->slot, k->home, c->node->partitions),
        };
        call_scan(c, &scan, on_slot_rows);
    } while (slot_keys_of(c)->arrived && !slot_keys_of(c)->finished);
    slot_keys_of(c)->driving = false;
}

static void slot_keys_begin(struct call *c, uint64_t wanted, bool count_only)
{
    int64_t slot;
    if (!call_arg_range(c, 2, 0, SLOT_COUNT - 1, "ERR Invalid slot", &slot))
        return;
    struct slot_keys *k = mem_zalloc(sizeof(*k));
    k->slot = (uint16_t)slot;
    k->wanted = wanted;
    k->count_only = count_only;
    free(c->state);
    c->state = k;
    slot_keys_drive(c);
}

void cmd_cluster_countkeysinslot(struct call *c)
{
    if (cluster_look(c) != NULL)
        slot_keys_begin(c, UINT64_MAX, true);
}

void cmd_cluster_getkeysinslot(struct call *c)
{
    int64_t count;
    if (cluster_look(c) == NULL ||
        !call_arg_range(c, 3, 0, INT64_MAX, "ERR Invalid number of keys", &count))
        return;
    if (count == 0)
        reply_array(c, 0);
    else
        slot_keys_begin(c, (uint64_t)(count < KEYS_IN_SLOT_MAX ? count : KEYS_IN_SLOT_MAX), false);
}

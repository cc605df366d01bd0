/* TOP: the hottest keys and partitions, the busiest clients and commands, and the slowest recent
 * commands of all nodes. Each node's part (admin/all_nodes.h) has the largest rows of its samplers
 * and slow logs. The client's node adds these up, and hides the keys that the user may not read. */
#include <stdlib.h>

#include "acl/rights.h"
#include "admin/all_nodes.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "call/handlers.h"
#include "cluster/view/cluster_look.h"
#include "command/access/permit.h"
#include "command/admin.h"
#include "command/cluster_call.h"
#include "command/stats/slowlog.h"
#include "command/stats/top_rows.h"
#include "command/stats/top_sampler.h"
#include "route/reach.h"

#define PART_ROWS_MAX    256 /* of each kind */
#define REPLY_ROWS_MAX   20
#define SLOW_AGE_S_MAX   300
#define SLOW_ENTRIES_MAX 128 /* the newest of each shard */

static const struct cluster_view *view_of(const struct call *c) /* NULL: standalone */
{
    const struct reach *r = c->front->reach;
    return r != NULL && r->clustered ? r->view : NULL;
}

/* --- the reply --- */

static void reply_rate(struct call *c, const char *name, uint64_t rate)
{
    reply_field_int(c, name, (int64_t)((rate + TOP_RATE_UNIT - 1) / TOP_RATE_UNIT));
}

static void reply_node(struct call *c, const char *name, uint64_t node)
{
    reply_field(c, name,
                view_of(c) != NULL && node != 0 ? cluster_look_name(view_of(c), node) : "");
}

static void reply_keyspace(struct call *c, unsigned db)
{
    char number[4];
    const struct cluster_keyspace *k = view_of(c) ? cluster_view_db(view_of(c), db) : NULL;
    reply_field(c, "keyspace",
                k            ? k->name
                : view_of(c) ? ""
                             : node_space_name(c->node, db, number));
}

static void reply_example(struct call *c, const struct top_row *row, enum top_text text)
{
    static const char *const names[] = {"key", "command", "client", "name", "user"};
    struct top_example e = top_example_read(row->example);
    struct slice bytes = e.text[text];
    size_t valid = utf8_valid_bytes(bytes);
    if (text == TOP_KEY && e.cut && bytes.len - valid < 4) /* it was cut inside a character */
        bytes.len = valid;
    reply_text(c, names[text]);
    reply_bulk(c, bytes);
}

/* A user without data commands works in no database, so it is not confined to one. db < 0: the
 * keyspace is unknown. */
static bool shows_keyspace(const struct session *s, int db)
{
    return db == (int)s->db || permit_keyspace(s->front, s->user, db) || !rights_uses_data(s->user);
}

static bool shows_key(const struct call *c, const struct top_row *row)
{
    struct top_example e = top_example_read(row->example);
    bool has_db = e.db < NODE_SPACES && (row->kind != TOP_SLOW || e.key_id == TOP_SLOW_KEY_ID);
    return e.key_id != 0 && shows_keyspace(c->session, has_db ? e.db : -1) &&
           (e.cut ? rights_shows_prefix : rights_shows_key)(c->session->user, c->command,
                                                            e.text[TOP_KEY]);
}

/* The key's busiest client. If none stands out, it is that of the key's example, at a rate of 0. */
static struct top_row client_of(const struct top_row *key)
{
    for (const struct top_row *row = key; row->kind <= TOP_PAIRS; row++)
        if (row->kind == TOP_PAIRS && top_example_key_id(row->example) == key->id)
            return *row;
    return (struct top_row){.node = key->node, .example = key->example};
}

static uint64_t leader_of(const struct call *c, unsigned place)
{
    struct cluster_facts facts = {.view = view_of(c), .node = c->node};
    bool placed = facts.view != NULL && cluster_view_row(facts.view, place) != NULL;
    return placed ? cluster_leader(&facts, place, false) : 0;
}

static void reply_counted(struct call *c, const struct top_row *row)
{
    struct top_example e = top_example_read(row->example);
    struct top_row client = row->kind == TOP_KEYS ? client_of(row) : *row;
    if (row->kind == TOP_KEYS) {
        reply_map(c, 11);
        reply_example(c, row, TOP_KEY);
        reply_field_int(c, "key_cut", e.cut);
        reply_keyspace(c, e.db);
        reply_field_int(c, "partition", e.place);
        reply_rate(c, "client_per_s", client.amount);
    } else if (row->kind == TOP_PARTITIONS) {
        reply_map(c, 4);
        reply_field_int(c, "partition", e.place);
        reply_node(c, "leader", leader_of(c, e.place));
    } else if (row->kind == TOP_COMMANDS) {
        reply_map(c, 3);
        reply_example(c, row, TOP_COMMAND);
    } else {
        reply_map(c, 6);
    }
    if (row->kind == TOP_KEYS || row->kind == TOP_CLIENTS) {
        for (enum top_text text = TOP_ADDRESS; text <= TOP_USER; text++)
            reply_example(c, &client, text);
        reply_node(c, "node", client.node);
    }
    reply_rate(c, "per_s", row->amount);
    reply_rate(c, "writes_per_s", row->detail);
}

static void reply_slow(struct call *c, const struct top_row *row)
{
    reply_map(c, shows_key(c, row) ? 8 : 6);
    reply_example(c, row, TOP_COMMAND);
    if (shows_key(c, row)) {
        reply_example(c, row, TOP_KEY);
        reply_field_int(c, "key_cut", top_example_read(row->example).cut);
    }
    reply_field_int(c, "took_us", (int64_t)row->amount);
    reply_field_int(c, "age_s", (int64_t)row->detail);
    reply_example(c, row, TOP_ADDRESS);
    reply_example(c, row, TOP_NAME);
    reply_node(c, "node", row->node);
}

static void reply_list(struct call *c, const char *name, const struct top_row *row, unsigned kind)
{
    const struct top_row *shown[REPLY_ROWS_MAX];
    unsigned count = 0;
    for (; row->kind <= kind && count < REPLY_ROWS_MAX; row++)
        if (row->kind == kind && (kind != TOP_KEYS || shows_key(c, row)))
            shown[count++] = row;
    reply_text(c, name);
    reply_array(c, count);
    for (unsigned i = 0; i < count; i++)
        (kind == TOP_SLOW ? reply_slow : reply_counted)(c, shown[i]);
}

static void reply_nodes(struct call *c, const struct top_row *rows)
{
    static const struct cluster_member standalone;
    unsigned count = 1;
    const struct cluster_member *m =
        view_of(c) != NULL ? cluster_state_members(view_of(c)->state, &count) : &standalone;
    reply_text(c, "nodes");
    reply_array(c, count);
    for (; count > 0; count--, m++) {
        const struct top_row *row = rows;
        while (row->kind != TOP_KINDS && (row->kind != TOP_NODES || row->node != m->id))
            row++;
        reply_map(c, 4);
        reply_field(c, "node", m->name);
        reply_field(c, "state", row->kind == TOP_NODES ? "ok" : "no answer");
        reply_rate(c, "per_s", row->amount);
        reply_field_int(c, "sampled_ms", (int64_t)row->detail);
    }
}

static void reply_top(struct call *c, struct slice parts, const char *missing)
{
    MEM_AUTO struct top_row *rows = top_rows_merge(parts, c->node->hash_seed);
    reply_map(c, 6);
    reply_nodes(c, rows);
    reply_list(c, "keys", rows, TOP_KEYS);
    reply_list(c, "partitions", rows, TOP_PARTITIONS);
    reply_list(c, "clients", rows, TOP_CLIENTS);
    reply_list(c, "commands", rows, TOP_COMMANDS);
    reply_list(c, "slow", rows, TOP_SLOW);
}

/* --- this node's part --- */

/* Of the arguments only the first key is kept: the others may be values. */
static void slow_example(const struct slowlog_entry *entry, struct buffer *out)
{
    int argc = (int)entry->argc;
    const struct command *cmd = command_resolve(entry->argv, argc);
    int at =
        cmd != NULL && command_arity_ok(cmd, argc) ? command_keys(cmd, entry->argv, argc).at : 0;
    struct top_example e = {.key_id = at > 0 && at < SLOWLOG_ARGS_MAX - 1 ? TOP_SLOW_KEY_ID : 0,
                            .db = (uint8_t)entry->db};
    e.text[TOP_COMMAND] = cmd != NULL ? slice_str(cmd->name) : entry->argv[0];
    e.text[TOP_ADDRESS] = slice_str(entry->peer);
    e.text[TOP_NAME] = slice_str(entry->name);
    if (e.key_id != 0) {
        struct slice key = entry->argv[at];
        e.cut = key.len > SLOWLOG_ARG_BYTES_MAX;
        e.text[TOP_KEY] = slice_make(key.data, e.cut ? SLOWLOG_ARG_BYTES_MAX : key.len);
    }
    top_example_append(out, &e);
}

static void slow_report(struct slowlog *log, uint64_t node, uint64_t now_ms, struct buffer *out)
{
    unsigned count = 0;
    list_foreach (link, &log->entries) {
        const struct slowlog_entry *entry = list_entry(link, struct slowlog_entry, link);
        BUFFER_AUTO struct buffer example = {0};
        uint64_t age_s = now_ms > entry->at_ms ? (now_ms - entry->at_ms) / 1000 : 0;
        if (age_s > SLOW_AGE_S_MAX || ++count > SLOW_ENTRIES_MAX)
            return;
        slow_example(entry, &example);
        top_row_append(out, &(struct top_row){TOP_SLOW, node, entry->id, entry->took_us, age_s,
                                              buffer_slice(&example)});
    }
}

void cmd_top(struct call *c)
{
    BUFFER_AUTO struct buffer all = {0}, part = {0};
    uint64_t node = view_of(c) != NULL ? view_of(c)->self : 0, now_us = front_now_us(c->front);
    for (unsigned i = 0; i < c->node->shards; i++) {
        struct front *f = call_front(c, i);
        if (f != NULL)
            top_report(f, node, now_us, &all);
        if (f != NULL && f->slowlog != NULL)
            slow_report(f->slowlog, node, front_wall_ms(c->front), &all);
    }
    MEM_AUTO struct top_row *rows = top_rows_merge(buffer_slice(&all), c->node->hash_seed);
    unsigned counts[TOP_KINDS] = {0};
    for (const struct top_row *row = rows; row->kind != TOP_KINDS; row++)
        if (counts[row->kind]++ < PART_ROWS_MAX)
            top_row_append(&part, row);
    all_nodes_reply(c, buffer_slice(&part), 0, reply_top);
}

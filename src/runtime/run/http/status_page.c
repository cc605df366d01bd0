#include "run/http/status_page.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/build.h"
#include "base/json_text.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "cluster/state/cluster_numbers.h"
#include "cluster/state/cluster_setting.h"
#include "cluster/status/cluster_events.h"
#include "cluster/status/cluster_report.h"
#include "cluster/status/cluster_usage.h"
#include "cluster/view/cluster_look.h"
#include "net/os.h"
#include "node/flush_events.h"
#include "node/sizes.h"
#include "run/http/figures_board.h"
#include "run/http/figures_recent.h"
#include "run/http/server_look.h"
#include "run/http/server_ready.h"
#include "run/server_private.h"
#include "wire/resp_json.h"

#define PIECES_MAX 8

static void append_text(struct buffer *out, const char *name, const char *text)
{
    buffer_printf(out, "\"%s\":", name);
    json_text_append(out, slice_str(text));
}

/* Appends a comma and the field. Its value is null unless `known`. */
static void append_known(struct buffer *out, const char *name, bool known, uint64_t value)
{
    if (known)
        buffer_printf(out, ",\"%s\":%" PRIu64, name, value);
    else
        buffer_printf(out, ",\"%s\":null", name);
}

/* Appends a RESP3 reply as JSON, and empties the reply. */
static void append_reply(struct buffer *out, struct reply *reply)
{
    struct resp_reply value;
    struct iovec pieces[PIECES_MAX];
    struct resp_reply_reader *reader = resp_reply_reader_create(&resp_reply_default_limits);
    for (int count; (count = reply_iovec(reply, UINT64_MAX, pieces, PIECES_MAX)) > 0;) {
        for (int i = 0; i < count; i++) {
            resp_reply_reader_feed(reader, slice_make(pieces[i].iov_base, pieces[i].iov_len));
            reply_sent(reply, pieces[i].iov_len);
        }
    }
    if (resp_reply_reader_next(reader, &value) == 0) {
        resp_json_append(out, &value);
        resp_reply_free(&value);
    } else {
        buffer_append_str(out, "null");
    }
    resp_reply_reader_free(reader);
}

static void append_health(const struct server_look *look, struct buffer *out)
{
    const struct cluster_health *h = &look->health;
    BUFFER_AUTO struct buffer says = {0};
    cluster_health_say(&look->risky, h, &says);
    buffer_append_str(out, "\"says\":");
    json_text_append(out, buffer_slice(&says));
    buffer_append_str(out, ",");
    append_text(out, "health", h->word);
    buffer_append_str(out, ",\"reasons\":[");
    for (unsigned i = 0; i < h->reason_count; i++) {
        buffer_append_str(out, i == 0 ? "" : ",");
        json_text_append(out, slice_str(h->reasons[i]));
    }
    buffer_append_str(out, "],\"next\":[");
    for (unsigned i = 0; i < h->step_count; i++) {
        buffer_append_str(out, i == 0 ? "{" : ",{");
        append_text(out, "text", h->steps[i].text);
        buffer_append_str(out, ",");
        append_text(out, "command", h->steps[i].command);
        buffer_append_str(out, "}");
    }
    buffer_append_str(out, "]");
}

static void append_cluster(const struct server_look *look, struct buffer *out)
{
    struct reply reply;
    reply_init(&reply);
    reply.version = 3;
    struct cluster_report report = {
        .facts = look->facts,
        .links = look->risky.links,
        .apart = true,
        .out = &reply,
    };
    buffer_append_str(out, ",\"backup\":");
    cluster_report_backup(&report);
    append_reply(out, &reply);
    buffer_append_str(out, ",\"tls\":");
    cluster_report_tls(&report);
    append_reply(out, &reply);
    buffer_append_str(out, ",\"cluster\":");
    if (look->known)
        cluster_report_status(&report, &look->health);
    else
        reply_write_null(&reply);
    append_reply(out, &reply);
    buffer_append_str(out, ",\"moves\":");
    if (look->known)
        cluster_report_moves(&report);
    else
        reply_write_null(&reply);
    append_reply(out, &reply);
    reply_free(&reply);
}

static void append_node(struct server *server, const struct server_look *look,
                        const struct server_figures *f, struct buffer *out)
{
    char why[SERVER_WHY_BYTES];
    const char *name = look->known       ? cluster_look_name(look->view, look->view->self)
                       : server->durable ? server->dir.name
                                         : "";
    const struct settings *settings =
        __atomic_load_n(&server->shared.node->settings, __ATOMIC_ACQUIRE);
    uint64_t keys = 0;
    for (unsigned db = 0; db < NODE_SPACES; db++)
        keys += f->node.db[db].keys;
    const struct {
        const char *name;
        uint64_t value;
    } numbers[] = {
        {"port", server->listeners.port},
        {"ready", server_is_ready(server, why)},
        {"serving", server_is_serving(server, why)},
        {"figures_ms_ago", f->at_us == 0 || f->at_us > look->facts.now_us
                               ? 0
                               : (look->facts.now_us - f->at_us) / 1000},
        {"uptime_s", f->node.uptime_s},
        {"requests", f->node.metrics.commands_processed},
        {"errors", f->node.metrics.error_replies},
        {"clients", f->node.metrics.connected_clients},
        {"keys", keys},
        {"cache_hits", f->node.engine.hits},
        {"cache_misses", f->node.engine.misses},
        {"memory_bytes", f->node.process.rss_bytes},
        {"memory_bytes_max", f->node.process.memory_bytes},
        {"maxmemory", (uint64_t)settings->maxmemory},
        {"disk_log_bytes", f->files.log_bytes},
        {"disk_cold_bytes", f->files.cold_bytes},
        {"disk_snapshot_bytes", f->files.snapshot_bytes},
        {"disk_free_bytes", f->free_bytes},
    };
    buffer_append_str(out, ",\"node\":{");
    append_text(out, "name", name);
    buffer_append_str(out, ",\"version\":\"" TORC_VERSION "\",");
    append_text(out, "build", build_name());
    for (unsigned i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++)
        buffer_printf(out, ",\"%s\":%" PRIu64, numbers[i].name, numbers[i].value);
    buffer_append_str(out, "}");
}

/* Appends an array for each metric, oldest first. Intervals without samples are null. */
static void append_recent(const struct figures_recent *r, uint64_t now_us, struct buffer *out)
{
    static const struct {
        const char *name;
        size_t offset;
    } series[] = {
        {"requests_per_s", offsetof(struct recent_point, requests_per_s)},
        {"errors_per_s", offsetof(struct recent_point, errors_per_s)},
        {"read_p50_us", offsetof(struct recent_point, read_p50_us)},
        {"read_p99_us", offsetof(struct recent_point, read_p99_us)},
        {"write_p50_us", offsetof(struct recent_point, write_p50_us)},
        {"write_p99_us", offsetof(struct recent_point, write_p99_us)},
        {"hit_permille", offsetof(struct recent_point, hit_permille)},
    };
    buffer_printf(out, ",\"recent\":{\"every_s\":%u", RECENT_POINT_US / 1000000);
    for (unsigned s = 0; s < sizeof(series) / sizeof(series[0]); s++) {
        buffer_printf(out, ",\"%s\":[", series[s].name);
        for (unsigned i = 0; i < r->count; i++) {
            const char *point = (const char *)figures_recent_at(r, i);
            int64_t value = *(const int64_t *)(point + series[s].offset);
            if (value < 0)
                buffer_append_str(out, i == 0 ? "null" : ",null");
            else
                buffer_printf(out, "%s%" PRId64, i == 0 ? "" : ",", value);
        }
        buffer_append_str(out, "]");
    }
    buffer_append_str(out, ",\"ms_ago\":[");
    for (unsigned i = 0; i < r->count; i++) {
        uint64_t at_us = figures_recent_at(r, i)->at_us;
        buffer_printf(out, "%s%" PRIu64, i == 0 ? "" : ",",
                      at_us < now_us ? (now_us - at_us) / 1000 : 0);
    }
    buffer_append_str(out, "]}");
}

struct keyspace_row {
    const char *name;
    unsigned replicas;
    struct cluster_numbers numbers; /* all 0 in a strong keyspace */
    uint64_t ttl_ms;
    uint32_t history_s;
    uint16_t home, number;
    bool atomic;
    unsigned db;
    struct size_limit limit;
    struct cluster_usage usage;
    struct hits reads;
};

static void append_limit(const struct node *node, const struct keyspace_row *k, struct buffer *out)
{
    const struct keyspace_size size = sizes_of(node, k->db);
    append_known(out, "maxsize", true, k->limit.bytes);
    buffer_append_str(out, ",");
    append_text(out, "policy", size_policy_name(k->limit.policy));
    append_known(out, "size", size.known, size.bytes);
    append_known(out, "evicted_keys", true, size.evictions);
    append_known(out, "refused_writes", true, metrics_read(&node->size_refusals[k->db]));
    append_known(out, "full", true, size_limit_is_full(k->limit, size.bytes, size.evictable_bytes));
}

static void append_keyspace(const struct node *node, const struct keyspace_row *k, bool first,
                            struct buffer *out)
{
    bool quorum = k->numbers.replicas != 0;
    buffer_append_str(out, first ? "{" : ",{");
    append_text(out, "name", k->name);
    buffer_append_str(out, ",");
    append_text(out, "mode", quorum ? "quorum" : "strong");
    append_known(out, "db", k->number != 0, k->number);
    append_known(out, "replicas", true, k->replicas);
    append_known(out, "read", quorum, k->numbers.read);
    append_known(out, "write", quorum, k->numbers.write);
    append_known(out, "siblings", quorum, k->numbers.siblings);
    append_known(out, "ttl", true, k->ttl_ms / 1000);
    if (k->atomic)
        append_known(out, "atomic", true, 1);
    if (k->history_s != 0)
        append_known(out, "history", true, k->history_s);
    if (k->limit.bytes != 0)
        append_limit(node, k, out);
    append_known(out, "home", k->home != SLOT_NO_HOME, slot_home_partition(k->home));
    append_known(out, "keys", k->usage.known, k->usage.keys);
    append_known(out, "bytes", k->usage.known, k->usage.bytes);
    append_known(out, "estimated", true, k->usage.estimated);
    append_known(out, "hits", true, k->reads.hits);
    append_known(out, "misses", true, k->reads.misses);
    buffer_append_str(out, "}");
}

static void append_cluster_keyspaces(const struct server_look *look, const struct server_figures *f,
                                     struct buffer *out)
{
    unsigned count;
    const struct cluster_state *state = look->view->state;
    const struct cluster_keyspace *all = cluster_state_keyspaces(state, &count);
    for (unsigned i = 0; i < count; i++) {
        const struct cluster_keyspace *k = &all[i];
        const struct ring_layer *layer = ring_map_layer(cluster_state_map(state), k->layer);
        struct keyspace_row row = {
            .name = k->name,
            .replicas = layer == NULL ? 0 : layer->replicas,
            .numbers = cluster_numbers(state, k),
            .ttl_ms = k->ttl_ms,
            .history_s = k->history_seconds,
            .home = k->home,
            .number = k->number,
            .atomic = k->atomic,
            .db = k->place,
            .limit = k->limit,
            .reads = f->keyspaces[k->place].reads,
            .usage = cluster_usage(&look->facts, k),
        };
        append_keyspace(look->facts.node, &row, i == 0, out);
    }
}

static void append_standalone_keyspaces(const struct node *node, const struct server_figures *f,
                                        struct buffer *out)
{
    for (unsigned db = 0, listed = 0; db < NODE_SPACES; db++) {
        struct keyspace_row row = {
            .name = f->space[db],
            .replicas = 1,
            .ttl_ms = f->keyspaces[db].ttl_ms,
            .history_s = f->keyspaces[db].history_s,
            .home = f->keyspaces[db].home,
            .number = f->keyspaces[db].number,
            .db = db,
            .limit = f->keyspaces[db].limit,
            .reads = f->keyspaces[db].reads,
            .usage = {.known = true,
                      .estimated = !f->node.db[db].exact,
                      .keys = f->node.db[db].keys,
                      .bytes = f->keyspaces[db].bytes},
        };
        if (row.name[0] != '\0')
            append_keyspace(node, &row, listed++ == 0, out);
    }
}

/* The list is empty while the node loads, or waits for its cluster. */
static void append_keyspaces(const struct server_look *look, const struct server_figures *f,
                             struct buffer *out)
{
    buffer_append_str(out, ",\"keyspaces\":[");
    if (look->known)
        append_cluster_keyspaces(look, f, out);
    else if (!cluster_view_clustered(look->view) && f->counted)
        append_standalone_keyspaces(look->facts.node, f, out);
    buffer_append_str(out, "]");
}

static void append_event(uint64_t at_ms, const char *kind, const char *text, bool first,
                         struct buffer *out)
{
    BUFFER_AUTO struct buffer shown = {0};
    utf8_append_printable(&shown, slice_str(text)); /* a user's name may have any bytes */
    buffer_append_u8(&shown, 0);
    buffer_printf(out, "%s{\"at_ms\":%" PRIu64 ",\"kind\":\"%s\",", first ? "" : ",", at_ms, kind);
    append_text(out, "text", (const char *)shown.data);
    buffer_append_str(out, "}");
}

/* Merges two lists by time. Flushes have their own, so that frequent ones displace no failure. */
static void append_events(struct server *server, bool keyspaces, struct buffer *out)
{
    struct flush_event flushes[FLUSH_EVENTS_MAX];
    unsigned count = keyspaces ? flush_events_list(server->shared.node->flush_events, flushes) : 0;
    buffer_append_str(out, ",\"events\":[");
    for (unsigned i = 0, n = 0;; i++) {
        const struct cluster_event *e = cluster_events_at(figures_board_events(server->figures), i);
        for (; n < count && (e == NULL || flushes[n].at_ms >= e->at_ms); n++)
            append_event(flushes[n].at_ms, "flush", flushes[n].text, i + n == 0, out);
        if (e == NULL)
            break;
        append_event(e->at_ms, e->kind, e->text, i + n == 0, out);
    }
    buffer_append_str(out, "]");
}

static void append_unreachable(const struct server_look *look, const struct cluster_events *events,
                               struct buffer *out)
{
    unsigned count = 0, listed = 0;
    MEM_AUTO const struct ring_member **members =
        look->known ? cluster_look_sorted(look->view->state, &count) : NULL;
    buffer_append_str(out, ",\"unreachable\":[");
    for (unsigned i = 0; i < count; i++) {
        struct cluster_absence absence = cluster_events_absence(events, members[i]->id);
        if (absence.since_ms == 0 || cluster_look_how(look->view, members[i]->id) == CLUSTER_ALIVE)
            continue;
        buffer_append_str(out, listed++ == 0 ? "{" : ",{");
        append_text(out, "name", cluster_look_name(look->view, members[i]->id));
        buffer_printf(out, ",\"since_ms\":%" PRIu64 ",\"or_earlier\":%d}", absence.since_ms,
                      absence.or_earlier);
    }
    buffer_append_str(out, "]");
}

void status_page(struct server *server, bool keyspaces, struct buffer *out)
{
    struct server_look look;
    server_look_begin(server, &look);
    buffer_append_str(out, "{");
    append_health(&look, out);
    buffer_printf(out, ",\"now_ms\":%" PRIu64 ",\"standalone\":%d,", os_wall_ms(),
                  !cluster_view_clustered(look.view));
    append_text(out, "cluster_name",
                look.known ? cluster_setting_text(look.view->state, CLUSTER_SETTING_LABEL) : "");
    const struct server_figures *f = figures_board_look(server->figures);
    append_node(server, &look, f, out);
    append_recent(figures_board_recent(server->figures), look.facts.now_us, out);
    if (keyspaces)
        append_keyspaces(&look, f, out);
    else
        buffer_append_str(out, ",\"keyspaces\":null");
    append_events(server, keyspaces, out);
    append_unreachable(&look, figures_board_events(server->figures), out);
    figures_board_done(server->figures);
    append_cluster(&look, out);
    buffer_append_str(out, "}\n");
    server_look_end(&look);
}

#include "run/status_page.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/build.h"
#include "base/json_text.h"
#include "cluster/cluster_look.h"
#include "cluster/cluster_report.h"
#include "run/figures_board.h"
#include "run/figures_recent.h"
#include "run/server_look.h"
#include "run/server_private.h"
#include "run/server_ready.h"
#include "wire/resp_json.h"

#define PIECES_MAX 8

static void append_text(struct buffer *out, const char *name, const char *text)
{
    buffer_printf(out, "\"%s\":", name);
    json_text_append(out, slice_str(text));
}

/* A reply of RESP3 as JSON; it is emptied. */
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

/* A list for each figure, oldest first; null where there was nothing to measure. */
static void append_recent(const struct figures_recent *r, struct buffer *out)
{
    static const struct {
        const char *name;
        size_t offset;
    } series[] = {
        {"requests_per_s", offsetof(struct recent_point, requests_per_s)},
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
    buffer_append_str(out, "}");
}

void status_page(struct server *server, struct buffer *out)
{
    struct server_look look;
    server_look_begin(server, &look);
    buffer_append_str(out, "{");
    append_health(&look, out);
    const struct server_figures *f = figures_board_look(server->figures);
    append_node(server, &look, f, out);
    append_recent(figures_board_recent(server->figures), out);
    figures_board_done(server->figures);
    append_cluster(&look, out);
    buffer_append_str(out, "}\n");
    server_look_end(&look);
}

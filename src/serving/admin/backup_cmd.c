/* The BACKUP commands that `torc backup` sends. BEGIN, READ and END are implemented in
 * relay/backup.c. This file has CLUSTER, and REPORT, which records a backup's outcome for the
 * metrics and status of all nodes. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "acl/rights.h"
#include "admin/cluster_change.h"
#include "base/mem.h"
#include "call/handlers.h"
#include "cluster/view/cluster_backups.h"
#include "cluster/view/cluster_look.h"
#include "command/front_state.h"
#include "command/pending.h"
#include "command/relay_ops.h"
#include "command/session_state.h"

#define EVERY_MS_MAX 86400000 /* the longest interval between two points of an archive */

static void backup(struct call *c)
{
    if (c->front->group->relay == NULL)
        reply_error(c, "ERR nothing is kept on disk (persistence no): there is nothing to back up");
    else
        c->front->group->relay->backup(c);
}

void cmd_backup_begin(struct call *c)
{
    backup(c);
}

void cmd_backup_read(struct call *c)
{
    backup(c);
}

void cmd_backup_end(struct call *c)
{
    backup(c);
}

/* --- CLUSTER --- */

static void reply_id(struct call *c, uint64_t id)
{
    char text[17];
    snprintf(text, sizeof(text), "%016" PRIx64, id);
    reply_text(c, text);
}

/* Lists the other members, the live ones first. Each node starts with its successor, so a client
 * that always moves to the first one visits them all. */
static void reply_others(struct call *c, const struct cluster_view *view)
{
    unsigned count = 0, self = 0;
    const struct ring_map *map = cluster_look_clustered(c) ? cluster_state_map(view->state) : NULL;
    const struct ring_member *all = map != NULL ? ring_map_members(map, &count) : NULL;
    while (self < count && all[self].id != view->self)
        self++;
    reply_array(c, count - (self < count));
    for (unsigned n = 0; n < 2 * count; n++) {
        const struct ring_member *m = &all[(self + n) % count];
        const struct cluster_peer *peer = cluster_view_peer(view, m->id);
        bool live = peer != NULL && peer->reach == CLUSTER_ALIVE, first_pass = n < count;
        if (m->id == view->self || live != first_pass)
            continue;
        const char *host = cluster_look_endpoint(
            view, m, (enum config_endpoint)call_settings(c)->advertise_endpoint);
        reply_map(c, 2);
        reply_text(c, "host");
        reply_text(c, host != NULL ? host : cluster_look_host(view, m));
        reply_text(c, "port");
        reply_int(c, m->client_port);
    }
}

/* Replies with the ids of the cluster and its nodes. The node ids let a cluster continue the
 * backups of a formerly standalone node. */
void cmd_backup_cluster(struct call *c)
{
    const struct cluster_view *view = c->shard->view;
    unsigned count = 0;
    if (c->argc == 3 && call_arg_is(c, 2, "nodes")) {
        reply_others(c, view);
        return;
    }
    if (c->argc != 2) {
        reply_arity_error(c);
        return;
    }
    if (view == NULL) { /* this node can never be in a cluster */
        reply_array(c, 0);
        return;
    }
    /* Without its first member, a new cluster would seem foreign to that node's backups. */
    const struct cluster_member *members =
        view->cluster != 0 ? cluster_state_members(view->state, &count) : NULL;
    if ((cluster_view_clustered(view) || view->cluster != 0) && count == 0) {
        reply_error(c, "CLUSTERDOWN this node does not know its cluster yet");
        return;
    }
    if (view->cluster == 0) {
        reply_array(c, 1);
        reply_id(c, view->self);
        return;
    }
    reply_array(c, 1 + count);
    reply_id(c, view->cluster);
    for (unsigned i = 0; i < count; i++)
        reply_id(c, members[i].id);
}

/* --- REPORT on a standalone node --- */

struct storing {
    struct work work;
    struct node *node;
    struct call *call; /* NULL: the client is gone */
    enum node_backups_report report;
    char text[CLUSTER_BACKUPS_TEXT_BYTES];
    int st;
};

static void store_run(struct work *work) /* on a background thread */
{
    struct storing *s = container_of(work, struct storing, work);
    const struct node_hooks *hooks = &s->node->hooks;
    s->st = hooks->meta_store(hooks->ctx, cluster_backups_name(s->report), slice_str(s->text));
}

static void store_done(struct work *work)
{
    struct storing *s = container_of(work, struct storing, work);
    struct call *c = s->call;
    int st = s->st;
    free(s);
    if (c == NULL)
        return;
    if (st < 0)
        reply_error(c, "MISCONF this can't be stored, and will be lost when this node restarts: %s",
                    status_text(st));
    else
        reply_ok(c);
    call_resume(c);
}

static void tell_node(struct call *c, enum node_backups_report report, const char *text)
{
    struct env *env = c->shard->env;
    cluster_backups_keep(c->node, report, slice_str(text));
    if (c->node->hooks.meta_store == NULL) { /* no persistence */
        reply_ok(c);
        return;
    }
    struct storing *s = mem_zalloc(sizeof(*s));
    s->work = (struct work){.run = store_run, .done = store_done, .klass = WORK_READ};
    s->node = c->node;
    s->call = c;
    s->report = report;
    snprintf(s->text, sizeof(s->text), "%s", text);
    call_await(&s->call);
    env->ops->work(env, &s->work);
}

/* --- REPORT --- */

static void tell(struct call *c, const struct node_backups *b, enum node_backups_report report)
{
    char text[CLUSTER_BACKUPS_TEXT_BYTES];
    cluster_backups_format(b, report, text);
    if (!cluster_look_clustered(c)) {
        tell_node(c, report, text);
        return;
    }
    const struct cluster_command command = {
        .code = CLUSTER_SET,
        .set = {.name = slice_str(cluster_backups_name(report)),
                .present = true,
                .value = slice_str(text)},
    };
    cluster_change(c, &command, NULL);
}

static bool take_numbers(struct call *c, uint64_t *values, int count)
{
    for (int i = 0; i < count; i++) {
        int64_t value;
        if (!call_arg_range(c, 3 + i, i == 0, INT64_MAX, NULL, &value))
            return false;
        values[i] = (uint64_t)value;
    }
    return true;
}

/* Dates a report. A success and a failure are ordered by their dates, so the new report must not
 * precede `other_ms`, which may be from a clock that was ahead. */
static uint64_t date_after(struct call *c, uint64_t other_ms)
{
    uint64_t now_ms = front_wall_ms(c->front);
    return now_ms >= other_ms ? now_ms : other_ms + 1;
}

static void report_made(struct call *c, struct node_backups *b)
{
    uint64_t *v = b->values, said[4];
    if (!take_numbers(c, said, 4))
        return;
    for (unsigned i = NODE_BACKUPS_BEFORE_4; i > NODE_BACKUPS_BEFORE_1; i--)
        v[i] = v[i - 1];
    v[NODE_BACKUPS_BEFORE_1] = v[NODE_BACKUPS_MOMENT_MS];
    v[NODE_BACKUPS_MOMENT_MS] = said[0];
    v[NODE_BACKUPS_KEYS] = said[1];
    v[NODE_BACKUPS_BYTES] = said[2];
    v[NODE_BACKUPS_STILL_US] = said[3];
    v[NODE_BACKUPS_TOLD_MS] = date_after(c, v[NODE_BACKUPS_FAILED_MS]);
    tell(c, b, NODE_BACKUPS_MADE);
}

/* Records that a backup was read and found intact (CHECKED), or also test-restored (VERIFIED). */
static void report_sound(struct call *c, struct node_backups *b)
{
    uint64_t moment_ms;
    if (!take_numbers(c, &moment_ms, 1))
        return;
    if (!cluster_backups_has(b, moment_ms)) {
        reply_error(c, "ERR that backup is not among the last five of these nodes");
        return;
    }
    if (call_arg_is(c, 2, "verified") && (moment_ms > b->values[NODE_BACKUPS_VERIFIED_MS] ||
                                          moment_ms == b->values[NODE_BACKUPS_MOMENT_MS]))
        b->values[NODE_BACKUPS_VERIFIED_MS] = moment_ms;
    b->values[NODE_BACKUPS_CHECKED_MS] = date_after(c, b->values[NODE_BACKUPS_UNSOUND_MS]);
    tell(c, b, NODE_BACKUPS_VERIFIED);
}

static void report_failed(struct call *c, struct node_backups *b, bool verify)
{
    b->values[verify ? NODE_BACKUPS_UNSOUND_MS : NODE_BACKUPS_FAILED_MS] =
        date_after(c, b->values[verify ? NODE_BACKUPS_CHECKED_MS : NODE_BACKUPS_TOLD_MS]);
    tell(c, b, verify ? NODE_BACKUPS_UNSOUND : NODE_BACKUPS_FAILED);
}

static void report_point(struct call *c, struct node_backups *b, bool archived)
{
    int64_t every_ms;
    uint64_t moment_ms;
    if (!take_numbers(c, &moment_ms, 1) ||
        (archived && !call_arg_range(c, 4, 1, EVERY_MS_MAX, NULL, &every_ms)))
        return;
    b->values[archived ? NODE_BACKUPS_ARCHIVED_MS : NODE_BACKUPS_MARKED_MS] = moment_ms;
    if (archived) {
        b->values[NODE_BACKUPS_EVERY_MS] = (uint64_t)every_ms;
        b->values[NODE_BACKUPS_BROKEN_MS] = 0;
    }
    tell(c, b, archived ? NODE_BACKUPS_ARCHIVED : NODE_BACKUPS_MARKED);
}

/* Records that archiving has stopped. Status and alerts report that at once if `failed`, and
 * otherwise never. Does nothing if no archive was running. */
static void report_ended(struct call *c, struct node_backups *b, bool failed)
{
    if (b->values[NODE_BACKUPS_EVERY_MS] == 0) {
        reply_ok(c);
        return;
    }
    if (failed)
        b->values[NODE_BACKUPS_BROKEN_MS] = front_wall_ms(c->front);
    else
        b->values[NODE_BACKUPS_EVERY_MS] = 0;
    tell(c, b, NODE_BACKUPS_ARCHIVED);
}

static void tell_restore(struct call *c, struct node_backups *b, uint64_t moment_ms, uint64_t id,
                         bool some)
{
    b->values[NODE_BACKUPS_RESTORE_MS] = moment_ms;
    b->values[NODE_BACKUPS_RESTORE_ID] = id;
    b->values[NODE_BACKUPS_RESTORE_SOME] = some;
    tell(c, b, NODE_BACKUPS_RESTORE);
}

static void report_restoring(struct call *c, struct node_backups *b)
{
    uint64_t said[2];
    if (take_numbers(c, said, 2))
        tell_restore(c, b, said[0], said[1], c->argc == 6);
}

/* Ends only the restore with this id. One that began later stays marked as unfinished. */
static void report_restored(struct call *c, struct node_backups *b)
{
    uint64_t id;
    if (!take_numbers(c, &id, 1))
        return;
    if (id == b->values[NODE_BACKUPS_RESTORE_ID])
        tell_restore(c, b, 0, 0, false);
    else
        reply_ok(c);
}

/* Only a user that could lift a limit may exceed it (command/admit_size.h). */
static void report_overfill(struct call *c)
{
    const struct slice lift[] = {slice_str("KEYSPACE"), slice_str("ALTER"), slice_str("0"),
                                 slice_str("MAXSIZE"), slice_str("0")};
    bool on = call_arg_is(c, 3, "on");
    int arg;
    if (!on && !call_arg_is(c, 3, "off")) {
        reply_syntax_error(c);
    } else if (on && rights_check(c->session->user, command_resolve(lift, 5), lift, 5, &arg) !=
                         RIGHTS_YES) {
        reply_error(c,
                    "NOPERM exceeding a MAXSIZE needs the rights to change it: ~* +keyspace|alter");
    } else {
        c->session->overfills = on;
        reply_ok(c);
    }
}

void cmd_backup_report(struct call *c)
{
    struct node_backups b = cluster_backups(c->node, c->shard->view);
    if (call_arg_is(c, 2, "made") && c->argc == 7) {
        report_made(c, &b);
    } else if ((call_arg_is(c, 2, "checked") || call_arg_is(c, 2, "verified")) && c->argc == 4) {
        report_sound(c, &b);
    } else if (call_arg_is(c, 2, "failed") &&
               (c->argc == 3 || (c->argc == 4 && call_arg_is(c, 3, "verify")))) {
        report_failed(c, &b, c->argc == 4);
    } else if (call_arg_is(c, 2, "archived") && c->argc == 5) {
        report_point(c, &b, true);
    } else if (call_arg_is(c, 2, "marked") && c->argc == 4) {
        report_point(c, &b, false);
    } else if (call_arg_is(c, 2, "ended") && c->argc == 3) {
        report_ended(c, &b, false);
    } else if (call_arg_is(c, 2, "failed") && c->argc == 4 && call_arg_is(c, 3, "archive")) {
        report_ended(c, &b, true);
    } else if (call_arg_is(c, 2, "restoring") &&
               (c->argc == 5 || (c->argc == 6 && call_arg_is(c, 5, "some")))) {
        report_restoring(c, &b);
    } else if (call_arg_is(c, 2, "overfill") && c->argc == 4) {
        report_overfill(c);
    } else if (call_arg_is(c, 2, "restored") && c->argc == 4) {
        report_restored(c, &b);
    } else if (call_arg_is(c, 2, "dismissed") && c->argc == 3) {
        tell_restore(c, &b, 0, 0, false);
    } else {
        reply_syntax_error(c);
    }
}

/* Routes scripts at the client's node. Most go to the lane of their keys' partition
 * (route/lane/lane.h), together with the connection's adjacent requests. The others run as
 * transactions, here (route/txn/txn.h) or in the keyspace's lane (relay_spread.c).
 *
 * A script may use any key. So other requests are sent with it only if they are for its partition,
 * where the lane keeps their order. It never overlaps with the connection's other requests, except
 * with pipeline-reorder (relay_reorder.h).
 *
 * A lane can't track reads for CLIENT TRACKING, so a tracked script starts as a transaction here.
 * If that yields to the lane, the client's whole cache is invalidated after the reply. */
#include "acl/user.h"
#include "base/mem.h"
#include "command/access/audit.h"
#include "command/atomic/eval.h"
#include "command/atomic/functions.h"
#include "command/dispatch.h"
#include "command/tracking/tracker.h"
#include "relay/relay_private.h"
#include "relay/relay_reorder.h"
#include "route/lane/lane_request.h"
#include "route/nodes/script_nodes.h"

#define TEXT_SENT_BYTES_MAX 1024 /* EVALSHA of a text up to this size is sent as EVAL */
/* A connection sends its scripts in windows, and each window is answered as a whole. Its size is
 * estimated from the last one, so that it takes WINDOW_US. Shared transactions aim at
 * WINDOW_SPREAD_US: they take about ten round trips even for one script, which could otherwise keep
 * the size at one. */
#define WINDOW_US        1000000
#define WINDOW_SPREAD_US 5000000
#define WINDOW_FIRST     4

/* --- texts --- */

static void sought(struct call *c, const uint8_t *known)
{
    /* The command runs again, and checks for the text itself. */
}

static void seek(struct call *c)
{
    script_nodes(c, NULL, sought);
}

bool relay_text_sought(struct session *s, struct call *c)
{
    bool again = s->script_sought || c->argv[1].len != EVAL_SHA1_BYTES;
    s->script_sought = eval_text(c).data == NULL && !again;
    /* During CLIENT PAUSE, the text decides whether the command is admitted. */
    return !s->script_sought || (!dispatch_before(s, c, seek) && s->front->pause_until_us == 0);
}

/* --- where a script runs --- */

const struct caller *relay_limited_caller(const struct caller *caller)
{
    return caller != NULL && !caller->user->unrestricted ? caller : NULL;
}

static bool is_tracked(const struct caller *caller)
{
    return caller != NULL && caller->reader != 0;
}

/* Whether a lane may run the script, provided that its keys are in one partition. */
static bool fits_lane(const struct session *s, const struct call *c)
{
    const struct front *f = s->front;
    bool limited = relay_limited_caller(c->caller) != NULL;
    /* Otherwise it needs this node's audit log or users. */
    return !(c->caller != NULL && audit_has_data(f)) &&
           !(limited && (f->users_epoch == 0 || (f->audits & AUDIT_DENIED)));
}

bool relay_lane_may_run(const struct session *s, const struct call *c)
{
    return fits_lane(s, c) && !is_tracked(c->caller);
}

bool relay_scripts_fit_lane(const struct session *s, const struct call *c, struct buffer *caller)
{
    if (!fits_lane(s, c))
        return false;
    lane_request_write_caller(caller, s->front, relay_limited_caller(c->caller));
    return true;
}

void relay_touch_spreading(struct session *s, unsigned db)
{
    const struct reach *r = s->front->reach;
    if (r->spaces.home[db] != SLOT_NO_HOME && unlikely(cluster_view_db(r->view, db)->next != 0))
        session_touch_all(s, UINT64_C(1) << db);
}

static void request_add(struct relay *y, const struct call *c, uint16_t partition, bool spread)
{
    const struct session *s = y->gather.session;
    bool reads = (c->command->flags & CMD_READONLY) != 0;
    MEM_AUTO struct slice *argv = mem_dup(c->argv, (size_t)c->argc * sizeof(*argv));
    struct slice text = eval_text(c);
    BUFFER_AUTO struct buffer caller = {0};
    struct machine_head head;
    struct buffer *out;
    /* A numbered request must keep the client's exact command, as it does in a transaction. */
    if (!functions_calls(c->command) && text.len <= TEXT_SENT_BYTES_MAX && s->request_number == 0) {
        argv[0] = slice_str(reads ? "EVAL_RO" : "EVAL");
        argv[1] = text;
    }
    relay_head(s, c, &head);
    lane_request_write_caller(&caller, s->front, relay_limited_caller(c->caller));
    head.lane = true;
    head.spread = spread;
    head.caller = buffer_slice(&caller);
    head.dbs = UINT64_C(1) << c->db;
    relay_touch_spreading(y->gather.session, c->db);
    route_queues(y->route);
    route_add(y->route, partition, !reads, &out);
    machine_write_head(out, &head);
    machine_write_command(out, c->db, argv, c->argc);
    route_added(y->route);
    route_last(y->route)->numbered = s->request_number > 0;
}

static enum verdict gather_script(struct session *s, struct call *c, uint16_t partition,
                                  bool spread)
{
    struct relay *y = relay_get(s);
    unsigned window = s->script_window != 0 ? s->script_window : WINDOW_FIRST;
    relay_answer_add(y, RELAY_PLAIN)->items = 1;
    request_add(y, c, partition, spread);
    for (int i = 0; i < c->key_count; i++)
        session_touch(s, c->keys[i].key.partition);
    y->ordered |= spread || s->request_number != 0;
    y->gather.full |= ++y->scripts >= window;
    return relay_gathered(y, c);
}

/* For a script that declares no keys, or is tracked: a transaction that may yield to a lane. */
static enum verdict gather_yielding(struct session *s, struct call *c)
{
    enum verdict verdict = relay_txn(s, c);
    if (verdict != VERDICT_GATHERED)
        return verdict;
    struct relay *y = relay_get(s);
    txn_set_yields(y->txn, c->db);
    request_add(y, c, 0, false); /* relay_script_to_lane() sets the partition */
    return verdict;
}

void relay_script_to_lane(struct relay *y)
{
    uint16_t partition = txn_partition(y->txn);
    CHECK(route_count(y->route) == 1);
    if (is_tracked(txn_caller(y->txn)))
        tracker_invalidate_all(y->gather.session->tracker);
    txn_free(y->txn);
    y->txn = NULL;
    route_last(y->route)->partition = partition;
    session_touch(y->gather.session, partition);
    struct relay_answer *answer = (struct relay_answer *)(void *)y->answers.data;
    *answer = (struct relay_answer){.merge = answer->exec ? RELAY_EXEC : RELAY_PLAIN, .items = 1};
}

void relay_scripts_took(struct relay *y, uint64_t took_us)
{
    struct session *s = y->gather.session;
    uint64_t window_us = s->shard->now_us < s->contended_until_us ? WINDOW_SPREAD_US : WINDOW_US;
    uint64_t window = y->scripts * window_us / (took_us + 1);
    s->script_window = window < 1 ? 1 : window > UINT16_MAX ? UINT16_MAX : window;
}

enum verdict relay_script(struct session *s, struct call *c)
{
    enum verdict admitted = relay_functions_admit(s, c);
    if (admitted != VERDICT_RUN)
        return admitted;
    bool fits = fits_lane(s, c), one = c->key_count > 0 && relay_one_entry(s, c);
    bool spread = !one && relay_may_spread(s, c) && relay_is_contended(s, c);
    uint16_t partition = one ? c->keys[0].key.partition : spread ? relay_spread_partition(s) : 0;
    bool joins = fits && !is_tracked(c->caller) && (one || spread) && eval_text(c).data != NULL &&
                 s->gather != NULL && relay_get(s)->txns == NULL &&
                 (route_only(relay_get(s)->route, partition) ||
                  (one && s->request_number == 0 && relay_reorder_admits(relay_get(s))));
    if (!joins) {
        if (gather_first(s))
            return VERDICT_PARKED;
        c->reply = &s->reply;
    }
    if (!relay_text_sought(s, c))
        return VERDICT_PARKED;
    if (eval_text(c).data == NULL) {
        reply_error(c, NOSCRIPT_TEXT);
        return VERDICT_DONE;
    }
    if (!relay_may_ask(s, c) || !relay_quorum_admits(s, c, UINT64_C(1) << c->db) ||
        !relay_fits(s, c))
        return VERDICT_DONE;
    if (fits && (c->key_count == 0 || (one && is_tracked(c->caller))))
        return gather_yielding(s, c);
    return fits && (one || spread) ? gather_script(s, c, partition, spread) : relay_txn(s, c);
}

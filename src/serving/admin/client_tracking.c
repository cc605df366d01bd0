/* CLIENT TRACKING, CACHING, GETREDIR and TRACKINGINFO, with the errors of Redis.
 * command/tracking/README.md describes what they switch on. */
#include <stdlib.h>

#include "acl/user.h"
#include "base/mem.h"
#include "call/handlers.h"
#include "cluster/view/cluster_view.h"
#include "command/admin.h"
#include "command/admit.h"
#include "command/client_id.h"
#include "command/tracking/tracker.h"
#include "command/tracking/tracking.h"
#include "node/shares.h"

#define SWITCH_TEXT \
    " before disabling tracking for this client, and then re-enabling it with a different mode."
#define NO_RECEIVER_TEXT "ERR The client ID you want redirect to does not exist"
#define NOT_HERE_TEXT \
    NO_RECEIVER_TEXT " at this node: connect both clients to the same node, or use RESP3"
#define NOT_OWN_TEXT     "NOPERM this user may redirect only to its own connections"
#define QUOTED_BYTES_MAX 256 /* of a prefix in an error */

struct arguments {
    struct tracker_options options;
    struct slice *prefixes;
    size_t prefix_count;
};

/* The functions that return bool have replied with an error when they return false. */
static bool refuse(struct call *c, const char *text)
{
    reply_error(c, "%s", text);
    return false;
}

static bool parse_redirect(struct call *c, int at, struct tracker_options *o)
{
    int64_t id;
    if (o->redirect != 0)
        return refuse(c, "ERR A client can only redirect to a single other client");
    if (!call_arg_i64(c, at, &id))
        return false;
    o->redirect = (uint64_t)id;
    return id > 0 || refuse(c, NO_RECEIVER_TEXT);
}

static bool parse(struct call *c, struct arguments *a)
{
    for (int i = 3; i < c->argc; i++) {
        bool has_value = i + 1 < c->argc;
        if (call_arg_is(c, i, "bcast"))
            a->options.bcast = true;
        else if (call_arg_is(c, i, "optin"))
            a->options.optin = true;
        else if (call_arg_is(c, i, "optout"))
            a->options.optout = true;
        else if (call_arg_is(c, i, "noloop"))
            a->options.noloop = true;
        else if (call_arg_is(c, i, "prefix") && has_value)
            a->prefixes[a->prefix_count++] = call_arg(c, ++i);
        else if (!call_arg_is(c, i, "redirect") || !has_value)
            return refuse(c, "ERR syntax error");
        else if (!parse_redirect(c, ++i, &a->options))
            return false;
    }
    a->options.on = call_arg_is(c, 2, "on");
    return a->options.on || call_arg_is(c, 2, "off") || refuse(c, "ERR syntax error");
}

static bool options_agree(struct call *c, const struct arguments *a)
{
    struct tracker_options o = a->options, old = tracker_options(c->session);
    if (!o.bcast && a->prefix_count > 0)
        return refuse(c, "ERR PREFIX option requires BCAST mode to be enabled");
    if (old.on && old.bcast != o.bcast)
        return refuse(c, "ERR You can't switch BCAST mode on/off" SWITCH_TEXT);
    if (o.bcast && (o.optin || o.optout))
        return refuse(c, "ERR OPTIN and OPTOUT are not compatible with BCAST");
    if (o.optin && o.optout)
        return refuse(c, "ERR You can't specify both OPTIN mode and OPTOUT mode");
    if ((o.optin && old.optout) || (o.optout && old.optin))
        return refuse(c, "ERR You can't switch OPTIN/OPTOUT mode" SWITCH_TEXT);
    return true;
}

static bool is_available(struct call *c, bool bcast)
{
    if (node_loading(c->node))
        return refuse(c, LOADING_TEXT);
    if (c->in_exec)
        return refuse(c, "ERR CLIENT TRACKING ON can't be part of a transaction: send it before "
                         "MULTI");
    if (!call_clustered(c))
        return true;
    unsigned place = front_key(c->front, c->db, slice_str("")).partition;
    if (bcast && cluster_view_quorum(c->shard->view, place))
        return refuse(c,
                      "ERR BCAST does not report the writes of quorum keyspaces: select a strong "
                      "keyspace first");
    return true;
}

/* Returns false if the command is executed again, with all shards held. */
static bool hold_node(struct call *c)
{
    if (c->node->shards == 1 || c->session->holding)
        return true;
    c->session->wants_node = true;
    c->shards_wanted = UINT64_MAX >> (64 - c->node->shards);
    c->status = ST_AGAIN;
    return false;
}

static bool redirects_to_other_nodes(const struct call *c)
{
    return call_clustered(c) && settings_one_redis(call_settings(c));
}

/* For a receiver that this node does not have. */
static bool was_found_elsewhere(struct call *c, uint64_t id)
{
    if (!redirects_to_other_nodes(c) || id < CLIENT_ID_MARK)
        return refuse(c, call_clustered(c) ? NOT_HERE_TEXT : NO_RECEIVER_TEXT);
    const struct redirect_seek *seek = &c->session->tracker->seek;
    const struct cluster_member *member = cluster_state_member(c->shard->view->state, seek->node);
    if (seek->verdict == REDIRECT_FOUND)
        return true;
    if (seek->verdict == REDIRECT_DENIED)
        return refuse(c, NOT_OWN_TEXT);
    if (seek->verdict == REDIRECT_ABSENT || member == NULL)
        return refuse(c, NO_RECEIVER_TEXT);
    reply_error(c, "TRYAGAIN node %s has the client to redirect to, and did not answer",
                member->name);
    return false;
}

/* Leaves *ret_receiver as it is if another node has the client. */
static bool find_receiver(struct call *c, uint64_t id, struct session **ret_receiver)
{
    struct session *s = NULL;
    for (unsigned i = 0; s == NULL && i < c->node->shards; i++)
        s = tracking_receiver(call_front(c, i), id);
    if (s == NULL)
        return was_found_elsewhere(c, id);
    if (call_clustered(c) && id < c->front->group->member_client_id)
        return refuse(c, "ERR that client ID is from before this node joined its cluster, "
                         "so it may mean another node's client: reconnect the client");
    if (!c->session->user->unrestricted && strcmp(s->user->name, c->session->user->name) != 0)
        return refuse(c, NOT_OWN_TEXT);
    *ret_receiver = s;
    return true;
}

static int shown_len(struct slice prefix)
{
    return prefix.len < QUOTED_BYTES_MAX ? (int)prefix.len : QUOTED_BYTES_MAX;
}

static bool join_prefixes(struct call *c, const struct arguments *a, struct prefixes *ret_joined)
{
    const struct slice any = slice_str("");
    struct prefixes_overlap o;
    int st = a->prefix_count == 0 ? prefixes_join(&(struct prefixes){0}, &any, 1, &o, ret_joined)
                                  : prefixes_join(&c->session->tracker->prefixes, a->prefixes,
                                                  a->prefix_count, &o, ret_joined);
    if (st == 0 &&
        !shares_may_keep(c->node, c->session->tracker->prefixes.bytes, ret_joined->bytes)) {
        free(ret_joined->sorted);
        reply_error(c, SHARES_KEPT_TEXT);
        return false;
    }
    if (st == ST_LIMIT)
        reply_error(c, "ERR the prefixes of a client may take %u bytes: use fewer or shorter ones",
                    PREFIXES_BYTES_MAX);
    else if (st == ST_EXISTS)
        reply_error(c,
                    "ERR Prefix '%.*s' overlaps with %s prefix '%.*s'. Prefixes for a single "
                    "client must not overlap.",
                    shown_len(o.added), (const char *)o.added.data,
                    o.other_is_old ? "an existing" : "another provided", shown_len(o.other),
                    (const char *)o.other.data);
    return st == 0;
}

static void turn_on(struct call *c, const struct arguments *a)
{
    struct session *receiver = NULL;
    struct prefixes prefixes = {0};
    if (!options_agree(c, a) || !is_available(c, a->options.bcast))
        return;
    c->parked = a->options.bcast && tracker_waits(c->session);
    if (!c->parked && a->options.redirect != 0 && redirects_to_other_nodes(c))
        c->parked = redirect_seek(c->session, a->options.redirect) == REDIRECT_WAITING;
    if (c->parked || !hold_node(c))
        return;
    if ((a->options.redirect == 0 || find_receiver(c, a->options.redirect, &receiver)) &&
        (!a->options.bcast || join_prefixes(c, a, &prefixes))) {
        tracker_start(c->session, a->options, prefixes, receiver);
        reply_ok(c);
    } else if (!tracker_options(c->session).on) {
        tracker_stop(c->session); /* undoes tracker_waits() */
    }
}

/* CLIENT TRACKING ON | OFF [REDIRECT id] [PREFIX prefix ...] [BCAST] [OPTIN] [OPTOUT] [NOLOOP] */
void cmd_client_tracking(struct call *c)
{
    MEM_AUTO struct slice *prefixes = mem_alloc((size_t)c->argc * sizeof(*prefixes));
    struct arguments a = {.prefixes = prefixes};
    if (!parse(c, &a))
        return;
    if (a.options.on) {
        turn_on(c, &a);
        if (!c->parked && c->status != ST_AGAIN)
            redirect_seek_end(c->session);
    } else {
        tracker_stop(c->session);
        reply_ok(c);
    }
}

/* CLIENT CACHING YES | NO */
void cmd_client_caching(struct call *c)
{
    struct tracker_options o = tracker_options(c->session);
    bool yes = call_arg_is(c, 2, "yes");
    if (!o.on) {
        reply_error(c, "ERR CLIENT CACHING can be called only when the client is in tracking mode "
                       "with OPTIN or OPTOUT mode enabled");
    } else if (!yes && !call_arg_is(c, 2, "no")) {
        reply_syntax_error(c);
    } else if (yes ? !o.optin : !o.optout) {
        reply_error(c, "ERR CLIENT CACHING %s is only valid when tracking is enabled in %s mode.",
                    yes ? "YES" : "NO", yes ? "OPTIN" : "OPTOUT");
    } else {
        c->session->tracker->caching = !c->in_exec; /* EXEC has obeyed it in advance */
        reply_ok(c);
    }
}

void cmd_client_getredir(struct call *c)
{
    reply_int(c, tracker_redirect_shown(c->session));
}

void cmd_client_trackinginfo(struct call *c)
{
    static const struct tracker none;
    const struct tracker *t = c->session->tracker != NULL ? c->session->tracker : &none;
    const char *flags[] = {
        t->options.on ? "on" : "off",        t->options.bcast ? "bcast" : NULL,
        t->options.optin ? "optin" : NULL,   t->options.optin && t->caching ? "caching-yes" : NULL,
        t->options.optout ? "optout" : NULL, t->options.optout && t->caching ? "caching-no" : NULL,
        t->options.noloop ? "noloop" : NULL, t->redirect_broken ? "broken_redirect" : NULL,
    };
    size_t count = 0;
    for (size_t i = 0; i < ARRAY_SIZE(flags); i++)
        if (flags[i] != NULL)
            flags[count++] = flags[i];
    reply_map(c, 3);
    reply_text(c, "flags");
    reply_set(c, count);
    for (size_t i = 0; i < count; i++)
        reply_text(c, flags[i]);
    reply_text(c, "redirect");
    reply_int(c, tracker_redirect_shown(c->session));
    reply_text(c, "prefixes");
    reply_array(c, t->prefixes.count);
    for (size_t i = 0; i < t->prefixes.count; i++)
        reply_bulk(c, t->prefixes.sorted[i]);
}

#include "net/gossip.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/check.h"
#include "base/hlc.h"
#include "base/logger.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/status.h"
#include "cluster/state/cluster_name.h"
#include "member/member.h"
#include "net/os.h"

#define BEAT_US        1000000  /* between pictures, without a change */
#define CHANGED_US     20000    /* from a change to a picture: what comes together is one */
#define ALONE_FIRST_US 5000000  /* nobody answers: said after so long, */
#define ALONE_AGAIN_US 60000000 /* and again */

/* What log lines said of a node last. */
struct told {
    int state; /* -1: nothing yet */
    char name[CLUSTER_NAME_BYTES_MAX + 1];
};

struct seed {
    char address[PEER_ADDRESS_TEXT_BYTES];
    bool kept;         /* also after gossip_give_up() */
    bool listed;       /* in the setting `join` */
    bool awaited;      /* by a JOIN */
    uint64_t answered; /* the node that last answered there, which may advertise another address */
};

struct gossip {
    struct gossip_options options;
    struct peers *peers;
    struct member_core *core; /* NULL: not yet begun */
    struct member_actions actions;
    struct env_timer due, beat;
    struct seed seeds[MEMBER_SEEDS_MAX];
    unsigned seeds_count;
    bool inviting;
    unsigned alive;    /* members at the last beat */
    uint64_t joins_us; /* since when nobody has answered; 0: somebody did */
    uint64_t told_us;
    struct map64 *removed;
    struct map64 *told; /* by node: struct told */
    uint64_t epoch;     /* known here */
    uint64_t slack_us;  /* member_event.slack_us */
    struct buffer meta; /* of this node, as told last */

    pthread_mutex_t lock;
    struct gossip_counters counters;
};

static struct loop_times now_of(const struct gossip *g)
{
    return loop_now(peers_loop(g->peers));
}

static bool is_removed(void *ctx, uint64_t node)
{
    return map64_get(((struct gossip *)ctx)->removed, node) != NULL;
}

static bool process_runs(void *ctx, uint64_t node, uint64_t nonce)
{
    return peers_hears(((const struct gossip *)ctx)->peers, node, nonce);
}

static bool process_answers(void *ctx, uint64_t node, uint64_t nonce)
{
    return peers_answers(((const struct gossip *)ctx)->peers, node, nonce);
}

/* --- what the core sees, to the handler --- */

static enum cluster_reach reach_of(enum member_state state)
{
    static const enum cluster_reach reaches[MEMBER_STATES] = {
        [MEMBER_ALIVE] = CLUSTER_ALIVE,
        [MEMBER_SUSPECT] = CLUSTER_SUSPECT,
        [MEMBER_DEAD] = CLUSTER_DEAD,
        [MEMBER_LEFT] = CLUSTER_LEFT,
    };
    return reaches[state];
}

static struct slice keep(uint8_t **at, struct slice text)
{
    uint8_t *to = *at;
    if (text.len > 0)
        memcpy(to, text.data, text.len);
    *at += text.len;
    return slice_make(to, text.len);
}

static struct gossip_picture *picture_make(const struct gossip *g)
{
    struct member m;
    size_t bytes = sizeof(struct gossip_picture), at = 0;
    unsigned count = 0;
    while (member_next(g->core, &at, &m)) {
        bytes += sizeof(struct cluster_gossip) + m.address.len + m.zone.len + m.meta.len;
        count++;
    }
    struct gossip_picture *picture = mem_zalloc(bytes);
    uint8_t *text = (uint8_t *)&picture->all[count];
    picture->clock_ok = member_clock_ok(g->core);
    for (at = 0; member_next(g->core, &at, &m);)
        picture->all[picture->count++] = (struct cluster_gossip){
            .peer = {.node = m.id,
                     .boot = m.boot,
                     .heard_us = m.id == g->options.node ? now_of(g).mono_us : m.heard_us,
                     .clock_ahead_ms = m.clock_ahead_ms,
                     .version_min = m.version_min,
                     .version_max = m.version_max,
                     .reach = (uint8_t)reach_of(m.state),
                     .clock_known = m.clock_known},
            .there_us = m.there_us,
            .linked_us = peers_linked_us(g->peers, m.id),
            .address = keep(&text, m.address),
            .zone = keep(&text, m.zone),
            .meta = keep(&text, m.meta),
        };
    return picture;
}

static void counters_publish(struct gossip *g)
{
    struct member_status s;
    member_status(g->core, &s);
    pthread_mutex_lock(&g->lock);
    memcpy(g->counters.states, s.states, sizeof(s.states));
    g->counters.health = s.health;
    g->counters.probes_failed = s.probes_failed;
    g->counters.refutations = s.refutations;
    g->counters.datagrams = s.datagrams;
    g->counters.datagram_bytes = s.datagram_bytes;
    g->counters.stream_bytes = s.stream_bytes;
    g->counters.clock_ahead_ms = member_clock_ahead_ms(g->core);
    g->counters.clock_ok = s.clock_ok;
    g->counters.refusals = s.refusals;
    pthread_mutex_unlock(&g->lock);
}

static void picture_soon(struct gossip *g)
{
    uint64_t due_us = now_of(g).mono_us + CHANGED_US;
    if (g->beat.due_us > due_us)
        loop_timer(peers_loop(g->peers), &g->beat, due_us);
}

/* --- seeds --- */

/* -1: it is none of them. */
static int seed_find(const struct gossip *g, struct slice address)
{
    for (unsigned i = 0; i < g->seeds_count && i < MEMBER_SEEDS_MAX; i++)
        if (slice_equal(slice_str(g->seeds[i].address), address))
            return (int)i;
    return -1;
}

static bool is_awaited(const struct gossip *g, struct slice address)
{
    int at = seed_find(g, address);
    return at >= 0 && g->seeds[at].awaited;
}

static bool invites(const struct gossip *g, struct slice address)
{
    int at = seed_find(g, address);
    return at >= 0 && (g->seeds[at].awaited || (g->seeds[at].listed && g->inviting));
}

bool gossip_inviting(const struct gossip *g)
{
    return g->inviting;
}

bool gossip_answers(const struct gossip *g, const char *address)
{
    struct member m;
    int seed = seed_find(g, slice_str(address));
    uint64_t answered = seed >= 0 ? g->seeds[seed].answered : 0;
    for (size_t at = 0; member_next(g->core, &at, &m);)
        if (m.state == MEMBER_ALIVE &&
            (m.id == answered || slice_equal(m.address, slice_str(address))))
            return true;
    return false;
}

/* --- actions --- */

static void send_packet(struct gossip *g, const struct member_action *a)
{
    struct peer_address to = {0};
    bool known = a->send.address.len > 0 && peer_address_parse(a->send.address, &to) == 0;
    bool to_seed = a->type == MEMBER_ACTION_STREAM && a->send.link == 0 && a->send.node == 0;
    if (to_seed && !invites(g, a->send.address))
        peers_probe(g->peers, &to, a->send.bytes);
    else if (a->type == MEMBER_ACTION_STREAM)
        peers_stream(g->peers, a->send.link, a->send.node, &to, a->send.bytes);
    else if (known)
        peers_datagram(g->peers, &to, a->send.bytes);
}

static void tell_changed(struct gossip *g, const struct member *m)
{
    static const char *const events[MEMBER_STATES] = {
        [MEMBER_ALIVE] = "member_up",
        [MEMBER_SUSPECT] = "member_suspect",
        [MEMBER_DEAD] = "member_down",
        [MEMBER_LEFT] = "member_left",
    };
    if (m->id == g->options.node || (m->state == MEMBER_ALIVE && m->meta.len == 0))
        return; /* its name comes with the next news of it */
    struct told *told = map64_get(g->told, m->id);
    if (told == NULL) {
        told = mem_zalloc(sizeof(*told));
        *told = (struct told){-1, "?"};
        map64_put(g->told, m->id, told);
    }
    if (m->meta.len > 0)
        cluster_meta_name(m->meta, told->name);
    if (told->state == (int)m->state) /* it says something else of itself */
        return;
    bool doubt = m->state == MEMBER_SUSPECT || told->state == MEMBER_SUSPECT;
    told->state = (int)m->state;
    log_event(doubt && m->state <= MEMBER_SUSPECT ? LOG_INFO : LOG_NOTICE, events[m->state],
              "name=%s node=%016" PRIx64 " address=%.*s", told->name, m->id, (int)m->address.len,
              (const char *)m->address.data);
}

static void tell_refused(const struct gossip *g, const struct member_action *a)
{
    char name[CLUSTER_NAME_BYTES_MAX + 1];
    bool serious = a->refused.self || a->refused.reason == MEMBER_REFUSED_DUPLICATE;
    log_event(serious ? LOG_ERROR : LOG_WARNING, "member_refused",
              "reason=%s who=%s name=%s node=%016" PRIx64 " address=%.*s cluster=%016" PRIx64
              " text=%s",
              member_refusal_name(a->refused.reason), a->refused.self ? "us" : "them",
              gossip_name(g, a->refused.node, name), a->refused.node, (int)a->refused.address.len,
              (const char *)a->refused.address.data, a->refused.cluster,
              member_refusal_text(a->refused.reason));
}

static void tell_clock(const struct gossip *g)
{
    if (member_clock_ok(g->core))
        log_event(LOG_NOTICE, "clock_agrees", "ahead_ms=%" PRId64, -member_clock_ahead_ms(g->core));
    else
        log_event(LOG_ERROR, "clock_off",
                  "ahead_ms=%" PRId64 " limit_ms=%u text=the clocks of most nodes differ from "
                  "this one's by more than max-clock-skew: set it right",
                  -member_clock_ahead_ms(g->core), g->options.skew_ms_max);
}

static void carry_out(struct gossip *g, const struct member_action *a)
{
    switch (a->type) {
    case MEMBER_ACTION_DATAGRAM:
    case MEMBER_ACTION_STREAM:
        send_packet(g, a);
        break;
    case MEMBER_ACTION_CHANGED:
        tell_changed(g, &a->member);
        if (a->member.state == MEMBER_ALIVE && a->member.changed_us == now_of(g).mono_us)
            peers_redial(g->peers);
        picture_soon(g);
        break;
    case MEMBER_ACTION_REFUSED:
        tell_refused(g, a);
        /* That a removed node still runs is of interest only to who looks for it. */
        if (g->options.handlers.refused != NULL &&
            (a->refused.reason != MEMBER_REFUSED_REMOVED ||
             (!a->refused.self && is_awaited(g, a->refused.address))))
            g->options.handlers.refused(g->options.ctx, a->refused.reason, a->refused.address);
        if (a->refused.self && a->refused.reason == MEMBER_REFUSED_REMOVED)
            g->options.handlers.removed(g->options.ctx, a->refused.node);
        break;
    case MEMBER_ACTION_CLOCK:
        tell_clock(g);
        picture_soon(g);
        break;
    case MEMBER_ACTION_CLUSTER: /* whether it is taken in is for the cluster log to say */
        break;
    case MEMBER_ACTION_LEFT:
        g->options.handlers.left(g->options.ctx);
        break;
    }
}

/* Who is at the address; 0: nobody that is known. */
static uint64_t node_at(const struct gossip *g, struct slice address)
{
    struct member m;
    for (size_t at = 0; member_next(g->core, &at, &m);)
        if (slice_equal(m.address, address))
            return m.id;
    return 0;
}

static int step(struct gossip *g, struct member_event event)
{
    struct loop_times now = now_of(g);
    uint64_t clock_ms = g->options.handlers.clock_ms(g->options.ctx);
    event.now_us = now.mono_us;
    event.wall_ms = now.wall_ms;
    event.stamp = hlc_stamp(clock_ms > now.wall_ms ? clock_ms : now.wall_ms, 0);
    event.epoch = g->epoch;
    event.slack_us = g->slack_us;
    int st = member_step(g->core, &event, &g->actions);
    for (unsigned i = 0; i < g->actions.count; i++)
        carry_out(g, &g->actions.list[i]);
    if (g->actions.heard_epoch > g->epoch)
        g->options.handlers.epoch(g->options.ctx, node_at(g, event.packet.from),
                                  g->actions.heard_epoch);
    uint64_t due_us = member_due_us(g->core);
    if (due_us == UINT64_MAX)
        loop_timer_cancel(peers_loop(g->peers), &g->due);
    else if (!g->due.armed || g->due.due_us != due_us)
        loop_timer(peers_loop(g->peers), &g->due, due_us);
    return st;
}

static void on_due(struct env_timer *timer)
{
    step(container_of(timer, struct gossip, due), (struct member_event){.type = MEMBER_TICK});
}

/* Of all that were given: each event replaces the seeds of those before it. */
static void join(struct gossip *g)
{
    struct slice seeds[MEMBER_SEEDS_MAX];
    unsigned count = g->seeds_count < MEMBER_SEEDS_MAX ? g->seeds_count : MEMBER_SEEDS_MAX;
    for (unsigned i = 0; i < count; i++)
        seeds[i] = slice_str(g->seeds[i].address);
    g->joins_us = now_of(g).mono_us;
    g->told_us = 0;
    step(g, (struct member_event){.type = MEMBER_JOIN, .join = {seeds, count}});
}

/* A bootstrap may wait for a seed that a new member has under another address. Only a try shows
 * that, and the next regular one may be half a minute away. */
static void join_again(struct gossip *g)
{
    struct member_status s;
    member_status(g->core, &s);
    if (s.cluster == 0 && s.states[MEMBER_ALIVE] > g->alive && s.members > 1 && g->seeds_count > 0)
        join(g);
    g->alive = s.states[MEMBER_ALIVE];
}

/* Says so, now and then, while nobody answers at the addresses given. */
static void tell_alone(struct gossip *g)
{
    struct member_status s;
    char all[MEMBER_SEEDS_MAX * PEER_ADDRESS_TEXT_BYTES];
    uint64_t now_us = now_of(g).mono_us;
    size_t len = 0;
    member_status(g->core, &s);
    if (s.joined || s.members > 1) {
        g->joins_us = 0;
        return;
    }
    if (now_us < g->joins_us + ALONE_FIRST_US ||
        (g->told_us != 0 && now_us < g->told_us + ALONE_AGAIN_US))
        return;
    g->told_us = now_us;
    for (unsigned i = 0; i < g->seeds_count && len < sizeof(all); i++)
        len += (size_t)snprintf(all + len, sizeof(all) - len, "%s%s", i == 0 ? "" : " ",
                                g->seeds[i].address);
    log_event(
        LOG_WARNING, "nobody_answers",
        "addresses=%s text=no node answers at the addresses to join (still trying): each must be "
        "the client or peer port of a running Torc node, and other machines need a cluster-secret",
        all);
}

static void meta_tell(struct gossip *g)
{
    struct member_event event = {.type = MEMBER_SET, .set.meta = buffer_slice(&g->meta)};
    CHECK(step(g, event) == 0);
    picture_soon(g);
}

static void meta_refresh(struct gossip *g)
{
    uint8_t before[MEMBER_META_BYTES_MAX];
    if (g->meta.len == 0 || g->options.handlers.meta == NULL)
        return;
    memcpy(before, g->meta.data, g->meta.len);
    g->options.handlers.meta(g->options.ctx, g->meta.data, g->meta.len);
    if (memcmp(before, g->meta.data, g->meta.len) != 0)
        meta_tell(g);
}

static void on_beat(struct env_timer *timer)
{
    struct gossip *g = container_of(timer, struct gossip, beat);
    meta_refresh(g);
    join_again(g);
    if (g->joins_us != 0)
        tell_alone(g);
    counters_publish(g);
    g->options.handlers.picture(g->options.ctx, picture_make(g));
    loop_timer(peers_loop(g->peers), &g->beat, now_of(g).mono_us + BEAT_US);
}

/* --- what comes --- */

void gossip_datagram(struct gossip *g, const struct peer_address *from, struct slice bytes)
{
    char text[PEER_ADDRESS_TEXT_BYTES];
    if (g->core == NULL)
        return;
    peer_address_format(from, text);
    int st = step(g, (struct member_event){.type = MEMBER_DATAGRAM,
                                           .packet = {.from = slice_str(text), .bytes = bytes}});
    if (st == 0)
        peer_address_learn_link(from);
}

void gossip_stream(struct gossip *g, uint64_t link, const struct peer_address *from,
                   struct slice bytes)
{
    char text[PEER_ADDRESS_TEXT_BYTES];
    if (g->core == NULL)
        return;
    peer_address_format(from, text);
    struct datagram d;
    int seed = g->inviting ? seed_find(g, slice_str(text)) : -1;
    if (seed >= 0 && datagram_open(bytes, peers_datagram_mac(g->peers), NULL, &d) == 0)
        g->seeds[seed].answered = d.head.from;
    step(g,
         (struct member_event){.type = MEMBER_STREAM,
                               .packet = {.from = slice_str(text), .link = link, .bytes = bytes}});
}

void gossip_linked(struct gossip *g, uint64_t node)
{
    if (g->core != NULL)
        step(g, (struct member_event){.type = MEMBER_LINKED, .node = node});
}

/* --- orders --- */

struct order {
    struct peers_task task;
    struct gossip *gossip;
    void (*run)(struct gossip *g, const struct order *o);
    uint64_t number;
    size_t len;
    uint8_t bytes[];
};

/* On the peers' thread; or, when that has ended, on who frees the peers: too late then. */
static void order_run(struct peers_task *task, struct peers *peers)
{
    struct order *o = container_of(task, struct order, task);
    if (!peers_stopped(peers))
        o->run(o->gossip, o);
    free(o);
}

static void order(struct gossip *g, void (*run)(struct gossip *g, const struct order *o),
                  uint64_t number, struct slice bytes)
{
    struct order *o = mem_zalloc(sizeof(*o) + bytes.len);
    *o = (struct order){{.run = order_run}, g, run, number, bytes.len};
    if (bytes.len > 0)
        memcpy(o->bytes, bytes.data, bytes.len);
    peers_post(g->peers, &o->task);
}

static void run_begin(struct gossip *g, const struct order *o)
{
    const struct gossip_options *options = &g->options;
    struct member_start start = {
        .cluster = options->cluster,
        .node = options->node,
        .boot = options->boot,
        .nonce = options->process,
        .seed = os_random(),
        .now_us = now_of(g).mono_us,
        .address = slice_make(o->bytes, o->len),
        .zone = slice_str(options->zone),
        .limits = member_limits_default(),
        .mac = peers_datagram_mac(g->peers),
        .removed = is_removed,
        .runs = process_runs,
        .answers = process_answers,
        .ctx = g,
    };
    start.limits.skew_ms_max = options->skew_ms_max;
    start.clock_kept = options->clock_kept;
    CHECK(member_create(&start, &g->core) == 0);
    loop_timer(peers_loop(g->peers), &g->beat, now_of(g).mono_us + BEAT_US);
    step(g, (struct member_event){.type = MEMBER_TICK});
}

void gossip_begin(struct gossip *g, struct peers *peers, const char *address)
{
    g->peers = peers;
    order(g, run_begin, 0, slice_str(address));
}

static void run_join(struct gossip *g, const struct order *o)
{
    int known = seed_find(g, slice_make(o->bytes, o->len));
    struct seed *seed = &g->seeds[known >= 0 ? (unsigned)known : g->seeds_count % MEMBER_SEEDS_MAX];
    if (known < 0) {
        *seed = (struct seed){0};
        snprintf(seed->address, sizeof(seed->address), "%.*s", (int)o->len, (const char *)o->bytes);
        g->seeds_count++;
    }
    seed->listed |= o->number == GOSSIP_SEED_KEPT;
    seed->kept |= o->number == GOSSIP_SEED_KEPT || o->number == GOSSIP_SEED_MEMBER;
    seed->awaited |= o->number == GOSSIP_SEED_AWAITED;
    if (known < 0 || o->number == GOSSIP_SEED_AWAITED) /* who waits is not to wait for its turn */
        join(g);
}

void gossip_join(struct gossip *g, const char *address, enum gossip_seed seed)
{
    order(g, run_join, seed, slice_str(address));
}

static void run_give_up(struct gossip *g, const struct order *o)
{
    struct slice address = slice_make(o->bytes, o->len);
    int at = seed_find(g, address);
    if (at >= 0)
        g->seeds[at].awaited = false;
    if (at < 0 || g->seeds[at].kept)
        return;
    if (g->seeds_count > MEMBER_SEEDS_MAX)
        g->seeds_count = MEMBER_SEEDS_MAX;
    unsigned last = --g->seeds_count;
    g->seeds[at] = g->seeds[last];
    if (last == 0)
        g->joins_us = 0;
    step(g, (struct member_event){.type = MEMBER_DROP, .join = {&address, 1}});
}

void gossip_give_up(struct gossip *g, const char *address)
{
    order(g, run_give_up, 0, slice_str(address));
}

static void run_part(struct gossip *g, const struct order *o)
{
    step(g, (struct member_event){.type = MEMBER_PART});
    picture_soon(g);
}

void gossip_part(struct gossip *g)
{
    order(g, run_part, 0, slice_make(NULL, 0));
}

/* The others may have given this node up at its old address, and it them: so it joins again. */
static void run_address(struct gossip *g, const struct order *o)
{
    struct member_event event = {.type = MEMBER_SET, .set.address = slice_make(o->bytes, o->len)};
    CHECK(step(g, event) == 0);
    if (g->seeds_count > 0)
        join(g);
    picture_soon(g);
}

void gossip_set_address(struct gossip *g, const char *address)
{
    order(g, run_address, 0, slice_str(address));
}

static void run_meta(struct gossip *g, const struct order *o)
{
    buffer_clear(&g->meta);
    buffer_append(&g->meta, o->bytes, o->len);
    if (o->len > 0 && g->options.handlers.meta != NULL)
        g->options.handlers.meta(g->options.ctx, g->meta.data, g->meta.len);
    meta_tell(g);
}

void gossip_set_meta(struct gossip *g, struct slice meta)
{
    CHECK(meta.len <= MEMBER_META_BYTES_MAX);
    order(g, run_meta, 0, meta);
}

static void run_cluster(struct gossip *g, const struct order *o)
{
    g->inviting = false;
    if (step(g, (struct member_event){.type = MEMBER_CLUSTER, .cluster = o->number}) == ST_EXISTS)
        log_event(LOG_ERROR, "gossip_of_another_cluster", "cluster=%016" PRIx64, o->number);
}

void gossip_set_cluster(struct gossip *g, uint64_t cluster)
{
    order(g, run_cluster, cluster, slice_make(NULL, 0));
}

static void run_inviting(struct gossip *g, const struct order *o)
{
    g->inviting = o->number != 0;
}

void gossip_set_inviting(struct gossip *g, bool inviting)
{
    order(g, run_inviting, inviting, slice_make(NULL, 0));
}

static void run_epoch(struct gossip *g, const struct order *o)
{
    g->epoch = o->number > g->epoch ? o->number : g->epoch;
}

void gossip_set_epoch(struct gossip *g, uint64_t epoch)
{
    order(g, run_epoch, epoch, slice_make(NULL, 0));
}

static void run_slack(struct gossip *g, const struct order *o)
{
    g->slack_us = o->number;
}

void gossip_set_slack(struct gossip *g, uint64_t slack_us)
{
    order(g, run_slack, slack_us, slice_make(NULL, 0));
}

const char *gossip_name(const struct gossip *g, uint64_t node, char to[CLUSTER_NAME_BYTES_MAX + 1])
{
    struct member m;
    const struct told *told = map64_get(g->told, node);
    if (g->core != NULL && member_find(g->core, node, &m) == 0 && m.meta.len > 0)
        return cluster_meta_name(m.meta, to);
    /* It has just started again, and said nothing of itself yet. */
    snprintf(to, CLUSTER_NAME_BYTES_MAX + 1, "%s", told != NULL ? told->name : "?");
    return to;
}

static void run_forget(struct gossip *g, const struct order *o)
{
    char name[CLUSTER_NAME_BYTES_MAX + 1];
    log_event(LOG_NOTICE, "member_removed", "name=%s node=%016" PRIx64,
              gossip_name(g, o->number, name), o->number);
    map64_put(g->removed, o->number, g);
    free(map64_remove(g->told, o->number));
    step(g, (struct member_event){.type = MEMBER_FORGET, .node = o->number});
    picture_soon(g);
}

void gossip_forget(struct gossip *g, uint64_t node)
{
    order(g, run_forget, node, slice_make(NULL, 0));
}

static void run_leave(struct gossip *g, const struct order *o)
{
    step(g, (struct member_event){.type = MEMBER_LEAVE});
}

void gossip_leave(struct gossip *g)
{
    order(g, run_leave, 0, slice_make(NULL, 0));
}

/* --- life --- */

struct gossip *gossip_create(const struct gossip_options *options)
{
    struct gossip *g = mem_zalloc(sizeof(*g));
    g->options = *options;
    g->inviting = options->cluster == 0;
    g->due.fire = on_due;
    g->beat.fire = on_beat;
    g->removed = map64_create(os_random());
    g->told = map64_create(os_random());
    pthread_mutex_init(&g->lock, NULL);
    return g;
}

void gossip_free(struct gossip *g)
{
    uint64_t node;
    void *told;
    if (g == NULL)
        return;
    for (size_t at = 0; map64_next(g->told, &at, &node, &told);)
        free(told);
    member_free(g->core);
    member_actions_free(&g->actions);
    buffer_free(&g->meta);
    map64_free(g->removed);
    map64_free(g->told);
    pthread_mutex_destroy(&g->lock);
    free(g);
}

void gossip_counters(struct gossip *g, struct gossip_counters *ret_counters)
{
    pthread_mutex_lock(&g->lock);
    *ret_counters = g->counters;
    pthread_mutex_unlock(&g->lock);
}

/* Which links there are: one to each node that is set, dialed again and again with growing pauses;
 * accepted ones; and those for member packets alone (peers_calls.c).
 *
 * An outage must not outlast the network's return. So the pauses grow beyond a ping's period only
 * for a node that refuses: a dead one costs about as many packets as a live one. TCP has pauses of
 * its own, so a link that waits in one is replaced as soon as there is a sign of the return. */
#include <inttypes.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "net/peers_private.h"

#define BRIEF_US     1000000 /* a link that ends so soon may be refused by the other node */
#define SILENT_PINGS 3       /* who has missed so many may have died with his machine */

static uint64_t now_us(const struct peers *p)
{
    return loop_now(p->loop).mono_us;
}

static struct peers *of_link(const struct peer_link *link)
{
    return link->set->owner;
}

/* --- nodes --- */

static struct peer *node_make(struct peers *p, uint64_t node)
{
    if (map64_count(p->nodes) >= PEERS_MAX)
        return NULL;
    struct peer *peer = mem_zalloc(sizeof(*peer));
    peer->node = node;
    peer->retry_ms = p->options.retry_ms;
    peer->linked_us = now_us(p); /* it gets some time for its first links */
    map64_put(p->nodes, node, peer);
    p->counters.nodes = map64_count(p->nodes);
    return peer;
}

/* Forgets it when nothing is known of it any more but that it was here. */
static void node_unused(struct peers *p, struct peer *peer)
{
    if (peer->address.len != 0 || peer->in != NULL || peer->out != NULL || peer->call != NULL)
        return;
    peers_tls_look(p, peer);
    map64_remove(p->nodes, peer->node);
    p->counters.nodes = map64_count(p->nodes);
    free(peer);
}

/* --- which nodes have a link, for any thread --- */

static struct peers_up *up_slot(const struct peers *p, uint64_t node)
{
    size_t at = (size_t)(node * UINT64_C(0x9e3779b97f4a7c15) >> 32) % PEERS_UP_SLOTS;
    for (unsigned n = 0; n < PEERS_UP_SLOTS; n++, at = (at + 1) % PEERS_UP_SLOTS) {
        const struct peers_up *slot = &p->up[at];
        uint64_t there = atomic_load_explicit(&slot->node, memory_order_acquire);
        if (there == node || there == 0)
            return (struct peers_up *)slot;
    }
    return NULL;
}

struct peers_up *peers_up(const struct peers *p, uint64_t node)
{
    struct peers_up *slot = up_slot(p, node);
    bool there = slot != NULL && atomic_load_explicit(&slot->node, memory_order_acquire) == node;
    return there ? slot : NULL;
}

uint32_t peers_link(const struct peers *p, uint64_t node)
{
    const struct peers_up *slot = peers_up(p, node);
    if (slot == NULL)
        return 0;
    uint32_t changes = atomic_load_explicit(&slot->changes, memory_order_acquire);
    return changes % 2 == 1 ? changes : 0;
}

uint64_t peers_link_boot(const struct peers *p, uint64_t node)
{
    const struct peers_up *slot = peers_up(p, node);
    return slot != NULL ? atomic_load_explicit(&slot->boot, memory_order_relaxed) : 0;
}

uint16_t peers_link_version(const struct peers *p, uint64_t node)
{
    const struct peers_up *slot = peers_up(p, node);
    return slot != NULL ? atomic_load_explicit(&slot->version, memory_order_relaxed) : 0;
}

struct peers_up *peers_up_make(struct peers *p, uint64_t node)
{
    struct peers_up *slot = up_slot(p, node);
    if (slot != NULL)
        atomic_store_explicit(&slot->node, node, memory_order_release);
    return slot;
}

static void up_set(struct peers *p, const struct peer *peer, bool up)
{
    struct peers_up *slot = peers_up_make(p, peer->node);
    if (slot == NULL)
        return; /* more nodes came and went than there are slots: it is not reached by asks */
    uint32_t changes = atomic_load_explicit(&slot->changes, memory_order_relaxed);
    atomic_store_explicit(&slot->boot, up ? peer->out->handshake.peer.boot : 0,
                          memory_order_relaxed);
    atomic_store_explicit(&slot->version, up ? peer->out->handshake.peer.version : 0,
                          memory_order_relaxed);
    if ((changes % 2 == 1) != up)
        atomic_store_explicit(&slot->changes, changes + 1, memory_order_release);
}

void peers_node_link(struct peers *p, struct peer *peer, bool up)
{
    up_set(p, peer, up);
    if (p->options.handlers.link != NULL)
        p->options.handlers.link(p->options.ctx, peer->node, up);
}

bool peers_reachable(const struct peers *p, const struct peer_address *address)
{
    return p->options.secret.len > 0 || peer_address_loopback(address);
}

/* Half to one and a half of what doubles, so that nodes that lost the same one don't come back all
 * at once. */
void peers_retry_later(struct peers *p, struct peer *peer)
{
    uint64_t pause_us = (uint64_t)peer->retry_ms * 1000;
    peer->retry_us = now_us(p) + pause_us / 2 + prng_below(&p->prng, pause_us + 1);
    uint32_t max_ms = p->options.retry_ms_max;
    peer->retry_ms = peer->retry_ms < max_ms / 2 ? peer->retry_ms * 2 : max_ms;
}

/* Call before peers_retry_later() if a dial got no answer. */
static void retry_soon(const struct peers *p, struct peer *peer)
{
    if (peer->retry_ms > p->links.limits.ping_ms && peer->fails == ENV_TLS_FINE)
        peer->retry_ms = p->links.limits.ping_ms;
}

struct tls_context *peers_tls_context(void *owner)
{
    const struct peers *p = owner;
    return p->options.handlers.tls_context(p->options.ctx);
}

static void dial(struct peers *p, struct peer *peer)
{
    struct peer_link *link;
    bool tls =
        p->options.tls == TLS_REQUIRED || (p->options.tls == TLS_OPTIONAL && peer->takes_tls);
    if (peer->out != NULL || peer->address.len == 0 || p->stopped)
        return;
    p->counters.dials++;
    if (peer_link_dial(&p->links, &peer->address, peer->node, tls, peer, &link) == 0) {
        peer->out = link;
    } else {
        p->counters.dials_failed++;
        retry_soon(p, peer);
        peers_retry_later(p, peer);
    }
}

void peers_drop_out(struct peers *p, struct peer *peer)
{
    struct peer_link *old = peer->out;
    if (old == NULL)
        return;
    old->owner = NULL;
    peer->out = NULL;
    peer_link_close(old, PEER_LINK_REPLACED);
    p->counters.links_out -= old->up;
    if (old->up)
        peers_node_link(p, peer, false);
}

void peers_node_set(struct peers *p, uint64_t node, const struct peer_address *address)
{
    struct peer *peer = map64_get(p->nodes, node);
    char text[PEER_ADDRESS_TEXT_BYTES];
    peer_address_format(address, text);
    if (node == 0 || node == p->links.self.node)
        return;
    if (!peers_reachable(p, address)) {
        log_event(LOG_ERROR, "peer_needs_secret", "node=%016" PRIx64 " address=%s", node, text);
        return;
    }
    if (peer == NULL && (peer = node_make(p, node)) == NULL) {
        log_event(LOG_ERROR, "peer_not_set", "node=%016" PRIx64 " nodes_max=%d", node, PEERS_MAX);
        return;
    }
    bool moved = peer->address.len != address->len ||
                 memcmp(&peer->address.at, &address->at, address->len) != 0;
    peer->address = *address;
    if (!moved)
        return;
    peer->told = HANDSHAKE_REFUSED_NONE;
    peer->told_down = false;
    peer->retry_ms = p->options.retry_ms;
    peers_renewal_drop(peer);
    peers_drop_out(p, peer);
    dial(p, peer);
}

void peers_node_forget(struct peers *p, uint64_t node)
{
    struct peer *peer = map64_get(p->nodes, node);
    if (peer == NULL)
        return;
    peer->address.len = 0;
    peers_renewal_drop(peer);
    if (peer->out != NULL)
        peer_link_close(peer->out, PEER_LINK_STOPPED);
    if (peer->in != NULL)
        peer_link_close(peer->in, PEER_LINK_STOPPED);
    if (peer->in_before != NULL)
        peer_link_close(peer->in_before, PEER_LINK_STOPPED);
    if (peer->call != NULL)
        peer_link_close(peer->call, PEER_LINK_STOPPED);
    node_unused(p, peer);
}

/* --- sending --- */

void peers_out(struct peers *p, struct peer_out *out)
{
    struct peer *peer = map64_get(p->nodes, out->node);
    uint64_t *counter = &p->counters.frames_out;
    bool late = out->late != NULL;
    if (peer == NULL || peer->address.len == 0) {
        counter = &p->counters.frames_dropped_unknown;
        peer_out_free(out);
    } else if (peer->out == NULL || peer_link_ending(peer->out)) {
        counter = &p->counters.frames_dropped_down;
        peer_out_free(out);
    } else if (!peer_link_send(peer->out, out)) {
        counter = &p->counters.frames_dropped_full;
        p->counters.frames_dropped_late += late;
    }
    *counter += 1;
}

static struct peer_link *link_by_id(struct peers *p, uint64_t id)
{
    list_foreach (node, &p->links.all) {
        struct peer_link *link = list_entry(node, struct peer_link, all_link);
        if (link->id == id)
            return link;
    }
    return NULL;
}

void peers_stream_out(struct peers *p, uint64_t id, const struct peer_address *address,
                      struct peer_out *out)
{
    struct peer *peer = map64_get(p->nodes, out->node);
    struct peer_link *link = NULL;
    if (id != 0)
        link = link_by_id(p, id);
    else if (peer != NULL && peer->out != NULL && !peer_link_ending(peer->out))
        link = peer->out;
    else if (address->len != 0)
        link = peers_call(p, address);
    if (link == NULL || (out->probe && peers_call_stranger(p, link))) {
        peer_out_free(out);
        return;
    }
    link->used_us = now_us(p);
    peer_link_send(link, out);
}

/* --- what becomes of links --- */

const char *peers_name(const struct peers *p, uint64_t node, char to[CLUSTER_NAME_BYTES_MAX + 1])
{
    const struct peers_handlers *h = &p->options.handlers;
    return h->name != NULL ? h->name(p->options.ctx, node, to) : "?";
}

static void told_refused(struct peers *p, struct peer_link *link, struct peer *peer)
{
    const struct handshake *h = &link->handshake;
    char address[PEER_ADDRESS_TEXT_BYTES];
    p->counters.refusals[h->refusal]++;
    if (h->refused_by_peer)
        p->counters.refused_by_peers++;
    else
        p->counters.refused++;
    if (p->options.handlers.copied != NULL && link->dialed && h->refused_by_peer &&
        h->refusal == HANDSHAKE_REFUSED_CLONE &&
        (h->peer.node != h->self.node ||
         (h->peer.process != h->self.process && h->peer.boot < h->self.boot)))
        p->options.handlers.copied(p->options.ctx, h->peer.node == h->self.node, &link->address);
    if (p->options.handlers.refused != NULL)
        p->options.handlers.refused(p->options.ctx, h->peer.node, &link->address, h->refusal,
                                    h->refused_by_peer, link->dialed);
    if (peer != NULL ? peer->told == h->refusal : now_us(p) < p->logged_us + STRANGER_LOG_US)
        return;
    if (peer != NULL)
        peer->told = h->refusal;
    else
        p->logged_us = now_us(p);
    char name[CLUSTER_NAME_BYTES_MAX + 1];
    peer_address_format(&link->address, address);
    log_event(LOG_WARNING, "peer_refused",
              "reason=%s by=%s address=%s name=%s node=%016" PRIx64 " cluster=%016" PRIx64
              " version=%u ours=%u text=%s",
              handshake_refusal_name(h->refusal), h->refused_by_peer ? "peer" : "us", address,
              peers_name(p, h->peer.node, name), h->peer.node, h->peer.cluster, h->peer.version,
              h->self.version, handshake_refusal_text(h->refusal));
}

static void out_up(struct peers *p, struct peer_link *link)
{
    struct peer *peer = link->owner;
    if (peer == NULL || peers_renewed(p, peer, link))
        return;
    char address[PEER_ADDRESS_TEXT_BYTES];
    peer_address_format(&link->address, address);
    peer->told = HANDSHAKE_REFUSED_NONE;
    p->counters.links_out++;
    char name[CLUSTER_NAME_BYTES_MAX + 1];
    log_event(LOG_INFO, "peer_link_up", "name=%s node=%016" PRIx64 " address=%s",
              peers_name(p, peer->node, name), peer->node, address);
    peers_node_link(p, peer, true);
}

/* It stands, and something came over it lately. */
static bool heard(const struct peers *p, const struct peer_link *link)
{
    uint64_t silent_us = SILENT_PINGS * (uint64_t)p->links.limits.ping_ms * 1000;
    return link != NULL && link->up && !peer_link_ending(link) &&
           now_us(p) < link->heard_us + silent_us;
}

static void redial(struct peers *p, struct peer *peer)
{
    if (peer->out == NULL || heard(p, peer->out) || !peer_link_backs_off(peer->out))
        return;
    p->counters.dials_failed += !peer->out->up;
    p->counters.lost_timeout += peer->out->up;
    peers_renewal_drop(peer);
    peers_drop_out(p, peer);
    dial(p, peer);
}

void peers_redial(struct peers *p)
{
    uint64_t id;
    void *peer;
    for (size_t at = 0; map64_next(p->nodes, &at, &id, &peer);)
        redial(p, peer);
}

/* Like heard(), when a later process claims the same node. What arrives proves little then: a host
 * goes on sending what a killed process had written, which takes long over a narrow link. So this
 * pings the accepted link. Such a host answers with a reset, and a process with a pong. */
static bool still_runs(const struct peers *p, struct peer_link *link)
{
    if (!heard(p, link))
        return false;
    if (!link->dialed)
        peer_link_ping(link);
    return true;
}

static bool hears(const struct peers *p, struct peer_link *link, uint64_t process)
{
    return link != NULL && link->handshake.peer.process == process && still_runs(p, link);
}

bool peers_hears(const struct peers *p, uint64_t node, uint64_t process)
{
    const struct peer *peer = map64_get(p->nodes, node);
    return peer != NULL && (hears(p, peer->in, process) || hears(p, peer->out, process) ||
                            hears(p, peer->call, process));
}

/* Only still_runs() pings accepted links, so their pongs were sent after a later process began.
 * A pong counts until that process must have dialed again. An older one answered the claim of a
 * copy that is gone, and would make a copy of the node's next restart. */
static bool answers(const struct peers *p, const struct peer_link *link, uint64_t process)
{
    uint64_t valid_ms =
        2 * (uint64_t)p->options.retry_ms_max + SILENT_PINGS * (uint64_t)p->links.limits.ping_ms;
    return link != NULL && link->handshake.peer.process == process && link->pong_us != 0 &&
           now_us(p) < link->pong_us + valid_ms * 1000;
}

bool peers_answers(const struct peers *p, uint64_t node, uint64_t process)
{
    const struct peer *peer = map64_get(p->nodes, node);
    return peer != NULL && (answers(p, peer->in, process) || answers(p, peer->call, process));
}

/* What is not read is not silent. */
static void linked_look(const struct peers *p, struct peer *peer)
{
    const struct peer_link *out = peer->out, *in = peer->in;
    if (out == NULL || !out->up || in == NULL)
        return;
    uint64_t heard_us = out->heard_us > in->heard_us ? out->heard_us : in->heard_us;
    if (in->paused || out->paused)
        heard_us = now_us(p);
    peer->linked_us = heard_us > peer->linked_us ? heard_us : peer->linked_us;
}

uint64_t peers_linked_us(const struct peers *p, uint64_t node)
{
    const struct peer *peer = map64_get(p->nodes, node);
    return peer != NULL ? peer->linked_us : 0;
}

static bool earlier_heard(const struct peers *p, struct peer_link *link,
                          const struct handshake_id *life)
{
    return link != NULL && link->handshake.peer.process != life->process &&
           link->handshake.peer.boot < life->boot && still_runs(p, link);
}

/* Of two lives the later one counts, unless the earlier one goes on: then it is a copy's. Two
 * processes in one life are a node and its copy, too. A process that is called a copy exits, so
 * until the earlier one has answered, the later one is only told to try again. */
static enum handshake_refusal judge_life(const struct peers *p, const struct peer *peer,
                                         const struct handshake_id *life)
{
    if (life->boot < peer->boot)
        return HANDSHAKE_REFUSED_BOOT;
    if (life->boot == peer->boot && life->process != peer->process)
        return HANDSHAKE_REFUSED_CLONE;
    if (earlier_heard(p, peer->in, life) || earlier_heard(p, peer->out, life) ||
        earlier_heard(p, peer->call, life))
        return peers_answers(p, peer->node, peer->process) ? HANDSHAKE_REFUSED_CLONE
                                                           : HANDSHAKE_REFUSED_BUSY;
    return HANDSHAKE_REFUSED_NONE;
}

static void take_in(struct peers *p, struct peer *peer, struct peer_link *link)
{
    p->counters.links_in += peer->in == NULL;
    if (peer->in != NULL && !peers_keeps_in(peer, link)) {
        peer->in->owner = NULL;
        peer_link_close(peer->in, PEER_LINK_REPLACED);
    }
    peer->in = link;
}

static void in_up(struct peers *p, struct peer_link *link)
{
    const struct handshake_id *life = &link->handshake.peer;
    struct peer *peer = map64_get(p->nodes, life->node);
    enum handshake_refusal why = HANDSHAKE_REFUSED_NONE;
    p->pending--;
    if (peer == NULL && (peer = node_make(p, life->node)) == NULL)
        why = HANDSHAKE_REFUSED_BUSY;
    else
        why = judge_life(p, peer, life);
    if (why != HANDSHAKE_REFUSED_NONE) {
        peer_link_refuse(link, why);
        return;
    }
    if (handshake_for_anyone(&link->handshake))
        peers_called(peer, link);
    else
        take_in(p, peer, link);
    peer->boot = life->boot;
    peer->process = life->process;
    link->owner = peer;
    redial(p, peer);
    if (peer->out == NULL) { /* it is there: no need to wait any longer */
        peer->retry_ms = p->options.retry_ms;
        dial(p, peer);
    }
}

static void on_up(struct peer_link *link)
{
    struct peers *p = of_link(link);
    link->used_us = now_us(p);
    if (link->dialed && peers_call_stranger(p, link))
        peer_link_drop_probes(link);
    if (link->dialed)
        out_up(p, link);
    else
        in_up(p, link);
}

static int refuse_plain(struct peers *p, const struct peer_link *link)
{
    char name[CLUSTER_NAME_BYTES_MAX + 1];
    uint64_t node = link->handshake.peer.node;
    if (now_us(p) >= p->logged_us + STRANGER_LOG_US) {
        p->logged_us = now_us(p);
        log_event(LOG_ERROR, "peer_without_tls",
                  "name=%s node=%016" PRIx64
                  " text=what it sends is refused, as peer-tls is required",
                  peers_name(p, node, name), node);
    }
    return ST_DENIED;
}

static int on_record(struct peer_link *link, enum sealed_kind kind, struct slice payload)
{
    struct peers *p = of_link(link);
    link->used_us = now_us(p);
    if (kind != SEALED_MEMBER && p->options.tls == TLS_REQUIRED && link->socket.layer == NULL)
        return refuse_plain(p, link);
    if (kind == SEALED_FRAME) /* only from dialers: see peer_link.h */
        return link->dialed ? ST_PROTOCOL : peers_frame_in(p, link, payload);
    if (kind == SEALED_BUSY)
        return link->dialed ? ST_PROTOCOL : peers_busy_in(p, link, payload);
    if (kind == SEALED_PART || kind == SEALED_LAST_PART)
        return link->dialed ? ST_PROTOCOL
                            : peers_part_in(p, link, payload, kind == SEALED_LAST_PART);
    if (payload.len > DATAGRAM_STREAM_BYTES_MAX)
        return ST_PROTOCOL;
    if (p->options.handlers.stream != NULL)
        p->options.handlers.stream(p->options.ctx, link->id, &link->address, payload);
    return 0;
}

static void out_ended(struct peers *p, struct peer_link *link, struct peer *peer,
                      enum peer_link_end end)
{
    char address[PEER_ADDRESS_TEXT_BYTES], name[CLUSTER_NAME_BYTES_MAX + 1];
    bool brief = now_us(p) < link->begun_us + BRIEF_US;
    peer_address_format(&link->address, address);
    peer->out = peer->next; /* one with TLS is being dialed already */
    peer->next = NULL;
    p->counters.links_out -= link->up;
    p->counters.dials_failed += !link->up;
    if (link->up && !brief) {
        peer->retry_ms = p->options.retry_ms;
        peer->told_down = peer->told_tls = false;
    }
    if (link->up && brief && end == PEER_LINK_CLOSED)
        peers_closed_early(p, peer);
    if (end != PEER_LINK_REFUSED && end != PEER_LINK_STOPPED && !peer->told_down) {
        peer->told_down = true;
        log_event(LOG_NOTICE, "peer_link_down", "name=%s node=%016" PRIx64 " address=%s why=%s",
                  peers_name(p, peer->node, name), peer->node, address, peer_link_end_name(end));
    }
    if (!link->up && (end == PEER_LINK_TIMEOUT || end == PEER_LINK_UNREACHABLE))
        retry_soon(p, peer);
    peers_retry_later(p, peer);
    if (link->up)
        peers_node_link(p, peer, false);
}

static void on_ended(struct peer_link *link, enum peer_link_end end)
{
    struct peers *p = of_link(link);
    struct peer *peer = link->owner;
    p->counters.lost_timeout += end == PEER_LINK_TIMEOUT;
    p->counters.lost_garbage += end == PEER_LINK_GARBAGE;
    p->pending -= !link->dialed && !link->up;
    if (peers_call_follow(p, link))
        return;
    if (end == PEER_LINK_REFUSED)
        told_refused(p, link, peer);
    if (peer == NULL) {
        p->counters.dials_failed += link->dialed && !link->up;
        return;
    }
    if (peer->out == link) {
        out_ended(p, link, peer, end);
    } else if (peer->call == link) {
        peer->call = NULL;
    } else if (!peers_renewal_ended(p, peer, link, end) && peer->in == link) {
        peer->in = peer->in_before; /* the plain one goes on at the dialer, too */
        peer->in_before = NULL;
        p->counters.links_in -= peer->in == NULL;
    }
    node_unused(p, peer);
}

const struct peer_link_ops peers_link_ops = {
    .up = on_up,
    .record = on_record,
    .ended = on_ended,
};

/* --- accepting --- */

static void push_out_oldest(struct peers *p)
{
    list_foreach (node, &p->links.all) {
        struct peer_link *link = list_entry(node, struct peer_link, all_link);
        if (link->dialed || link->up || link->socket.closing)
            continue;
        p->counters.pushed_out++;
        peer_link_close(link, PEER_LINK_STOPPED);
        return;
    }
}

void peers_accepted(struct loop_listener *listener, int fd)
{
    struct peers *p = listener->owner;
    struct peer_address from = {.len = sizeof(from.at)};
    struct peer_link *link;
    if (fd < 0) {
        log_event(LOG_WARNING, "peer_accept_failed", "error=%s", strerror(-fd));
        return;
    }
    if (getpeername(fd, (struct sockaddr *)&from.at, &from.len) < 0 ||
        p->links.count >= PEERS_LINKS_MAX) {
        close(fd);
        return;
    }
    if (p->pending >= PEERS_PENDING_MAX)
        push_out_oldest(p);
    p->counters.accepted++;
    if (peer_link_accept(&p->links, fd, &from, &link) == 0)
        p->pending++;
}

/* --- all of them --- */

static enum peers_lack lack_of(const struct peer *peer)
{
    if (peer->address.len != 0 && !peer->takes_tls) /* also while it is away */
        return peer->takes_none ? PEERS_LACK_TLS : PEERS_LACK_WORD;
    return peers_has_plain(peer) ? PEERS_LACK_LINK : PEERS_LACK_NOTHING;
}

void peers_tick(struct peers *p)
{
    list_foreach_safe (node, spare, &p->links.all) {
        struct peer_link *link = list_entry(node, struct peer_link, all_link);
        const struct peer *peer = link->owner;
        if (peers_call_unused(p, link))
            peer_link_close(link, PEER_LINK_STOPPED);
        else
            peer_link_tick(link, peer != NULL && peer->out == link ? peer->in : NULL);
    }
    size_t at = 0;
    uint64_t id, plain = 0;
    enum peers_lack most = PEERS_LACK_NOTHING;
    void *value;
    while (map64_next(p->nodes, &at, &id, &value)) {
        struct peer *peer = value;
        linked_look(p, peer);
        enum peers_lack lack = lack_of(peer);
        plain = lack > most ? id : plain;
        most = lack > most ? lack : most;
        peers_tls_look(p, peer);
        if (now_us(p) >= peer->retry_us)
            dial(p, peer);
    }
    atomic_store_explicit(&p->lack, most, memory_order_relaxed);
    atomic_store_explicit(&p->plain, plain, memory_order_relaxed);
}

void peers_close_all(struct peers *p)
{
    list_foreach_safe (node, spare, &p->links.all)
        peer_link_close(list_entry(node, struct peer_link, all_link), PEER_LINK_STOPPED);
}

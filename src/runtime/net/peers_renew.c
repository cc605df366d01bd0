/* Upgrades a plaintext link to TLS. No frame is lost, and only heartbeats and votes can overtake
 * other frames.
 *
 *     dialer                                      acceptor
 *     dials `next` with TLS
 *                                                 the new link becomes `in`; the plain one
 *                                                 becomes `in_before`, and is still read
 *     `next` becomes `out`, and is held; the
 *     plain one becomes `before`, and sends
 *     its queue, then EOF
 *                                                 reads the EOF, and closes `in_before`
 *     `out` may send
 *
 * The shards see one continuous link, so their pending requests stay valid. If the plain link ends
 * in any other way, they are notified that the link broke. */
#include <inttypes.h>

#include "base/logger.h"
#include "net/peers_private.h"

static uint64_t now_us(const struct peers *p)
{
    return loop_now(p->loop).mono_us;
}

bool peers_is_plain(const struct peer_link *link)
{
    return link != NULL && link->up && link->socket.layer == NULL;
}

void peers_takes_tls(struct peers *p, uint64_t node, bool takes)
{
    struct peer *peer = map64_get(p->nodes, node);
    if (peer == NULL)
        return;
    peer->takes_tls = takes;
    peer->takes_none = !takes;
    if (!takes)
        peer->fails = ENV_TLS_FINE;
    if (!takes || p->options.tls == TLS_OFF || p->stopped || !peers_is_plain(peer->out) ||
        peer_link_ending(peer->out) || peer->next != NULL || peer->before != NULL ||
        now_us(p) < peer->retry_us)
        return;
    p->counters.dials++;
    if (peer_link_dial(&p->links, &peer->address, peer->node, true, peer, &peer->next) < 0) {
        peer->next = NULL;
        p->counters.dials_failed++;
        peers_retry_later(p, peer);
    }
}

bool peers_renewed(struct peers *p, struct peer *peer, struct peer_link *link)
{
    if (link->socket.layer != NULL)
        peer->fails = ENV_TLS_FINE;
    if (link != peer->next)
        return false;
    peer->next = NULL;
    if (!peers_is_plain(peer->out) || peer_link_ending(peer->out)) { /* the plain link broke */
        peers_drop_out(p, peer);
        peer->out = link;
        return false;
    }
    peer->before = peer->out;
    peer->out = link;
    peer_link_hold(link, true);
    peer_link_end_output(peer->before);
    return true;
}

bool peers_keeps_in(struct peer *peer, const struct peer_link *link)
{
    if (!peers_is_plain(peer->in) || link->socket.layer == NULL || peer_link_ending(peer->in) ||
        peer->in->handshake.peer.process != link->handshake.peer.process)
        return false;
    if (peer->in_before != NULL) {
        peer->in_before->owner = NULL;
        peer_link_close(peer->in_before, PEER_LINK_REPLACED);
    }
    peer->in_before = peer->in;
    return true;
}

bool peers_renewal_ended(struct peers *p, struct peer *peer, const struct peer_link *link,
                         enum peer_link_end end)
{
    if (link == peer->in_before) {
        peer->in_before = NULL;
    } else if (link == peer->next) { /* the plain link stays in use */
        peer->next = NULL;
        p->counters.dials_failed++;
        peers_retry_later(p, peer);
    } else if (link == peer->before) {
        peer->before = NULL;
        if (peer->out != NULL && peer->out->held) { /* else the shards know that it broke */
            if (end != PEER_LINK_CLOSED || !link->told_end) {
                peers_node_link(p, peer, false);
                peers_node_link(p, peer, true);
            }
            peer_link_hold(peer->out, false);
        }
    } else {
        return false;
    }
    return true;
}

void peers_renewal_drop(struct peer *peer)
{
    struct peer_link *links[] = {peer->next, peer->before};
    peer->next = peer->before = NULL;
    for (unsigned i = 0; i < 2; i++) {
        if (links[i] == NULL)
            continue;
        links[i]->owner = NULL;
        peer_link_close(links[i], PEER_LINK_REPLACED);
    }
}

/* --- links that don't get TLS --- */

bool peers_has_plain(const struct peer *peer)
{
    return peers_is_plain(peer->out) || peers_is_plain(peer->in) || peers_is_plain(peer->before) ||
           peers_is_plain(peer->in_before);
}

/* Logs TLS failures. Only the dialer knows the peer, and logs once for repeated failures. */
void peers_tls_told(struct tls_port *port, const struct loop_socket *socket, enum tls_event event,
                    const char *why)
{
    struct peers *p = container_of(port, struct peers, tls);
    const struct peer_link *link = container_of(socket, struct peer_link, socket);
    struct peer *peer = link->dialed ? link->owner : NULL;
    char address[PEER_ADDRESS_TEXT_BYTES], name[CLUSTER_NAME_BYTES_MAX + 1];
    if (event == TLS_OPENED || event == TLS_CLOSED || event == TLS_ASIDE ||
        strcmp(why, TLS_PORT_GONE) == 0 || /* a disconnect is not a certificate fault */
        (peer != NULL ? peer->fails != ENV_TLS_FINE : now_us(p) < p->logged_us + STRANGER_LOG_US))
        return;
    peer_address_format(&link->address, address);
    if (peer != NULL) {
        peer->fails = event == TLS_LATE      ? ENV_TLS_FINE
                      : event == TLS_REFUSED ? ENV_TLS_REFUSED
                                             : ENV_TLS_FAILS;
        log_event(LOG_ERROR, "peer_tls_failed", "name=%s node=%016" PRIx64 " address=%s text=%s",
                  peers_name(p, peer->node, name), peer->node, address, why);
    } else {
        p->logged_us = now_us(p);
        log_event(LOG_ERROR, "peer_tls_failed", "address=%s text=%s", address, why);
    }
}

void peers_closed_early(struct peers *p, struct peer *peer)
{
    const struct peers_handlers *h = &p->options.handlers;
    char address[PEER_ADDRESS_TEXT_BYTES], name[CLUSTER_NAME_BYTES_MAX + 1];
    if (p->options.tls != TLS_OFF || !peer->takes_tls)
        return;
    if (h->wants_tls != NULL)
        h->wants_tls(p->options.ctx, &peer->address);
    if (peer->told_tls)
        return;
    peer->told_tls = true;
    peer_address_format(&peer->address, address);
    log_event(LOG_ERROR, "peer_wants_tls",
              "name=%s node=%016" PRIx64 " address=%s text=it closes links without TLS: set "
              "peer-tls here as on the other nodes",
              peers_name(p, peer->node, name), peer->node, address);
}

static enum env_tls tls_of(const struct peers *p, const struct peer *peer)
{
    bool required = p->options.tls == TLS_REQUIRED;
    if (p->options.tls == TLS_OFF || peer->address.len == 0)
        return ENV_TLS_FINE;
    if (peer->takes_none)
        return required ? ENV_TLS_CUT : ENV_TLS_PLAIN;
    if (peer->fails != ENV_TLS_FINE)
        return peer->fails;
    return !required && peers_has_plain(peer) ? ENV_TLS_PLAIN : ENV_TLS_FINE;
}

void peers_tls_look(struct peers *p, struct peer *peer)
{
    enum env_tls tls = tls_of(p, peer);
    struct peers_up *slot = tls != peer->tls ? peers_up_make(p, peer->node) : NULL;
    if (slot == NULL)
        return;
    peer->tls = tls;
    atomic_store_explicit(&slot->tls, (uint8_t)tls, memory_order_relaxed);
}

enum env_tls peers_tls(const struct peers *p, uint64_t node)
{
    const struct peers_up *slot = peers_up(p, node);
    return slot == NULL ? ENV_TLS_FINE
                        : (enum env_tls)atomic_load_explicit(&slot->tls, memory_order_relaxed);
}

/* Calls: links that carry only membership packets. A node dials an address to discover the node
 * there. It uses no TLS, since it can't know whether that node supports it. The handshake names no
 * target node, which distinguishes a call from a data link.
 *
 * The called node may be known under another address: `join` may name an alias or a load balancer.
 * So a call never replaces a data link. The node found at an address is not cached, since behind a
 * load balancer the next call may reach another one.
 *
 * A node without a cluster joins the first one that it hears of. So a probe leaves only after the
 * handshake has shown that the node there is no such stranger.
 *
 * The address may be a client port, which refers the caller to the peer port. A referral needs no
 * authentication: it is followed once, with a new handshake, and only to a host that may be dialed
 * anyway. */
#include <stdio.h>

#include "base/status.h"
#include "net/peers_private.h"

#define UNUSED_US 10000000 /* idle timeout of a call */
#define CALLS_MAX 64       /* limit on concurrent outgoing calls */

/* Returns any outgoing link to this address, or dials a new one. Returns NULL on failure. */
struct peer_link *peers_call(struct peers *p, const struct peer_address *address)
{
    unsigned count = 0;
    list_foreach (node, &p->links.all) {
        struct peer_link *link = list_entry(node, struct peer_link, all_link);
        if (!link->dialed || peer_link_ending(link))
            continue;
        if (link->address.len == address->len &&
            memcmp(&link->address.at, &address->at, address->len) == 0)
            return link;
        count += link->owner == NULL;
    }
    struct peer_link *link;
    if (count >= CALLS_MAX || !peers_reachable(p, address) || p->stopped)
        return NULL;
    p->counters.dials++;
    if (peer_link_dial(&p->links, address, 0, false, NULL, &link) == 0)
        return link;
    p->counters.dials_failed++;
    return NULL;
}

/* Whether the link is up, and leads to a node that has no cluster and is not a peer of this one. */
bool peers_call_stranger(const struct peers *p, const struct peer_link *link)
{
    const struct peer *peer = map64_get(p->nodes, link->handshake.peer.node);
    return link->up && link->handshake.peer.cluster == 0 &&
           (peer == NULL || peer->address.len == 0);
}

bool peers_call_unused(const struct peers *p, const struct peer_link *link)
{
    return link->dialed && link->owner == NULL && link->up && link->head == NULL &&
           !link->socket.sending && loop_now(p->loop).mono_us > link->used_us + UNUSED_US;
}

void peers_called(struct peer *peer, struct peer_link *link)
{
    if (peer->call != NULL) {
        peer->call->owner = NULL;
        peer_link_close(peer->call, PEER_LINK_REPLACED);
    }
    peer->call = link;
}

/* --- referrals --- */

static void format_at(const struct peer_address *host, unsigned port,
                      char out[HANDSHAKE_ADDRESS_BYTES])
{
    char text[PEER_ADDRESS_TEXT_BYTES];
    peer_address_host(host, text);
    snprintf(out, HANDSHAKE_ADDRESS_BYTES,
             host->at.ss_family == AF_INET6 ? "[%.46s]:%u" : "%.46s:%u", text, port);
}

void peers_referral_make(struct peers *p)
{
    struct peer_address own;
    char text[HANDSHAKE_ADDRESS_BYTES];
    peers_first_address(p, &own);
    format_at(&own, p->port, text);
    handshake_referral(&p->options.self, text, p->referral);
}

bool peers_refer(const struct peers *p, int fd, struct slice first)
{
    if (p == NULL || !handshake_is_hello(first))
        return false;
    /* If it fails, the other node calls again. */
    (void)send(fd, p->referral, sizeof(p->referral), MSG_NOSIGNAL | MSG_DONTWAIT);
    return true;
}

bool peers_call_follow(struct peers *p, struct peer_link *link)
{
    struct peer_address to;
    if (!link->dialed || !handshake_for_anyone(&link->handshake) || link->referred || p->stopped ||
        peer_address_parse(slice_str(link->handshake.referred), &to) < 0)
        return false;
    /* A wildcard or a remote machine's loopback address is unusable here: keep the dialed host. */
    if (peer_address_wildcard(&to) ||
        (peer_address_loopback(&to) && !peer_address_loopback(&link->address))) {
        char text[HANDSHAKE_ADDRESS_BYTES];
        format_at(&link->address, peer_address_port(&to), text);
        if (peer_address_parse(slice_str(text), &to) < 0)
            return false;
    }
    return peers_reachable(p, &to) && peer_link_follow(link, &to) == 0;
}

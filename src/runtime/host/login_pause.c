#include "host/login_pause.h"

#include <netinet/in.h>
#include <string.h>

#define MAPPED_BYTES 12 /* prefix length of an IPv4-mapped IPv6 address */

static uint64_t site_of(const struct peer_address *from)
{
    const struct sockaddr_in *in = (const struct sockaddr_in *)&from->at;
    const struct in6_addr *address = &((const struct sockaddr_in6 *)&from->at)->sin6_addr;
    bool mapped = from->at.ss_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(address);
    uint64_t site = 0;
    if (from->at.ss_family != AF_INET6)
        memcpy(&site, &in->sin_addr, sizeof(in->sin_addr));
    else if (mapped)
        memcpy(&site, address->s6_addr + MAPPED_BYTES, sizeof(in->sin_addr));
    else
        memcpy(&site, address, sizeof(site));
    return site;
}

bool login_pause_waits(const struct login_pause *p, const struct peer_address *from,
                       uint64_t now_us)
{
    unsigned lately = 0;
    for (unsigned i = 0; i < LOGIN_WRONG_MAX; i++) {
        bool is = now_us < p->last[i].until_us;
        if (is && p->last[i].site == site_of(from))
            return true;
        lately += is;
    }
    return lately == LOGIN_WRONG_MAX;
}

void login_pause_begin(struct login_pause *p, const struct peer_address *from, uint64_t now_us)
{
    p->last[p->next++ % LOGIN_WRONG_MAX] =
        (struct login_wrong){.site = site_of(from), .until_us = now_us + LOGIN_PAUSE_US};
}

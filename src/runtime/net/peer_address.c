#include "net/peer_address.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/status.h"

/* A link-local address says nothing without its interface, and the interface's name says nothing to
 * other nodes: they tell their addresses without it. So it is remembered. */
static _Atomic unsigned link_scope;

#define HOST_BYTES_MAX 254 /* of a name, with its terminator (RFC 1035, 2.3.4) */
#define PORT_MAX       65535
#define PORT_DIGITS    5

static int parse_port(struct slice text, unsigned *ret_port)
{
    unsigned port = 0;
    if (text.len == 0 || text.len > PORT_DIGITS)
        return ST_INVALID;
    for (size_t i = 0; i < text.len; i++) {
        if (!isdigit(text.data[i]))
            return ST_INVALID;
        port = port * 10 + (unsigned)(text.data[i] - '0');
    }
    if (port == 0 || port > PORT_MAX)
        return ST_INVALID;
    *ret_port = port;
    return 0;
}

/* "host:port", "[host]:port"; without a port *port stays. */
static int split(struct slice text, char host[HOST_BYTES_MAX], unsigned *port)
{
    bool bracket = text.len > 0 && text.data[0] == '[';
    const uint8_t *from = text.data + bracket;
    const uint8_t *end = text.data + text.len;
    const uint8_t *stop = memchr(from, bracket ? ']' : ':', text.len - bracket);
    size_t len = (size_t)((stop != NULL ? stop : end) - from);
    if (len == 0 || len >= HOST_BYTES_MAX || memchr(from, '\0', len) != NULL ||
        (bracket && stop == NULL))
        return ST_INVALID;
    memcpy(host, from, len);
    host[len] = '\0';
    const uint8_t *rest = from + len + bracket;
    if (rest == end)
        return 0;
    return *rest == ':' ? parse_port(slice_make(rest + 1, (size_t)(end - rest - 1)), port)
                        : ST_INVALID;
}

/* The interface behind a '%', by name or number; for a link-local address without one the interface
 * that such peers are reached by. 0: none. */
static unsigned scope_of(const char *zone, const struct in6_addr *address)
{
    if (zone != NULL) {
        unsigned scope = if_nametoindex(zone);
        return scope != 0 ? scope : (unsigned)strtoul(zone, NULL, 10);
    }
    return IN6_IS_ADDR_LINKLOCAL(address) ? atomic_load(&link_scope) : 0;
}

static int parse_host6(const char *host, struct sockaddr_in6 *ret_in6)
{
    char numbers[INET6_ADDRSTRLEN];
    const char *zone = strchr(host, '%');
    size_t len = zone != NULL ? (size_t)(zone - host) : strlen(host);
    if (len >= sizeof(numbers))
        return ST_INVALID;
    memcpy(numbers, host, len);
    numbers[len] = '\0';
    if (inet_pton(AF_INET6, numbers, &ret_in6->sin6_addr) != 1)
        return ST_INVALID;
    ret_in6->sin6_scope_id = scope_of(zone != NULL ? zone + 1 : NULL, &ret_in6->sin6_addr);
    return zone != NULL && ret_in6->sin6_scope_id == 0 ? ST_INVALID : 0;
}

static int parse_host(const char *host, unsigned port, struct peer_address *ret_address)
{
    struct peer_address a = {0};
    struct sockaddr_in *in = (struct sockaddr_in *)&a.at;
    struct sockaddr_in6 *in6 = (struct sockaddr_in6 *)&a.at;
    if (inet_pton(AF_INET, host, &in->sin_addr) == 1) {
        in->sin_family = AF_INET;
        in->sin_port = htons((uint16_t)port);
        a.len = sizeof(*in);
    } else if (parse_host6(host, in6) == 0) {
        in6->sin6_family = AF_INET6;
        in6->sin6_port = htons((uint16_t)port);
        a.len = sizeof(*in6);
    } else {
        return ST_INVALID;
    }
    *ret_address = a;
    return 0;
}

int peer_address_valid(struct slice text)
{
    char host[HOST_BYTES_MAX];
    unsigned port = 0;
    return split(text, host, &port);
}

int peer_address_parse_host(struct slice text, unsigned default_port,
                            struct peer_address *ret_address)
{
    char host[HOST_BYTES_MAX];
    unsigned port = default_port;
    if (split(text, host, &port) < 0 || port == 0)
        return ST_INVALID;
    return parse_host(host, port, ret_address);
}

int peer_address_parse(struct slice text, struct peer_address *ret_address)
{
    return peer_address_parse_host(text, 0, ret_address);
}

bool peer_address_is_name(struct slice text)
{
    char host[HOST_BYTES_MAX];
    unsigned port = 0;
    if (split(text, host, &port) < 0 || host[0] == '.' || strstr(host, "..") != NULL)
        return false;
    for (const char *at = host; *at != '\0'; at++)
        if (isascii(*at) && !isalnum(*at) && strchr("-._", *at) == NULL)
            return false;
    /* Digits and dots are a mistyped address, unless the resolver reads them as one: "127.1". */
    return host[strspn(host, "0123456789.")] != '\0' || inet_aton(host, &(struct in_addr){0}) != 0;
}

int peer_address_resolve_all(struct slice text, unsigned default_port,
                             struct peer_address ret_addresses[PEER_ADDRESSES_OF_NAME])
{
    char host[HOST_BYTES_MAX], service[PORT_DIGITS + 1];
    unsigned port = default_port, count = 0;
    if (split(text, host, &port) < 0)
        return ST_INVALID;
    if (parse_host(host, port, &ret_addresses[0]) == 0)
        return 1;
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_family = AF_UNSPEC};
    struct addrinfo *list = NULL;
    snprintf(service, sizeof(service), "%u", port % (PORT_MAX + 1));
    if (getaddrinfo(host, service, &hints, &list) != 0 || list == NULL)
        return ST_NOTFOUND;
    for (const struct addrinfo *i = list; i != NULL && count < PEER_ADDRESSES_OF_NAME;
         i = i->ai_next) {
        struct peer_address *a = &ret_addresses[count++];
        *a = (struct peer_address){.len = i->ai_addrlen};
        memcpy(&a->at, i->ai_addr, i->ai_addrlen);
        for (unsigned k = 0; k + 1 < count; k++)
            if (peer_address_equal(&ret_addresses[k], a)) { /* /etc/hosts may say it twice */
                count--;
                break;
            }
    }
    freeaddrinfo(list);
    return (int)count;
}

bool peer_address_equal(const struct peer_address *a, const struct peer_address *b)
{
    return a->len == b->len && memcmp(&a->at, &b->at, a->len) == 0;
}

void peer_address_host(const struct peer_address *address, char out[PEER_ADDRESS_TEXT_BYTES])
{
    const struct sockaddr_in *in = (const struct sockaddr_in *)&address->at;
    const struct sockaddr_in6 *in6 = (const struct sockaddr_in6 *)&address->at;
    bool is6 = address->at.ss_family == AF_INET6;
    strcpy(out, "?");
    if (address->len > 0)
        inet_ntop(address->at.ss_family,
                  is6 ? (const void *)&in6->sin6_addr : (const void *)&in->sin_addr, out,
                  PEER_ADDRESS_TEXT_BYTES);
}

void peer_address_format(const struct peer_address *address, char out[PEER_ADDRESS_TEXT_BYTES])
{
    char host[PEER_ADDRESS_TEXT_BYTES], name[IF_NAMESIZE], zone[IF_NAMESIZE + 1] = "";
    bool is6 = address->at.ss_family == AF_INET6;
    unsigned scope = is6 ? ((const struct sockaddr_in6 *)&address->at)->sin6_scope_id : 0;
    peer_address_host(address, host);
    if (scope != 0 && if_indextoname(scope, name) != NULL)
        snprintf(zone, sizeof(zone), "%%%.15s", name);
    else if (scope != 0)
        snprintf(zone, sizeof(zone), "%%%u", scope);
    snprintf(out, PEER_ADDRESS_TEXT_BYTES, is6 ? "[%.39s%.16s]:%u" : "%.39s%.16s:%u", host, zone,
             peer_address_port(address));
}

bool peer_address_loopback(const struct peer_address *address)
{
    const struct sockaddr_in *in = (const struct sockaddr_in *)&address->at;
    const struct sockaddr_in6 *in6 = (const struct sockaddr_in6 *)&address->at;
    if (address->at.ss_family == AF_INET)
        return ntohl(in->sin_addr.s_addr) >> 24 == 127;
    return address->at.ss_family == AF_INET6 &&
           (IN6_IS_ADDR_LOOPBACK(&in6->sin6_addr) ||
            (IN6_IS_ADDR_V4MAPPED(&in6->sin6_addr) && in6->sin6_addr.s6_addr[12] == 127));
}

unsigned peer_address_port(const struct peer_address *address)
{
    if (address->at.ss_family == AF_INET)
        return ntohs(((const struct sockaddr_in *)&address->at)->sin_port);
    return address->at.ss_family == AF_INET6
               ? ntohs(((const struct sockaddr_in6 *)&address->at)->sin6_port)
               : 0;
}

bool peer_address_wildcard(const struct peer_address *address)
{
    const struct sockaddr_in *in = (const struct sockaddr_in *)&address->at;
    const struct sockaddr_in6 *in6 = (const struct sockaddr_in6 *)&address->at;
    return address->at.ss_family == AF_INET ? in->sin_addr.s_addr == htonl(INADDR_ANY)
                                            : IN6_IS_ADDR_UNSPECIFIED(&in6->sin6_addr);
}

void peer_address_learn_link(const struct peer_address *address)
{
    const struct sockaddr_in6 *in6 = (const struct sockaddr_in6 *)&address->at;
    if (address->at.ss_family == AF_INET6 && in6->sin6_scope_id != 0)
        atomic_store(&link_scope, in6->sin6_scope_id);
}

static void without_port(struct peer_address *address)
{
    if (address->at.ss_family == AF_INET)
        ((struct sockaddr_in *)&address->at)->sin_port = 0;
    else
        ((struct sockaddr_in6 *)&address->at)->sin6_port = 0;
}

bool peer_address_here(const struct peer_address *address)
{
    struct peer_address any = *address;
    int fd = socket(address->at.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    without_port(&any);
    bool here = fd >= 0 && bind(fd, (const struct sockaddr *)&any.at, any.len) == 0;
    if (fd >= 0)
        close(fd);
    return here;
}

static int own_towards(const struct peer_address *to, struct peer_address *ret_address)
{
    struct peer_address own = {.len = sizeof(own.at)};
    int fd = socket(to->at.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    bool found = fd >= 0 && connect(fd, (const struct sockaddr *)&to->at, to->len) == 0 &&
                 getsockname(fd, (struct sockaddr *)&own.at, &own.len) == 0;
    if (fd >= 0)
        close(fd);
    if (!found)
        return ST_NOTFOUND;
    without_port(&own);
    *ret_address = own;
    return 0;
}

int peer_address_own(const struct peer_address *to, struct peer_address *ret_address)
{
    struct ifaddrs *all;
    struct peer_address own = {0};
    if (to != NULL)
        return own_towards(to, ret_address);
    if (getifaddrs(&all) < 0)
        return ST_DENIED;
    for (const struct ifaddrs *i = all; i != NULL && own.len == 0; i = i->ifa_next) {
        if (i->ifa_addr == NULL || i->ifa_addr->sa_family != AF_INET ||
            (i->ifa_flags & IFF_UP) == 0 || (i->ifa_flags & IFF_LOOPBACK) != 0)
            continue;
        memcpy(&own.at, i->ifa_addr, sizeof(struct sockaddr_in));
        own.len = sizeof(struct sockaddr_in);
    }
    freeifaddrs(all);
    if (own.len == 0)
        return ST_NOTFOUND;
    *ret_address = own;
    return 0;
}

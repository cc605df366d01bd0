#include "net/listener.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/status.h"

#define ADDRESS_BYTES_MAX 256

static void set_port(struct sockaddr *address, unsigned port)
{
    if (address->sa_family == AF_INET)
        ((struct sockaddr_in *)address)->sin_port = htons((uint16_t)port);
    else
        ((struct sockaddr_in6 *)address)->sin6_port = htons((uint16_t)port);
}

union bound {
    struct sockaddr_in6 v6; /* the largest */
    struct sockaddr_in v4;
    struct sockaddr any;
};

static bool bound_to(int fd, union bound *ret_address)
{
    union bound address = {0};
    socklen_t len = sizeof(address);
    if (getsockname(fd, &address.any, &len) < 0)
        return false;
    *ret_address = address;
    return true;
}

static unsigned bound_port(int fd)
{
    union bound address;
    if (!bound_to(fd, &address))
        return 0;
    return ntohs(address.any.sa_family == AF_INET ? address.v4.sin_port : address.v6.sin6_port);
}

/* A socket bound to the port, or -1 and errno. `share`: with our other sockets of the same port. */
static int socket_bind(const struct addrinfo *info, unsigned port, bool share)
{
    int on = 1;
    int fd = socket(info->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return -1;
    set_port(info->ai_addr, port);
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
    if (info->ai_family == AF_INET6)
        setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof(on));
    if (share)
        setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof(on));
    if (bind(fd, info->ai_addr, info->ai_addrlen) == 0)
        return fd;
    int saved = errno;
    close(fd);
    errno = saved;
    return -1;
}

/* SO_REUSEPORT would let a second torcd of the same user share the port silently: so first the
 * port is tried alone. Not listened on: clients that wait for the server would be taken in, and cut
 * off at once. */
static bool taken_by_another(const struct addrinfo *info, unsigned port)
{
    if (port == 0)
        return false;
    int fd = socket_bind(info, port, false);
    if (fd >= 0)
        close(fd);
    return fd < 0 && errno == EADDRINUSE;
}

static bool is_wildcard(const struct sockaddr *a)
{
    return a->sa_family == AF_INET
               ? ((const struct sockaddr_in *)a)->sin_addr.s_addr == htonl(INADDR_ANY)
               : IN6_IS_ADDR_UNSPECIFIED(&((const struct sockaddr_in6 *)a)->sin6_addr);
}

static bool same_host(const struct sockaddr *a, const struct sockaddr *b)
{
    const struct sockaddr_in *a4 = (const void *)a, *b4 = (const void *)b;
    const struct sockaddr_in6 *a6 = (const void *)a, *b6 = (const void *)b;
    return a->sa_family == AF_INET ? a4->sin_addr.s_addr == b4->sin_addr.s_addr
                                   : IN6_ARE_ADDR_EQUAL(&a6->sin6_addr, &b6->sin6_addr) &&
                                         a6->sin6_scope_id == b6->sin6_scope_id;
}

/* Whether a socket of the set takes the connections to this address already. */
static bool covered(const struct listener_set *set, const struct sockaddr *address)
{
    for (unsigned i = 0; i < set->count; i += set->copies) {
        union bound own;
        if (bound_to(set->fds[i], &own) && own.any.sa_family == address->sa_family &&
            (is_wildcard(&own.any) || same_host(&own.any, address)))
            return true;
    }
    return false;
}

static void choose_host(struct listener_set *set)
{
    const struct sockaddr_in v4 = {.sin_family = AF_INET,
                                   .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    const struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_addr = in6addr_loopback};
    union bound first;
    char text[LISTENER_HOST_BYTES - 2]; /* with its zone */
    snprintf(set->host, sizeof(set->host), "localhost");
    if (covered(set, (const struct sockaddr *)&v4) || covered(set, (const struct sockaddr *)&v6) ||
        !bound_to(set->fds[0], &first) ||
        getnameinfo(&first.any, sizeof(first), text, sizeof(text), NULL, 0, NI_NUMERICHOST) != 0)
        return;
    snprintf(set->host, sizeof(set->host), first.any.sa_family == AF_INET ? "%s" : "[%s]", text);
}

/* All copies for one resolved address. 0, or an errno. */
static int open_copies(struct listener_set *set, const struct addrinfo *info, int backlog)
{
    if (covered(set, info->ai_addr))
        return 0;
    if (taken_by_another(info, set->port))
        return EADDRINUSE;
    for (unsigned i = 0; i < set->copies; i++) {
        if (set->count == LISTENER_SOCKETS_MAX)
            return ENOBUFS;
        int fd = socket_bind(info, set->port, set->copies > 1);
        if (fd < 0)
            return errno;
        if (listen(fd, backlog) < 0) {
            int err = errno;
            close(fd);
            return err;
        }
        if (set->port == 0)
            set->port = bound_port(fd);
        set->fds[set->count++] = fd;
    }
    return 0;
}

static bool names_wildcard(const char *name)
{
    static const char *const wildcards[] = {"*", "0.0.0.0", "::"};
    name += name[0] == '-';
    for (unsigned i = 0; i < sizeof(wildcards) / sizeof(wildcards[0]); i++)
        if (strcmp(name, wildcards[i]) == 0)
            return true;
    return false;
}

static int open_address(struct listener_set *set, const char *name, int backlog, const char *option,
                        char error[LISTENER_ERROR_BYTES])
{
    bool optional = name[0] == '-';
    const char *host = name + optional;
    struct addrinfo hints = {
        .ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE, .ai_family = AF_UNSPEC};
    struct addrinfo *list = NULL;
    int result = getaddrinfo(strcmp(host, "*") == 0 ? NULL : host, "0", &hints, &list);
    if (result != 0) {
        bool has_port = strchr(host, ':') != NULL && strchr(host, ':') == strrchr(host, ':');
        snprintf(error, LISTENER_ERROR_BYTES, "can't resolve address '%s': %s%s", host,
                 has_port ? "give the port with " : gai_strerror(result), has_port ? option : "");
        return optional ? 0 : ST_INVALID;
    }
    int err = EADDRNOTAVAIL;
    for (const struct addrinfo *info = list; info != NULL; info = info->ai_next) {
        int each = open_copies(set, info, backlog);
        if (err != 0 || each == EADDRINUSE)
            err = each;
        if (each == EADDRINUSE)
            break;
    }
    freeaddrinfo(list);
    if (err == EADDRINUSE) {
        snprintf(error, LISTENER_ERROR_BYTES,
                 "port %u of address %s is in use: is another server running? Choose another port "
                 "with %s",
                 set->port, host, option);
        return ST_EXISTS;
    }
    if (err == 0 || optional)
        return 0;
    snprintf(error, LISTENER_ERROR_BYTES, "can't listen on address %s port %u: %s", host, set->port,
             strerror(err));
    return ST_INVALID;
}

/* Opens the addresses of the list that are wildcards, or those that are none. */
static int open_some(struct listener_set *set, const char *addresses, bool wildcards, int backlog,
                     const char *option, char error[LISTENER_ERROR_BYTES])
{
    int st = 0;
    while (st == 0) {
        char name[ADDRESS_BYTES_MAX];
        addresses += strspn(addresses, " ,\t");
        size_t len = strcspn(addresses, " ,\t");
        if (len == 0)
            break;
        snprintf(name, sizeof(name), "%.*s", (int)len, addresses);
        addresses += len;
        if (names_wildcard(name) == wildcards)
            st = open_address(set, name, backlog, option, error);
    }
    return st;
}

int listener_open(const char *addresses, unsigned port, int backlog, unsigned copies,
                  const char *option, struct listener_set *ret_set,
                  char error[LISTENER_ERROR_BYTES])
{
    struct listener_set set = {.copies = copies, .port = port};
    int st = open_some(&set, addresses, true, backlog, option, error);
    if (st == 0)
        st = open_some(&set, addresses, false, backlog, option, error);
    if (st == 0 && set.count == 0) {
        snprintf(error, LISTENER_ERROR_BYTES, "no address to listen on");
        st = ST_INVALID;
    }
    if (st < 0) {
        listener_close(&set);
        return st;
    }
    choose_host(&set);
    *ret_set = set;
    return 0;
}

void listener_close(struct listener_set *set)
{
    for (unsigned i = 0; i < set->count; i++)
        if (set->fds[i] >= 0)
            close(set->fds[i]);
    set->count = 0;
}

#include "run/cluster/server_advertise.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "host/notify.h"
#include "net/os.h"
#include "net/seeker.h"
#include "run/server_private.h"

#define WARN_FIRST_US 1000000
#define WARN_AGAIN_US 60000000
#define ANY_PORT      1 /* only the host of an address is used */

struct server_advertise {
    const char *name;
    struct seeker *seeker;    /* NULL: the setting is an address */
    struct peer_address told; /* last announced to the cluster; len 0: none yet */
    bool refusal_logged;      /* seeker's thread: the record names another machine */
    pthread_mutex_t lock;
    struct peer_address chosen; /* written by the seeker's thread, with the lock */
};

/* --- the seeker's thread --- */

/* Prefers an address of this machine, then the current address. */
static const struct peer_address *best_of(const struct peer_address *found, unsigned count,
                                          const struct peer_address *current)
{
    unsigned best = 0, best_rank = 0;
    for (unsigned i = 0; i < count; i++) {
        unsigned rank = 2 * peer_address_here(&found[i]) + peer_address_equal(&found[i], current);
        if (rank > best_rank) {
            best = i;
            best_rank = rank;
        }
    }
    return &found[best];
}

static void on_answer(void *ctx, const struct peer_address *found, unsigned count)
{
    struct server_advertise *a = ctx;
    if (count == 0)
        return;
    const struct peer_address *best = best_of(found, count, &a->chosen);
    bool refused = a->chosen.len > 0 && !peer_address_here(best) && peer_address_here(&a->chosen);
    if (refused && !a->refusal_logged) {
        char host[PEER_ADDRESS_TEXT_BYTES];
        peer_address_host(best, host);
        log_event(LOG_WARNING, "advertise_host_elsewhere",
                  "name=%s address=%s text=the name now has an address that is not of this "
                  "machine: the node keeps the address that it has",
                  a->name, host);
    }
    a->refusal_logged = refused;
    if (refused)
        return;
    pthread_mutex_lock(&a->lock);
    a->chosen = *best;
    pthread_mutex_unlock(&a->lock);
}

/* --- the main thread --- */

/* Detects a port, as in "pod:7401", "10.0.0.1:7401" or "[::1]:7401", but not in a bare IPv6
 * address. The node's own ports are allowed: they are harmless, and released builds accept them. */
static bool has_other_port(const char *name, const struct settings *s)
{
    const char *colon = strrchr(name, ':');
    if (colon == NULL || !isdigit((unsigned char)colon[1]) ||
        (colon != strchr(name, ':') && colon[-1] != ']'))
        return false;
    long port = strtol(colon + 1, NULL, 10);
    return port != s->peer_port && port != s->port;
}

int server_advertise_open(struct server *server, char error[CONFIG_ERROR_BYTES])
{
    const char *name = server->settings->advertise_host;
    if (name[0] == '\0' || server->shared.peers == NULL)
        return 0;
    if (has_other_port(name, server->settings)) {
        snprintf(error, CONFIG_ERROR_BYTES,
                 "advertise-host: '%s' has a port: give only the host name or address, '%.*s'. The "
                 "ports are the settings port and peer-port",
                 name, (int)(strrchr(name, ':') - name), name);
        return ST_INVALID;
    }
    struct server_advertise *a = mem_zalloc(sizeof(*a));
    a->name = name;
    pthread_mutex_init(&a->lock, NULL);
    server->advertise = a;
    if (peer_address_parse_host(slice_str(name), ANY_PORT, &a->chosen) == 0)
        return 0;
    if (!peer_address_is_name(slice_str(name))) {
        snprintf(error, CONFIG_ERROR_BYTES,
                 "advertise-host: can't resolve '%s': it is not a valid host name or address "
                 "(write IPv6 as [2001:db8::1])",
                 name);
        return ST_INVALID;
    }
    a->seeker = seeker_create(
        &(struct seeker_options){.default_port = ANY_PORT, .answered = on_answer, .ctx = a});
    int st = seeker_add(a->seeker, slice_str(name), false);
    if (st < 0)
        snprintf(error, CONFIG_ERROR_BYTES, "can't look up advertise-host: %s", status_text(st));
    return st;
}

void server_advertise_tick(struct server *server)
{
    struct server_advertise *a = server->advertise;
    char host[PEER_ADDRESS_TEXT_BYTES];
    if (a == NULL)
        return;
    pthread_mutex_lock(&a->lock);
    struct peer_address chosen = a->chosen;
    pthread_mutex_unlock(&a->lock);
    if (peer_address_equal(&chosen, &a->told))
        return;
    a->told = chosen;
    peer_address_host(&chosen, host);
    if (a->seeker != NULL || !peer_address_here(&chosen))
        log_event(LOG_NOTICE, "advertise_host", "name=%s address=%s of_this_machine=%s", a->name,
                  host, peer_address_here(&chosen) ? "yes" : "no");
    server_cluster_set_host(server, host);
}

/* Also sends READY to the service manager, as a node does that waits for its cluster. Otherwise a
 * mistyped name would silently block `systemctl start`, and the machine's boot, forever. */
static void warn_unknown(const struct server_advertise *a, uint64_t waited_us)
{
    char state[400];
    log_event(LOG_WARNING, "advertise_host_unknown",
              "name=%s waited_s=%" PRIu64 " text=this name has no address, and the node serves "
              "nothing until it has one: check advertise-host and its DNS record",
              a->name, waited_us / 1000000);
    snprintf(state, sizeof(state), "READY=1\nSTATUS=waits for an address of advertise-host %s",
             a->name);
    notify_manager(state);
}

int server_advertise_wait(struct server *server)
{
    const struct server_advertise *a = server->advertise;
    struct node *node = server->shared.node;
    uint64_t begin_us = os_mono_us(), warn_us = WARN_FIRST_US;
    server_advertise_tick(server);
    if (a == NULL || a->told.len > 0)
        return 0;
    __atomic_store_n(&node->awaited_name, a->name, __ATOMIC_RELEASE);
    while (a->told.len == 0) {
        if (server_stop_awaited(server))
            return ST_CLOSED;
        server_advertise_tick(server);
        uint64_t waited_us = os_mono_us() - begin_us;
        if (a->told.len == 0 && waited_us >= warn_us) {
            warn_unknown(a, waited_us);
            warn_us = waited_us + WARN_AGAIN_US;
        }
    }
    __atomic_store_n(&node->awaited_name, NULL, __ATOMIC_RELAXED);
    if (warn_us != WARN_FIRST_US)
        notify_manager("STATUS=");
    return 0;
}

void server_advertise_free(struct server *server)
{
    struct server_advertise *a = server->advertise;
    if (a == NULL)
        return;
    seeker_free(a->seeker);
    pthread_mutex_destroy(&a->lock);
    free(a);
    server->advertise = NULL;
}

#include "run/cluster/peer_list.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/hash.h"
#include "base/status.h"
#include "cluster/state/cluster_state.h"
#include "run/server_private.h"

#define SEPARATORS ", \t"
#define HASH_SEED  0x6c697374 /* never change: nodes compare the hashes */

bool peer_list_next(const char **at, struct slice *ret_address)
{
    *at += strspn(*at, SEPARATORS);
    *ret_address = slice_make(*at, strcspn(*at, SEPARATORS));
    *at += ret_address->len;
    return ret_address->len > 0;
}

bool peer_list_is_own(const struct server *server, const struct peer_address *address)
{
    const struct shard_thread *t = server->shared.threads[0]; /* any thread has all addresses */
    if (peer_address_port(address) != server->listeners.port)
        return false;
    for (unsigned i = 0; i < t->tcp_listener_count; i++) {
        struct peer_address own = {.len = sizeof(own.at)};
        if (getsockname(t->listeners[i].fd, (struct sockaddr *)&own.at, &own.len) == 0 &&
            (peer_address_wildcard(&own) ? peer_address_here(address)
                                         : peer_address_equal(&own, address)))
            return true;
    }
    return false;
}

static bool names_this_node(const struct server *server, struct slice text)
{
    struct peer_address found[PEER_ADDRESSES_OF_NAME];
    char port[16];
    size_t len = (size_t)snprintf(port, sizeof(port), ":%u", server->listeners.port);
    if (text.len <= len || memcmp(text.data + text.len - len, port, len) != 0)
        return false;
    if (slice_is_word(slice_make(text.data, text.len - len), server->settings->advertise_host))
        return true; /* the name may not resolve yet */
    int count = peer_address_resolve_all(text, 0, found);
    for (int i = 0; i < count; i++)
        if (peer_list_is_own(server, &found[i]))
            return true;
    return false;
}

static uint64_t hash_of(struct slice text)
{
    BUFFER_AUTO struct buffer lower = {0};
    for (size_t i = 0; i < text.len; i++)
        buffer_append_u8(&lower, (uint8_t)tolower(text.data[i]));
    return hash_murmur3(HASH_SEED, lower.data, lower.len);
}

static bool is_repeat(const char *list, struct slice entry)
{
    for (struct slice text; peer_list_next(&list, &text) && text.data < entry.data;)
        if (hash_of(text) == hash_of(entry))
            return true;
    return false;
}

static int check_count(const struct settings *s, unsigned count, char error[CONFIG_ERROR_BYTES])
{
    if (count > CLUSTER_VOTERS_MAX) {
        snprintf(error, CONFIG_ERROR_BYTES,
                 "peers: at most %u nodes can bootstrap a cluster together, not %u: give all nodes "
                 "a list of the first %u, and start those first. The others then join them",
                 CLUSTER_VOTERS_MAX, count, CLUSTER_VOTERS_MAX);
        return ST_SETTING;
    }
    struct settings *implied = settings_clone(s);
    implied->expect = count;
    int st = config_check(implied, error);
    settings_unref(implied);
    return st;
}

int peer_list_read(const struct server *server, struct peer_list *ret_list,
                   char error[CONFIG_ERROR_BYTES])
{
    const struct settings *s = server->settings;
    bool may_bootstrap =
        s->source[CONFIG_INDEX_expect] == FROM_DEFAULT && datadir_cluster(&server->dir) == 0;
    bool has_self = false;
    struct peer_list list = {0};
    struct slice text;
    for (const char *at = s->join; may_bootstrap && peer_list_next(&at, &text);) {
        if (is_repeat(s->join, text))
            continue;
        has_self = has_self || names_this_node(server, text);
        list.expect++;
        list.hash += hash_of(text);
    }
    if (has_self && server->is_backup) {
        snprintf(error, CONFIG_ERROR_BYTES,
                 "--primary is this node's own address: name the other node");
        return ST_SETTING;
    }
    if (!has_self || list.expect < 2)
        list = (struct peer_list){.expect = (unsigned)s->expect};
    else if (check_count(s, list.expect, error) < 0)
        return ST_SETTING;
    *ret_list = list;
    return 0;
}

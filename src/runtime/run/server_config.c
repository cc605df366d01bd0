/* CONFIG SET and CONFIG REWRITE meet the process. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "cluster/view/cluster_look.h"
#include "file/replace.h"
#include "host/file_read.h"
#include "net/peers.h"
#include "node/shard.h"
#include "run/server_memory.h"
#include "run/server_private.h"
#include "run/server_tls.h"

static bool is_tls(unsigned setting)
{
    return strstr(config_name(setting), "tls-") != NULL || strcmp(config_name(setting), "tls") == 0;
}

static const char *const lacks[] = {
    [PEERS_LACK_NOTHING] = "has just got TLS: try again",
    [PEERS_LACK_LINK] = "has TLS, but a link to it does not use it yet: try again in a few "
                        "seconds. If that does not help, peer_tls_failed in the log says why",
    [PEERS_LACK_WORD] = "has not been seen since this node started, and may have no TLS: try again "
                        "when it is alive",
    [PEERS_LACK_TLS] = "has no TLS: it would be cut off. First start it with peer-tls = optional",
};

/* Links have TLS from their beginning, and other nodes know from gossip who takes it. To switch it
 * on or off would break them all at once; to require what all have already changes none. */
static int check_peer_tls(const struct server *server, const struct settings *fresh, char *error,
                          size_t error_bytes)
{
    const struct node *node = server->shared.node;
    int64_t before = node->settings->peer_tls;
    uint64_t plain = server->shared.peers != NULL ? peers_plain(server->shared.peers) : 0;
    if ((before == TLS_OFF) != (fresh->peer_tls == TLS_OFF)) {
        snprintf(error, error_bytes,
                 "peer-tls is switched on and off when a node starts: write it into the settings "
                 "file, or give --peer-tls, and restart the nodes one by one");
        return ST_UNSUPPORTED;
    }
    if (fresh->peer_tls != TLS_REQUIRED || before == TLS_REQUIRED || plain == 0)
        return 0;
    snprintf(error, error_bytes, "node %s %s", cluster_look_name(node->shard[0]->view, plain),
             lacks[peers_lack(server->shared.peers)]);
    return ST_DENIED;
}

/* What needs something of the system. */
int server_config_check(void *ctx, struct settings *fresh, unsigned setting, char *error,
                        size_t error_bytes)
{
    struct server *server = ctx;
    if (setting == CONFIG_INDEX_peer_tls)
        return check_peer_tls(server, fresh, error, error_bytes);
    if (is_tls(setting))
        return server_tls_check(server->shared.tls, fresh, error, error_bytes);
    if (setting == CONFIG_INDEX_maxmemory || setting == CONFIG_INDEX_maxmemory_policy)
        return server_memory_check(server, fresh, setting, error, error_bytes);
    if (setting != CONFIG_INDEX_max_clients)
        return 0;
    struct open_files files = open_files_raise((unsigned)fresh->max_clients, server->durable,
                                               server->settings->http_address[0] != '\0');
    if (files.clients >= fresh->max_clients) {
        atomic_store(&server->shared.clients_max, files.clients);
        atomic_store(&server->cold_files, files.cold); /* the main thread tells the cold tier */
        return 0;
    }
    snprintf(error, error_bytes,
             "The operating system is not able to handle the specified number of clients, try with "
             "%u (it lets this process open %u files: ulimit -n, LimitNOFILE)",
             files.clients, files.limit);
    return ST_LIMIT;
}

void server_config_changed(void *ctx)
{
    struct server *server = ctx;
    struct settings *s = __atomic_load_n(&server->shared.node->settings, __ATOMIC_ACQUIRE);
    logger_set_level((enum log_level)s->log_level);
    server_memory_changed(server, s);
    server_tls_changed(server->shared.tls, s);
    if (server->shared.peers != NULL)
        peers_set_tls(server->shared.peers, (enum config_tls)s->peer_tls);
}

int server_replace_file(const char *path, struct slice content)
{
    int err = replace_file(path, 0640, content);
    return err == 0 ? 0 : status_from_errno(err);
}

/* Takes the file from other accounts if a rewrite may add a secret to it. The new file inherits
 * that mode. */
static int make_private(const struct settings *s, char why[CONFIG_ERROR_BYTES])
{
    struct stat info;
    bool adds = false;
    for (unsigned i = 0; i < CONFIG_COUNT; i++)
        adds |= config_secret(i) && s->source[i] != FROM_DEFAULT && s->source[i] != FROM_FILE;
    if (!adds || stat(s->file, &info) < 0 || (info.st_mode & S_IRWXO) == 0 ||
        chmod(s->file, info.st_mode & ~(mode_t)S_IRWXO) == 0)
        return 0;
    snprintf(why, CONFIG_ERROR_BYTES,
             "all accounts could read a secret in %s: run chmod o= on it, as its owner", s->file);
    return ST_DENIED;
}

/* Takes the node's settings after the old file was read. Waiting for the disk may take long:
 * settings taken before might be freed by then, or older than what another rewrite has just
 * written. */
static int rewrite(const struct server *server, char why[CONFIG_ERROR_BYTES])
{
    BUFFER_AUTO struct buffer text = {0};
    MEM_AUTO char *old = NULL;
    size_t old_len = 0;
    int st = file_read_whole(server->settings->file, CONFIG_FILE_BYTES_MAX, &old, &old_len);
    if (st == ST_NOTFOUND) /* somebody removed it: write it anew */
        st = 0;
    if (st == 0) {
        const struct settings *s =
            __atomic_load_n(&server->shared.node->settings, __ATOMIC_ACQUIRE);
        st = config_rewrite(s, slice_make(old, old_len), &text, why);
        if (st == 0)
            st = make_private(s, why);
    }
    return st < 0 ? st : server_replace_file(server->settings->file, buffer_slice(&text));
}

/* From any thread; one at a time. */
int server_config_rewrite(void *ctx, char *error, size_t error_bytes)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    const struct server *server = ctx;
    if (server->settings->file == NULL) {
        snprintf(error, error_bytes, "The server is running without a config file");
        return ST_UNSUPPORTED;
    }
    char why[CONFIG_ERROR_BYTES] = "";
    pthread_mutex_lock(&lock);
    int st = rewrite(server, why);
    pthread_mutex_unlock(&lock);
    if (st < 0)
        snprintf(error, error_bytes, "%s", why[0] != '\0' ? why : status_text(st));
    return st;
}

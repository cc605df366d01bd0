#include "host/known_peers.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/status.h"
#include "net/peer_address.h"

#define NODE_DIGITS 16

struct known_peers {
    pthread_mutex_t lock; /* of all below */
    bool changed;
    struct buffer text;
};

struct known_peers *known_peers_create(void)
{
    struct known_peers *k = mem_zalloc(sizeof(*k));
    pthread_mutex_init(&k->lock, NULL);
    return k;
}

void known_peers_free(struct known_peers *k)
{
    if (k == NULL)
        return;
    pthread_mutex_destroy(&k->lock);
    buffer_free(&k->text);
    free(k);
}

void known_peers_line(struct buffer *text, uint64_t node, const char *host, uint16_t port,
                      const char *hostname)
{
    buffer_printf(text, strchr(host, ':') != NULL ? "[%s]:%u" : "%s:%u", host, port);
    buffer_printf(text, " %016" PRIx64 "%s%s\n", node, hostname[0] != '\0' ? " " : "", hostname);
}

void known_peers_set(struct known_peers *k, struct slice text)
{
    pthread_mutex_lock(&k->lock);
    if (!slice_equal(buffer_slice(&k->text), text)) {
        buffer_clear(&k->text);
        buffer_append(&k->text, text.data, text.len);
        k->changed = true;
    }
    pthread_mutex_unlock(&k->lock);
}

int known_peers_write(struct known_peers *k, struct disk *disk)
{
    BUFFER_AUTO struct buffer text = {0};
    pthread_mutex_lock(&k->lock);
    bool changed = k->changed;
    if (changed && k->text.len > 0)
        buffer_append(&text, k->text.data, k->text.len);
    k->changed = false;
    pthread_mutex_unlock(&k->lock);
    int st = changed ? disk_replace_file(disk, KNOWN_PEERS_FILE, buffer_slice(&text)) : 0;
    if (st < 0) {
        pthread_mutex_lock(&k->lock);
        k->changed = true;
        pthread_mutex_unlock(&k->lock);
    }
    return st;
}

/* Up to the next space, which is passed over. */
static struct slice take_word(struct slice *line)
{
    const uint8_t *space = line->len > 0 ? memchr(line->data, ' ', line->len) : NULL;
    size_t len = space != NULL ? (size_t)(space - line->data) : line->len;
    struct slice word = slice_make(line->data, len);
    size_t passed = len + (space != NULL);
    *line = slice_make(line->data + passed, line->len - passed);
    return word;
}

static uint64_t node_read(struct slice text)
{
    char digits[NODE_DIGITS + 1] = "";
    if (text.len == NODE_DIGITS)
        memcpy(digits, text.data, text.len);
    return strtoull(digits, NULL, 16);
}

int known_peers_read(struct disk *disk, void (*found)(void *ctx, const struct known_peer *peer),
                     void *ctx)
{
    uint8_t *bytes;
    size_t len;
    int st = disk_read_file(disk, KNOWN_PEERS_FILE, KNOWN_PEERS_BYTES_MAX, &bytes, &len);
    if (st < 0)
        return st == ST_NOTFOUND ? 0 : st;
    for (size_t at = 0; at < len;) {
        const uint8_t *end = memchr(bytes + at, '\n', len - at);
        size_t line_len = end != NULL ? (size_t)(end - bytes) - at : len - at;
        struct slice line = slice_make(bytes + at, line_len);
        struct known_peer peer = {.address = take_word(&line)};
        peer.node = node_read(take_word(&line));
        peer.hostname = take_word(&line);
        if (memchr(peer.address.data, ':', peer.address.len) != NULL &&
            peer_address_valid(peer.address) == 0)
            found(ctx, &peer);
        at += line_len + 1;
    }
    free(bytes);
    return 0;
}

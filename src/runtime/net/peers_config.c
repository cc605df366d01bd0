/* What the settings say about peers. */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/status.h"
#include "base/unicode.h"
#include "net/peers.h"

#define SECRET_FILE_BYTES_MAX 4096

/* Without what ends it. */
static size_t first_line_bytes(const struct buffer *text)
{
    size_t len = 0;
    while (len < text->len && strchr("\r\n", text->data[len]) == NULL)
        len++;
    return len;
}

/* What has too few bytes before a NUL may be UTF-16, as Windows saves it. All else is taken byte by
 * byte, a mark of UTF-8 too: members have to agree, and earlier versions did so. */
static void decode(struct buffer *secret)
{
    BUFFER_AUTO struct buffer room = {0};
    struct slice text = buffer_slice(secret);
    if (first_line_bytes(secret) >= CONFIG_CLUSTER_SECRET_BYTES_MIN ||
        unicode_open(&text, &room) < 0 || room.len == 0)
        return;
    buffer_clear(secret);
    buffer_append_slice(secret, text);
}

/* The first line. */
static int read_secret(const char *path, struct buffer *secret)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -1;
    ssize_t n = 1;
    buffer_clear(secret);
    while (n > 0 && secret->len < SECRET_FILE_BYTES_MAX) {
        n = read(fd, buffer_reserve(secret, SECRET_FILE_BYTES_MAX),
                 SECRET_FILE_BYTES_MAX - secret->len);
        secret->len += n > 0 ? (size_t)n : 0;
    }
    close(fd);
    decode(secret);
    secret->len = first_line_bytes(secret);
    return n < 0 ? -1 : 0;
}

int peers_options_from(const struct settings *s, struct buffer *secret,
                       struct peers_options *ret_options, char error[PEERS_ERROR_BYTES])
{
    struct peers_options o = peers_options_default();
    o.secret = slice_str(s->cluster_secret);
    if (s->cluster_secret_file[0] != '\0') {
        if (o.secret.len > 0) {
            snprintf(error, PEERS_ERROR_BYTES,
                     "cluster-secret and cluster-secret-file are both set: one will do");
            return ST_SETTING;
        }
        if (read_secret(s->cluster_secret_file, secret) < 0) {
            snprintf(error, PEERS_ERROR_BYTES, "can't read cluster-secret-file %s: %m",
                     s->cluster_secret_file);
            return ST_IO; /* its volume may be mounted later */
        }
        if (secret->len < CONFIG_CLUSTER_SECRET_BYTES_MIN) {
            snprintf(error, PEERS_ERROR_BYTES,
                     "the first line of cluster-secret-file %s is too short: it needs at least %d "
                     "bytes, best random ones",
                     s->cluster_secret_file, CONFIG_CLUSTER_SECRET_BYTES_MIN);
            return ST_SETTING;
        }
        o.secret = buffer_slice(secret);
    }
    o.tls = (enum config_tls)s->peer_tls;
    o.addresses = s->peer_address;
    o.port = (unsigned)s->peer_port;
    o.limits.output_bytes_max = (uint64_t)s->peer_output_bytes_max;
    o.behind_bytes_max = (uint64_t)s->pubsub_peer_bytes;
    o.limits.idle_ms_max = (uint32_t)s->peer_timeout;
    o.limits.keepalive_s = (uint32_t)s->tcp_keepalive;
    o.input_bytes_max = (uint64_t)s->peer_input_bytes_max;
    *ret_options = o;
    return 0;
}

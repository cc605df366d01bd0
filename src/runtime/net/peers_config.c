/* What the settings say about peers. */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/status.h"
#include "base/text.h"
#include "net/peers.h"

#define SECRET_FILE_BYTES_MAX 4096

/* Members must derive the same secret from a file, whatever their release. So this is not
 * text_line(): a UTF-8 mark is part of the secret, and a NUL ends it. */
static struct slice secret_line(struct slice bytes)
{
    size_t len = 0;
    while (len < bytes.len && strchr("\r\n", bytes.data[len]) == NULL)
        len++;
    return slice_make(bytes.data, len);
}

/* Random bytes may begin like a mark, so a file is decoded only if its raw first line is too short,
 * as in UTF-16. Returns 0, or ST_INVALID with `why` if the secret is too short and the file is no
 * text. */
static int take_secret(struct slice file, struct buffer *secret, char why[TEXT_WHY_BYTES])
{
    BUFFER_AUTO struct buffer text = {0};
    struct slice line = secret_line(file);
    if (line.len < CONFIG_CLUSTER_SECRET_BYTES_MIN && text_decode(file, &text, why) == 0)
        line = secret_line(text_unmarked(buffer_slice(&text)));
    buffer_clear(secret);
    buffer_append_slice(secret, line);
    return line.len < CONFIG_CLUSTER_SECRET_BYTES_MIN ? text_read(file, &text, why) : 0;
}

static int read_secret(const char *path, struct buffer *file)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -1;
    ssize_t n = 1;
    while (n > 0 && file->len < SECRET_FILE_BYTES_MAX) {
        n = read(fd, buffer_reserve(file, SECRET_FILE_BYTES_MAX),
                 SECRET_FILE_BYTES_MAX - file->len);
        file->len += n > 0 ? (size_t)n : 0;
    }
    close(fd);
    return n < 0 ? -1 : 0;
}

int peers_options_from(const struct settings *s, struct buffer *secret,
                       struct peers_options *ret_options, char error[PEERS_ERROR_BYTES])
{
    struct peers_options o = peers_options_default();
    o.secret = slice_str(s->cluster_secret);
    if (s->cluster_secret_file[0] != '\0') {
        BUFFER_AUTO struct buffer file = {0};
        char why[TEXT_WHY_BYTES];
        if (o.secret.len > 0) {
            snprintf(error, PEERS_ERROR_BYTES,
                     "cluster-secret and cluster-secret-file are both set: one will do");
            return ST_SETTING;
        }
        if (read_secret(s->cluster_secret_file, &file) < 0) {
            snprintf(error, PEERS_ERROR_BYTES, "can't read cluster-secret-file %s: %m",
                     s->cluster_secret_file);
            return ST_IO; /* its volume may be mounted later */
        }
        if (take_secret(buffer_slice(&file), secret, why) < 0) {
            snprintf(error, PEERS_ERROR_BYTES, "cluster-secret-file %s: %s", s->cluster_secret_file,
                     why);
            return ST_SETTING;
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

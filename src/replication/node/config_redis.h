/* Directives of redis.conf and valkey.conf, for config*.c only.
 *
 * A directive is one of these:
 *   a setting  under its name, its alias, or a name from the table in config_redis.c
 *   ignored    it tunes a feature that Torc lacks; its name goes to the settings' notes
 *   doubtful   ignored with a warning, since users may rely on it
 *   refused    ignoring it would lose data or expose the server. Replication directives are
 *              ignored instead if the node has `join`
 * Any other name is an error, because it may be a mistyped `requirepass`.
 *
 * As in Redis, the last line with a name wins, the default port is 6379, and paths are relative to
 * `dir`. `save` and `appendonly` count as ignored, but are noted for host/from_redis.h. */
#pragma once

#include "node/config_row.h"

/* State collected from a file and its includes, or from flags. Starts zeroed. */
struct config_redis {
    bool of_flags;
    char dir[CONFIG_VALUE_BYTES_MAX], dump[CONFIG_VALUE_BYTES_MAX];
    bool starts_at_dir[CONFIG_COUNT];
    int64_t tls_port;
    char tls_where[CONFIG_WHERE_BYTES];
    char tls_error[CONFIG_ERROR_BYTES]; /* counts only if the file switches TLS on */
    bool no_plain_port;                 /* `port 0` */
};

/* Applies one line other than `include` or `user`. *ret_index: the changed setting, or -1. */
int config_redis_line(struct config_redis *r, struct settings *s, const char *where,
                      const struct slice *words, unsigned count, int *ret_index,
                      char error[CONFIG_ERROR_BYTES]);
/* Resolves relative paths and the ports. Call after the last line. */
int config_redis_end(struct config_redis *r, struct settings *s, const char *path,
                     char error[CONFIG_ERROR_BYTES]);
/* Applies tls-port, and refuses what TLS can't do. For flags, in place of config_redis_end(). */
int config_redis_end_tls(const struct config_redis *r, struct settings *s,
                         char error[CONFIG_ERROR_BYTES]);
/* Whether the setting's value may be several words. */
bool config_redis_takes_words(int index);
/* Keeps a line `user ...` in the settings' notes. */
void config_redis_user(struct settings *s, const char *where, struct slice line);
/* Resolves `path` against the `dir` seen so far, as Redis would. The caller frees the result. */
char *config_redis_path(const struct config_redis *r, struct slice path);

/* Whether the directive is idle: in a Redis-format file it never changes a setting. */
bool config_redis_is_idle(struct slice name);
/* Ignores or refuses an idle directive. `value` is its first argument, or empty. */
int config_redis_idle(struct settings *s, const char *where, struct slice name, struct slice value,
                      char error[CONFIG_ERROR_BYTES]);

/* Directives of redis.conf and valkey.conf, for config*.c only.
 *
 * A directive is one of these:
 *   a setting  of the same name or alias, or of another name (config_redis.c has the table)
 *   ignored    it tunes what Torc does not have; its name goes to the settings' notes
 *   doubtful   ignored, too, but somebody may rely on it: it gets a warning
 *   refused    ignoring it would lose data or open the server. Those that ask for replication
 *              are ignored at a node that has `join`
 * Any other name is an error, because it may be a mistyped `requirepass`.
 *
 * As in Redis, the last line of a name counts, the port is 6379 by default, and relative paths
 * start at `dir`. No directive switches persistence off. */
#pragma once

#include "node/config_row.h"

/* What the lines of a file and its included files say together. Starts as zeros. */
struct config_redis {
    char dir[CONFIG_VALUE_BYTES_MAX], dump[CONFIG_VALUE_BYTES_MAX];
    bool starts_at_dir[CONFIG_COUNT];
    int64_t tls_port;
    char tls_where[CONFIG_WHERE_BYTES];
    char tls_error[CONFIG_ERROR_BYTES]; /* counts only if the file switches TLS on */
    bool no_plain_port;                 /* `port 0` */
};

/* Applies one line, but for `include` and `user`. *ret_index: the setting that it has set, or -1.
 */
int config_redis_line(struct config_redis *r, struct settings *s, const char *where,
                      const struct slice *words, unsigned count, int *ret_index,
                      char error[CONFIG_ERROR_BYTES]);
/* The words after `rename-command`: adds the command to disabled-commands. */
int config_redis_rename(struct settings *s, const char *where, const struct slice *names,
                        unsigned count, enum config_source source, char error[CONFIG_ERROR_BYTES]);
/* After the last line. */
int config_redis_end(struct config_redis *r, struct settings *s, const char *path,
                     char error[CONFIG_ERROR_BYTES]);
/* The path as Redis would find it after the lines so far. The caller frees it. */
char *config_redis_path(const struct config_redis *r, struct slice path);

/* Whether it names a directive that is never a setting in a file of Redis. */
bool config_redis_is_idle(struct slice name);
/* One of these whose neglect would harm. */
bool config_redis_is_refused(struct slice name);
/* Ignores or refuses such a directive. `value` is its first word, or empty. */
int config_redis_idle(struct settings *s, const char *where, struct slice name, struct slice value,
                      char error[CONFIG_ERROR_BYTES]);

/* Settings: typed values with names, from one table (config_table.h).
 *
 * Precedence: flag > environment (TORC_DATA_DIR) > file > default. CONFIG SET changes the LIVE
 * ones. A value that is refused is refused with where it stood, what it was and what is allowed.
 *
 * struct settings is immutable once shared: who changes it clones it, sets, and publishes the
 * clone. References are counted atomically, so threads may each hold one; the last unref frees it.
 *
 * The file is text, as base/text.h reads it; CONFIG REWRITE writes UTF-8 with LF.
 * It is INI: `name = value`, `# comment` or `; comment` lines, an optional [torc] heading.
 * A value in double quotes may hold \" \\ \n \r \t and \xHH. Nothing is cut or ignored: a line that
 * is not understood is an error. A file whose first setting is written `name value` is one of Redis
 * (config_redis.h), and may have lines of both forms.
 *
 * No system calls in here: the caller reads files. */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/slice.h"
#include "node/config_table.h"

#define CONFIG_ERROR_BYTES     1024
#define CONFIG_VALUE_BYTES_MAX 2048
#define CONFIG_FILE_BYTES_MAX  (1u << 20)
#define CONFIG_NAME_BYTES_MAX  64
#define CONFIG_NOTES_BYTES_MAX                                         \
    (64u << 10) /* of warnings, and of names; further ones are dropped \
                 */
/* Of cluster-secret: who hears nodes talk may try shorter ones at leisure. */
#define CONFIG_CLUSTER_SECRET_BYTES_MIN 16

enum config_io { IO_AUTO, IO_EPOLL, IO_URING };
enum config_fsync { FSYNC_ALWAYS, FSYNC_EVERYSEC, FSYNC_NEVER };
enum config_mode { MODE_STRONG, MODE_QUORUM };
enum config_redis_mode { REDIS_MODE_CLUSTER, REDIS_MODE_STANDALONE };
enum config_redis_version { REDIS_VERSION_70, REDIS_VERSION_74 };
enum config_endpoint { ENDPOINT_IP, ENDPOINT_HOSTNAME, ENDPOINT_UNKNOWN };
enum config_debug { DEBUG_NOBODY, DEBUG_LOCAL, DEBUG_EVERYBODY };
enum config_policy {
    POLICY_NOEVICTION,
    POLICY_ALLKEYS_LRU,
    POLICY_ALLKEYS_LFU,
    POLICY_ALLKEYS_RANDOM,
    POLICY_VOLATILE_LRU,
    POLICY_VOLATILE_LFU,
    POLICY_VOLATILE_RANDOM,
    POLICY_VOLATILE_TTL,
};
enum config_audit_keys { AUDIT_KEYS_NO, AUDIT_KEYS_HASH, AUDIT_KEYS_YES };
enum config_audit { /* a bit each */
                    AUDIT_AUTH = 1 << 0,
                    AUDIT_ADMIN = 1 << 1,
                    AUDIT_DENIED = 1 << 2,
                    AUDIT_WRITE = 1 << 3,
                    AUDIT_READ = 1 << 4,
};
/* log_level is an enum log_level (base/logger.h). */
enum config_tls { TLS_OFF, TLS_OPTIONAL, TLS_REQUIRED };
enum config_tls_auth { TLS_AUTH_NO, TLS_AUTH_OPTIONAL, TLS_AUTH_YES };
enum config_tls_user { TLS_USER_OFF, TLS_USER_CN };
enum config_source { FROM_DEFAULT, FROM_FILE, FROM_ENVIRONMENT, FROM_FLAG, FROM_COMMAND };

enum config_client_class { CLIENT_NORMAL, CLIENT_REPLICA, CLIENT_PUBSUB, CLIENT_CLASSES };
struct config_output_limits {
    struct {
        int64_t hard_bytes, soft_bytes, soft_s; /* 0: no limit */
    } of[CLIENT_CLASSES];
};

#define CONFIG_C_BOOL          bool
#define CONFIG_C_INT           int64_t
#define CONFIG_C_BYTES         int64_t
#define CONFIG_C_SECONDS       int64_t
#define CONFIG_C_MILLIS        int64_t
#define CONFIG_C_ENUM          int
#define CONFIG_C_TEXT          char *
#define CONFIG_C_SECRET        char *
#define CONFIG_C_OUTPUT_LIMITS struct config_output_limits
#define CONFIG_C_EVENTS        uint32_t

enum config_index {
#define X(kind, field, ...) CONFIG_INDEX_##field,
    SETTINGS_TABLE(X)
#undef X
        CONFIG_COUNT
};

/* What loading has found beside values. A clone has none of it. */
struct config_notes {
    struct buffer warnings; /* sentences, each with a terminator */
    struct buffer ignored;  /* names of Redis' directives, with spaces between them */
    struct buffer users; /* of each line `user ...`: "FILE:LINE" and the line, with terminators */
    struct buffer unless_joins; /* an error with a terminator, if the node has no `join` */
    char *redis_dump; /* where Redis keeps its snapshot; NULL: the file is not one of Redis */
    enum { SAVE_UNSAID, SAVE_NEVER, SAVE_SOMETIMES } save; /* by Redis' last such directive */
    bool memory_only; /* save "" and appendonly no: host/from_redis.h */
    bool no_tcp;      /* port 0 means no port, neither for clients nor for other nodes */
};

struct settings {
#define X(kind, field, ...) CONFIG_C_##kind field;
    SETTINGS_TABLE(X)
#undef X
    uint8_t source[CONFIG_COUNT]; /* enum config_source, where each value came from */
    char *file;                   /* path of the file read, NULL: none */
    unsigned line[CONFIG_COUNT];  /* of that file, where FROM_FILE; 0: not known */
    struct config_notes notes;
    atomic_uint references;
};

struct settings *settings_new(void); /* all defaults; one reference */
struct settings *settings_clone(const struct settings *s);
struct settings *settings_ref(struct settings *s);
void settings_unref(struct settings *s); /* NULL is allowed */

/* Whether this node presents itself and its cluster to clients as one Redis. */
static inline bool settings_one_redis(const struct settings *s)
{
    return s->redis_mode == REDIS_MODE_STANDALONE;
}

static inline bool settings_redis_74(const struct settings *s)
{
    return s->redis_version == REDIS_VERSION_74;
}

/* Index of the setting with this name or alias (any case, _ for - allowed), or -1. */
int config_find(struct slice name);
const char *config_name(unsigned index);
const char *config_alias(unsigned index); /* NULL: none */
bool config_live(unsigned index);         /* CONFIG SET may change it */
bool config_secret(unsigned index);

/* A password that is kept as an argon2id hash, "$argon2id$v=19$m=65536,t=2,p=1$salt$hash". It may
 * ask for no more than CONFIG_HASH_KIB_MAX of memory and CONFIG_HASH_PASSES_MAX passes over it. */
#define CONFIG_HASH_PREFIX     "$argon2"
#define CONFIG_HASH_BYTES_MAX  127
#define CONFIG_HASH_KIB_MAX    (256u << 10)
#define CONFIG_HASH_PASSES_MAX 16
bool config_is_hash(struct slice password);
/* What the setting audit-log names; 0: it names nothing, or what there is not. */
unsigned config_audit_classes(struct slice text);
/* Of that form, and not so costly that a login would hurt. */
bool config_hash_ok(struct slice text);

/* The value as text, as CONFIG GET shows it: plain numbers, yes/no. Returns its length. */
size_t config_format(const struct settings *s, unsigned index, char out[CONFIG_VALUE_BYTES_MAX]);

/* ST_INVALID, or ST_DENIED for a setting that source FROM_COMMAND may not change; `error` then
 * holds a sentence fit for `CONFIG SET failed (...) - %s`. */
int config_set(struct settings *s, unsigned index, struct slice text, enum config_source source,
               char error[CONFIG_ERROR_BYTES]);

/* Reads a file's text. Returns 0 with *ret_text malloc'ed, or a negative status. */
typedef int config_read_fn(const char *path, size_t max_bytes, char **ret_text, size_t *ret_len);

/* "FILE:LINE: " where the value in force stands in the file; else "". */
#define CONFIG_WHERE_BYTES 400
void config_where(const struct settings *s, unsigned index, char ret_where[CONFIG_WHERE_BYTES]);

/* What the command line asked for beside settings. */
struct config_request {
    bool help, version, markdown, hash_password;
    bool backup; /* --role backup */
};
/* File (--config, the first argument or TORC_CONFIG), then environment, then flags. ST_INVALID with
 * *error set. A TORC_ variable that names no setting is refused, but for those that are known to be
 * others'. */
int config_load(struct settings *s, int argc, char **argv, char **environment, config_read_fn *read,
                struct config_request *ret_request, char error[CONFIG_ERROR_BYTES]);
/* Overwrites the secrets among the arguments, which `ps` shows to all accounts. */
void config_flags_hide(int argc, char **argv);
int config_parse_file(struct settings *s, const char *path, struct slice text,
                      char error[CONFIG_ERROR_BYTES]);
/* Splits a line as redis.conf does, and appends a struct slice for each word to `words`. They point
 * into `room`, which starts empty. Returns their number, or ST_INVALID for unbalanced quotes. */
int config_split_words(struct slice line, struct buffer *room, struct buffer *words);
void config_warn(struct settings *s, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* What no single setting can judge: 0 or ST_INVALID with *error set. */
int config_check(const struct settings *s, char error[CONFIG_ERROR_BYTES]);

/* The file's text with every value that is not default, or that the file named, as it is now.
 * Comments and order stay; what is missing is added at the end. In a file of Redis only what CONFIG
 * SET has changed is written, and in that format. Returns ST_INVALID if the old file is no text. */
int config_rewrite(const struct settings *s, struct slice old_bytes, struct buffer *out,
                   char error[CONFIG_ERROR_BYTES]);

/* What 0 ("choose for me") means on this machine. */
struct config_machine {
    uint64_t memory_bytes; /* or the control group's limit if smaller */
    unsigned cores;        /* likewise */
};
struct config_sizes {
    uint64_t table_bytes, cache_bytes, block_cache_bytes, log_bytes_max;
    uint64_t cache_loan_bytes;    /* the part of cache_bytes that extra shards borrow */
    uint64_t client_output_bytes; /* while the setting says 0: it may change */
    bool table_raised; /* more than table-memory says: it is the least that so many shards need */
    uint64_t maxmemory_needed; /* not 0: these sizes need so much, which is more than maxmemory */
    unsigned shards, io_threads;
};
struct config_sizes config_sizes(const struct settings *s, const struct config_machine *machine);
/* Sizes table, cache and block cache again, for the shards that *sizes has. */
void config_sizes_memory(const struct settings *s, const struct config_machine *machine,
                         struct config_sizes *sizes);

void config_help(struct buffer *out);     /* the options, for `torcd --help` */
void config_markdown(struct buffer *out); /* docs/reference/settings.md */

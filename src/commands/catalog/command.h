/* Commands: what commands.def says, and finding one by its name.
 *
 * A container (CLIENT, CONFIG ...) has subcommands, which are commands of their own, named
 * "client|id". Key positions are as in Redis: argv[first], then every `step`-th up to `last`, which
 * counts from the end when negative; first 0: no keys. With CMD_SCRIPT or CMD_MOVABLE the arguments
 * say where the keys are. command_foreach_key() visits them in all cases. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/check.h"
#include "base/slice.h"

struct call;

enum command_flags {
    CMD_WRITE = 1 << 0,
    CMD_READONLY = 1 << 1,
    CMD_FAST = 1 << 2,
    CMD_ADMIN = 1 << 3,
    CMD_BLIND = 1 << 4,   /* with three arguments it writes and never reads: needs no fetch */
    CMD_NO_AUTH = 1 << 5, /* also before AUTH */
    CMD_LOADING = 1 << 6, /* also while recovering */
    CMD_STALE = 1 << 7,
    CMD_NO_MULTI = 1 << 8, /* refused inside MULTI */
    CMD_NOSCRIPT = 1 << 9,
    CMD_DENYOOM = 1 << 10,
    CMD_SESSION =
        1 << 11,         /* reads or changes the connection's state: at home, after all before it */
    CMD_ALL = 1 << 12,   /* runs with all shards held */
    CMD_ASYNC = 1 << 13, /* may end later (call_scan, call_count, call_suspend) */
    CMD_ATOMIC = 1 << 14,    /* writes more than once though it has one key */
    CMD_OTHER_DB = 1 << 15,  /* COPY, MOVE: a key in another database too */
    CMD_KEYSPACES = 1 << 16, /* changes what SELECT's numbers mean, or the function libraries */
    CMD_IN_MULTI = 1 << 17,  /* executed, not queued, inside MULTI */
    CMD_ANY_PAUSE = 1 << 18, /* not held up by CLIENT PAUSE */
    CMD_MAY_REPLICATE = 1 << 19,
    CMD_PUBSUB = 1 << 20,
    CMD_OWN = 1 << 21,    /* Torc's own, unknown to Redis */
    CMD_FREES = 1 << 22,  /* does nothing but delete: also when the disk is full */
    CMD_SCRIPT = 1 << 24, /* runs one: it may find out only then which rows it needs */
    CMD_STRONG = 1 << 23, /* not in keyspaces of MODE QUORUM; more are not with some options:
                           * strong.h */

    CMD_NODES = 1 << 25,    /* may touch the nodes of a collection (call/call_collection.h) */
    CMD_BLOCKING = 1 << 26, /* its handler is one try: a null reply means "nothing yet" */
    CMD_PUSH = 1 << 27,     /* adds to a list, set, sorted set or stream */
    CMD_MOVABLE = 1 << 28,  /* its keys are counted by an argument, or follow a word */
    CMD_SIBLINGS = 1 << 29, /* only in keyspaces with SIBLINGS */
    CMD_MOVES = 1 << 30,    /* a worker needs it to get elements: command/reserve.h */

    /* No log entry may hold it. Rows don't set this: see may_be_logged() in command.c. */
    CMD_LANE = UINT64_C(1) << 31,
};

enum command_group {
    GROUP_STRING,
    GROUP_BITMAP,
    GROUP_GENERIC,
    GROUP_CONNECTION,
    GROUP_SERVER,
    GROUP_TRANSACTIONS,
    GROUP_SCRIPTING,
    GROUP_CLUSTER,
    GROUP_PLAIN, /* Torc's plain verbs */
    GROUP_PUBSUB,
    GROUP_HASH,
    GROUP_LIST,
    GROUP_SET,
    GROUP_ZSET,
    GROUP_STREAM,
    GROUP_GEO,
    GROUP_HYPERLOGLOG,
    GROUP_ETCD,
};

/* What commands do. Two names for the same thing, DEL and UNLINK, share one. */
enum command_does {
    DO_none,    /* a container */
    DO_command, /* the one container with a meaning of its own */
#define SAME(...)
#define SUB_SAME(...)
#define CONTAINER(...)
#define CMD(name, does, ...)            DO_##does,
#define SUB(container, name, does, ...) DO_##does,
#include "catalog/commands.def"
};

struct command {
    const char *name;                /* lower case; "container|sub" */
    void (*handler)(struct call *c); /* commands_bind()'s */
    void (*wrapped)(struct call *c); /* what the handler runs, after command_wrap() */
    enum command_does does;
    int16_t arity; /* with the name; negative: at least */
    int16_t first, last, step;
    uint64_t flags;
    uint8_t group;
    uint8_t name_len;
    bool is_sub;
    bool disabled; /* by command_disable() */
    bool screened; /* admit_command() may refuse it, even to a user with all rights */
    uint16_t id;
    const char *access; /* of keys, as key specs say it: "RO ACCESS"; one a spec, | between */
    const char *since, *complexity, *summary, *syntax;
    const struct command *subs; /* of a container: the rows that follow it in the table */
    uint16_t sub_count;
    uint8_t key_access[2]; /* enum command_access: of the first key; of the others */
    uint32_t categories;   /* category.h: a bit each */
};

/* The table has fewer rows than this. */
#define COMMANDS_MAX 512

enum command_access { /* what is done to a key's value; none: it is only looked whether it is there
                       */
                      COMMAND_READS = 1,
                      COMMAND_WRITES = 2,
};

extern const struct command *const command_table;
extern const unsigned command_table_len; /* subcommands included */

/* Who runs the commands that do this. Before any thread looks at the table. */
void command_bind(enum command_does does, void (*handler)(struct call *c));
/* After all are bound: `wrapper` becomes the handler of the commands that have this flag. */
void command_wrap(enum command_flags flag, void (*wrapper)(struct call *c));
/* Hides a command from clients and scripts, with its subcommands and Torc's own names for it (PUT
 * for SET). Lookups still find it: a replica applies what another node has accepted. Before any
 * thread looks at the table. */
void command_disable(const struct command *cmd);

/* What a client or a script gets of a lookup's result. */
static inline const struct command *command_if_enabled(const struct command *cmd)
{
    return cmd != NULL && unlikely(cmd->disabled) ? NULL : cmd;
}

/* By name in any case; NULL: none. A container is resolved with command_sub(). */
const struct command *command_find(struct slice name);
const struct command *command_sub(const struct command *container, struct slice name);
/* argv[0] and, of a container, argv[1]. NULL: unknown. */
const struct command *command_resolve(const struct slice *argv, int argc);
/* "client|id", or "get". */
const struct command *command_find_full(struct slice name);

static inline bool command_arity_ok(const struct command *cmd, int argc)
{
    return cmd->arity >= 0 ? argc == cmd->arity : argc >= -cmd->arity;
}

/* The keys among a command's arguments: argv[at], then every `step`-th from `next` up to `last`. */
struct command_keys {
    int at; /* 0: there is no further one */
    int next, last, step;
};

/* Of CMD_SCRIPT and CMD_MOVABLE. Keys that a malformed count or list would name are left out, so a
 * handler has to refuse such arguments before it uses a key. */
struct command_keys command_keys_movable(const struct command *cmd, const struct slice *argv,
                                         int argc);

static inline struct command_keys command_keys(const struct command *cmd, const struct slice *argv,
                                               int argc)
{
    if (unlikely(cmd->flags & (CMD_SCRIPT | CMD_MOVABLE)))
        return command_keys_movable(cmd, argv, argc);
    int last = cmd->last < 0 ? argc + cmd->last : cmd->last < argc ? cmd->last : argc - 1;
    return (struct command_keys){cmd->first <= last ? cmd->first : 0, cmd->first + cmd->step, last,
                                 cmd->step};
}

static inline void command_keys_next(struct command_keys *k)
{
    k->at = k->next <= k->last ? k->next : 0;
    k->next += k->step;
}

#define command_foreach_key(k, cmd, argv, argc)                              \
    for (struct command_keys k = command_keys(cmd, argv, argc); (k).at != 0; \
         command_keys_next(&(k)))

/* Whether it is a SORT whose BY or GET reads other keys. Their names depend on the elements. */
bool command_asks_for_keys(const struct command *cmd, const struct slice *argv, int argc);

/* Whether a SET has IFEQ or a similar option. */
bool command_set_compares(const struct slice *argv, int argc);

/* Whether the command needs only the headers of the strings at its keys (store/key.h). Its handler
 * must then read them with call_read_header(): replicas fetch no more before they run it. */
bool command_reads_headers(const struct command *cmd, const struct slice *argv, int argc);

/* false: a value lacks its key, or a key its value, as in MSET a b c. What stands in the place of a
 * key may then be a value, and is not to be logged. */
static inline bool command_keys_sure(const struct command *cmd, int argc)
{
    return cmd->step <= 1 || (cmd->flags & CMD_MOVABLE) || (argc - cmd->first) % cmd->step == 0;
}

/* Its time may have a commit in it: it counts as a write wherever latency is shown. */
static inline bool command_may_commit(const struct command *cmd)
{
    return (cmd->flags & CMD_WRITE) != 0 || cmd->does == DO_exec ||
           (cmd->flags & (CMD_SCRIPT | CMD_READONLY)) == CMD_SCRIPT;
}

const char *command_group_name(enum command_group group);

#include "catalog/command.h"

#include <limits.h>
#include <string.h>

#include "base/number.h"
#include "catalog/category.h"

static const struct command rows[] = {
#define ROW(row_name, row_does, row_arity, row_flags, row_first, row_last, row_step, row_access, \
            row_group, row_since, row_complexity, row_summary, row_syntax)                       \
    {.name = (row_name),                                                                         \
     .does = DO_##row_does,                                                                      \
     .screened = DO_##row_does == DO_none,                                                       \
     .arity = (row_arity),                                                                       \
     .flags = (row_flags),                                                                       \
     .first = (row_first),                                                                       \
     .last = (row_last),                                                                         \
     .step = (row_step),                                                                         \
     .access = (row_access),                                                                     \
     .group = (row_group),                                                                       \
     .since = (row_since),                                                                       \
     .complexity = (row_complexity),                                                             \
     .summary = (row_summary),                                                                   \
     .syntax = (row_syntax)},
#define CMD(...)            ROW(__VA_ARGS__)
#define CONTAINER(...)      ROW(__VA_ARGS__)
#define SUB(container, ...) ROW(__VA_ARGS__)
#include "catalog/commands.def"
#undef ROW
};

#define ROWS ARRAY_SIZE(rows)

/* An open-addressed index of lower-cased names; twice the rows at least. */
#define INDEX_SLOTS 1024
_Static_assert(INDEX_SLOTS >= 2 * ROWS, "the index must stay sparse");
_Static_assert(ROWS < COMMANDS_MAX, "rights have a bit for each");

static struct command table[ROWS];
static struct {
    uint64_t head; /* first eight bytes of the name, lower case */
    const struct command *command;
} index_slots[INDEX_SLOTS];

const struct command *const command_table = table;
const unsigned command_table_len = ROWS;

static inline uint8_t lower(uint8_t c)
{
    return c >= 'A' && c <= 'Z' ? c | 0x20 : c;
}

/* The first eight bytes with letters in lower case, zero-padded. Any byte but a letter stays. */
static inline uint64_t head_of(const uint8_t *name, size_t len)
{
    uint64_t word = 0;
    if (len >= 8) {
        memcpy(&word, name, 8);
    } else if (len >= 4) { /* loads that overlap: no call, no loop */
        uint32_t front, back;
        memcpy(&front, name, 4);
        memcpy(&back, name + len - 4, 4);
        word = front | (uint64_t)back << (len - 4) * 8;
    } else {
        word = name[0] | (uint64_t)name[len / 2] << len / 2 * 8 |
               (uint64_t)name[len - 1] << (len - 1) * 8;
    }
    uint64_t ones = 0x0101010101010101u, high = ones * 0x80;
    uint64_t seven = word & ~high;
    uint64_t from_a = seven + ones * (0x80 - 'A'), past_z = seven + ones * (0x80 - 'Z' - 1);
    uint64_t letters = (from_a ^ past_z) & ~word & high;
    return word | letters >> 2;
}

static inline unsigned slot_of_name(uint64_t head, size_t len)
{
    return (unsigned)((head ^ len) * UINT64_C(0x9e3779b97f4a7c15) >> 54);
}

static bool same_tail(const char *lower_name, const uint8_t *name, size_t len)
{
    for (size_t i = 8; i < len; i++)
        if ((uint8_t)lower_name[i] != lower(name[i]))
            return false;
    return true;
}

/* Of the part of cmd->access that is about key n: the last one is about all that follow. */
static uint8_t access_of(const struct command *cmd, unsigned n)
{
    static const struct {
        const char *word;
        uint8_t access;
    } words[] = {
        {"access", COMMAND_READS},
        {"insert", COMMAND_WRITES},
        {"update", COMMAND_WRITES},
        {"delete", COMMAND_WRITES},
    };
    const char *part = cmd->access, *next = strchr(part, '|');
    for (; n > 0 && next != NULL; n--) {
        part = next + 1;
        next = strchr(part, '|');
    }
    size_t len = next != NULL ? (size_t)(next - part) : strlen(part);
    uint8_t access = 0;
    for (size_t i = 0; i < ARRAY_SIZE(words); i++)
        if (memmem(part, len, words[i].word, strlen(words[i].word)) != NULL)
            access |= words[i].access;
    return access;
}

/* The commands with keys that need no lane. The list is closed: an older replica would skip an
 * entry with a new name, and the logs of releases must stay readable. */
static bool may_be_logged(const struct command *cmd)
{
    struct slice names = slice_str(
        "get set setnx setex psetex getset getdel getex mget mset msetnx append strlen getrange "
        "substr setrange incr decr incrby decrby incrbyfloat lcs setbit getbit bitcount bitpos "
        "bitop bitfield bitfield_ro del unlink exists type touch expire pexpire expireat "
        "pexpireat ttl pttl expiretime pexpiretime persist rename renamenx copy move dump restore "
        "object|encoding object|freq object|idletime object|refcount memory|usage watch eval "
        "evalsha eval_ro evalsha_ro fcall fcall_ro put read delete batchput cas vget vset vdel");
    while (names.len > 0)
        if (slice_equal(slice_word(&names), slice_make(cmd->name, cmd->name_len)))
            return true;
    return false;
}

/* Fills table and index before main(): they never change afterwards. */
__attribute__((constructor)) static void table_build(void)
{
    memcpy(table, rows, sizeof(rows));
    struct command *container = NULL;
    for (unsigned i = 0; i < ROWS; i++) {
        struct command *cmd = &table[i];
        cmd->id = (uint16_t)i;
        cmd->name_len = (uint8_t)strlen(cmd->name);
        if (strchr(cmd->name, '|') != NULL) {
            CHECK(container != NULL);
            cmd->is_sub = true;
            CHECK(strncmp(cmd->name, container->name, container->name_len) == 0);
            if (container->subs == NULL)
                container->subs = cmd;
            container->sub_count++;
        } else {
            container = cmd;
        }
        if (cmd->first != 0 && !may_be_logged(cmd))
            cmd->flags |= CMD_LANE;
        cmd->key_access[0] = access_of(cmd, 0);
        cmd->key_access[1] = access_of(cmd, UINT_MAX); /* of SORT: the destination */
        uint64_t head = head_of((const uint8_t *)cmd->name, cmd->name_len);
        unsigned slot = slot_of_name(head, cmd->name_len);
        while (index_slots[slot].command != NULL)
            slot = (slot + 1) % INDEX_SLOTS;
        index_slots[slot].head = head;
        index_slots[slot].command = cmd;
    }
    for (unsigned i = 0; i < ROWS; i++) /* containers know their subcommands now */
        table[i].categories = categories_derive(&table[i]);
}

void command_bind(enum command_does does, void (*handler)(struct call *c))
{
    for (unsigned i = 0; i < ROWS; i++)
        if (table[i].does == does)
            table[i].handler = handler;
}

void command_wrap(enum command_flags flag, void (*wrapper)(struct call *c))
{
    for (unsigned i = 0; i < ROWS; i++) {
        if (!(table[i].flags & flag))
            continue;
        CHECK(table[i].handler != wrapper);
        table[i].wrapped = table[i].handler;
        table[i].handler = wrapper;
    }
}

/* The command that `cmd` is Torc's own name for; else `cmd`. */
static const struct command *original_of(const struct command *cmd)
{
    if (!(cmd->flags & CMD_OWN) || cmd->does == DO_none)
        return cmd;
    const struct command *first = table;
    while (first->does != (cmd->does == DO_list ? DO_keys : cmd->does))
        first++;
    return first;
}

void command_disable(const struct command *cmd)
{
    for (unsigned i = 0; i < ROWS; i++)
        table[i].disabled |=
            (i >= cmd->id && i <= cmd->id + cmd->sub_count) || original_of(&table[i]) == cmd;
}

const struct command *command_find_full(struct slice name)
{
    if (name.len == 0)
        return NULL;
    uint64_t head = head_of(name.data, name.len);
    for (unsigned slot = slot_of_name(head, name.len); index_slots[slot].command != NULL;
         slot = (slot + 1) % INDEX_SLOTS) {
        const struct command *cmd = index_slots[slot].command;
        if (index_slots[slot].head == head && cmd->name_len == name.len &&
            same_tail(cmd->name, name.data, name.len))
            return cmd;
    }
    return NULL;
}

const struct command *command_find(struct slice name)
{
    const struct command *cmd = command_find_full(name);
    return cmd != NULL && likely(!cmd->is_sub) ? cmd : NULL;
}

const struct command *command_sub(const struct command *container, struct slice name)
{
    for (unsigned i = 0; i < container->sub_count; i++) {
        const struct command *sub = &container->subs[i];
        const char *own = sub->name + container->name_len + 1;
        if (strlen(own) == name.len && strncasecmp(own, (const char *)name.data, name.len) == 0)
            return sub;
    }
    return NULL;
}

const struct command *command_resolve(const struct slice *argv, int argc)
{
    const struct command *cmd = command_find(argv[0]);
    if (likely(cmd == NULL || cmd->sub_count == 0))
        return cmd;
    if (argc == 1)
        return cmd; /* COMMAND stands for itself, of others the arity is wrong */
    return command_sub(cmd, argv[1]);
}

static struct command_keys keys_from(int first, int count)
{
    return (struct command_keys){count > 0 ? first : 0, first + 1, first + count - 1, 1};
}

/* As many as the argument before them says. */
static struct command_keys keys_counted(int first, int step, const struct slice *argv, int argc)
{
    int64_t count;
    bool some = argc > first && number_parse_i64(argv[first - 1], &count) == 0 && count > 0 &&
                count <= argc && count * step <= argc - first;
    if (!some)
        return keys_from(first, 0);
    return (struct command_keys){first, first + step, first + ((int)count - 1) * step, step};
}

/* The first half of what follows STREAMS. A group or consumer may have that name, too. */
static struct command_keys keys_of_streams(const struct slice *argv, int argc)
{
    for (int i = 1; i < argc; i++) {
        int rest = argc - i - 1;
        if (slice_is_word(argv[i], "streams"))
            return keys_from(i + 1, rest % 2 == 0 ? rest / 2 : 0);
        if (slice_is_word(argv[i], "group"))
            i += 2;
        else if (!slice_is_word(argv[i], "noack"))
            i++;
    }
    return keys_from(0, 0);
}

/* The key after the last STORE or STOREDIST among the options. */
static struct command_keys key_stored(int first_option, const struct slice *argv, int argc)
{
    int target = 0;
    for (int i = first_option; i + 1 < argc; i++) {
        if (slice_is_word(argv[i], "store") || slice_is_word(argv[i], "storedist"))
            target = ++i;
        else if (slice_is_word(argv[i], "by") || slice_is_word(argv[i], "get"))
            i++;
    }
    return keys_from(target, target != 0);
}

static struct command_keys after_first_key(struct command_keys rest)
{
    return (struct command_keys){1, rest.next - 1, rest.last, 1};
}

struct command_keys command_keys_movable(const struct command *cmd, const struct slice *argv,
                                         int argc)
{
    if (argc <= cmd->first)
        return keys_from(0, 0);
    switch (cmd->does) {
    case DO_zinterstore:
    case DO_zunionstore:
    case DO_zdiffstore:
        return after_first_key(keys_counted(3, 1, argv, argc));
    case DO_xread:
    case DO_xreadgroup:
        return keys_of_streams(argv, argc);
    case DO_sort_ro:
        return keys_from(1, 1);
    case DO_sort:
        return after_first_key(key_stored(2, argv, argc));
    case DO_georadiusbymember:
        return after_first_key(key_stored(5, argv, argc));
    case DO_georadius:
        return after_first_key(key_stored(6, argv, argc));
    default:
        return keys_counted(cmd->first, cmd->step, argv, argc);
    }
}

bool command_asks_for_keys(const struct command *cmd, const struct slice *argv, int argc)
{
    bool sorts = cmd->does == DO_sort || cmd->does == DO_sort_ro;
    for (int i = 2; sorts && i + 1 < argc; i++) {
        bool pattern = slice_is_word(argv[i], "by") || slice_is_word(argv[i], "get");
        if (pattern || slice_is_word(argv[i], "store"))
            i++;
        if (pattern && argv[i].len > 0 && memchr(argv[i].data, '*', argv[i].len) != NULL)
            return true;
    }
    return false;
}

/* IFDEQ and IFDNE only get an error, but not the one that an entry would record. */
static inline bool is_comparison(struct slice word)
{
    if (likely(word.len < strlen("ifeq") || lower(word.data[0]) != 'i'))
        return false;
    return slice_is_word(word, "ifeq") || slice_is_word(word, "ifne") ||
           slice_is_word(word, "ifdeq") || slice_is_word(word, "ifdne");
}

bool command_set_compares(const struct slice *argv, int argc)
{
    for (int i = 3; i + 1 < argc; i++)
        if (is_comparison(argv[i]))
            return true;
    return false;
}

bool command_reads_headers(const struct command *cmd, const struct slice *argv, int argc)
{
    switch (cmd->does) {
    case DO_set:
        for (int i = 3; i < argc; i++)
            if (slice_is_word(argv[i], "get") || is_comparison(argv[i]))
                return false;
        return true;
    case DO_delex:
        return argc == 2;
    case DO_setnx:
    case DO_setex:
    case DO_psetex:
    case DO_mset:
    case DO_msetnx:
    case DO_msetex:
    case DO_strlen:
    case DO_del:
    case DO_exists:
    case DO_touch:
    case DO_type:
    case DO_ttl:
    case DO_pttl:
    case DO_expiretime:
    case DO_pexpiretime:
    case DO_watch:
        return true;
    default:
        return false;
    }
}

const char *command_group_name(enum command_group group)
{
    static const char *const names[] = {
        [GROUP_STRING] = "string",
        [GROUP_BITMAP] = "bitmap",
        [GROUP_GENERIC] = "generic",
        [GROUP_CONNECTION] = "connection",
        [GROUP_SERVER] = "server",
        [GROUP_TRANSACTIONS] = "transactions",
        [GROUP_SCRIPTING] = "scripting",
        [GROUP_CLUSTER] = "cluster",
        [GROUP_PLAIN] = "plain",
        [GROUP_PUBSUB] = "pubsub",
        [GROUP_HASH] = "hash",
        [GROUP_LIST] = "list",
        [GROUP_SET] = "set",
        [GROUP_ZSET] = "sorted-set",
        [GROUP_STREAM] = "stream",
        [GROUP_GEO] = "geo",
        [GROUP_HYPERLOGLOG] = "hyperloglog",
        [GROUP_ETCD] = "etcd",
    };
    return names[group];
}

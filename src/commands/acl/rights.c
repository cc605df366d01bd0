#include "acl/rights.h"

#include "base/check.h"
#include "base/glob.h"

/* --- patterns --- */

static bool item_takes(const struct user_item *item, struct slice text)
{
    if (likely(item->begins))
        return text.len >= item->len - 1 && memcmp(text.data, item->text, item->len - 1) == 0;
    return glob_match(slice_make(item->text, item->len), text, false);
}

static bool part_key(const struct user_part *part, struct slice key, uint8_t access)
{
    if (part->all_keys)
        return true;
    for (unsigned i = 0; i < part->keys.count; i++)
        if ((part->keys.at[i].access & access) == access && item_takes(&part->keys.at[i], key))
            return true;
    return false;
}

static bool part_channel(const struct user_part *part, struct slice name, bool pattern)
{
    if (part->all_channels)
        return true;
    for (unsigned i = 0; i < part->channels.count; i++) {
        const struct user_item *item = &part->channels.at[i];
        if (pattern ? slice_equal(slice_make(item->text, item->len), name) : item_takes(item, name))
            return true;
    }
    return false;
}

/* --- keys named in the arguments --- */

/* SET and DELEX read if they need the old value; BITFIELD writes unless all its operations are GET.
 */
static uint8_t access_of(const struct command *cmd, int n, const struct slice *argv, int argc)
{
    uint8_t access = cmd->key_access[n > 0];
    if (cmd->does == DO_set || cmd->does == DO_delex) {
        access = COMMAND_WRITES;
        if (argc > 3 && !command_reads_headers(cmd, argv, argc))
            access |= COMMAND_READS;
    } else if (cmd->does == DO_bitfield) {
        int i = 2;
        while (i + 2 < argc && slice_is_word(argv[i], "get"))
            i += 3;
        access = i == argc ? COMMAND_READS : COMMAND_READS | COMMAND_WRITES;
    }
    return access;
}

static bool keys_allowed(const struct user_part *part, const struct command *cmd,
                         const struct slice *argv, int argc, int *ret_arg)
{
    int n = 0;
    if (part->all_keys)
        return true;
    command_foreach_key (k, cmd, argv, argc) {
        if (part_key(part, argv[k.at], access_of(cmd, n++, argv, argc)))
            continue;
        *ret_arg = k.at;
        return false;
    }
    return true;
}

/* --- keys accessed without being named --- */

static bool begins_with(struct slice text, struct slice begin)
{
    return text.len >= begin.len && memcmp(text.data, begin.data, begin.len) == 0;
}

/* The pattern's literal prefix, which every match begins with. */
static struct slice literal_of(struct slice pattern)
{
    size_t len = 0;
    while (len < pattern.len && strchr("*?[\\", pattern.data[len]) == NULL)
        len++;
    return slice_make(pattern.data, len);
}

/* Whether all keys in [start, end) have the prefix `begin`. */
static bool range_within(struct slice start, struct slice end, struct slice begin)
{
    bool open = slice_is_word(start, "-") || slice_is_word(start, "+") || slice_is_word(end, "-") ||
                slice_is_word(end, "+");
    if (open || begin.len == 0 || !begins_with(start, begin))
        return false;
    uint8_t last = begin.data[begin.len - 1];
    bool next = end.len == begin.len && last < 0xff && end.data[end.len - 1] == last + 1 &&
                memcmp(end.data, begin.data, begin.len - 1) == 0;
    return next || begins_with(end, begin);
}

/* Whether SCAN returns only keys with the prefix `begin`. */
static bool scan_within(const struct slice *argv, int argc, struct slice begin)
{
    bool matches = false;
    for (int i = 2; i + 1 < argc; i += 2) {
        if (!slice_is_word(argv[i], "match"))
            continue;
        if (!begins_with(literal_of(argv[i + 1]), begin))
            return false;
        matches = true;
    }
    return matches;
}

static bool is_within(const struct command *cmd, const struct slice *argv, int argc,
                      struct slice begin)
{
    switch (cmd->does) {
    case DO_scan:
        return scan_within(argv, argc, begin);
    case DO_keys:
    case DO_list:
        return argc == 2 && begins_with(literal_of(argv[1]), begin);
    case DO_prefix:
        return begins_with(argv[1], begin);
    case DO_range:
        return range_within(argv[1], argv[2], begin);
    case DO_monitor:
        return begin.len == 0; /* needs read access to all keys: %R~* */
    default:
        return false;
    }
}

bool rights_lists_keys(const struct command *cmd)
{
    return cmd->does == DO_scan || cmd->does == DO_keys || cmd->does == DO_list ||
           cmd->does == DO_prefix || cmd->does == DO_range;
}

/* Whether KEYSPACE ALTER has an option that deletes, evicts or expires keys. DB counts
 * because, like SWAPDB, it changes which keys clients find under a number. */
static bool alters_all_keys(const struct slice *argv, int argc)
{
    static const char *const options[] = {"flush", "maxsize", "policy", "ttl", "db"};
    for (int i = 3; i < argc; i++)
        for (size_t n = 0; n < ARRAY_SIZE(options); n++)
            if (slice_is_word(argv[i], options[n]))
                return true;
    return false;
}

/* The access that the command needs to keys outside its key positions, or 0. If that is a single
 * key, *ret_key gets its argv index; otherwise 0. */
static uint8_t whole_access(const struct command *cmd, const struct slice *argv, int argc,
                            int *ret_key)
{
    *ret_key = 0;
    if (rights_lists_keys(cmd))
        return COMMAND_READS;
    switch (cmd->does) {
    case DO_randomkey:
    case DO_cluster_getkeysinslot:
    case DO_backup_begin:
    case DO_backup_read:
    case DO_monitor:
        return COMMAND_READS;
    case DO_flushdb:
    case DO_flushall:
    case DO_swapdb:
    case DO_keyspace_drop:
        return COMMAND_READS | COMMAND_WRITES;
    case DO_keyspace_alter:
        return alters_all_keys(argv, argc) ? COMMAND_READS | COMMAND_WRITES : 0;
    case DO_sort:
    case DO_sort_ro:
        return command_asks_for_keys(cmd, argv, argc) ? COMMAND_READS : 0;
    case DO_explain:
        *ret_key = 1;
        return COMMAND_READS;
    case DO_conflicts:
        *ret_key = argc == 4 ? 2 : argc == 2 ? 1 : 0;
        return argc == 4 ? COMMAND_READS | COMMAND_WRITES : COMMAND_READS;
    default:
        return 0;
    }
}

static enum rights whole_allowed(const struct user_part *part, const struct command *cmd,
                                 const struct slice *argv, int argc, int *ret_arg)
{
    int key;
    uint8_t access = whole_access(cmd, argv, argc, &key);
    if (access == 0 || part->all_keys)
        return RIGHTS_YES;
    if (key > 0) {
        *ret_arg = key;
        return part_key(part, argv[key], access) ? RIGHTS_YES : RIGHTS_NO_KEY;
    }
    for (unsigned i = 0; i < part->keys.count; i++) {
        const struct user_item *item = &part->keys.at[i];
        if (item->begins && (item->access & access) == access &&
            is_within(cmd, argv, argc, slice_make(item->text, item->len - 1)))
            return RIGHTS_YES;
    }
    return RIGHTS_NO_WHOLE;
}

/* --- a command --- */

static bool part_command(const struct user_part *part, const struct command *cmd)
{
    return part->commands[cmd->id / 64] >> cmd->id % 64 & 1;
}

static bool command_allowed(const struct user_part *part, const struct command *cmd,
                            const struct slice *argv, int argc)
{
    if (part_command(part, cmd))
        return true;
    for (unsigned i = 0; argc > 1 && i < part->rules.count; i++) {
        const struct user_item *rule = &part->rules.at[i];
        if (rule->command == cmd &&
            slice_is_word(argv[1], rule->text + 1 + cmd->name_len + 1)) /* "+select|0" */
            return true;
    }
    return false;
}

static bool channels_allowed(const struct user_part *part, const struct command *cmd,
                             const struct slice *argv, int argc, int *ret_arg)
{
    int last;
    switch (cmd->does) {
    case DO_publish:
    case DO_spublish:
        last = 1;
        break;
    case DO_subscribe:
    case DO_ssubscribe:
    case DO_psubscribe:
        last = argc - 1;
        break;
    default:
        return true;
    }
    for (int i = 1; i <= last; i++) {
        if (part_channel(part, argv[i], cmd->does == DO_psubscribe))
            continue;
        *ret_arg = i;
        return false;
    }
    return true;
}

static enum rights part_check(const struct user_part *part, const struct command *cmd,
                              const struct slice *argv, int argc, int *ret_arg)
{
    if (!(cmd->flags & CMD_NO_AUTH) && !command_allowed(part, cmd, argv, argc))
        return RIGHTS_NO_COMMAND;
    if (!keys_allowed(part, cmd, argv, argc, ret_arg))
        return RIGHTS_NO_KEY;
    if (!channels_allowed(part, cmd, argv, argc, ret_arg))
        return RIGHTS_NO_CHANNEL;
    return whole_allowed(part, cmd, argv, argc, ret_arg);
}

enum rights rights_check(const struct user *u, const struct command *cmd, const struct slice *argv,
                         int argc, int *ret_arg)
{
    enum rights result = RIGHTS_NO_COMMAND;
    int arg = 0;
    *ret_arg = 0;
    for (unsigned i = 0; i < u->part_count; i++) {
        enum rights one = part_check(&u->parts[i], cmd, argv, argc, &arg);
        if (one == RIGHTS_YES && cmd->does == DO_publish && !u->unrestricted &&
            slice_equal(argv[1], slice_str(SENTINEL_CHANNEL))) {
            one = RIGHTS_NO_CHANNEL;
            arg = 1;
        }
        if (one == RIGHTS_YES)
            return one;
        if (one < result || (one == result && arg <= *ret_arg))
            continue; /* report the failure of the rule set that got furthest */
        result = one;
        *ret_arg = arg;
    }
    return result;
}

/* Whether a rule allows the command or its container by name. */
static bool names_command(const struct user_part *part, const struct command *cmd)
{
    for (unsigned i = 0; i < part->rules.count; i++) {
        const struct user_item *rule = &part->rules.at[i];
        size_t len = rule->len - 1;
        if (rule->text[0] == '+' && strncmp(cmd->name, rule->text + 1, len) == 0 &&
            (cmd->name[len] == '\0' || cmd->name[len] == '|'))
            return true;
    }
    return false;
}

/* Whether a pattern with this access is literally equal to the key. */
static bool names_key(const struct user_part *part, struct slice key, uint8_t access)
{
    for (unsigned i = 0; i < part->keys.count; i++) {
        const struct user_item *item = &part->keys.at[i];
        if ((item->access & access) == access &&
            slice_equal(slice_make(item->text, item->len), key))
            return true;
    }
    return false;
}

bool rights_by_name(const struct user *u, const struct command *cmd, const struct slice *argv,
                    int argc)
{
    int arg;
    for (const struct user_part *part = u->parts; part < u->parts + u->part_count; part++) {
        if (part_check(part, cmd, argv, argc, &arg) != RIGHTS_YES)
            continue;
        if (names_command(part, cmd))
            return true;
        command_foreach_key (k, cmd, argv, argc)
            if (names_key(part, argv[k.at], cmd->key_access[0]))
                return true;
    }
    return false;
}

bool rights_shows_key(const struct user *u, const struct command *cmd, struct slice key)
{
    for (unsigned i = 0; i < u->part_count; i++)
        if (part_command(&u->parts[i], cmd) && part_key(&u->parts[i], key, COMMAND_READS))
            return true;
    return false;
}

bool rights_shows_prefix(const struct user *u, const struct command *cmd, struct slice prefix)
{
    for (const struct user_part *part = u->parts; part < u->parts + u->part_count; part++) {
        bool reads = part->all_keys;
        for (unsigned i = 0; i < part->keys.count; i++) {
            const struct user_item *item = &part->keys.at[i];
            reads |= item->begins && (item->access & COMMAND_READS) && item_takes(item, prefix);
        }
        if (reads && part_command(part, cmd))
            return true;
    }
    return false;
}

bool rights_uses_data(const struct user *u)
{
    for (const struct command *cmd = command_table; cmd < command_table + command_table_len; cmd++)
        for (unsigned i = 0; i < u->part_count; i++)
            if ((cmd->flags & (CMD_READONLY | CMD_WRITE)) && part_command(&u->parts[i], cmd))
                return true;
    return false;
}

bool rights_channel(const struct user *u, struct slice name, bool pattern)
{
    for (unsigned i = 0; i < u->part_count; i++)
        if (part_channel(&u->parts[i], name, pattern))
            return true;
    return false;
}

/* --- messages --- */

/* Whether the command reveals key names or values under the read permission. EXISTS and TYPE do not
 * count: they need no read permission. */
static bool reads_keys(const struct command *cmd)
{
    switch (cmd->does) {
    case DO_changes_read:
    case DO_subscribe:
    case DO_psubscribe:
        return true;
    default:
        return rights_lists_keys(cmd) ||
               ((cmd->key_access[0] | cmd->key_access[1]) & COMMAND_READS) != 0;
    }
}

bool rights_reads_key(const struct user *u, struct slice key)
{
    for (const struct user_part *part = u->parts; part < u->parts + u->part_count; part++) {
        if (!part_key(part, key, COMMAND_READS))
            continue;
        for (unsigned i = 0; i < command_table_len; i++)
            if (part_command(part, &command_table[i]) && reads_keys(&command_table[i]))
                return true;
    }
    return false;
}

static bool may_read(const struct user *u, struct slice key)
{
    if (u->part_count == 1) /* the only rule set has already allowed the subscription */
        return part_key(u->parts, key, COMMAND_READS);
    return rights_reads_key(u, key);
}

/* Checks the key in `__keyspace@DB__:KEY`. A keyspace name may contain `__:`, so the key must be
 * readable for every possible split. */
static bool names_readable_key(const struct user *u, struct slice channel)
{
    const uint8_t *end = channel.data + channel.len, *at = channel.data;
    while ((at = memmem(at, (size_t)(end - at), "__:", 3)) != NULL) {
        at += 3;
        if (!may_read(u, slice_make(at, (size_t)(end - at))))
            return false;
    }
    return true;
}

bool rights_message(const struct user *u, struct slice channel, struct slice message)
{
    if (begins_with(channel, slice_str("__keyspace@")))
        return names_readable_key(u, channel);
    if (begins_with(channel, slice_str("__keyevent@")))
        return may_read(u, message);
    return true;
}

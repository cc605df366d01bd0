#include "acl/user.h"

#include <ctype.h>
#include <sodium/crypto_hash_sha256.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/status.h"
#include "catalog/category.h"
#include "catalog/missing.h"
#include "node/config.h"

_Static_assert(USER_HASH_BYTES == 2 * crypto_hash_sha256_BYTES, "two digits a byte");

static const char unknown[] = "Unknown command or category name in ACL";
static const char syntax[] = "Syntax error";

/* --- items --- */

static void items_clear(struct user_items *items)
{
    for (unsigned i = 0; i < items->count; i++)
        free(items->at[i].text);
    free(items->at);
    *items = (struct user_items){0};
}

static struct user_item *items_find(const struct user_items *items, struct slice text)
{
    for (unsigned i = 0; i < items->count; i++)
        if (slice_equal(slice_make(items->at[i].text, items->at[i].len), text))
            return &items->at[i];
    return NULL;
}

static struct user_item *items_add(struct user_items *items, struct slice text)
{
    items->at = mem_realloc(items->at, (items->count + 1) * sizeof(*items->at));
    struct user_item *item = &items->at[items->count++];
    *item = (struct user_item){.text = mem_zalloc(text.len + 1), .len = text.len};
    if (text.len > 0)
        memcpy(item->text, text.data, text.len);
    return item;
}

static void items_remove(struct user_items *items, unsigned i)
{
    free(items->at[i].text);
    items->count--;
    memmove(&items->at[i], &items->at[i + 1], (items->count - i) * sizeof(*items->at));
}

/* --- creating and freeing --- */

static void part_clear(struct user_part *part)
{
    items_clear(&part->rules);
    items_clear(&part->keys);
    items_clear(&part->channels);
}

static void parts_cut(struct user *u, unsigned count)
{
    while (u->part_count > count)
        part_clear(&u->parts[--u->part_count]);
}

static struct user_part *part_add(struct user *u)
{
    u->parts = mem_realloc(u->parts, (u->part_count + 1) * sizeof(*u->parts));
    u->parts[u->part_count] = (struct user_part){0};
    return &u->parts[u->part_count++];
}

struct user *user_create(struct slice name)
{
    struct user *u = mem_zalloc(sizeof(*u));
    u->refs = 1;
    u->name = mem_zalloc(name.len + 1);
    memcpy(u->name, name.data, name.len);
    part_add(u);
    return u;
}

struct user *user_ref(const struct user *u)
{
    struct user *mine = (struct user *)u;
    if (mine != NULL)
        __atomic_add_fetch(&mine->refs, 1, __ATOMIC_RELAXED);
    return mine;
}

void user_unref(const struct user *u)
{
    struct user *mine = (struct user *)u;
    if (mine == NULL || __atomic_sub_fetch(&mine->refs, 1, __ATOMIC_ACQ_REL) > 0)
        return;
    parts_cut(mine, 0);
    free(mine->parts);
    items_clear(&mine->passwords);
    free(mine->name);
    free(mine);
}

/* --- commands --- */

/* Replaces all earlier command rules with +@all or -@all. */
static void set_all(struct user_part *part, bool allowed)
{
    memset(part->commands, allowed ? 0xff : 0, sizeof(part->commands));
    part->all_commands = allowed;
    items_clear(&part->rules);
}

static void set_bit(struct user_part *part, const struct command *cmd, bool allowed)
{
    uint64_t bit = UINT64_C(1) << cmd->id % 64;
    if (allowed)
        part->commands[cmd->id / 64] |= bit;
    else
        part->commands[cmd->id / 64] &= ~bit;
}

/* Whether a later rule overrides the rule `text`: they are equal, or `text` is a subcommand or
 * first argument of `later`. Both are given without their sign. */
static bool is_covered(struct slice text, struct slice later)
{
    return text.len >= later.len && memcmp(text.data, later.data, later.len) == 0 &&
           (text.len == later.len || text.data[later.len] == '|');
}

static bool any_rule(const struct user_part *part, char sign)
{
    for (unsigned i = 0; i < part->rules.count; i++)
        if (part->rules.at[i].text[0] == sign)
            return true;
    return false;
}

/* Removes the rules that this one overrides, and adds it unless it is redundant. `category` is -1
 * for a command rule. `command` is set only for a first-argument rule. */
static void rule_add(struct user_part *part, struct slice word, int category,
                     const struct command *command)
{
    struct slice what = slice_make(word.data + 1, word.len - 1);
    for (unsigned i = part->rules.count; i-- > 0;) {
        const struct user_item *rule = &part->rules.at[i];
        bool first = category >= 0 && rule->command != NULL &&
                     (rule->command->categories >> category & 1) != 0;
        if (first || is_covered(slice_make(rule->text + 1, rule->len - 1), what))
            items_remove(&part->rules, i);
    }
    bool adds = word.data[0] == '+';
    if (adds != part->all_commands || any_rule(part, adds ? '-' : '+'))
        items_add(&part->rules, word)->command = command;
}

static const char *set_category(struct user_part *part, struct slice word, bool allowed)
{
    struct slice name = slice_make(word.data + 2, word.len - 2);
    int category = category_find(name);
    if (slice_is_word(name, "all")) {
        set_all(part, allowed);
        return NULL;
    }
    if (category < 0)
        return unknown;
    for (unsigned i = 0; i < command_table_len; i++)
        if (command_table[i].categories >> category & 1)
            set_bit(part, &command_table[i], allowed);
    rule_add(part, word, category, NULL);
    return NULL;
}

/* Builds without collections accepted any "|word" after the name of a collection command. */
static bool takes_any_first(const struct command *cmd)
{
    const uint32_t types = 1u << CATEGORY_HASH | 1u << CATEGORY_LIST | 1u << CATEGORY_SET |
                           1u << CATEGORY_SORTEDSET | 1u << CATEGORY_GEO |
                           1u << CATEGORY_HYPERLOGLOG;
    return !cmd->is_sub && ((cmd->categories & types) != 0 || cmd->group == GROUP_STREAM);
}

static const char *set_command(struct user_part *part, struct slice word, bool allowed);

/* Handles a rule like "+select|0", which allows a command only with this first argument. */
static const char *set_first(struct user_part *part, struct slice word, size_t name_len)
{
    struct slice name = slice_make(word.data + 1, name_len);
    const struct command *cmd = command_find_full(name);
    struct slice behind = slice_make(name.data + name_len + 1, word.len - name_len - 2);
    if (missing_find(cmd, cmd == NULL ? name : behind) != NULL) {
        rule_add(part, word, -1, NULL);
        return NULL;
    }
    if (cmd != NULL && takes_any_first(cmd)) {
        if (cmd->sub_count == 0 && word.data[0] == '-') /* deny the whole command, to be safe */
            return set_command(part, slice_make(word.data, 1 + name_len), false);
        if (cmd->sub_count > 0 || behind.len == 0)
            return NULL; /* the rule matches nothing */
    }
    if (cmd == NULL || word.data[0] == '-')
        return unknown;
    if (cmd->is_sub)
        return "Allowing first-arg of a subcommand is not supported";
    if (word.len == name_len + 2)
        return syntax;
    if (cmd->sub_count > 0)
        return unknown;
    if (!(part->commands[cmd->id / 64] >> cmd->id % 64 & 1))
        rule_add(part, word, -1, cmd);
    return NULL;
}

static const char *set_command(struct user_part *part, struct slice word, bool allowed)
{
    struct slice name = slice_make(word.data + 1, word.len - 1);
    const struct command *cmd = command_find_full(name);
    const uint8_t *bar = name.len > 0 ? memrchr(name.data, '|', name.len) : NULL;
    if (slice_is_word(name, "heartbeat")) /* it has the rights of PING */
        return set_command(part, slice_str(allowed ? "+ping" : "-ping"), allowed);
    if (is_covered(name, slice_str("heartbeat")))
        return "HEARTBEAT has the rights of PING, and takes no rule about its argument";
    if (cmd != NULL && cmd->does == DO_cluster_rebuild_log) /* and this those of REBUILD */
        return set_command(part, slice_str(allowed ? "+cluster|rebuild" : "-cluster|rebuild"),
                           allowed);
    if (cmd == NULL && bar != NULL)
        return set_first(part, word, (size_t)(bar - name.data));
    if (cmd == NULL && missing_find(NULL, name) == NULL)
        return unknown;
    if (cmd != NULL)
        set_bit(part, cmd, allowed);
    if (cmd != NULL && cmd->does == DO_ping)
        set_bit(part, command_find(slice_str("heartbeat")), allowed);
    if (cmd != NULL && cmd->does == DO_cluster_rebuild)
        set_bit(part, command_find_full(slice_str("cluster|rebuild-log")), allowed);
    if (cmd != NULL && cmd->does == DO_cluster_feature) /* both end the way back to a release */
        set_bit(part, command_find_full(slice_str("cluster|finish-upgrade")), allowed);
    for (unsigned i = 0; cmd != NULL && i < cmd->sub_count; i++)
        set_bit(part, &cmd->subs[i], allowed);
    rule_add(part, word, -1, NULL);
    return NULL;
}

static const char *set_rule(struct user_part *part, struct slice word)
{
    bool allowed = word.data[0] == '+';
    MEM_AUTO char *lower = mem_zalloc(word.len + 1);
    bool first = false; /* inside a first argument, which keeps its case */
    for (size_t i = 0; i < word.len; i++) {
        lower[i] = first ? (char)word.data[i] : (char)tolower(word.data[i]);
        if (lower[i] == '|') {
            const struct command *cmd = command_find(slice_make(lower + 1, i - 1));
            first = cmd != NULL && cmd->sub_count == 0;
        }
    }
    struct slice rule = slice_make(lower, word.len);
    return word.len > 1 && lower[1] == '@' ? set_category(part, rule, allowed)
                                           : set_command(part, rule, allowed);
}

/* --- keys and channels --- */

static bool has_spaces(struct slice text)
{
    for (size_t i = 0; i < text.len; i++)
        if (isspace(text.data[i]) || text.data[i] == '\0')
            return true;
    return false;
}

static struct user_item *pattern_add(struct user_items *items, struct slice pattern)
{
    struct user_item *item = items_find(items, pattern);
    if (item != NULL)
        return item;
    item = items_add(items, pattern);
    item->begins = item->len > 0 && strcspn(item->text, "*?[\\") == item->len - 1 &&
                   item->text[item->len - 1] == '*';
    return item;
}

static const char *add_keys(struct user_part *part, struct slice word)
{
    uint8_t access = word.data[0] == '~' ? COMMAND_READS | COMMAND_WRITES : 0;
    size_t at = 1;
    if (part->all_keys)
        return "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does "
               "not have any effect. Try 'resetkeys' to start with an empty list of patterns";
    for (; word.data[0] == '%' && at < word.len && word.data[at] != '~'; at++) {
        uint8_t bit = toupper(word.data[at]) == 'R'   ? COMMAND_READS
                      : toupper(word.data[at]) == 'W' ? COMMAND_WRITES
                                                      : 0;
        if (bit == 0 || (access & bit))
            return syntax;
        access |= bit;
    }
    at += word.data[0] == '%';
    if (access == 0 || at > word.len || has_spaces(word))
        return syntax;
    pattern_add(&part->keys, slice_make(word.data + at, word.len - at))->access |= access;
    return NULL;
}

static const char *add_channels(struct user_part *part, struct slice word)
{
    if (part->all_channels)
        return "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and "
               "does not have any effect. Try 'resetchannels' to start with an empty list of "
               "channels";
    if (has_spaces(word))
        return syntax;
    pattern_add(&part->channels, slice_make(word.data + 1, word.len - 1));
    return NULL;
}

static const char *set_part(struct user_part *part, struct slice word)
{
    if (slice_is_word(word, "allkeys") || slice_is_word(word, "~*")) {
        items_clear(&part->keys);
        part->all_keys = true;
    } else if (slice_is_word(word, "resetkeys")) {
        items_clear(&part->keys);
        part->all_keys = false;
    } else if (slice_is_word(word, "allchannels") || slice_is_word(word, "&*")) {
        items_clear(&part->channels);
        part->all_channels = true;
    } else if (slice_is_word(word, "resetchannels")) {
        items_clear(&part->channels);
        part->all_channels = false;
    } else if (slice_is_word(word, "allcommands") || slice_is_word(word, "nocommands")) {
        set_all(part, slice_is_word(word, "allcommands"));
    } else if (slice_is_word(word, "alldbs")) { /* Valkey writes it for each user */
        return NULL;
    } else if (word.data[0] == '+' || word.data[0] == '-') {
        return has_spaces(word) ? unknown : set_rule(part, word);
    } else if (word.data[0] == '~' || word.data[0] == '%') {
        return add_keys(part, word);
    } else if (word.data[0] == '&') {
        return add_channels(part, word);
    } else {
        return syntax;
    }
    return NULL;
}

/* --- passwords --- */

void user_hash(struct slice password, char ret_hash[USER_HASH_BYTES])
{
    static const char digits[] = "0123456789abcdef";
    uint8_t hash[crypto_hash_sha256_BYTES];
    crypto_hash_sha256(hash, password.data, password.len);
    for (unsigned i = 0; i < crypto_hash_sha256_BYTES; i++) {
        ret_hash[2 * i] = digits[hash[i] >> 4];
        ret_hash[2 * i + 1] = digits[hash[i] & 15];
    }
}

bool user_password_is(const struct user *u, struct slice password)
{
    char hash[USER_HASH_BYTES];
    bool found = false;
    user_hash(password, hash);
    for (unsigned i = 0; i < u->passwords.count; i++) {
        unsigned differ = u->passwords.at[i].len != sizeof(hash);
        for (unsigned b = 0; b < sizeof(hash) && b < u->passwords.at[i].len; b++)
            differ |= (unsigned)(u->passwords.at[i].text[b] ^ hash[b]);
        found |= differ == 0;
    }
    return found;
}

static bool is_hash(struct slice text)
{
    if (config_is_hash(text))
        return !has_spaces(text) && config_hash_ok(text);
    for (size_t i = 0; i < text.len; i++)
        if (!isdigit(text.data[i]) && !(text.data[i] >= 'a' && text.data[i] <= 'f'))
            return false;
    return text.len == USER_HASH_BYTES;
}

static void passwords_clear(struct user *u)
{
    items_clear(&u->passwords);
    u->no_password = false;
}

static const char *set_password(struct user *u, struct slice word)
{
    char hash[USER_HASH_BYTES];
    struct slice given = slice_make(word.data + 1, word.len - 1);
    bool adds = word.data[0] == '>' || word.data[0] == '#';
    if (word.data[0] == '>' || word.data[0] == '<') {
        user_hash(given, hash);
        given = slice_make(hash, sizeof(hash));
    } else if (!is_hash(given)) {
        return "The password hash must be exactly 64 characters and contain only lowercase "
               "hexadecimal characters";
    }
    struct user_item *item = items_find(&u->passwords, given);
    if (!adds && item == NULL)
        return "The password you are trying to remove from the user does not exist";
    if (!adds) {
        items_remove(&u->passwords, (unsigned)(item - u->passwords.at));
        return NULL;
    }
    if (item == NULL)
        items_add(&u->passwords, given);
    u->no_password = false;
    return NULL;
}

/* --- words --- */

static const char *set_selector(struct user *u, struct slice word);

static const char *set_word(struct user *u, struct slice word)
{
    if (word.len == 0)
        return NULL;
    if (slice_is_word(word, "on") || slice_is_word(word, "off")) {
        u->on = slice_is_word(word, "on");
    } else if (slice_is_word(word, "sanitize-payload") ||
               slice_is_word(word, "skip-sanitize-payload")) {
        u->sanitize = slice_is_word(word, "sanitize-payload");
        u->skip_sanitize = !u->sanitize;
    } else if (slice_is_word(word, "nopass")) {
        passwords_clear(u);
        u->no_password = true;
    } else if (slice_is_word(word, "resetpass")) {
        passwords_clear(u);
    } else if (strchr("><#!", word.data[0]) != NULL && word.data[0] != '\0') {
        return set_password(u, word);
    } else if (word.data[0] == '(' && word.data[word.len - 1] == ')') {
        return set_selector(u, word);
    } else if (slice_is_word(word, "clearselectors")) {
        parts_cut(u, 1);
    } else if (slice_is_word(word, "reset")) {
        passwords_clear(u);
        parts_cut(u, 0);
        part_add(u);
        u->on = u->skip_sanitize = false;
        u->sanitize = true;
    } else {
        return set_part(&u->parts[0], word);
    }
    return NULL;
}

static const char *set_selector(struct user *u, struct slice word)
{
    struct slice rest = slice_make(word.data + 1, word.len - 2);
    struct user_part *part = part_add(u);
    const char *why = NULL;
    for (struct slice next = slice_word(&rest); why == NULL && next.len > 0;
         next = slice_word(&rest))
        why = set_part(part, next);
    return why;
}

static void look_unrestricted(struct user *u)
{
    u->unrestricted = false;
    for (unsigned i = 0; i < u->part_count; i++) {
        const struct user_part *part = &u->parts[i];
        u->unrestricted |=
            part->all_commands && part->rules.count == 0 && part->all_keys && part->all_channels;
    }
}

/* Gets the next rule: one word, or a selector's words concatenated in `joined`. Returns false if
 * the closing parenthesis is missing. */
static bool whole_word(const struct slice *words, int count, int *inout_at, struct buffer *joined,
                       struct slice *ret_word)
{
    struct slice word = *ret_word = words[*inout_at];
    if (word.len == 0 || word.data[0] != '(' || word.data[word.len - 1] == ')')
        return true;
    buffer_clear(joined);
    buffer_append_slice(joined, word);
    while (++*inout_at < count) {
        word = words[*inout_at];
        buffer_append_u8(joined, ' ');
        buffer_append_slice(joined, word);
        if (word.len > 0 && word.data[word.len - 1] == ')') {
            *ret_word = buffer_slice(joined);
            return true;
        }
    }
    return false;
}

static int shown(struct slice word)
{
    return word.len < USER_ERROR_BYTES / 4 ? (int)word.len : USER_ERROR_BYTES / 4;
}

int user_set(struct user *u, const struct slice *words, int count, char error[USER_ERROR_BYTES])
{
    BUFFER_AUTO struct buffer joined = {0};
    for (int i = 0; i < count; i++) {
        int from = i;
        struct slice word;
        if (!whole_word(words, count, &i, &joined, &word)) {
            snprintf(error, USER_ERROR_BYTES,
                     "Unmatched parenthesis in acl selector starting at '%.*s'.",
                     shown(words[from]), (const char *)words[from].data);
            return ST_INVALID;
        }
        const char *why = set_word(u, word);
        if (why == NULL)
            continue;
        bool secret = word.data[0] == '>' || word.data[0] == '<';
        snprintf(error, USER_ERROR_BYTES, "Error in ACL SETUSER modifier '%.*s': %s",
                 secret ? 1 : shown(word), (const char *)word.data, why);
        return ST_INVALID;
    }
    look_unrestricted(u);
    return 0;
}

/* --- text --- */

static void items_text(const struct user_items *items, const char *before, struct buffer *out)
{
    for (unsigned i = 0; i < items->count; i++) {
        const struct user_item *item = &items->at[i];
        const char *mark = item->access == COMMAND_READS    ? "%R~"
                           : item->access == COMMAND_WRITES ? "%W~"
                                                            : before;
        buffer_printf(out, "%s%s", i > 0 ? " " : "", mark);
        buffer_append(out, item->text, item->len);
    }
}

void user_commands_text(const struct user_part *part, struct buffer *out)
{
    buffer_append_str(out, part->all_commands ? "+@all" : "-@all");
    if (part->rules.count > 0)
        buffer_append_u8(out, ' ');
    items_text(&part->rules, "", out);
}

void user_keys_text(const struct user_part *part, struct buffer *out)
{
    if (part->all_keys)
        buffer_append_str(out, "~*");
    items_text(&part->keys, "~", out);
}

void user_channels_text(const struct user_part *part, struct buffer *out)
{
    if (part->all_channels)
        buffer_append_str(out, "&*");
    items_text(&part->channels, "&", out);
}

static void part_text(const struct user_part *part, struct buffer *out)
{
    size_t begin = out->len;
    user_keys_text(part, out);
    if (out->len > begin)
        buffer_append_u8(out, ' ');
    if (!part->all_channels)
        buffer_append_str(out, "resetchannels ");
    begin = out->len;
    user_channels_text(part, out);
    if (out->len > begin)
        buffer_append_u8(out, ' ');
    user_commands_text(part, out);
}

void user_text(const struct user *u, struct buffer *out)
{
    buffer_append_str(out, u->on ? "on " : "off ");
    if (u->no_password)
        buffer_append_str(out, "nopass ");
    if (u->skip_sanitize || u->sanitize)
        buffer_append_str(out, u->sanitize ? "sanitize-payload " : "skip-sanitize-payload ");
    items_text(&u->passwords, "#", out);
    if (u->passwords.count > 0)
        buffer_append_u8(out, ' ');
    part_text(&u->parts[0], out);
    for (unsigned i = 1; i < u->part_count; i++) {
        buffer_append_str(out, " (");
        part_text(&u->parts[i], out);
        buffer_append_u8(out, ')');
    }
}

bool user_equal(const struct user *a, const struct user *b)
{
    BUFFER_AUTO struct buffer of_a = {0}, of_b = {0};
    user_text(a, &of_a);
    user_text(b, &of_b);
    return slice_equal(buffer_slice(&of_a), buffer_slice(&of_b));
}

/* --- stored users --- */

/* Whether an unknown rule is safe to ignore: it grants something, or denies a command that this
 * build lacks. Denying an unknown category is not safe to ignore, since that may cover existing
 * commands. */
static bool is_newer_command(struct slice word)
{
    return word.data[0] == '+' || (word.data[0] == '-' && word.len > 1 && word.data[1] != '@');
}

struct user *user_read(struct slice name, struct slice text)
{
    struct user *u = user_create(name);
    struct user_part *part = &u->parts[0];
    bool inside = false, known = true;
    for (struct slice word = slice_word(&text); word.len > 0; word = slice_word(&text)) {
        bool opens = word.data[0] == '(', closes = word.data[word.len - 1] == ')' && inside;
        if (opens)
            part = part_add(u);
        inside |= opens;
        closes |= inside && word.data[word.len - 1] == ')';
        word = slice_make(word.data + opens, word.len - opens - closes);
        const char *why = word.len == 0 ? NULL : inside ? set_part(part, word) : set_word(u, word);
        known &= why == NULL || (word.len > 0 && is_newer_command(word));
        if (closes)
            inside = false;
    }
    if (!known) {
        parts_cut(u, 0);
        part_add(u);
    }
    look_unrestricted(u);
    return u;
}

bool user_name_ok(struct slice name)
{
    for (size_t i = 0; i < name.len; i++)
        if (name.data[i] <= ' ' || name.data[i] == 0x7f)
            return false;
    return name.len > 0 && name.len <= USER_NAME_BYTES_MAX;
}

bool user_name_secret(struct slice name)
{
    return name.len > 0 && (memchr(name.data, '>', name.len) != NULL || name.data[0] == '<' ||
                            name.data[0] == '#' || name.data[0] == '!');
}

/* Settings from the command line. A flag has one dash or two, and its value after `=` or in the
 * next word. The names that other stores use for a flag work, too.
 *
 * A flag that is valid as a Torc setting is one. Any other is read as a line of redis.conf. */
#include <ctype.h>
#include <stdio.h>

#include "base/check.h"
#include "base/glob.h"
#include "base/number.h"
#include "base/status.h"
#include "node/config_redis.h"

static const struct {
    const char *names;
    int index;
} spellings[] = {
    {"id name node node-name", CONFIG_INDEX_node_id},
    {"addr host listen listen-addr listen-address", CONFIG_INDEX_address},
    {"p client-port", CONFIG_INDEX_port},
    {"seed seed-nodes seed-node nodes peer primary", CONFIG_INDEX_join},
    {"db-path dbpath db-dir data datadir data-path storage-dir", CONFIG_INDEX_data_dir},
    {"raft-port gossip-port", CONFIG_INDEX_peer_port},
    {"raft-addr raft-address peer-addr gossip-addr", CONFIG_INDEX_peer_address},
    {"http-addr", CONFIG_INDEX_http_address},
    {"bootstrap-expect", CONFIG_INDEX_expect},
    {"replication-factor", CONFIG_INDEX_replicas},
    {"vnodes", CONFIG_INDEX_virtual_nodes},
};

int config_find_spelled(struct slice name)
{
    for (size_t i = 0; i < ARRAY_SIZE(spellings); i++)
        for (struct slice rest = slice_str(spellings[i].names); rest.len > 0;)
            if (config_name_equal(slice_word(&rest), name))
                return spellings[i].index;
    return -1;
}

struct flag {
    struct slice name;
    const char *value; /* the text after `=`; NULL: none */
    char where[CONFIG_NAME_BYTES_MAX + 16];
};

static bool is_flag(const char *text)
{
    return text[0] == '-' && (text[1] == '-' || isalpha((unsigned char)text[1]));
}

static struct flag flag_split(const char *text)
{
    const char *name = text + (text[1] == '-' ? 2 : 1);
    struct flag flag = {.name = slice_make(name, strcspn(name, "="))};
    size_t len = strcspn(text, "= "); /* what follows may be a password */
    flag.value = name[flag.name.len] == '=' ? name + flag.name.len + 1 : NULL;
    snprintf(flag.where, sizeof(flag.where), "flag %.*s",
             len < CONFIG_NAME_BYTES_MAX ? (int)len : CONFIG_NAME_BYTES_MAX, text);
    return flag;
}

static int split_argument(const char *text, struct buffer *out, char error[CONFIG_ERROR_BYTES])
{
    if (strncmp(text, "--", 2) != 0 || text[strcspn(text, "= ")] != ' ') {
        buffer_append(out, text, strlen(text) + 1);
        return 0;
    }
    BUFFER_AUTO struct buffer room = {0}, list = {0};
    int count = config_split_words(slice_str(text), &room, &list);
    const struct slice *words = (const struct slice *)list.data;
    bool valid = count > 0;
    for (int i = 0; valid && i < count; i++) {
        valid = memchr(words[i].data, '\0', words[i].len) == NULL;
        buffer_append_slice(out, words[i]);
        buffer_append_u8(out, '\0');
    }
    if (valid)
        return 0;
    const struct flag flag = flag_split(text);
    config_error(error, "%s: bad quoting: give the value as an argument of its own", flag.where);
    return ST_INVALID;
}

int config_flags_split(int argc, char **argv, struct buffer *room, struct buffer *list,
                       char error[CONFIG_ERROR_BYTES])
{
    for (int i = 0; i < argc; i++)
        if (split_argument(argv[i], room, error) < 0)
            return ST_INVALID;
    for (size_t at = 0; at < room->len;) {
        char *word = (char *)room->data + at;
        buffer_append(list, &word, sizeof(word));
        at += strlen(word) + 1;
    }
    return 0;
}

static bool flag_is(const struct flag *flag, const char *name)
{
    return slice_equal(flag->name, slice_str(name));
}

/* Returns the flag's setting, or -1. For --no-NAME it also sets the value "no". */
static int flag_setting(struct flag *flag)
{
    int index = config_find(flag->name);
    if (index < 0)
        index = config_find_spelled(flag->name);
    if (index >= 0 || flag->value != NULL || flag->name.len < 3 ||
        memcmp(flag->name.data, "no-", 3) != 0)
        return index;
    index = config_find(slice_make(flag->name.data + 3, flag->name.len - 3));
    if (index < 0 || config_rows[index].kind != KIND_BOOL)
        return -1;
    flag->value = "no";
    return index;
}

/* Returns the port setting that goes with an address setting, or -1 for other settings. */
static int port_of(int index)
{
    return index == CONFIG_INDEX_address        ? CONFIG_INDEX_port
           : index == CONFIG_INDEX_peer_address ? CONFIG_INDEX_peer_port
           : index == CONFIG_INDEX_http_address ? CONFIG_INDEX_http_port
           : index == CONFIG_INDEX_etcd_address ? CONFIG_INDEX_etcd_port
                                                : -1;
}

/* One address as "host:port", "[host]:port" or ":port". */
static bool split_port(const char *text, struct slice *ret_host, struct slice *ret_port)
{
    const char *colon = strrchr(text, ':');
    if (colon == NULL || text[0] == '-' || strpbrk(text, " ,\t") != NULL)
        return false;
    bool brackets = text[0] == '[' && colon[-1] == ']';
    if (!brackets && colon != strchr(text, ':'))
        return false;
    *ret_host = slice_make(text + brackets, (size_t)(colon - text) - 2 * brackets);
    *ret_port = slice_str(colon + 1);
    return true;
}

static int flag_set(struct settings *s, const struct flag *flag, int index,
                    char error[CONFIG_ERROR_BYTES])
{
    struct slice value = slice_str(flag->value), port;
    if (port_of(index) >= 0 && split_port(flag->value, &value, &port)) {
        if (config_set_at(s, flag->where, (unsigned)port_of(index), port, FROM_FLAG, error) < 0)
            return ST_INVALID;
        /* An empty peer-address already means all addresses, where that is safe. */
        if (value.len == 0 && index != CONFIG_INDEX_peer_address)
            value = slice_str("*");
    }
    return config_set_at(s, flag->where, (unsigned)index, value, FROM_FLAG, error);
}

struct arguments {
    char **argv;
    int argc, at;
    bool after_secret; /* the next word may be the rest of a password */
};

bool config_is_subcommand(const char *word)
{
    return strcmp(word, "server") == 0;
}

/* The next word, unless it is a flag. A value may begin with one dash. */
static const char *take_value(struct arguments *a, bool optional)
{
    const char *next = a->at + 1 < a->argc ? a->argv[a->at + 1] : NULL;
    if (next == NULL || strncmp(next, "--", 2) == 0 || (optional && is_flag(next)))
        return NULL;
    a->at++;
    return next;
}

static bool value_is_optional(int index)
{
    return config_rows[index].kind == KIND_BOOL || index == CONFIG_INDEX_virtual_nodes;
}

/* --- flags of Redis --- */

/* Whether a further value follows. A misplaced settings file is none, so that it gets an error. */
static bool has_more(const struct arguments *a)
{
    const char *next = a->at + 1 < a->argc ? a->argv[a->at + 1] : NULL;
    return next != NULL && !is_flag(next) && !config_is_subcommand(next) &&
           !glob_match(slice_str("*.conf"), slice_str(next), false);
}

/* Whether a list goes on. In `--join HOST PORT` the port is a mistake, and no second host. */
static bool list_has_more(const struct arguments *a, int index)
{
    int64_t number;
    return has_more(a) && (index == CONFIG_INDEX_output_limits ||
                           number_parse_i64(slice_str(a->argv[a->at + 1]), &number) != 0);
}

static void add_word(struct buffer *words, struct slice word)
{
    buffer_append(words, &word, sizeof(word));
}

/* Applies the flag, its value and all further values as a line of redis.conf. */
static int parse_line(struct config_redis *redis, struct settings *s, struct arguments *a,
                      const struct flag *flag, char error[CONFIG_ERROR_BYTES])
{
    BUFFER_AUTO struct buffer words = {0};
    struct slice value = slice_str(flag->value);
    int index = config_find(flag->name);
    add_word(&words, flag->name);
    add_word(&words, config_redis_takes_words(index) ? slice_word(&value) : value);
    while (config_redis_takes_words(index) && value.len > 0)
        add_word(&words, slice_word(&value));
    const char *new_name = flag_is(flag, "rename-command") ? take_value(a, true) : NULL;
    if (new_name != NULL) /* it may look like a subcommand */
        add_word(&words, slice_str(new_name));
    while (has_more(a))
        add_word(&words, slice_str(take_value(a, true)));
    return config_redis_line(redis, s, flag->where, (const struct slice *)words.data,
                             (unsigned)(words.len / sizeof(value)), &index, error);
}

static int parse_user(struct settings *s, struct arguments *a, const struct flag *flag,
                      char error[CONFIG_ERROR_BYTES])
{
    BUFFER_AUTO struct buffer line = {0};
    const char *name = flag->value != NULL ? flag->value : take_value(a, false);
    const char *word = take_value(a, false);
    /* A bare name probably means a system account, and would replace all stored users. */
    if (name == NULL || word == NULL) {
        config_error(error, "%s: needs a name and ACL rules, each as an argument of its own",
                     flag->where);
        return ST_INVALID;
    }
    buffer_append_str(&line, "user ");
    config_append_quoted(&line, slice_str(name));
    for (; word != NULL; word = take_value(a, false)) {
        buffer_append_u8(&line, ' ');
        config_append_quoted(&line, slice_str(word));
    }
    config_redis_user(s, flag->where, buffer_slice(&line));
    return 0;
}

/* --- settings --- */

static int parse_setting(struct config_redis *redis, struct settings *s, struct arguments *a,
                         struct flag *flag, int index, char error[CONFIG_ERROR_BYTES])
{
    bool optional = value_is_optional(index);
    bool before_subcommand = a->at + 1 < a->argc && config_is_subcommand(a->argv[a->at + 1]);
    if (flag->value == NULL && !(optional && before_subcommand))
        flag->value = take_value(a, optional);
    if (flag->value == NULL && optional)
        flag->value = "yes";
    if (flag->value == NULL) {
        config_error(error, "%s: needs a value", flag->where);
        return ST_INVALID;
    }
    a->after_secret = config_secret((unsigned)index);
    bool is_list = config_redis_takes_words(config_find(flag->name));
    if (is_list && (list_has_more(a, index) || strstr(flag->value, "::*") != NULL))
        return parse_line(redis, s, a, flag, error);
    int st = flag_set(s, flag, index, error);
    if (st == 0 || port_of(index) >= 0 || config_redis_is_idle(flag->name))
        return st;
    char unused[CONFIG_ERROR_BYTES];
    return parse_line(redis, s, a, flag, unused); /* Redis may allow the value */
}

/* Of the directives that are no settings. */
static bool is_password(struct slice name)
{
    return glob_match(slice_str("*auth"), name, true) ||
           glob_match(slice_str("*-pass"), name, true);
}

static int parse_flag(struct config_redis *redis, struct settings *s, struct arguments *a,
                      struct flag *flag, char error[CONFIG_ERROR_BYTES])
{
    int index = flag_setting(flag);
    /* After a redis.conf, --io-threads is ignored as it is in that file. */
    bool idle = config_redis_is_idle(flag->name) &&
                (index < 0 || index == CONFIG_INDEX_save || s->notes.redis_dump != NULL);
    if (index >= 0 && !idle)
        return parse_setting(redis, s, a, flag, index, error);
    /* Only a password may begin with a dash. Any other such word is the next flag. */
    if (flag->value == NULL)
        flag->value = take_value(a, !is_password(flag->name));
    if (flag->value == NULL)
        flag->value = "";
    return parse_line(redis, s, a, flag, error);
}

static bool parse_request(const struct flag *flag, struct config_request *request)
{
    if (flag->value != NULL && !(flag_is(flag, "help") && strcmp(flag->value, "markdown") == 0))
        return false;
    if (flag->value != NULL)
        request->markdown = true;
    else if (flag_is(flag, "help") || flag_is(flag, "h"))
        request->help = true;
    else if (flag_is(flag, "version") || flag_is(flag, "v"))
        request->version = true;
    else if (flag_is(flag, "hash-password"))
        request->hash_password = true;
    else
        return false;
    return true;
}

/* The first argument may be a file's path, as for redis-server. */
static bool is_path(const char *text)
{
    return text[0] != '-' && strpbrk(text, "./") != NULL && strchr(text, ':') == NULL;
}

static int parse_word(struct settings *s, const struct arguments *a, char error[CONFIG_ERROR_BYTES])
{
    const char *text = a->argv[a->at];
    struct slice host, port;
    if (a->at == 1 && is_path(text))
        return 0;
    if (a->at == 1 && split_port(text, &host, &port))
        return flag_set(s, &(struct flag){.value = text, .where = "argument 1"},
                        CONFIG_INDEX_address, error);
    if (a->at == 1 && isdigit((unsigned char)text[0]))
        return config_set_at(s, "argument 1", CONFIG_INDEX_port, slice_str(text), FROM_FLAG, error);
    if (config_is_subcommand(text) && !a->after_secret)
        return 0;
    if (a->after_secret)
        config_error(error, "argument %d: expected a flag. Quote a password that has spaces",
                     a->at);
    else
        config_error(error, "argument '%.*s': expected a flag like --port 7400",
                     (int)strcspn(text, "="), text);
    return ST_INVALID;
}

static bool is_config(const struct flag *flag)
{
    return flag_is(flag, "config") || flag_is(flag, "c") || flag_is(flag, "conf") ||
           flag_is(flag, "config-file");
}

/* Whether the current word is a flag. Skips the value of a setting, which may be "-c". */
static bool scan_flag(struct arguments *a, struct flag *ret_flag)
{
    if (!is_flag(a->argv[a->at]))
        return false;
    *ret_flag = flag_split(a->argv[a->at]);
    int index = flag_setting(ret_flag);
    if (ret_flag->value == NULL && index >= 0)
        take_value(a, value_is_optional(index));
    while (flag_is(ret_flag, "user") && take_value(a, false) != NULL) /* a rule may be -config */
        continue;
    return true;
}

int config_flags_path(int argc, char **argv, const char **inout_path,
                      char error[CONFIG_ERROR_BYTES])
{
    if (argc > 1 && is_path(argv[1]))
        *inout_path = argv[1];
    for (struct arguments a = {argv, argc, 1, false}; a.at < argc; a.at++) {
        struct flag flag;
        if (!scan_flag(&a, &flag) || !is_config(&flag))
            continue;
        if (is_path(argv[1])) {
            config_error(error, "%s: the first argument names a file already", flag.where);
            return ST_INVALID;
        }
        *inout_path = flag.value != NULL ? flag.value : a.at + 1 < argc ? argv[++a.at] : "";
        if (**inout_path == '\0') {
            config_error(error, "%s: needs the path of a file", flag.where);
            return ST_INVALID;
        }
    }
    return 0;
}

/* --role, as primary-backup stores have it. All members are equal here, so it only says whether the
 * node joins another one. */
static int check_role(const struct settings *s, const char *role, char error[CONFIG_ERROR_BYTES])
{
    bool backup = role != NULL && strcmp(role, "backup") == 0, joins = s->join[0] != '\0';
    if (!backup && (role == NULL || strcmp(role, "primary") != 0))
        config_error(error, "flag --role: must be primary or backup");
    else if (backup && !joins)
        config_error(error, "flag --role: a backup needs --primary HOST:PORT");
    else if (!backup && joins)
        config_error(error, "flag --role: a primary joins no other node: leave out --role, or "
                            "--primary, --peers and --join");
    else
        return 0;
    return ST_INVALID;
}

int config_flags_includes(int argc, char **argv, const char **paths, char error[CONFIG_ERROR_BYTES])
{
    for (struct arguments a = {argv, argc, 1, false}; a.at < argc; a.at++) {
        struct flag flag;
        if (!scan_flag(&a, &flag) || !flag_is(&flag, "include"))
            continue;
        const char *path = flag.value != NULL ? flag.value : take_value(&a, false);
        if (path == NULL) {
            config_error(error, "%s: needs the path of a file", flag.where);
            return ST_INVALID;
        }
        *paths++ = path;
    }
    return 0;
}

int config_flags_parse(struct settings *s, int argc, char **argv, struct config_request *request,
                       char error[CONFIG_ERROR_BYTES])
{
    int st = 0;
    struct flag role = {0};
    struct config_redis redis = {.of_flags = true};
    for (struct arguments a = {argv, argc, 1, false}; st == 0 && a.at < argc; a.at++) {
        if (!is_flag(argv[a.at])) {
            st = parse_word(s, &a, error);
            continue;
        }
        struct flag flag = flag_split(argv[a.at]);
        a.after_secret = false;
        if (is_config(&flag) || flag_is(&flag, "include"))
            a.at += flag.value == NULL;
        else if (flag_is(&flag, "role"))
            role = (struct flag){.name = flag.name,
                                 .value = flag.value != NULL ? flag.value : take_value(&a, false)};
        else if (flag_is(&flag, "user"))
            st = parse_user(s, &a, &flag, error);
        else if (!parse_request(&flag, request))
            st = parse_flag(&redis, s, &a, &flag, error);
    }
    if (st == 0)
        st = config_redis_end_tls(&redis, s, error);
    request->backup = role.value != NULL && strcmp(role.value, "backup") == 0;
    return st == 0 && role.name.len > 0 ? check_role(s, role.value, error) : st;
}

void config_flags_hide(int argc, char **argv)
{
    int left = 0; /* so many more words may be secret */
    for (int i = 1; i < argc; i++) {
        char *secret = argv[i];
        if (left > 0 && strncmp(argv[i], "--", 2) != 0) {
            left--;
        } else if (is_flag(argv[i])) {
            struct flag flag = flag_split(argv[i]);
            flag.name.len = strcspn((const char *)flag.name.data, "= ");
            int index = config_find(flag.name);
            left = flag_is(&flag, "user")             ? argc
                   : flag_is(&flag, "rename-command") ? 2
                   : index >= 0                       ? config_secret((unsigned)index)
                                                      : is_password(flag.name);
            secret += strcspn(secret, "= ");
            if (left == 0 || *secret++ == '\0')
                continue;
            left--;
        } else {
            continue;
        }
        memset(secret, '*', strlen(secret));
    }
}

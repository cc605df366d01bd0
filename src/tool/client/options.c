#include "client/options.h"

#include <stdbool.h>
#include <string.h>

#include "base/buffer.h"
#include "base/check.h"
#include "client/print.h"

const struct option_row options[OPTION_COUNT] = {
#define X(id, name, letter, argument, section, verbs, help) \
    {name, letter, argument, OPTIONS_##section, verbs, help},
#include "client/options.def"
#undef X
};

/* Option names that the clients of other stores use. */
static const struct {
    const char *name;
    enum option_id id;
} spellings[] = {
    {"addr", OPTION_SERVER},    {"address", OPTION_SERVER}, {"endpoints", OPTION_SERVER},
    {"host", OPTION_SERVER},    {"node", OPTION_SERVER},    {"nodes", OPTION_SERVER},
    {"servers", OPTION_SERVER}, {"db", OPTION_KEYSPACE},    {"pass", OPTION_PASSWORD},
    {"peers", OPTION_SERVER},   {"primary", OPTION_SERVER},
};

#define NO_URL                                                                             \
    "give the parts of the URL as -h HOST:PORT, --user, -a PASSWORD and -n DATABASE, and " \
    "--tls for rediss://"

/* Options of redis-cli that torc lacks. */
static const struct {
    const char *name, *instead;
} lacking[] = {
    {"u", NO_URL},
    {"uri", NO_URL},
    {"url", NO_URL},
    {"scan", "`torc list [PATTERN]` prints the keys"},
    {"pattern", "`torc list PATTERN` prints the keys that match"},
};

static const char *instead_of(struct slice name)
{
    for (size_t i = 0; i < ARRAY_SIZE(lacking); i++)
        if (slice_equal(name, slice_str(lacking[i].name)))
            return lacking[i].instead;
    return "torc --help lists them";
}

static int find_name(struct slice name)
{
    for (int i = 0; i < OPTION_COUNT; i++)
        if (slice_equal(name, slice_str(options[i].name)))
            return i;
    for (size_t i = 0; i < ARRAY_SIZE(spellings); i++)
        if (slice_equal(name, slice_str(spellings[i].name)))
            return (int)spellings[i].id;
    return -1;
}

/* Parses "-p7400" or "-p=7400". Only a password may contain "=", so "-prot=1" counts as a typo. */
static int find_letter(const char *text, const char **ret_value)
{
    for (int i = 0; i < OPTION_COUNT; i++) {
        if (options[i].letter != text[1])
            continue;
        const char *equals = i == OPTION_PASSWORD ? NULL : strchr(text, '=');
        *ret_value = equals != NULL ? equals + 1 : text[2] != '\0' ? text + 2 : NULL;
        return equals == NULL || equals == text + 2 ? i : -1;
    }
    return -1;
}

int options_find(const char *text, struct failure *failure, enum option_id *ret_id,
                 const char **ret_value)
{
    const char *name = text + (text[1] == '-' ? 2 : 1), *equals = strchr(name, '=');
    const char *value = equals != NULL ? equals + 1 : NULL;
    int id = find_name(slice_make(name, strcspn(name, "=")));
    if (id < 0 && text[1] != '-')
        id = find_letter(text, &value);
    if (id < 0) /* don't print the value: it may be a password */
        return failure_set(failure, ST_INVALID, "unknown option %.*s; %s.", (int)strcspn(text, "="),
                           text, instead_of(slice_make(name, strcspn(name, "="))));
    if (value != NULL && options[id].argument == NULL)
        return failure_set(failure, ST_INVALID, "option --%s takes no value.", options[id].name);
    *ret_id = (enum option_id)id;
    *ret_value = value;
    return 0;
}

/* Cuts the first name off a list like "import, backup restore". */
static struct slice next_verb(const char **list)
{
    struct slice verb = slice_make(*list, strcspn(*list, ","));
    *list += verb.len;
    *list += strspn(*list, ", ");
    return verb;
}

static bool takes(const char *verb, const struct option_row *row)
{
    if (row->verbs == NULL)
        return true;
    struct slice first_word = slice_make(verb, strcspn(verb, " "));
    for (const char *list = row->verbs; *list != '\0';) {
        struct slice listed = next_verb(&list);
        if (slice_equal(listed, slice_str(verb)) || slice_equal(listed, first_word))
            return true;
    }
    return false;
}

static void append_verb(struct buffer *out, struct slice verb)
{
    if (slice_equal(verb, slice_str(OPTIONS_COMMAND)))
        buffer_append_str(out, "a command for the server");
    else if (slice_equal(verb, slice_str(OPTIONS_PROMPT)))
        buffer_append_str(out, "typed or piped commands");
    else
        buffer_printf(out, "torc %.*s", (int)verb.len, (const char *)verb.data);
}

static void append_verbs(struct buffer *out, const struct option_row *row)
{
    CHECK(row->verbs != NULL);
    for (const char *list = row->verbs; *list != '\0';) {
        append_verb(out, next_verb(&list));
        if (*list != '\0')
            buffer_append_str(out, strchr(list, ',') != NULL ? ", " : " and ");
    }
}

int options_check(option_set given, const char *verb, struct failure *failure)
{
    for (unsigned id = 0; id < OPTION_COUNT; id++) {
        if (!(given & OPTION_BIT(id)) || takes(verb, &options[id]))
            continue;
        BUFFER_AUTO struct buffer text = {0};
        append_verb(&text, slice_str(verb));
        buffer_append_str(&text, ": leave it out. It is for ");
        append_verbs(&text, &options[id]);
        return failure_set(failure, ST_INVALID, "option --%s has no effect on %.*s.",
                           options[id].name, (int)text.len, (const char *)text.data);
    }
    return 0;
}

void options_warn_unused(option_set given, enum option_id id, const char *where)
{
    if (given & OPTION_BIT(id))
        fprintf(stderr, "torc: WARNING: option --%s has no effect %s.\n", options[id].name, where);
}

int options_refuse_early(enum option_id id, struct failure *failure)
{
    BUFFER_AUTO struct buffer verbs = {0};
    append_verbs(&verbs, &options[id]);
    return failure_set(failure, ST_INVALID, "option --%s is for %.*s, and must come after it.",
                       options[id].name, (int)verbs.len, (const char *)verbs.data);
}

static void append_row(const struct option_row *row, const char *help, struct buffer *out)
{
    char left[64];
    snprintf(left, sizeof(left), "%c%c%s--%s%s%s", row->letter ? '-' : ' ',
             row->letter ? row->letter : ' ', row->letter ? ", " : "  ", row->name,
             row->argument ? " " : "", row->argument ? row->argument : "");
    buffer_printf(out, "  %-30s %s\n", left, help);
}

void options_print(FILE *to, enum options_section section)
{
    BUFFER_AUTO struct buffer rows = {0};
    for (size_t i = 0; i < OPTION_COUNT; i++)
        if (options[i].section == section)
            append_row(&options[i], options[i].help, &rows);
    if (rows.len > 0)
        print_buffer(to, &rows);
}

/* Skips a label that names the verb, such as "create, restore: ". */
static const char *without_label(const char *help, const char *verb)
{
    const char *space = strchr(verb, ' '), *colon = strstr(help, ": ");
    const char *named = strstr(help, space != NULL ? space + 1 : verb);
    return colon != NULL && named != NULL && named < colon ? colon + 2 : help;
}

void options_append_own(const char *verb, option_set except, struct buffer *out)
{
    for (size_t i = 0; i < OPTION_COUNT; i++)
        if (options[i].verbs != NULL && takes(verb, &options[i]) && !(except & OPTION_BIT(i)))
            append_row(&options[i], without_label(options[i].help, verb), out);
}

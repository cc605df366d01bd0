#include "cli/misplaced.h"

#include <ctype.h>

#include "base/check.h"
#include "cli/screen.h"
#include "client/options.h"
#include "client/print.h"

#define WORD_BYTES 64 /* more than any option's name */

static const struct {
    const char *commands;
    size_t first, step; /* step 0: one value */
    bool only_alone;    /* the command would also store the option's argument */
} values[] = {
    {"auth echo ping", 1, 1, false},
    {"set put setnx getset append delifeq publish spublish sismember", 2, 0, false},
    {"setex psetex setrange hsetnx lset lrem vset config delex", 3, 0, false},
    {"cas", 2, 1, false},
    {"mset msetnx batch batchput", 2, 2, false},
    {"hset hmset zadd", 3, 2, false},
    {"xadd linsert", 4, 2, false},
    {"lpush rpush lpushx rpushx sadd srem zrem pfadd", 2, 0, true},
};

static bool is_among(struct slice command, const char *names)
{
    char name[WORD_BYTES];
    snprintf(name, sizeof(name), "%.*s", (int)command.len, (const char *)command.data);
    for (struct slice rest = slice_str(names); rest.len > 0;)
        if (slice_is_word(slice_word(&rest), name))
            return true;
    return false;
}

static bool is_value(size_t argc, const struct slice *argv, size_t at)
{
    for (size_t i = 0; i < ARRAY_SIZE(values); i++) {
        if (at < values[i].first || !is_among(argv[0], values[i].commands))
            continue;
        if (values[i].step != 0)
            return (at - values[i].first) % values[i].step == 0;
        return at == values[i].first && (!values[i].only_alone || at + 1 == argc);
    }
    return false;
}

/* Returns OPTION_COUNT for data. -n3 is an option, but -north is not. */
static enum option_id option_of(struct slice command, struct slice word)
{
    char text[WORD_BYTES];
    struct failure ignored;
    enum option_id id = OPTION_COUNT;
    const char *value = NULL;
    if (word.len < 2 || word.data[0] != '-' || word.data[1] == '\0' || isdigit(word.data[1]))
        return OPTION_COUNT;
    snprintf(text, sizeof(text), "%.*s", (int)word.len, (const char *)word.data);
    if (options_find(text, &ignored, &id, &value) < 0)
        return OPTION_COUNT;
    bool is_word = text[1] != '-' && text[2] != '\0' && !isdigit((unsigned char)text[2]);
    return is_word && (value == text + 2 || slice_is_word(command, "acl")) ? OPTION_COUNT : id;
}

size_t misplaced_find(size_t argc, const struct slice *argv)
{
    for (size_t at = 1; at < argc; at++)
        if (option_of(argv[0], argv[at]) != OPTION_COUNT && !is_value(argc, argv, at))
            return at;
    return 0;
}

static int print_help(struct client *client, struct docs **docs, const struct slice *argv,
                      struct failure *failure)
{
    BUFFER_AUTO struct buffer both = {0}, page = {0};
    int st = *docs == NULL ? docs_fetch(client, failure, docs) : 0;
    if (st < 0)
        return st;
    buffer_append_slice(&both, argv[0]);
    buffer_append_u8(&both, ' ');
    buffer_append_slice(&both, argv[1]);
    bool has_two_words = docs_knows(*docs, buffer_slice(&both));
    if (docs_append_help(*docs, has_two_words ? buffer_slice(&both) : argv[0], screen_width(),
                         &page))
        print_buffer(stdout, &page);
    else
        st = failure_set(failure, ST_NOTFOUND,
                         "the server has no help on this command, which was not run.");
    return st;
}

int misplaced_answer(struct client *client, struct docs **docs, const struct slice *argv, size_t at,
                     const char *escape)
{
    struct failure failure;
    enum option_id id = option_of(argv[0], argv[at]);
    CHECK(id != OPTION_COUNT);
    if (id == OPTION_WAIT && slice_is_word(argv[0], "cluster") &&
        is_among(argv[1], "safe-to-stop remove replace"))
        failure_set(&failure, ST_INVALID, "the command was not run: to wait, give --watch.");
    else if (id != OPTION_HELP) /* the word itself may hold a password */
        failure_set(&failure, ST_INVALID,
                    "the command was not run: option --%s %s. If the word is data, %s.",
                    options[id].name,
                    options[id].section == OPTIONS_GENERAL
                        ? "belongs right after `torc`, before any command"
                        : "is not for a command of the server",
                    escape);
    else if (print_help(client, docs, argv, &failure) == 0)
        return CLI_OK;
    failure_print(&failure);
    return CLI_ERROR;
}

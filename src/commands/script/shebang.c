/* The first line of a script, as Redis 7.0 reads it:  #!lua [flags=NAME[,NAME]...] */
#include <string.h>

#include "script/state.h"

static const struct {
    const char *name;
    enum script_flag flag;
} flags[] = {{"no-writes", SCRIPT_NO_WRITES},
             {"allow-oom", SCRIPT_ALLOW_OOM},
             {"allow-stale", SCRIPT_ALLOW_STALE},
             {"no-cluster", SCRIPT_NO_CLUSTER},
             {"allow-cross-slot-keys", SCRIPT_CROSS_SLOT}};

/* Consumes and returns the text up to the first character from `ends`. The delimiter is dropped. */
static struct slice cut(struct slice *rest, const char *ends)
{
    size_t len = 0;
    while (len < rest->len && strchr(ends, rest->data[len]) == NULL)
        len++;
    struct slice part = slice_make(rest->data, len);
    size_t with_end = len < rest->len ? len + 1 : len;
    *rest = slice_make(rest->data + with_end, rest->len - with_end);
    return part;
}

static int refuse(struct buffer *reply, const char *what, struct slice word)
{
    BUFFER_AUTO struct buffer text = {0};
    buffer_printf(&text, "ERR %s", what);
    buffer_append_slice(&text, word);
    reply_out_error(reply, buffer_slice(&text));
    return ST_INVALID;
}

static int read_flags(struct slice names, unsigned *found, struct buffer *reply)
{
    bool more = names.len > 0;
    while (more) {
        struct slice before = names, name = cut(&names, ",");
        more = name.len < before.len;
        size_t i = 0;
        while (i < ARRAY_SIZE(flags) && !slice_equal(name, slice_str(flags[i].name)))
            i++;
        if (i == ARRAY_SIZE(flags))
            return refuse(reply, "Unexpected flag in script shebang: ", name);
        *found |= flags[i].flag;
    }
    return 0;
}

int shebang_read(struct slice *text, unsigned *ret_flags, struct buffer *reply)
{
    if (text->len < 2 || memcmp(text->data, "#!", 2) != 0) {
        *ret_flags = 0;
        return 0;
    }
    const uint8_t *end = memchr(text->data, '\n', text->len);
    if (end == NULL)
        return refuse(reply, "Invalid script shebang", slice_str(""));
    struct slice line = slice_make(text->data, (size_t)(end - text->data));
    struct slice engine = cut(&line, " \t\r");
    if (!slice_equal(engine, slice_str("#!lua")))
        return refuse(reply, "Unexpected engine in script shebang: ", engine);
    unsigned found = SCRIPT_SHEBANG;
    while (line.len > 0) {
        struct slice word = cut(&line, " \t\r");
        int st = 0;
        if (word.len >= 6 && memcmp(word.data, "flags=", 6) == 0)
            st = read_flags(slice_make(word.data + 6, word.len - 6), &found, reply);
        else if (word.len > 0)
            st = refuse(reply, "Unknown lua shebang option: ", word);
        if (st != 0)
            return st;
    }
    *text = slice_make(end, text->len - (size_t)(end - text->data));
    *ret_flags = found;
    return 0;
}

unsigned script_flags(struct slice text)
{
    BUFFER_AUTO struct buffer error = {0};
    unsigned found = 0;
    return shebang_read(&text, &found, &error) == 0 ? found : 0;
}

const char *script_flag_name(unsigned flag)
{
    for (size_t i = 0; i < ARRAY_SIZE(flags); i++)
        if (flags[i].flag == flag)
            return flags[i].name;
    return NULL;
}

/* --- the first line of a library:  #!lua name=NAME --- */

bool library_name_valid(struct slice name)
{
    for (size_t i = 0; i < name.len; i++) {
        unsigned c = name.data[i];
        if ((c | ' ') - 'a' >= 26 && c - '0' >= 10 && c != '_')
            return false;
    }
    return name.len > 0;
}

static struct slice unquoted(struct slice word)
{
    bool quoted = word.len >= 2 && (word.data[0] == '"' || word.data[0] == '\'') &&
                  word.data[word.len - 1] == word.data[0];
    return quoted ? slice_make(word.data + 1, word.len - 2) : word;
}

int script_library_name(struct slice *text, struct slice *ret_name, struct buffer *reply)
{
    const struct slice none = slice_str("");
    if (text->len < 2 || memcmp(text->data, "#!", 2) != 0)
        return refuse(reply, "Missing library metadata", none);
    const uint8_t *end = memchr(text->data, '\n', text->len);
    if (end == NULL)
        return refuse(reply, "Invalid library metadata", none);
    struct slice line = slice_make(text->data + 2, (size_t)(end - text->data) - 2);
    struct slice engine = cut(&line, " \t\r"), name = {0};
    while (line.len > 0) {
        struct slice word = unquoted(cut(&line, " \t\r"));
        if (word.len == 0)
            continue;
        if (word.len < 5 || !slice_is_word(slice_make(word.data, 5), "name="))
            return refuse(reply, "Invalid metadata value given: ", word);
        if (name.data != NULL)
            return refuse(reply, "Invalid metadata value, name argument was given multiple times",
                          none);
        name = unquoted(slice_make(word.data + 5, word.len - 5));
    }
    if (name.data == NULL)
        return refuse(reply, "Library name was not given", none);
    if (!library_name_valid(name))
        return refuse(reply, "Library" NAME_RULE, none);
    if (!slice_is_word(engine, "lua")) {
        BUFFER_AUTO struct buffer rest = {0};
        buffer_printf(&rest, "'%.*s' not found", (int)engine.len, (const char *)engine.data);
        return refuse(reply, "Engine ", buffer_slice(&rest));
    }
    *text = slice_make(end, text->len - (size_t)(end - text->data));
    *ret_name = name;
    return 0;
}

/* Settings from a file, and back into it. config.h describes the two formats.
 *
 * The file is parsed here and not by a library: a long line or a `;` inside a password must not be
 * cut off silently, and CONFIG REWRITE has to keep the user's lines. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/status.h"
#include "base/text.h"
#include "node/config_pattern.h"
#include "node/config_redis.h"
#include "wire/resp.h"

#define INCLUDES_MAX 32

/* Returns the length of the whitespace character at p, or 0. A no-break space, as pasted from web
 * pages, has two bytes. */
static size_t space_at(const uint8_t *p, size_t left)
{
    return left > 0 && isspace(p[0]) ? 1 : left > 1 && p[0] == 0xc2 && p[1] == 0xa0 ? 2 : 0;
}

static struct slice trimmed(struct slice s)
{
    for (size_t n; (n = space_at(s.data, s.len)) > 0;)
        s = slice_make(s.data + n, s.len - n);
    while (s.len > 0 && isspace(s.data[s.len - 1]))
        s.len--;
    if (s.len > 1 && space_at(s.data + s.len - 2, 2) == 2)
        return trimmed(slice_make(s.data, s.len - 2));
    return s;
}

static int hex_digit(int c)
{
    return isdigit(c) ? c - '0' : isxdigit(c) ? tolower(c) - 'a' + 10 : -1;
}

/* Decodes a quoted value. ST_INVALID: no closing quote, text after it, or an unknown escape. */
static int unquote(struct slice quoted, struct buffer *out)
{
    size_t i = 1;
    for (; i < quoted.len && quoted.data[i] != '"'; i++) {
        uint8_t c = quoted.data[i];
        if (c == '\\') {
            if (++i == quoted.len)
                return ST_INVALID;
            c = quoted.data[i];
            if (c == 'x' && i + 2 < quoted.len && hex_digit(quoted.data[i + 1]) >= 0 &&
                hex_digit(quoted.data[i + 2]) >= 0) {
                c = (uint8_t)(hex_digit(quoted.data[i + 1]) * 16 + hex_digit(quoted.data[i + 2]));
                i += 2;
            } else if (c == 'n' || c == 'r' || c == 't') {
                c = c == 'n' ? '\n' : c == 'r' ? '\r' : '\t';
            } else if (c != '"' && c != '\\') {
                return ST_INVALID;
            }
        }
        buffer_append_u8(out, c);
    }
    return i + 1 == quoted.len ? 0 : ST_INVALID;
}

/* --- lines --- */

enum line_kind { LINE_NOTHING, LINE_SETTING, LINE_DIRECTIVE, LINE_HEADING };

struct line {
    enum line_kind kind;
    struct slice text, name, value; /* `value` is set only for LINE_SETTING */
};

/* In a Redis-format file, `requirepass =x` is a directive whose value is "=x". */
static struct line line_split(struct slice text, bool in_redis)
{
    struct line line = {.text = text = trimmed(text)};
    if (text.len == 0 || text.data[0] == '#' || text.data[0] == ';')
        return line;
    if (text.data[0] == '[') {
        line.kind = slice_equal(text, slice_str("[torc]")) ? LINE_NOTHING : LINE_HEADING;
        return line;
    }
    size_t len = 0;
    while (len < text.len && text.data[len] != '=' && !space_at(text.data + len, text.len - len))
        len++;
    struct slice rest = trimmed(slice_make(text.data + len, text.len - len));
    bool equals = rest.len > 0 && rest.data[0] == '=';
    if (equals && in_redis && text.data[len] != '=' && rest.len > 1)
        equals = space_at(rest.data + 1, rest.len - 1) > 0;
    line.name = slice_make(text.data, len);
    line.kind = equals ? LINE_SETTING : LINE_DIRECTIVE;
    if (equals)
        line.value = trimmed(slice_make(rest.data + 1, rest.len - 1));
    return line;
}

static bool is_of_redis(struct slice text)
{
    enum line_kind kind = LINE_NOTHING;
    while (text.len > 0 && kind == LINE_NOTHING)
        kind = line_split(text_line(&text), false).kind;
    return kind == LINE_DIRECTIVE;
}

static bool has_comment(struct slice value)
{
    for (size_t i = 0; i < value.len; i++)
        if ((value.data[i] == '#' || value.data[i] == ';') &&
            (i == 0 || isspace(value.data[i - 1])))
            return true;
    return false;
}

/* --- reading --- */

struct reading {
    struct settings *s;
    config_read_fn *read; /* NULL: no file can be included */
    char *error;
    bool in_redis;
    bool continues; /* the files of --include follow the last line */
    unsigned depth, includes;
    unsigned line_of[CONFIG_COUNT];
    struct config_redis redis;
};

static int refuse(struct reading *r, const char *where, const char *why)
{
    config_error(r->error, "%s: %s", where, why);
    return ST_INVALID;
}

/* Applies a line `name = value`. *ret_index gets the setting's index. */
static int take_setting(struct reading *r, const char *where, const struct line *line,
                        int *ret_index)
{
    BUFFER_AUTO struct buffer plain = {0};
    struct slice value = line->value;
    bool quoted = value.len > 0 && value.data[0] == '"';
    int index = config_find(line->name);
    if (index < 0 && (value.len == 0 || value.data[0] == '=')) /* probably a stray line of base64 */
        return refuse(r, where, "expected the name of a setting");
    if (index < 0) {
        config_error_unknown(r->error, where, line->name);
        return ST_INVALID;
    }
    const char *name = config_name((unsigned)index);
    if (!r->in_redis && r->line_of[index] != 0 && index != CONFIG_INDEX_output_limits) {
        config_error(r->error, "%s: '%s' was set in line %u already", where, name,
                     r->line_of[index]);
        return ST_INVALID;
    }
    int st = 0;
    if (quoted && unquote(value, &plain) != 0)
        st = refuse(r, where,
                    "bad quoting: a quoted value ends with \" and may hold "
                    "\\\" \\\\ \\n \\r \\t \\xHH");
    if (st == 0)
        st = config_set_at(r->s, where, (unsigned)index, quoted ? buffer_slice(&plain) : value,
                           FROM_FILE, r->error);
    if (st < 0 && has_comment(value)) {
        size_t len = strlen(r->error);
        snprintf(r->error + len, CONFIG_ERROR_BYTES - len, ". A comment needs its own line");
    } else if (st == 0 && !quoted && config_looks_quoted(value)) {
        config_warn(
            r->s, "%s: the quotes are part of the value of '%s'. Use plain double quotes, or none",
            where, name);
    } else if (st == 0 && !quoted && has_comment(value)) {
        config_warn(r->s,
                    "%s: what looks like a comment is part of the value of '%s'. Give the comment "
                    "its own line, or put the value in double quotes",
                    where, name);
    }
    r->redis.starts_at_dir[index] = false;
    *ret_index = index;
    return st;
}

static int read_file(struct reading *r, const char *where, const char *path);

static int include_path(struct reading *r, const char *where, const char *path)
{
    if (r->read == NULL || ++r->includes > INCLUDES_MAX)
        return refuse(r, where, "too many files are included: does one include itself?");
    r->depth++;
    int st = read_file(r, where, path);
    r->depth--;
    return st;
}

static int take_include(struct reading *r, const char *where, struct slice name)
{
    MEM_AUTO char *path = config_redis_path(&r->redis, name);
    return include_path(r, where, path);
}

int config_split_words(struct slice line, struct buffer *room, struct buffer *words)
{
    BUFFER_AUTO struct buffer spans = {0};
    buffer_append_slice(room, line);
    if (resp_split_line(room->data, room->len, &spans) < 0)
        return ST_INVALID;
    const struct resp_span *span = (const struct resp_span *)spans.data;
    size_t count = spans.len / sizeof(*span);
    for (size_t i = 0; i < count; i++) {
        struct slice word = slice_make(room->data + span[i].offset, span[i].len);
        buffer_append(words, &word, sizeof(word));
    }
    return (int)count;
}

/* Applies a line `name value ...`. *ret_index gets the index of the changed setting, if any. */
static int take_directive(struct reading *r, const char *where, const struct line *line,
                          int *ret_index)
{
    BUFFER_AUTO struct buffer room = {0}, list = {0};
    if (!r->in_redis)
        return refuse(r, where,
                      "expected 'name = value', as in the lines before. Only a file that begins "
                      "in the format of redis.conf may have both");
    int count = config_split_words(line->text, &room, &list);
    const struct slice *words = (const struct slice *)list.data;
    if (count < 0)
        return refuse(r, where, "a quote is not closed, or no space follows it");
    if (count == 1 && slice_is_word(words[0], "save")) /* a template left the value empty */
        return config_redis_idle(r->s, where, words[0], slice_str(""), r->error);
    if (count < 2)
        return refuse(r, where, "expected a name and a value");
    if (slice_is_word(words[0], "include"))
        return count == 2 ? take_include(r, where, words[1])
                          : refuse(r, where, "include takes one file");
    if (!slice_is_word(words[0], "user"))
        return config_redis_line(&r->redis, r->s, where, words, (unsigned)count, ret_index,
                                 r->error);
    config_redis_user(r->s, where, line->text);
    return 0;
}

static int read_text(struct reading *r, const char *path, struct slice bytes)
{
    BUFFER_AUTO struct buffer decoded = {0};
    char where[CONFIG_WHERE_BYTES], why[TEXT_WHY_BYTES];
    int st = text_read(bytes, &decoded, why);
    if (st < 0)
        return refuse(r, path, why);
    struct slice text = buffer_slice(&decoded);
    if (r->depth == 0)
        r->in_redis = is_of_redis(text);
    for (unsigned number = 1; st == 0 && text.len > 0; number++) {
        struct line line = line_split(text_line(&text), r->in_redis);
        int index = -1;
        snprintf(where, sizeof(where), "%.380s:%u", path, number);
        if (line.kind == LINE_HEADING)
            st = refuse(r, where, "the only heading allowed is [torc]");
        else if (line.kind == LINE_SETTING)
            st = take_setting(r, where, &line, &index);
        else if (line.kind == LINE_DIRECTIVE)
            st = take_directive(r, where, &line, &index);
        if (index >= 0)
            r->line_of[index] = r->s->line[index] = r->depth == 0 ? number : 0;
    }
    if (st == 0 && r->depth == 0 && r->in_redis && !r->continues)
        st = config_redis_end(&r->redis, r->s, path, r->error);
    return st;
}

/* `where` locates the line that includes this file; NULL for the main file. */
static int read_file(struct reading *r, const char *where, const char *path)
{
    MEM_AUTO char *text = NULL;
    size_t len = 0;
    int st = r->read(path, CONFIG_FILE_BYTES_MAX, &text, &len);
    if (st == 0)
        return read_text(r, path, slice_make(text, len));
    if (st == CONFIG_READ_MATCHES && where != NULL) {
        for (size_t at = 0; at < len; at += strlen(text + at) + 1)
            if (include_path(r, where, text + at) < 0)
                return ST_INVALID;
        return 0;
    }
    config_error(r->error, "%s%s%.400s: can't be read: %s", where != NULL ? where : "",
                 where != NULL ? ": " : "", path, status_text(st < 0 ? st : ST_NOTFOUND));
    return ST_INVALID;
}

int config_file_read(struct settings *s, const char *path, const char *const *includes,
                     config_read_fn *read, char error[CONFIG_ERROR_BYTES])
{
    struct reading r = {.s = s, .read = read, .error = error, .continues = *includes != NULL};
    int st = *path != '\0' ? read_file(&r, NULL, path) : 0;
    for (r.in_redis = true; st == 0 && *includes != NULL; includes++)
        st = take_include(&r, "flag --include", slice_str(*includes));
    return st == 0 && r.continues ? config_redis_end(&r.redis, s, "flag --include", error) : st;
}

int config_parse_file(struct settings *s, const char *path, struct slice text,
                      char error[CONFIG_ERROR_BYTES])
{
    return read_text(&(struct reading){.s = s, .error = error}, path, text);
}

void config_where(const struct settings *s, unsigned index, char ret_where[CONFIG_WHERE_BYTES])
{
    ret_where[0] = '\0';
    if (s->file != NULL && s->source[index] == FROM_FILE && s->line[index] != 0)
        snprintf(ret_where, CONFIG_WHERE_BYTES, "%.380s:%u: ", s->file, s->line[index]);
}

/* --- rewriting --- */

/* Whether the value needs no quotes: it would be read back unchanged, without a warning. */
static bool is_plain(struct slice value)
{
    for (size_t i = 0; i < value.len; i++)
        if (value.data[i] < ' ')
            return false;
    return value.len > 0 && value.data[0] != '"' && trimmed(value).len == value.len &&
           !config_looks_quoted(value) && !has_comment(value);
}

void config_append_quoted(struct buffer *out, struct slice value)
{
    buffer_append_u8(out, '"');
    for (size_t i = 0; i < value.len; i++) {
        uint8_t c = value.data[i];
        if (c == '"' || c == '\\')
            buffer_printf(out, "\\%c", c);
        else if (c < ' ')
            buffer_printf(out, "\\x%02x", c);
        else
            buffer_append_u8(out, c);
    }
    buffer_append_u8(out, '"');
}

static void append_setting(const struct settings *s, unsigned index, bool in_redis,
                           struct buffer *out)
{
    char text[CONFIG_VALUE_BYTES_MAX];
    struct slice value = slice_make(text, config_format(s, index, text));
    bool by_alias = in_redis && config_alias(index) != NULL;
    buffer_printf(out, "%s %s", by_alias ? config_alias(index) : config_name(index),
                  in_redis ? "" : "= ");
    if (!in_redis && is_plain(value))
        buffer_append_slice(out, value);
    else
        config_append_quoted(out, value);
    buffer_append_u8(out, '\n');
}

int config_rewrite(const struct settings *s, struct slice old_bytes, struct buffer *out,
                   char error[CONFIG_ERROR_BYTES])
{
    bool written[CONFIG_COUNT] = {false};
    BUFFER_AUTO struct buffer decoded = {0};
    if (text_read(old_bytes, &decoded, error) < 0)
        return ST_INVALID;
    struct slice old_text = buffer_slice(&decoded);
    bool in_redis = is_of_redis(old_text);
    while (old_text.len > 0) {
        struct slice text = text_line(&old_text);
        struct line line = line_split(text, in_redis);
        bool sets = line.kind == LINE_SETTING || (in_redis && line.kind == LINE_DIRECTIVE);
        int index = sets ? config_find(line.name) : -1;
        if (sets && slice_is_word(line.name, "include")) /* may override earlier lines */
            memset(written, 0, sizeof(written));
        if (index < 0 || (in_redis && s->source[index] != FROM_COMMAND)) {
            buffer_append_slice(out, text);
            buffer_append_u8(out, '\n');
        } else if (!written[index]) { /* a second line of output limits merges into the first */
            append_setting(s, (unsigned)index, in_redis, out);
            written[index] = true;
        }
    }
    bool first = true;
    for (unsigned i = 0; i < CONFIG_COUNT; i++) {
        if (written[i] || s->source[i] == FROM_DEFAULT ||
            (in_redis && s->source[i] != FROM_COMMAND))
            continue;
        if (first)
            buffer_append_str(out, "# Written by CONFIG REWRITE\n");
        first = false;
        append_setting(s, i, in_redis, out);
    }
    return 0;
}

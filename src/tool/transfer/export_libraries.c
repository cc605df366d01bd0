#include "transfer/export_libraries.h"

#include <ctype.h>
#include <stdio.h>

#include "client/quote.h"
#include "types/dump_libraries.h"

#define WARNING                                                                                  \
    "function library %.*s uses the name `server`, which only Valkey defines, so Redis may not " \
    "start on the export. For Redis, load the library with `redis` in its place, and export "    \
    "again."

enum use { USE_NONE, USE_POSSIBLE, USE_GLOBAL };

/* Tracks whether a local variable hides the global. In doubt, its scope is taken as too wide. */
struct scope {
    enum { IN_CODE, BEFORE_NAME, AFTER_NAME, IN_FUNCTION_HEAD } place;
    int depth; /* of the blocks that `end` closes */
    bool has_local;
    int local_depth;
};

/* Returns the end of the [[text]] or [=[text]=] that begins at `at`, or NULL if none does. */
static const char *long_text_end(const char *at)
{
    size_t level = *at == '[' ? strspn(at + 1, "=") : 0;
    if (*at != '[' || at[level + 1] != '[')
        return NULL;
    for (; *at != '\0'; at++)
        if (*at == ']' && strspn(at + 1, "=") == level && at[level + 1] == ']')
            return at + level + 2;
    return at;
}

/* A comment is one token, and so is a string. */
static const char *token_end(const char *at)
{
    bool is_comment = at[0] == '-' && at[1] == '-';
    const char *end = long_text_end(is_comment ? at + 2 : at);
    if (end != NULL || is_comment)
        return end != NULL ? end : at + strcspn(at, "\r\n");
    if (*at == '"' || *at == '\'') {
        for (end = at + 1; *end != '\0' && *end != *at; end++)
            end += end[0] == '\\' && end[1] != '\0';
        return end + (*end != '\0');
    }
    for (end = at; isalnum((unsigned char)*end) || *end == '_';)
        end++;
    return end > at ? end : at + (*at == '.' ? strspn(at, ".") : 1);
}

static bool is(struct slice token, const char *text)
{
    return slice_equal(token, slice_str(text));
}

/* Skips spaces and comments. The token is empty at the end of the code. */
static struct slice take_token(const char **at)
{
    while (isspace((unsigned char)**at) || strncmp(*at, "--", 2) == 0)
        *at = token_end(*at);
    const char *start = *at;
    if (*start != '\0')
        *at = token_end(start);
    return slice_make(start, (size_t)(*at - start));
}

static void scope_advance(struct scope *s, struct slice token)
{
    bool in_head = s->place == IN_FUNCTION_HEAD;
    if (is(token, "do") || is(token, "if") || (in_head && is(token, "(")))
        s->depth++;
    else if (is(token, "end"))
        s->depth--;
    s->has_local &= s->depth >= s->local_depth;
    if (is(token, "function") || (in_head && !is(token, ")")))
        s->place = IN_FUNCTION_HEAD;
    else if (is(token, "local") || is(token, "for") || (s->place == AFTER_NAME && is(token, ",")))
        s->place = BEFORE_NAME;
    else
        s->place = s->place == BEFORE_NAME ? AFTER_NAME : IN_CODE;
}

static enum use use_of_server(const char *code)
{
    struct scope scope = {0};
    enum use use = USE_NONE;
    bool is_field = false;
    for (struct slice token = take_token(&code); token.len > 0; token = take_token(&code)) {
        if (!is_field && is(token, "server")) {
            const char *ahead = code;
            bool is_target = is(take_token(&ahead), "=") && *ahead != '=';
            bool declares = scope.place == BEFORE_NAME || scope.place == IN_FUNCTION_HEAD;
            if (declares && !scope.has_local) {
                /* `local server = server` reads the global. */
                scope.has_local = !is_target || !is(take_token(&ahead), "server");
                scope.local_depth = scope.depth;
            } else if (!declares && !is_target) {
                if (!scope.has_local)
                    return USE_GLOBAL;
                use = USE_POSSIBLE;
            }
        }
        is_field = is(token, ".") || is(token, ":");
        scope_advance(&scope, token);
    }
    return use;
}

int export_libraries_check(struct slice dump, bool for_redis, struct failure *failure)
{
    BUFFER_AUTO struct buffer code = {0};
    struct rdb_in in;
    if (!dump_libraries_open(dump, UINT32_MAX, &in))
        return 0; /* of a newer server */
    while (dump_libraries_next(&in, &code)) {
        for (size_t i = 0; i < code.len; i++) /* Lua's strings may hold zero bytes */
            code.data[i] = code.data[i] != 0 ? code.data[i] : ' ';
        buffer_append_u8(&code, 0);
        const char *text = (const char *)code.data, *name = strchrnul(text, '=');
        name += strspn(name, "=\"'");
        int len = (int)strcspn(name, " \t\r\n\"'");
        enum use use = use_of_server(strchrnul(text, '\n'));
        if (use == USE_GLOBAL && for_redis)
            return failure_set(failure, ST_UNSUPPORTED, WARNING, len, name);
        if (use != USE_NONE)
            quote_fprintf(stderr, "torc: " WARNING "\n", len, name);
    }
    return 0;
}

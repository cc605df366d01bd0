#include "transfer/export_libraries.h"

#include <ctype.h>
#include <stdio.h>

#include "client/quote.h"
#include "types/dump_libraries.h"

#define WARNING                                                                                  \
    "function library %.*s uses the name `server`, which only Valkey defines, so Redis may not " \
    "start on the export. For Redis, load the library with `redis` in its place, and export "    \
    "again."

enum use { USE_NONE, USE_POSSIBLE, USE_REGISTERS };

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

static enum use use_of_server(const char *code)
{
    static const char registration[] = "server.register_function";
    bool reads = false, registers = false, assigns = false, is_field = false;
    for (const char *at = code, *end; *at != '\0'; at = end) {
        end = token_end(at);
        if (!is_field && slice_equal(slice_make(at, (size_t)(end - at)), slice_str("server"))) {
            const char *next = end + strspn(end, " \t");
            bool is_target = next[0] == '=' && next[1] != '=';
            assigns |= is_target;
            reads |= !is_target;
            registers |= strncmp(at, registration, strlen(registration)) == 0;
        }
        is_field = end == at + 1 && (*at == '.' || *at == ':');
    }
    return registers && !assigns ? USE_REGISTERS : reads ? USE_POSSIBLE : USE_NONE;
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
        if (use == USE_REGISTERS && for_redis)
            return failure_set(failure, ST_UNSUPPORTED, WARNING, len, name);
        if (use != USE_NONE)
            quote_fprintf(stderr, "torc: " WARNING "\n", len, name);
    }
    return 0;
}

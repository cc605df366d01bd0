#include "cli/typos.h"

#include <ctype.h>
#include <strings.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/number.h"
#include "cli/docs.h"
#include "cli/verbs.h"
#include "client/fields.h"
#include "client/quote.h"

#define TYPED_BYTES 64

struct guess {
    char before[TYPED_BYTES]; /* "", or a first word and a space */
    char typed[TYPED_BYTES];
    const char *meant;
};

/* Takes the first word that is one edit away, but prefers one with two letters swapped. */
static void consider(void *ctx, const char *word)
{
    struct guess *g = ctx;
    const char *a = g->typed, *b = word;
    for (; *a != '\0' && tolower((unsigned char)*a) == *b; a++)
        b++;
    bool both = *a != '\0' && *b != '\0';
    bool swapped = both && tolower((unsigned char)a[0]) == b[1] &&
                   tolower((unsigned char)a[1]) == b[0] && strcasecmp(a + 2, b + 2) == 0;
    bool edited = (*a != '\0' && strcasecmp(a + 1, b) == 0) ||
                  (*b != '\0' && strcasecmp(a, b + 1) == 0) ||
                  (both && strcasecmp(a + 1, b + 1) == 0);
    if (swapped || (edited && g->meant == NULL))
        g->meant = word;
}

static void suggest(const struct docs *docs, const struct slice *argv, size_t at)
{
    struct guess g = {0};
    if (at > 0)
        snprintf(g.before, sizeof(g.before), "%.*s ", (int)argv[0].len, (char *)argv[0].data);
    snprintf(g.typed, sizeof(g.typed), "%.*s", (int)argv[at].len, (char *)argv[at].data);
    verbs_complete(slice_str(g.before), consider, &g);
    for (size_t i = 0; i < docs_count(docs); i++)
        if (strncasecmp(docs_name(docs, i), g.before, strlen(g.before)) == 0)
            consider(&g, docs_name(docs, i) + strlen(g.before));
    if (g.meant != NULL)
        quote_fprintf(stderr, "Did you mean `%s%s`?\n", g.before, g.meant);
}

/* Returns what follows the option in a syntax like "[TTL seconds] [FORCE]", or NULL. */
static const char *behind_option(const char *syntax, struct slice word)
{
    while (*syntax != '\0') {
        size_t len = strspn(syntax, "ABCDEFGHIJKLMNOPQRSTUVWXYZ");
        if (len > 0 && len == word.len && strncasecmp(syntax, (char *)word.data, len) == 0)
            return syntax + len;
        syntax += len > 0 ? len : 1;
    }
    return NULL;
}

static void name_option(const struct docs *docs, size_t argc, const struct slice *argv)
{
    BUFFER_AUTO struct buffer syntax = {0};
    docs_append_hint(docs, 2, argv, &syntax);
    buffer_append_u8(&syntax, '\0');
    for (size_t i = 3; i < argc && syntax.len > 1; i++) {
        const char *rest = behind_option((const char *)syntax.data, argv[i]);
        bool takes_value = rest != NULL && rest[0] == ' ' && rest[1] != '|';
        if (rest == NULL || (takes_value && i + 1 == argc)) {
            quote_fprintf(stderr, "`%.*s` %s: see `help keyspace %.*s`.\n", (int)argv[i].len,
                          (char *)argv[i].data, rest == NULL ? "is not an option" : "needs a value",
                          (int)argv[1].len, (char *)argv[1].data);
            return;
        }
        i += takes_value;
    }
}

static bool name_of_number(struct client *client, size_t argc, const struct slice *argv,
                           const struct resp_reply *reply, char name[CLIENT_KEYSPACE_BYTES_MAX + 1])
{
    struct failure ignored;
    REPLY_AUTO struct resp_reply list = {0};
    int64_t db;
    if (argc < 3 || !slice_is_word(argv[0], "keyspace") || !isatty(STDERR_FILENO) ||
        !client_error_is(reply, "ERR there is no keyspace") || number_parse_i64(argv[2], &db) < 0 ||
        db <= 0 ||
        client_call_words(client, &ignored, &list, 3,
                          (const char *[]){"KEYSPACE", "LIST", "DETAILS"}) < 0)
        return false;
    for (size_t i = 0; i < list.count; i++)
        if (fields_int(&list.items[i], "db", 0) == db)
            return snprintf(name, CLIENT_KEYSPACE_BYTES_MAX + 1, "%s",
                            fields_text(&list.items[i], "name")) > 0;
    return false;
}

struct slice *typos_resolve_number(struct client *client, size_t argc, const struct slice *argv,
                                   const struct resp_reply *reply)
{
    char name[CLIENT_KEYSPACE_BYTES_MAX + 1];
    for (size_t i = 1; i < argc; i++)
        if (slice_is_word(argv[i], "drop") || slice_is_word(argv[i], "flush") ||
            slice_is_word(argv[i], "force"))
            return NULL;
    if (!name_of_number(client, argc, argv, reply, name))
        return NULL;
    quote_fprintf(stderr, "That is the number of keyspace `%s`.\n", name);
    struct slice *named = mem_alloc(argc * sizeof(*argv) + sizeof(name));
    memcpy(named, argv, argc * sizeof(*argv));
    named[2] = slice_str(memcpy(named + argc, name, strlen(name) + 1));
    return named;
}

void typos_explain(struct client *client, size_t argc, const struct slice *argv,
                   const struct resp_reply *reply)
{
    struct failure ignored;
    struct docs *docs = NULL;
    char name[CLIENT_KEYSPACE_BYTES_MAX + 1];
    if (name_of_number(client, argc, argv, reply, name)) {
        fflush(stdout);
        quote_fprintf(stderr, "That is the number of keyspace `%s`: give its name.\n", name);
    }
    bool second = argc > 1 && client_error_is(reply, "ERR unknown subcommand");
    bool option = argc > 3 && slice_is_word(argv[0], "keyspace") &&
                  client_error_is(reply, "ERR syntax error");
    if (!(second || option || client_error_is(reply, "ERR unknown command")) ||
        !isatty(STDERR_FILENO) || docs_fetch(client, &ignored, &docs) < 0)
        return;
    fflush(stdout);
    if (option)
        name_option(docs, argc, argv);
    else
        suggest(docs, argv, second ? 1 : 0);
    docs_free(docs);
}

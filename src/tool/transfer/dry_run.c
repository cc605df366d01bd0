#include "transfer/dry_run.h"

#include <ctype.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>

#include "base/check.h"
#include "client/keyspaces.h"
#include "transfer/source.h"
#include "types/element.h"

#define CLUSTER_COMMAND_BYTES ((uint64_t)8 << 20) /* cluster-command-bytes-max: least default */
#define TRIED_WORDS_MAX       6

/* The commands of an import. */
static const struct form {
    const char *name;
    size_t key;     /* the key's index in argv */
    size_t words;   /* minimum argc */
    size_t element; /* the first element's index in argv; 0: no elements */
    bool needs_strong;
} forms[] = {
    {"SET", 1, 3, 0, false},     {"VSET", 1, 4, 0, false},      {"DEL", 1, 2, 0, false},
    {"PEXPIRE", 1, 3, 0, false}, {"PEXPIREAT", 1, 3, 0, false}, {"HSET", 1, 4, 2, true},
    {"SADD", 1, 3, 2, true},     {"RPUSH", 1, 3, 2, true},      {"ZADD", 1, 4, 3, true},
    {"XADD", 1, 5, 3, true},     {"XSETID", 1, 3, 0, true},     {"XGROUP", 2, 5, 0, true},
    {"XCLAIM", 1, 6, 0, true},   {"HSETEX", 1, 6, 6, true},
};

static const struct form *form_of(struct slice name)
{
    size_t i = 0;
    while (!slice_is_word(name, forms[i].name))
        CHECK(++i < ARRAY_SIZE(forms));
    return &forms[i];
}

/* --- checks of each command; only the first error is kept --- */

static void check_length(uint64_t bytes, uint64_t limit, const char *what, const char *setting,
                         struct buffer *error)
{
    if (error->len == 0 && bytes > limit)
        buffer_printf(error, "ERR %s is longer than %s (%" PRIu64 " bytes)", what, setting, limit);
}

static void check_lengths(const struct dry_run *d, const struct form *form, size_t argc,
                          const struct slice *argv, struct buffer *error)
{
    uint64_t all = 0, elements = 0;
    check_length(argv[form->key].len, d->limits.key_bytes_max, "key", "key-bytes-max", error);
    for (size_t i = 0; i < argc; i++) {
        if (i > form->key)
            check_length(argv[i].len, d->limits.value_bytes_max, "value", "value-bytes-max", error);
        check_length(argv[i].len, d->bulk_bytes_max, "value", "proto-max-bulk-len", error);
        all += argv[i].len;
        elements += form->element != 0 && i >= form->element ? argv[i].len : 0;
    }
    check_length(all, d->command_bytes_max, "the command", "cluster-command-bytes-max", error);
    /* part_store() gives a long element a command of its own. */
    check_length(elements, ELEMENT_BYTES_MAX, "an element", "a collection allows", error);
    if (slice_is_word(argv[0], "ZADD")) /* a member is stored by name and by score */
        check_length(2 * elements, d->command_bytes_max, "what the command writes",
                     "cluster-command-bytes-max", error);
}

static bool is_score(struct slice text)
{
    long double score;
    return number_parse_float(text, &score) == 0 && (isinf(score) || !isinf((double)score));
}

/* Returns the server's error for an invalid score or entry id, or NULL. */
static const char *syntax_error(struct dry_run *d, size_t argc, const struct slice *argv)
{
    for (size_t i = 2; i < argc && slice_is_word(argv[0], "ZADD"); i += 2)
        if (!is_score(argv[i]))
            return "ERR value is not a valid float";
    if (slice_is_word(argv[0], "DEL"))
        d->last_id = STREAM_ID_MIN;
    if (!slice_is_word(argv[0], "XADD") ||
        (argv[2].len > 0 && argv[2].data[argv[2].len - 1] == '*'))
        return NULL;
    const struct stream_id previous = d->last_id;
    if (!stream_id_parse(argv[2], 0, &d->last_id))
        return "ERR Invalid stream ID specified as stream command argument";
    if (!stream_id_less(previous, d->last_id))
        return "ERR The ID specified in XADD is equal or smaller than the target stream top item";
    return NULL;
}

/* --- queries to the server --- */

/* Probes the keyspace's mode with reads, which are refused just as the writes would be. KEYSPACE
 * INFO needs more rights, and counts keys. */
static int learn_mode(struct dry_run *d, struct slice key, struct failure *failure)
{
    REPLY_AUTO struct resp_reply string = {0}, list = {0};
    int st =
        client_call(d->client, 2, (struct slice[]){slice_str("STRLEN"), key}, failure, &string);
    if (st == 0)
        st = client_call(d->client, 2, (struct slice[]){slice_str("LLEN"), key}, failure, &list);
    d->has_siblings = client_error_is(&string, "NEEDCONTEXT");
    bool refused = client_error_is(&list, "NEEDSTRONG") || client_error_is(&list, "NEEDCONTEXT");
    snprintf(d->collections_error, sizeof(d->collections_error), "%s",
             refused ? (const char *)list.data : "");
    return st;
}

/* The server checks a command when it queues it. The command is sent only after MULTI has
 * succeeded, and EXEC is never sent. */
static int try_rights(struct dry_run *d, const struct form *form, const struct slice *argv,
                      struct buffer *error, struct failure *failure)
{
    REPLY_AUTO struct resp_reply multi = {0}, queued = {0}, discard = {0};
    struct slice words[TRIED_WORDS_MAX];
    for (size_t i = 0; i < form->words; i++)
        words[i] = i <= form->key ? argv[i] : slice_str("1");
    int st = client_call_words(d->client, failure, &multi, 1, (const char *[]){"MULTI"});
    if (client_error_is(&multi, "NOPERM") && !d->warned_of_rights) {
        d->warned_of_rights = true;
        fputs("torc: this user may not run MULTI, so the dry run can't check its right to write.\n",
              stderr);
    }
    if (st < 0 || multi.type != RESP_REPLY_STATUS)
        return st;
    st = client_call(d->client, form->words, words, failure, &queued);
    if (st == 0)
        st = client_call_words(d->client, failure, &discard, 1, (const char *[]){"DISCARD"});
    if (discard.type != RESP_REPLY_STATUS)
        client_disconnect(d->client);
    if (client_error_is(&queued, "NOPERM") || client_error_is(&queued, "DISKFULL") ||
        client_error_is(&queued, "OOM"))
        buffer_append_slice(error, resp_reply_text(&queued));
    return st;
}

static int predict(void *ctx, size_t argc, const struct slice *argv, struct buffer *error,
                   struct failure *failure)
{
    struct dry_run *d = ctx;
    const struct form *form = form_of(argv[0]);
    unsigned bit = 1u << (form - forms);
    int st = 0;
    check_lengths(d, form, argc, argv, error);
    if (error->len == 0 && d->client != NULL && !(d->tried & bit)) {
        st = d->tried == 0 && !d->is_new ? learn_mode(d, argv[form->key], failure) : 0;
        if (st == 0)
            st = try_rights(d, form, argv, error, failure);
        bool may_evict;
        if (st == 0 && d->tried == 0 && !d->is_new && error->len == 0)
            st = keyspaces_check_limit(d->client, failure, &may_evict);
        d->tried |= st == 0 ? bit : 0;
    }
    const char *text = syntax_error(d, argc, argv);
    if (form->needs_strong && d->collections_error[0] != '\0')
        text = d->collections_error;
    if (d->has_siblings && slice_is_word(argv[0], "SET"))
        text = "NEEDCONTEXT the sink sends VSET instead";
    if (error->len == 0 && text != NULL)
        buffer_append_str(error, text);
    return st;
}

static void learn_limits(struct dry_run *d, bool is_cluster)
{
    d->limits = limits_learn(d->client);
    limits_learn_one(d->client, "proto-max-bulk-len", &d->bulk_bytes_max);
    if (d->bulk_bytes_max == UINT64_MAX)
        fputs("torc: the server refuses CONFIG GET, so the dry run assumes the default limits.\n",
              stderr);
    if (is_cluster) {
        d->command_bytes_max = CLUSTER_COMMAND_BYTES;
        limits_learn_one(d->client, "cluster-command-bytes-max", &d->command_bytes_max);
    }
}

static int go_on_without_server(const char *why)
{
    fprintf(stderr,
            "torc: the server %s, so the dry run assumes a standalone node with the default "
            "limits.\n",
            why);
    return 0;
}

int dry_run_begin(struct dry_run *d, struct client *client, struct sink *sink,
                  struct failure *failure)
{
    REPLY_AUTO struct resp_reply hello = {0};
    *d = (struct dry_run){.limits = {SOURCE_KEY_BYTES_MAX, SOURCE_VALUE_BYTES_MAX},
                          .bulk_bytes_max = UINT64_MAX,
                          .command_bytes_max = UINT64_MAX};
    sink_set_dry(sink, predict, d);
    int st = client_call_words(client, failure, &hello, 1, (const char *[]){"HELLO"});
    /* Checking a file needs no credentials. With --keyspace, NOAUTH comes from the SELECT. */
    if (client_error_is(&hello, "NOAUTH") || (st == ST_DENIED && strstr(failure->text, "NOAUTH")))
        return go_on_without_server("requires a password");
    if (st == ST_DENIED || st == ST_AGAIN)
        return st;
    if (st < 0 || client_error_is(&hello, "DENIED"))
        return go_on_without_server("can't be reached");
    d->client = client;
    learn_limits(d, client_hello_clustered(&hello));
    return 0;
}

static bool can_be_created(const char *keyspace)
{
    for (const char *c = keyspace; *c != '\0'; c++)
        if (!isalnum((unsigned char)*c) && strchr("._:-", *c) == NULL)
            return false;
    return !keyspaces_is_numbered(keyspace);
}

int dry_run_use(struct dry_run *d, const char *keyspace, struct failure *failure)
{
    bool created;
    if (d->client == NULL)
        return 0;
    int st = keyspaces_use(d->client, keyspace, false, failure, &created);
    d->is_new = st == ST_DENIED && can_be_created(keyspace) && !strstr(failure->text, "NOPERM");
    d->tried = 0;
    d->has_siblings = false;
    d->collections_error[0] = '\0';
    /* Database 0 stands in, so that the sink does not keep the previous keyspace's SIBLINGS. */
    return d->is_new ? keyspaces_use(d->client, "0", false, failure, &created) : st;
}

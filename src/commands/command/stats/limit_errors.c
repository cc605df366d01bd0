#include "command/stats/limit_errors.h"

#include "acl/rights.h"
#include "base/glob.h"
#include "call/refusal.h"
#include "command/atomic/eval.h"
#include "command/atomic/functions.h"
#include "command/session_state.h"
#include "node/refused.h"
#include "wire/resp_quote.h"

#define WORD_SHOWN_BYTES 64

/* The first match counts. Patterns are anchored, since other errors may quote a client's words.
 * They are specific, since a script may return any text. */
static const struct {
    enum refused_limit limit;
    const char *pattern;
} texts[] = {
    {REFUSED_ELECTION, "The command ran for longer than *election-timeout*"},
    {REFUSED_ELECTION, "The script was stopped, * the most in a cluster*"},
    {REFUSED_TIME, "The command ran for longer than *"},
    {REFUSED_TIME, "The script was stopped, as it ran for longer than *"},
    {REFUSED_TIME, "it ran for longer than *"},
    {REFUSED_TRANSACTION, "TRYAGAIN the transaction's keys could not all be locked and read *"},
    {REFUSED_TRANSACTION, "TRYAGAIN the transaction, or long commands before it, ran *"},
    {REFUSED_WRITES, "the transaction's keys and values in one partition * the fixed limit*"},
    {REFUSED_READS, "what the transaction reads in one partition * the fixed limit*"},
    {REFUSED_COMMAND, "The command would write *cluster-command-bytes-max*"},
    {REFUSED_COMMAND, "the command is longer than *"},
    {REFUSED_COMMAND, "it is longer than cluster-command-bytes-max*"},
    {REFUSED_COMMAND, "the transaction's keys and values in one partition *"},
    {REFUSED_COMMAND, "what the transaction reads in one partition *"},
    {REFUSED_COMMAND, "string exceeds maximum allowed size (cluster-command-bytes-max*"},
    {REFUSED_VALUE, "string exceeds maximum allowed size (value-bytes-max*"},
    {REFUSED_VALUE, "value is longer than value-bytes-max*"},
    {REFUSED_VALUE, "a HyperLogLog needs *"},
    {REFUSED_KEY, "key is longer than key-bytes-max*"},
    {REFUSED_MULTI, "the transaction is larger than multi-bytes-max*"},
    {REFUSED_MULTI, "too many keys are watched*"},
    {REFUSED_BULK, "string exceeds maximum allowed size (proto-max-bulk-len*"},
    {REFUSED_BULK, "Protocol error: invalid bulk length"},
    {REFUSED_QUERY, "Protocol error: the request is larger than *"},
    {REFUSED_MEMORY, "a request of more than * does not fit in this node's memory*"},
    {REFUSED_MEMORY, "The reply would be longer than * fits in this node's memory*"},
    {REFUSED_MEMORY, "the reply would be too large* raise the memory limit *"},
    {REFUSED_RATE, "a large request arrived at less than *"},
    {REFUSED_MESSAGE, "the message is longer than pubsub-peer-bytes*"},
    {REFUSED_SCRIPT_MEMORY, "The script was stopped, as it needed more memory *"},
    {REFUSED_SCRIPT_CACHE, "the scripts that were loaded fill *"},
    {REFUSED_CACHE, "the keys of this command don't fit in memory *"},
    {REFUSED_MEMORY, "the *values that it reads and writes need more memory *"},
    {REFUSED_MEMORY, "The command would write more than * (more memory for *"},
    {REFUSED_MEMORY, "The command would sort more than * (more memory for *"},
    {REFUSED_MEMORY, "The payload would be longer than * (more memory for *"},
    {REFUSED_MEMORY, "it may write more than * (more memory for *"},
    {REFUSED_MEMORY, "the script writes more than * (more memory for *"},
    {REFUSED_ARGUMENTS, "Protocol error: invalid multibulk length"},
    {REFUSED_ARGUMENTS, "Protocol error: too big inline request"},
    {REFUSED_ARGUMENTS, "An element of a collection can be at most *"},
    {REFUSED_ARGUMENTS, "a value in a keyspace with siblings has at most *"},
    {REFUSED_ARGUMENTS, "The payload is too long *"},
    {REFUSED_ARGUMENTS, "the name of a channel has up to *"},
    {REFUSED_ARGUMENTS, "more than * them in several steps*"},
    {REFUSED_ARGUMENTS, "a command can block on at most *"},
    {REFUSED_ARGUMENTS, "matching the pattern takes too long*"},
    {REFUSED_ARGUMENTS, "ETCD 3 etcdserver: too many operations *"},
    {REFUSED_ARGUMENTS, "ETCD 3 etcdserver: request is too large*"},
    {REFUSED_ARGUMENTS, "ETCD 3 torc: * at most *"},
    {REFUSED_READS, "ETCD 8 torc: too much data *"},
    {REFUSED_READS, "The reply would be longer than *"},
    {REFUSED_READS, "the reply would be too large*"},
    {REFUSED_READS, "the reply is too long *"},
    {REFUSED_READS, "The script's reply is longer than *"},
    {REFUSED_READS, "the command's reply is longer than *"},
    {REFUSED_READS, "its replies are longer than *"},
    {REFUSED_READS, "replies of more than *"},
    {REFUSED_READS, "The payload would be longer than *"},
    {REFUSED_READS, "the transaction reads more than *"},
    {REFUSED_READS, "The command would sort more than *"},
    {REFUSED_READS, "The patterns name more than *"},
    {REFUSED_READS, "the HyperLogLogs have more than *"},
    {REFUSED_READS, "too many keys for a script*"},
    {REFUSED_READS, "Insufficient memory, * for LCS*"},
    {REFUSED_WRITES, "The command would write more than *"},
    {REFUSED_WRITES, "it may write more than *"},
    {REFUSED_WRITES, "the * writes more than * MiB at once*"},
    {REFUSED_WRITES, "the * publishes more than * MiB*"},
    {REFUSED_WRITES, "SIBLINGS the key would have more than *"},
};

static struct slice without(struct slice text, const char *prefix)
{
    size_t len = strlen(prefix);
    bool has = text.len >= len && memcmp(text.data, prefix, len) == 0;
    return has ? slice_make(text.data + len, text.len - len) : text;
}

/* Returns REFUSED_LIMIT_COUNT if the error reports no limit. */
static enum refused_limit limit_of(struct slice error)
{
    if (!glob_match(slice_str("[A-Z][A-Z]*"), error, false))
        return REFUSED_LIMIT_COUNT; /* only a script's own error lacks a code */
    error.len = error.len < REFUSAL_EXEC_BYTES ? error.len : REFUSAL_EXEC_BYTES;
    error = without(without(without(error, "ERR "), REFUSAL_EXEC_TEXT), "of: ");
    for (size_t i = 0; i < ARRAY_SIZE(texts) && error.len > 0; i++)
        if (texts[i].pattern[0] == (char)error.data[0] &&
            glob_match(slice_str(texts[i].pattern), error, false))
            return texts[i].limit;
    return REFUSED_LIMIT_COUNT;
}

static void append_word(struct buffer *out, const char *label, struct slice word)
{
    buffer_printf(out, "%s ", label);
    bool cut = resp_quote(out, word, out->len + WORD_SHOWN_BYTES) < word.len;
    buffer_append_str(out, cut ? "..., " : ", ");
}

static void append_arguments(struct buffer *out, const struct command *cmd,
                             const struct slice *argv, int argc)
{
    if (functions_calls(cmd)) {
        append_word(out, "function", argv[1]);
    } else if (cmd->flags & CMD_SCRIPT) {
        char sha1[EVAL_SHA1_BYTES];
        eval_sha1(&(struct call){.command = cmd, .argv = argv, .argc = argc}, sha1);
        buffer_printf(out, "script %.*s, ", EVAL_SHA1_BYTES, sha1);
    }
    int first = command_keys(cmd, argv, argc).at;
    if (first != 0)
        append_word(out, "key", argv[first]);
}

void limit_errors_note(const struct session *s, struct slice error, const struct command *cmd,
                       const struct slice *argv, int argc)
{
    enum refused_limit limit = limit_of(error);
    if (limit == REFUSED_LIMIT_COUNT || session_needs_auth(s)) /* strangers raise no alert */
        return;
    BUFFER_AUTO struct buffer details = {0};
    if (cmd != NULL && command_arity_ok(cmd, argc))
        append_arguments(&details, cmd, argv, argc);
    append_word(&details, "user", slice_str(s->user->name));
    if (s->name != NULL)
        append_word(&details, "client", slice_str(s->name));
    buffer_printf(&details, "from %s", s->peer);
    refused_add(s->front->node->refused, limit, front_now_us(s->front),
                slice_str(cmd != NULL ? cmd->name : "a request"), buffer_slice(&details));
}

static bool may_run(const struct session *s, const char *command, const char *subcommand)
{
    const struct slice argv[] = {slice_str(command), slice_str(subcommand)};
    const struct command *cmd = command_resolve(argv, 2);
    int arg;
    return cmd != NULL && !cmd->disabled && rights_check(s->user, cmd, argv, 2, &arg) == RIGHTS_YES;
}

bool limit_errors_shows_clients(const struct session *s)
{
    return s != NULL && may_run(s, "client", "list") && may_run(s, "slowlog", "get");
}

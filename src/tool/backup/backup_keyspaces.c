#include "backup/backup_keyspaces.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "client/interrupt.h"
#include "client/keyspaces.h"
#include "client/quote.h"
#include "client/retry.h"

#define NUMBER_BYTES 24
#define WORDS_MAX    16
#define MERGE_TEXT   "say --merge: then keys of the backup take the place of those of the same name."

/* --- new keyspaces --- */

static unsigned majority(unsigned replicas)
{
    return replicas / 2 + 1;
}

/* An older backup does not say how many replicas the databases of a cluster with --mode quorum had,
 * or a keyspace that shared them. */
static unsigned replicas_before(const struct backup_target *t, const struct backup_keyspace *k)
{
    if (k->replicas != 0 || k->write == 0)
        return k->replicas;
    unsigned asked = k->read > k->write ? k->read : k->write;
    return asked > t->replicas ? asked : t->replicas;
}

static unsigned fit_level(unsigned level, unsigned before, unsigned replicas)
{
    if (level == majority(before))
        return majority(replicas);
    return level < replicas ? level : replicas;
}

struct backup_target_keyspace backup_keyspace_fit(const struct backup_target *t,
                                                  const struct backup_keyspace *k)
{
    struct backup_target_keyspace fit = {.ttl_s = (k->ttl_ms + 999) / 1000,
                                         .one_partition = k->one_partition};
    if (!t->clustered)
        return fit;
    unsigned before = replicas_before(t, k), most = t->members != 0 ? t->members : before;
    /* Keyspace 0 may be set to more replicas than there are nodes; they are added as nodes join. */
    if (k->write == 0 && !t->quorum && t->replicas > most && t->replicas <= before)
        most = t->replicas;
    fit.replicas = before < most ? before : most;
    if (k->write > 0) {
        fit.siblings = k->siblings;
        fit.read = fit_level(k->read, before, fit.replicas);
        fit.write = fit_level(k->write, before, fit.replicas);
    }
    return fit;
}

void backup_keyspace_describe(const struct backup_target_keyspace *kind, struct buffer *out)
{
    buffer_append_str(out, kind->write > 0 ? "MODE quorum" : "MODE strong");
    if (kind->siblings)
        buffer_append_str(out, " SIBLINGS");
    if (kind->replicas > 0)
        buffer_printf(out, " REPLICAS %u", kind->replicas);
    if (kind->write > 0)
        buffer_printf(out, " READ %u WRITE %u", kind->read, kind->write);
    if (kind->ttl_s > 0)
        buffer_printf(out, " TTL %" PRIu64, kind->ttl_s);
    if (kind->one_partition)
        buffer_append_str(out, " PARTITIONS 1");
    if (kind->number != 0)
        buffer_printf(out, " DB %u", kind->number);
    if (kind->history_s != 0)
        buffer_printf(out, " HISTORY %" PRIu64, kind->history_s);
    if (kind->atomic)
        buffer_append_str(out, " ATOMIC yes");
    if (kind->limit.bytes != 0)
        buffer_printf(out, " MAXSIZE %" PRIu64 " POLICY %s", kind->limit.bytes, kind->limit.policy);
}

void backup_keyspace_tell_fit(const struct backup_target *t, const struct backup_keyspace *k,
                              const char *name)
{
    BUFFER_AUTO struct buffer was = {0}, is = {0};
    struct backup_target_keyspace fit = backup_keyspace_fit(t, k);
    if (!t->clustered && k->write > 0) {
        fprintf(stderr,
                "torc: WARNING: keyspace %s is of MODE quorum in the backup, and becomes strong: a "
                "standalone server has no other mode. It stays strong when nodes join. To keep the "
                "mode, restore into a cluster.\n",
                name);
        return;
    }
    unsigned before = replicas_before(t, k);
    if (before <= 1 || before == fit.replicas)
        return;
    fit.replicas = t->clustered ? fit.replicas : 1;
    fit.ttl_s = 0;
    fit.one_partition = fit.siblings = false;
    backup_keyspace_describe(
        &(struct backup_target_keyspace){.replicas = before, .read = k->read, .write = k->write},
        &was);
    backup_keyspace_describe(&fit, &is);
    fprintf(stderr,
            "torc: keyspace %s has %.*s in the backup, and gets %.*s, as there are fewer nodes. "
            "KEYSPACE ALTER raises the numbers when more have joined.\n",
            name, (int)was.len, (const char *)was.data, (int)is.len, (const char *)is.data);
}

struct words {
    struct slice list[WORDS_MAX];
    char numbers[WORDS_MAX][NUMBER_BYTES];
    size_t count;
};

/* Omits the option if the value is 0, so that the server's default applies. */
static void add_option(struct words *w, const char *name, uint64_t value)
{
    if (value == 0)
        return;
    char *number = w->numbers[w->count];
    snprintf(number, NUMBER_BYTES, "%" PRIu64, value);
    w->list[w->count++] = slice_str(name);
    w->list[w->count++] = slice_str(number);
}

static int create(struct client *client, const char *name, bool quorum,
                  const struct backup_target_keyspace *kind, struct failure *failure)
{
    struct resp_reply reply;
    struct words w = {.list = {slice_str("KEYSPACE"), slice_str("CREATE"), slice_str(name),
                               slice_str("MODE"), slice_str("quorum")},
                      .count = quorum ? 5 : 3};
    if (kind->siblings)
        w.list[w.count++] = slice_str("SIBLINGS");
    add_option(&w, "REPLICAS", kind->replicas);
    add_option(&w, "READ", kind->read);
    add_option(&w, "WRITE", kind->write);
    add_option(&w, "TTL", kind->ttl_s);
    add_option(&w, "PARTITIONS", kind->one_partition);
    int st = retry_call(client, w.count, w.list, failure, &reply);
    if (st < 0)
        return st;
    if (reply.type == RESP_REPLY_ERROR)
        st = failure_set(failure, client_error_is(&reply, "ERR") ? ST_INVALID : ST_DENIED,
                         "keyspace %s can't be created as the backup has it: %.*s%s", name,
                         (int)reply.len, (const char *)reply.data, client_advice(&reply));
    resp_reply_free(&reply);
    return st;
}

int backup_keyspace_create(struct client *client, const struct backup_target *t,
                           const struct backup_keyspace *k, const char *name, bool with_ttl,
                           struct failure *failure)
{
    struct backup_target_keyspace fit = backup_keyspace_fit(t, k);
    bool quorum = fit.write > 0;
    unsigned usual = majority(replicas_before(t, k));
    /* Omit READ and WRITE if they are a majority: the default adapts when REPLICAS is raised. */
    fit.read = k->read == usual ? 0 : fit.read;
    fit.write = k->write == usual ? 0 : fit.write;
    fit.ttl_s = with_ttl ? fit.ttl_s : 0;
    int st = create(client, name, quorum, &fit, failure);
    if (st == ST_INVALID && quorum) {
        struct failure why = *failure;
        return failure_set(failure, st,
                           "no key was restored: %.400s. To restore into a keyspace of another "
                           "kind, create that first.",
                           why.text);
    }
    if (st != ST_INVALID || fit.replicas == 0)
        return st;
    fprintf(stderr, "torc: %s. It gets the replicas of keyspace 0.\n", failure->text);
    fit.replicas = 0;
    return create(client, name, false, &fit, failure);
}

int backup_keyspace_set_home(struct client *client, const char *name, struct failure *failure)
{
    struct backup_target_keyspace there;
    struct resp_reply reply = {0};
    int st = backup_target_keyspace(client, name, failure, &there);
    if (st == 0 && there.keys > 0)
        return failure_set(failure, ST_EXISTS,
                           "no key was restored: keyspace %s was empty, and has keys now, which "
                           "PARTITIONS 1 would delete. Stop its clients, and restore again.",
                           name);
    if (st == 0)
        st = client_call_words(
            client, failure, &reply, 6,
            (const char *[]){"KEYSPACE", "ALTER", name, "PARTITIONS", "1", "FLUSH"});
    if (st < 0)
        return st;
    if (reply.type == RESP_REPLY_ERROR)
        st = failure_set(failure, ST_DENIED,
                         "no key was restored: keyspace %s can't get PARTITIONS 1 as the backup "
                         "has it: %.*s%s. With --merge it stays as it is.",
                         name, (int)reply.len, (const char *)reply.data, client_advice(&reply));
    resp_reply_free(&reply);
    return st;
}

int backup_keyspace_set_number(struct client *client, const char *name, unsigned number,
                               struct failure *failure)
{
    char digits[NUMBER_BYTES];
    struct resp_reply reply;
    snprintf(digits, sizeof(digits), "%u", number);
    int st = retry_call_words(client, failure, &reply, 5,
                              (const char *[]){"KEYSPACE", "ALTER", name, "DB", digits});
    if (st < 0)
        return st;
    if (client_error_is(&reply, "ERR"))
        quote_fprintf(
            stderr,
            "torc: WARNING: keyspace %s has DB %u in the backup, but gets no number here, so "
            "clients of database %u don't reach it: %.*s\n",
            name, number, number, (int)reply.len, (const char *)reply.data);
    else if (reply.type == RESP_REPLY_ERROR)
        st = failure_set(failure, ST_DENIED,
                         "no key was restored: keyspace %s can't get DB %u: %.*s%s", name, number,
                         (int)reply.len, (const char *)reply.data, client_advice(&reply));
    resp_reply_free(&reply);
    return st;
}

/* policy: NULL, except with MAXSIZE. */
static int set_or_warn(struct client *client, const char *name, const char *option,
                       const char *value, const char *policy, struct failure *failure)
{
    struct resp_reply reply;
    int st = retry_call_words(
        client, failure, &reply, policy != NULL ? 8 : 5,
        (const char *[]){"KEYSPACE", "ALTER", name, option, value, "POLICY", policy, "FORCE"});
    if (st < 0)
        return st;
    if (reply.type == RESP_REPLY_ERROR)
        fprintf(stderr,
                "torc: WARNING: keyspace %s has %s %s in the backup, but setting it here "
                "failed: %.*s\n",
                name, option, value, (int)reply.len, (const char *)reply.data);
    resp_reply_free(&reply);
    return 0;
}

int backup_keyspace_set_history(struct client *client, const char *name, uint64_t seconds,
                                struct failure *failure)
{
    char digits[NUMBER_BYTES];
    snprintf(digits, sizeof(digits), "%" PRIu64, seconds);
    return set_or_warn(client, name, "HISTORY", digits, NULL, failure);
}

int backup_keyspace_set_atomic(struct client *client, const char *name, struct failure *failure)
{
    return set_or_warn(client, name, "ATOMIC", "yes", NULL, failure);
}

int backup_keyspace_set_limit(struct client *client, const char *name,
                              const struct backup_limit *limit, struct failure *failure)
{
    char digits[NUMBER_BYTES];
    snprintf(digits, sizeof(digits), "%" PRIu64, limit->bytes);
    return set_or_warn(client, name, "MAXSIZE", digits, limit->policy, failure);
}

/* --- existing keys --- */

/* ST_NOTFOUND: no key of the client's keyspace matches. */
static int find_match(struct client *client, const char *pattern, struct failure *failure)
{
    BUFFER_AUTO struct buffer cursor = {0};
    buffer_append_str(&cursor, "0");
    for (;;) {
        struct resp_reply reply;
        const struct slice words[] = {slice_str("SCAN"),  buffer_slice(&cursor), slice_str("MATCH"),
                                      slice_str(pattern), slice_str("COUNT"),    slice_str("1000")};
        if (interrupt_pending())
            return failure_set(failure, ST_AGAIN, "interrupted.");
        int st = retry_read(client, ARRAY_SIZE(words), words, failure, &reply);
        if (st < 0)
            return st;
        if (reply.type != RESP_REPLY_ARRAY || reply.count != 2) {
            st = failure_set(failure, ST_DENIED, "the server's keys can't be listed: %s",
                             reply.data != NULL ? (const char *)reply.data : "no cursor");
            resp_reply_free(&reply);
            return st;
        }
        bool found = reply.items[1].count > 0;
        buffer_clear(&cursor);
        buffer_append_slice(&cursor, resp_reply_text(&reply.items[0]));
        resp_reply_free(&reply);
        if (found || slice_equal(buffer_slice(&cursor), slice_str("0")))
            return found ? 0 : ST_NOTFOUND;
    }
}

/* keys: how many keys the target's keyspace `name` holds. */
static int check_keys(struct client *client, const struct backup_selection *s, const char *name,
                      uint64_t keys, struct failure *failure)
{
    bool created;
    if (keys == 0)
        return 0;
    if (backup_selection_is_all(s))
        return failure_set(failure, ST_EXISTS,
                           "the server holds keys already (keyspace %s: %" PRIu64
                           "). Restore into an empty one, or " MERGE_TEXT,
                           name, keys);
    if (s->match == NULL)
        return failure_set(failure, ST_EXISTS,
                           "keyspace %s holds keys already (%" PRIu64
                           "). Restore --into an empty one, or " MERGE_TEXT,
                           name, keys);
    int st = keyspaces_use(client, name, false, failure, &created);
    if (st == 0)
        st = find_match(client, s->match, failure);
    if (st < 0)
        return st == ST_NOTFOUND ? 0 : st;
    return failure_set(failure, ST_EXISTS,
                       "keyspace %s holds keys already that match %.100s. Restore with -n --into "
                       "an empty one, or " MERGE_TEXT,
                       name, s->match);
}

int backup_keyspaces_check_empty(struct client *client, const struct backup_selection *s,
                                 struct failure *failure)
{
    struct keyspaces list = {0};
    if (s->keyspace != NULL) {
        struct backup_target_keyspace there;
        const char *name = backup_selection_target(s, s->keyspace);
        int st = backup_target_keyspace(client, name, failure, &there);
        if (st < 0)
            return st == ST_NOTFOUND ? 0 : st;
        return check_keys(client, s, name, there.keys, failure);
    }
    int st = keyspaces_list(client, true, failure, &list);
    for (size_t i = 0; i < list.count && st == 0; i++)
        st = check_keys(client, s, list.rows[i].name, list.rows[i].keys, failure);
    keyspaces_free(&list);
    return st;
}

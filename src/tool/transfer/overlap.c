#include "transfer/overlap.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

#include "base/check.h"
#include "base/glob.h"
#include "client/fields.h"
#include "transfer/masters.h"

#define PROBE_TTL_MS         "60000"
#define PROBE_STEM_BYTES_MAX 200

enum verdict { DIFFERENT, SAME, UNKNOWN };

struct side {
    bool is_torc, is_member;
    char id[64]; /* of a member's cluster, else of the process; "": not known */
};

static int identify(struct client *c, struct failure *failure, struct side *side)
{
    REPLY_AUTO struct resp_reply info = {0}, list = {0}, hello = {0}, status = {0};
    int st = client_call_words(c, failure, &info, 2, (const char *[]){"INFO", "server"});
    const char *text = info.data != NULL ? (const char *)info.data : "";
    const char *run_id = strstr(text, "\nrun_id:");
    if (run_id != NULL)
        sscanf(run_id, "\nrun_id:%63[0-9a-f]", side->id);
    side->is_torc = strstr(text, "torc_version:") != NULL;
    if (st == 0 && info.type == RESP_REPLY_ERROR) { /* only Torc knows this command */
        st = client_call_words(c, failure, &list, 2, (const char *[]){"KEYSPACE", "LIST"});
        side->is_torc = list.type == RESP_REPLY_ARRAY || client_error_is(&list, "NOPERM");
    }
    if (st == 0 && side->is_torc)
        st = client_call_words(c, failure, &hello, 1, (const char *[]){"HELLO"});
    side->is_member = st == 0 && side->is_torc && client_hello_clustered(&hello);
    if (side->is_member) {
        st = client_call_words(c, failure, &status, 2, (const char *[]){"CLUSTER", "STATUS"});
        snprintf(side->id, sizeof(side->id), "%s", fields_text(&status, "cluster"));
    }
    return st;
}

/* On one server. A named keyspace may also have a number, which is how an address names it. */
static int compare_keyspaces(const char *database, struct client *target, struct failure *failure,
                             enum verdict *ret_verdict)
{
    REPLY_AUTO struct resp_reply list = {0};
    char name[CLIENT_KEYSPACE_BYTES_MAX + 1];
    if (target->keyspace_name[0] == '\0') {
        *ret_verdict = strcmp(keyspaces_current(target, name), database) == 0 ? SAME : DIFFERENT;
        return 0;
    }
    int st = client_call_words(target, failure, &list, 3,
                               (const char *[]){"KEYSPACE", "LIST", "DETAILS"});
    const struct resp_reply *details = keyspaces_details(target, &list);
    snprintf(name, sizeof(name), "%" PRId64, fields_int(details, "db", -1));
    bool is_same = strcmp(name, database) == 0 || strcmp(target->keyspace_name, database) == 0;
    *ret_verdict = details == NULL ? UNKNOWN : is_same ? SAME : DIFFERENT;
    return st;
}

/* Appends the beginning of some key that will be copied. Returns ST_NOTFOUND if there is none, or
 * if the source refuses the scan, which the copy then reports. */
static int append_stem(struct client *source, const char *match, struct buffer *out,
                       struct failure *failure)
{
    struct masters_cursor cursor = {"0"};
    do {
        REPLY_AUTO struct resp_reply page = {0};
        const char *words[] = {"SCAN", cursor.text, "COUNT", "1000", "MATCH", match};
        int st = client_call_words(source, failure, &page, match != NULL ? 6 : 4, words);
        if (st < 0 || !masters_take_cursor(&page, &cursor))
            return st < 0 ? st : ST_NOTFOUND;
        if (page.items[1].count > 0) {
            struct slice key = resp_reply_text(&page.items[1].items[0]);
            buffer_append(out, key.data,
                          key.len < PROBE_STEM_BYTES_MAX ? key.len : PROBE_STEM_BYTES_MAX);
            return 0;
        }
    } while (strcmp(cursor.text, "0") != 0);
    return ST_NOTFOUND;
}

/* The probe begins like a copied key, so that it fits the key patterns of both users. */
static int probe(const struct args *args, struct client *source, struct client *target,
                 struct failure *failure, enum verdict *ret_verdict)
{
    REPLY_AUTO struct resp_reply set = {0}, got = {0}, deleted = {0};
    BUFFER_AUTO struct buffer name = {0};
    uint64_t random;
    buffer_append_str(&name, args->key_prefix != NULL ? args->key_prefix : "");
    int st = append_stem(source, args->match, &name, failure);
    if (st < 0)
        return st == ST_NOTFOUND ? 0 : st;
    CHECK(getrandom(&random, sizeof(random), 0) == sizeof(random));
    buffer_printf(&name, ":torc-probe-%016" PRIx64, random);
    const struct slice key = buffer_slice(&name);
    const struct slice write[] = {slice_str("SET"), key, slice_str("1"), slice_str("PX"),
                                  slice_str(PROBE_TTL_MS)};
    st = client_call(target, ARRAY_SIZE(write), write, failure, &set);
    bool is_written = st == 0 && set.type != RESP_REPLY_ERROR;
    if (is_written)
        st = client_call(source, 2, (struct slice[]){slice_str("GET"), key}, failure, &got);
    struct failure ignored; /* the probe expires by itself */
    if (is_written)
        (void)client_call(target, 2, (struct slice[]){slice_str("DEL"), key}, &ignored, &deleted);
    const struct resp_reply *last = is_written ? &got : &set;
    if (st < 0 || last->type != RESP_REPLY_ERROR) {
        *ret_verdict = got.data != NULL ? SAME : DIFFERENT;
        return st;
    }
    return failure_set(failure, ST_DENIED,
                       "can't check that source and target differ: %.300s. Allow both users INFO, "
                       "CLUSTER STATUS and KEYSPACE LIST.",
                       (const char *)last->data);
}

/* Whether --key-prefix gives the copies names that --match does not select. */
static bool copies_are_apart(const struct args *args)
{
    if (args->match == NULL || args->key_prefix == NULL)
        return false;
    struct slice head = glob_prefix(slice_str(args->match));
    size_t len = strlen(args->key_prefix);
    return (len > 0 && head.len == strlen(args->match)) ||
           memcmp(head.data, args->key_prefix, len < head.len ? len : head.len) != 0;
}

int overlap_check(const struct args *args, struct client *source, const char *database,
                  struct client *target, struct failure *failure)
{
    struct side from = {0}, to = {0};
    enum verdict verdict = UNKNOWN;
    char name[CLIENT_KEYSPACE_BYTES_MAX + 1];
    if (copies_are_apart(args) || target == NULL)
        return 0;
    int st = identify(source, failure, &from);
    if (st == 0)
        st = identify(target, failure, &to);
    bool has_ids = from.id[0] != '\0' && to.id[0] != '\0';
    if (st < 0 || from.is_torc != to.is_torc || from.is_member != to.is_member ||
        (has_ids && strcmp(from.id, to.id) != 0))
        return st;
    st = compare_keyspaces(database, target, failure, &verdict);
    if (verdict == SAME && !has_ids)
        verdict = UNKNOWN;
    if (st == 0 && verdict != SAME && args->follow && from.is_torc)
        return failure_set(failure, ST_UNSUPPORTED,
                           "the source can't be followed: it is a Torc. Leave out --follow.");
    if (st == 0 && verdict == UNKNOWN && !args->dry_run && !args->follow && !args->verify)
        st = probe(args, source, target, failure, &verdict);
    if (st < 0 || verdict != SAME)
        return st;
    if (args->verify && !args->follow) {
        fputs("torc: WARNING: the source is the target, so it is compared with itself. Name the "
              "target with -h and -p.\n",
              stderr);
        return 0;
    }
    return failure_set(
        failure, ST_INVALID,
        "the source is the target: both are keyspace %s of one %s. Name the target "
        "with -h and -p, or another keyspace with -n%s.",
        keyspaces_current(target, name), to.is_member ? "cluster" : "server",
        args->follow ? ". --follow needs an empty one, and refuses a source if it is a Torc" : "");
}

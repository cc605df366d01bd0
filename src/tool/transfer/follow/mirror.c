#include "transfer/follow/mirror.h"

#include <stdio.h>

#include "base/check.h"
#include "client/fields.h"
#include "client/keyspaces.h"
#include "client/now.h"
#include "client/sink.h"
#include "types/rdb_value.h"

#define CHECK_EVERY_MS 1000
#define CHECK_PART     20 /* of the time, at most: KEYSPACE INFO counts the keys */

/* --- databases --- */

bool mirror_follows(const struct mirror *m, int database)
{
    return m->args->all || database == m->only_database;
}

int mirror_target(const struct mirror *m, int database)
{
    return m->args->all ? database : APPLIER_OWN_KEYSPACE;
}

static int check_keyspace(struct mirror *m, int database, struct failure *failure)
{
    REPLY_AUTO struct resp_reply list = {0}, keys = {0};
    const struct slice details[] = {slice_str("KEYSPACE"), slice_str("LIST"), slice_str("DETAILS")};
    const struct slice dbsize = slice_str("DBSIZE");
    int st = applier_call(&m->applier, mirror_target(m, database), 3, details, failure, &list);
    if (st == 0)
        st = applier_call(&m->applier, mirror_target(m, database), 1, &dbsize, failure, &keys);
    if (st < 0)
        return st;
    const struct resp_reply *info = keyspaces_details(m->applier.client, &list);
    const char *name = fields_text(info, "name");
    if (strcmp(fields_text(info, "mode"), "strong") != 0 || fields_int(info, "ttl", 0) != 0)
        return failure_set(failure, ST_INVALID,
                           "keyspace %s can't equal the source: --follow needs a strong keyspace "
                           "without a default TTL.",
                           name);
    if (keys.integer != 0)
        return failure_set(failure, ST_EXISTS,
                           "keyspace %s holds keys, and --follow needs an empty one. `torc -n %s "
                           "flushdb` deletes them.",
                           name, name);
    if (fields_int(info, "maxsize", 0) == 0)
        return 0;
    return evictions_check(&m->evictions[database], &m->applier, mirror_target(m, database),
                           EVICTIONS_BEGIN, failure);
}

int mirror_admit(struct mirror *m, int database, struct failure *failure)
{
    int st = 0;
    if (m->is_known[database])
        return 0;
    if (mirror_follows(m, database))
        st = check_keyspace(m, database, failure);
    else if (!m->is_chosen)
        st = failure_set(failure, ST_INVALID,
                         "database %d is in use too. Say --all to take every one. To take only "
                         "database 0, end the address with /0.",
                         database);
    else
        fprintf(stderr, "torc: database %d is in use, and is not copied; --all takes every one.\n",
                database);
    m->is_known[database] = st == 0;
    return st;
}

bool mirror_has_admitted(const struct mirror *m, int database)
{
    return m->is_known[database] && mirror_follows(m, database);
}

int mirror_begin(struct mirror *m, struct failure *failure)
{
    int st = m->args->all ? 0 : mirror_admit(m, m->only_database, failure);
    for (int database = 0; st == 0 && m->args->all && database < KEYSPACES_NUMBERED; database++)
        st = check_keyspace(m, database, failure);
    REPLY_AUTO struct resp_reply libraries = {0};
    if (st == 0)
        st = client_call_words(m->applier.client, failure, &libraries, 2,
                               (const char *[]){"FUNCTION", "LIST"});
    if (st < 0)
        return st;
    m->has_own_libraries = libraries.count > 0;
    /* The release of TTLs needs scripts. A missing right must not show only then. */
    REPLY_AUTO struct resp_reply reply = {0};
    const struct slice eval[] = {slice_str("EVAL"), slice_str("return 1"), slice_str("0")};
    return applier_call(&m->applier, APPLIER_OWN_KEYSPACE, ARRAY_SIZE(eval), eval, failure, &reply);
}

static int parse_database(struct slice text, struct failure *failure, int *ret_database)
{
    uint64_t number;
    if (number_parse_u64(text, &number) < 0 || number >= MIRROR_DATABASES)
        return failure_set(failure, ST_PROTOCOL, "the source uses a database outside 0 to %d.",
                           MIRROR_DATABASES - 1);
    *ret_database = (int)number;
    return 0;
}

int mirror_select(struct mirror *m, struct slice number, struct failure *failure)
{
    buffer_clear(&m->deleted);
    return parse_database(number, failure, &m->database);
}

int mirror_write(struct mirror *m, int database, bool builds, size_t argc, const struct slice *argv,
                 struct failure *failure)
{
    struct evictions *e = &m->evictions[database];
    e->has_built |= builds;
    if (e->has_built && e->has_exceeded) {
        m->next_check_ms = 0; /* the check fails, before the write can spoil a key */
        return mirror_flush(m, failure);
    }
    applier_add(&m->applier, mirror_target(m, database), argc, argv);
    return 0;
}

/* --- commands. Each function takes that in m->words --- */

static int add_write(struct mirror *m, struct failure *failure)
{
    struct command_words *w = &m->words;
    int st = mirror_admit(m, m->database, failure);
    if (st < 0 || !mirror_follows(m, m->database))
        return st;
    if (commands_adapt(w, (int64_t)wall_ms(), &m->held) < 0) {
        struct sink_mark mark;
        sink_mark_key(&mark, w->argv[1]);
        return failure_set(failure, ST_INVALID,
                           "key %s: its expiry time is malformed, or in the years 3084 to 3642, "
                           "which --follow reserves. Give it another one.",
                           mark.key);
    }
    if (commands_may_differ(w) && m->inexact++ == 0)
        fprintf(stderr,
                "torc: the source ran %.*s, and Torc may order or choose its elements differently. "
                "Check the move with --verify.\n",
                (int)w->argv[0].len, (const char *)w->argv[0].data);
    if (w->stream_may_differ && !m->streams_may_differ)
        fputs("torc: WARNING: the source uses XDELEX, ACKED or DELREF, which it may replicate "
              "inexactly. So all streams are compared at the end, which lengthens the writers' "
              "pause. The source's user needs ~* +@read +select for that.\n",
              stderr);
    m->streams_may_differ |= w->stream_may_differ;
    bool builds = evictions_write_builds(w->argc, w->argv, &m->deleted);
    st = mirror_write(m, m->database, builds, w->argc, w->argv, failure);
    if (st < 0)
        return st;
    m->writes++;
    m->deletes += slice_is_word(w->argv[0], "del") || slice_is_word(w->argv[0], "unlink") ||
                  slice_is_word(w->argv[0], "hdel");
    return 0;
}

int mirror_add(struct mirror *m, size_t argc, const struct slice *argv, struct failure *failure)
{
    commands_set(&m->words, argc, argv);
    return add_write(m, failure);
}

static int on_select(struct mirror *m, struct failure *failure)
{
    return mirror_select(m, m->words.argv[1], failure);
}

static int on_replconf(struct mirror *m, struct failure *failure)
{
    m->has_getack = true; /* a stream has no other REPLCONF */
    return 0;
}

static int on_publish(struct mirror *m, struct failure *failure)
{
    m->messages++;
    return 0;
}

static int on_eval(struct mirror *m, struct failure *failure)
{
    return failure_set(failure, ST_UNSUPPORTED,
                       "the source replicates scripts, and not their effects: set its "
                       "lua-replicate-commands to yes.");
}

/* Torc's other keyspaces are not the source's to flush. */
static int on_flushall(struct mirror *m, struct failure *failure)
{
    const struct slice flushdb = slice_str("FLUSHDB");
    for (int database = 0; database < MIRROR_DATABASES; database++)
        if (mirror_has_admitted(m, database))
            applier_add(&m->applier, mirror_target(m, database), 1, &flushdb);
    m->writes++;
    return 0;
}

/* Libraries belong to no database. REPLACE makes a command safe to repeat. */
static int on_function(struct mirror *m, struct failure *failure)
{
    struct command_words *w = &m->words;
    const struct slice last = w->argv[w->argc - 1], replace = slice_str("REPLACE");
    bool flushes = slice_is_word(slice_is_word(w->argv[1], "restore") ? last : w->argv[1], "flush");
    if (flushes && m->has_own_libraries)
        return failure_set(failure, ST_EXISTS,
                           "the source flushes its functions, which would delete the libraries "
                           "that Torc had before the move.");
    if (slice_is_word(w->argv[1], "load"))
        commands_set(w, 4, (struct slice[]){w->argv[0], w->argv[1], replace, last});
    else if (slice_is_word(w->argv[1], "restore") && w->argc > 2 && !flushes)
        commands_set(w, 4, (struct slice[]){w->argv[0], w->argv[1], w->argv[2], replace});
    applier_add(&m->applier, APPLIER_OWN_KEYSPACE, w->argc, w->argv);
    m->writes++;
    return 0;
}

/* For a command that brings keys into the database that argument `at` names. */
static int admit_destination(struct mirror *m, size_t at, struct failure *failure)
{
    int database = 0;
    int st = parse_database(m->words.argv[at], failure, &database);
    if (st == 0 && !m->args->all && database == m->only_database)
        return failure_set(failure, ST_UNSUPPORTED,
                           "%.*s brings keys from a database that is not copied: use --all.",
                           (int)m->words.argv[0].len, (const char *)m->words.argv[0].data);
    m->evictions[database].has_built |= m->args->all && slice_is_word(m->words.argv[0], "swapdb");
    return st < 0 ? st : mirror_admit(m, database, failure);
}

static int on_move(struct mirror *m, struct failure *failure)
{
    int st = admit_destination(m, 2, failure);
    if (!m->args->all)
        commands_set(&m->words, 2, (struct slice[]){slice_str("DEL"), m->words.argv[1]});
    return st < 0 ? st : add_write(m, failure);
}

/* Redis itself replicates a DELEX with a condition as DEL. */
static int on_delex(struct mirror *m, struct failure *failure)
{
    if (m->words.argc == 2)
        commands_set(&m->words, 2, (struct slice[]){slice_str("DEL"), m->words.argv[1]});
    return add_write(m, failure);
}

static int on_copy(struct mirror *m, struct failure *failure)
{
    const struct slice *argv = m->words.argv;
    for (size_t at = 4; at < m->words.argc; at++) {
        int64_t database;
        if (number_parse_i64(argv[at], &database) == 0 && database != m->database) {
            int st = admit_destination(m, at, failure);
            return st < 0 || !m->args->all ? st : add_write(m, failure);
        }
    }
    /* Without DB, since the keyspace may have another number. */
    return mirror_add(m, 4, (struct slice[]){argv[0], argv[1], argv[2], slice_str("REPLACE")},
                      failure);
}

static int on_swapdb(struct mirror *m, struct failure *failure)
{
    int st = admit_destination(m, 1, failure);
    if (st == 0)
        st = admit_destination(m, 2, failure);
    return st < 0 || !m->args->all ? st : add_write(m, failure);
}

/* The TTLs of fields can't be held inside a payload. Servers that have them send ABSTTL. */
static int on_restore(struct mirror *m, struct failure *failure)
{
    const struct slice *argv = m->words.argv, payload = argv[3];
    int64_t at_ms;
    if (payload.len == 0 || payload.data[0] < RDB_HASH_TTLS_EARLY ||
        payload.data[0] > RDB_HASH_TTLS_LISTPACK || number_parse_i64(argv[2], &at_ms) < 0)
        return add_write(m, failure);
    return mirror_add_restored(m, argv[1], at_ms, payload, failure);
}

static int add_command(struct mirror *m, struct failure *failure)
{
    static const struct {
        const char *name;
        size_t argc_min;
        int (*add)(struct mirror *m, struct failure *failure); /* NULL: it changes no data */
    } special[] = {
        {"multi", 1, NULL},           {"exec", 1, NULL},          {"ping", 1, NULL},
        {"replconf", 1, on_replconf}, {"script", 1, NULL},        {"pfcount", 1, NULL},
        {"select", 2, on_select},     {"publish", 1, on_publish}, {"spublish", 1, on_publish},
        {"eval", 1, on_eval},         {"evalsha", 1, on_eval},    {"flushall", 1, on_flushall},
        {"function", 2, on_function}, {"move", 3, on_move},       {"copy", 3, on_copy},
        {"swapdb", 3, on_swapdb},     {"restore", 4, on_restore}, {"delex", 2, on_delex},
    };
    for (size_t i = 0; i < ARRAY_SIZE(special); i++)
        if (slice_is_word(m->words.argv[0], special[i].name) &&
            m->words.argc >= special[i].argc_min)
            return special[i].add != NULL ? special[i].add(m, failure) : 0;
    return add_write(m, failure);
}

int mirror_add_unit(struct mirror *m, struct slice unit, struct failure *failure)
{
    while (commands_take(&unit, &m->words) == 0) {
        int st = add_command(m, failure);
        if (st < 0)
            return st;
    }
    applier_end_unit(&m->applier);
    return 0;
}

/* The last check also covers keyspaces that have got a limit during the move. */
int mirror_check_evictions(struct mirror *m, enum evictions_moment moment, struct failure *failure)
{
    uint64_t begin_ms = now_ms();
    int st = 0;
    for (int database = 0; (st == 0 || st == ST_LIMIT) && database < MIRROR_DATABASES; database++) {
        struct evictions *e = &m->evictions[database];
        struct failure why;
        bool is_due = moment == EVICTIONS_END ? e->has_built : e->is_cache;
        if (!e->has_exceeded && !(m->is_known[database] && is_due))
            continue;
        if (evictions_check(e, &m->applier, mirror_target(m, database), moment, &why) == 0)
            continue;
        if (st < 0)
            failure_print(failure); /* each spoiled cache is named */
        st = (*failure = why).status;
    }
    m->next_check_ms = begin_ms + CHECK_EVERY_MS + CHECK_PART * (now_ms() - begin_ms);
    return st;
}

int mirror_flush(struct mirror *m, struct failure *failure)
{
    struct failure cause; /* Torc refuses RENAME or LSET of a key that it has evicted */
    int st = applier_flush(&m->applier, failure);
    if (st == ST_DENIED && mirror_check_evictions(m, EVICTIONS_DURING, &cause) == ST_LIMIT)
        failure_print(&cause);
    if (st < 0 || now_ms() < m->next_check_ms)
        return st;
    return mirror_check_evictions(m, EVICTIONS_DURING, failure);
}

/* Each keyspace is asked: WAITAOF does not know which ones an earlier connection has written. */
int mirror_sync(struct mirror *m, struct failure *failure)
{
    const struct slice argv[] = {slice_str("WAITAOF"), slice_str("1"), slice_str("0"),
                                 slice_str("0")};
    int st = 0;
    for (int database = 0; st == 0 && database < MIRROR_DATABASES; database++) {
        if (database != m->only_database && !(m->args->all && m->is_known[database]))
            continue;
        REPLY_AUTO struct resp_reply reply = {0};
        st = applier_call(&m->applier, mirror_target(m, database), ARRAY_SIZE(argv), argv, failure,
                          &reply);
    }
    return st;
}

/* --- the end --- */

int mirror_release(struct mirror *m, bool is_alone, struct failure *failure)
{
    const struct slice ping = slice_str("PING"); /* selects the database, with retries */
    if (!m->held.has_keys && !m->held.has_fields)
        return 0;
    int st = 0;
    for (int database = 0; st == 0 && database < MIRROR_DATABASES; database++) {
        if (!mirror_has_admitted(m, database))
            continue;
        REPLY_AUTO struct resp_reply pong = {0};
        st = applier_call(&m->applier, mirror_target(m, database), 1, &ping, failure, &pong);
        if (st == 0)
            st = held_release(&m->held, is_alone, m->applier.client, failure);
    }
    return st;
}

void mirror_done(struct mirror *m)
{
    applier_done(&m->applier);
    buffer_free(&m->deleted);
    buffer_free(&m->words.memory);
}

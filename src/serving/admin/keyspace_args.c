#include "admin/keyspace_args.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/number.h"
#include "call/handlers.h"
#include "ring/slot.h"

#define SHOWN_BYTES 64 /* the most of an unknown name that an error quotes */

static void reply_none(struct call *c, struct slice name)
{
    reply_error(c, "ERR there is no keyspace '%.*s': KEYSPACE LIST shows them",
                (int)(name.len < SHOWN_BYTES ? name.len : SHOWN_BYTES), (const char *)name.data);
}

const struct cluster_keyspace *keyspace_find(struct call *c, const struct cluster_view *view)
{
    const struct cluster_keyspace *k = cluster_state_keyspace(view->state, call_arg(c, 2));
    if (k == NULL)
        reply_none(c, call_arg(c, 2));
    return k;
}

int keyspace_find_alone(struct call *c)
{
    int db = node_space_find(c->node, call_arg(c, 2));
    if (db < 0)
        reply_none(c, call_arg(c, 2));
    return db;
}

/* --- options --- */

/* Refuses an option that is given twice, since it is ambiguous. */
static bool is_repeated(struct call *c, int i, unsigned *inout_given)
{
    static const char *const names[] = {
        "REPLICAS", "MODE",     "TTL",     "TOGETHER", "READ",   "WRITE",   "PARTITIONS", "FLUSH",
        "DB",       "SIBLINGS", "HISTORY", "ONLINE",   "ATOMIC", "MAXSIZE", "POLICY",     "FORCE"};
    for (unsigned n = 0; n < ARRAY_SIZE(names); n++) {
        if (!call_arg_is(c, i, names[n]))
            continue;
        if (*inout_given >> n & 1) {
            reply_error(c, "ERR %s is given twice", names[n]);
            return true;
        }
        *inout_given |= 1u << n;
    }
    return false;
}

static bool number_of_replicas(struct call *c, int i, const char *name, int64_t *ret_value)
{
    char text[80];
    snprintf(text, sizeof(text), "ERR %s is a number of replicas, from 1 to REPLICAS", name);
    return call_arg_range(c, i, 1, RING_REPLICAS_MAX, text, ret_value);
}

/* Takes a number of seconds, or a duration in whole seconds such as 1h. */
static bool parse_seconds(struct call *c, int i, int64_t max_s, const char *error, int64_t *ret_s)
{
    uint64_t ms;
    if (number_parse_duration(call_arg(c, i), 0, &ms) < 0 || ms % 1000 != 0 ||
        ms / 1000 > (uint64_t)max_s)
        return call_arg_range(c, i, 0, max_s, error, ret_s);
    *ret_s = (int64_t)(ms / 1000);
    return true;
}

static bool parse_partitions(struct call *c, int i, struct keyspace_options *o)
{
    o->partitioned = true;
    o->one = call_arg_is(c, i, "1");
    if (o->one || call_arg_is(c, i, "all"))
        return true;
    reply_error(c, "ERR PARTITIONS is 1 or ALL");
    return false;
}

static bool parse_number(struct call *c, int i, struct keyspace_options *o)
{
    int64_t number = 0;
    if (!call_arg_is(c, i, "none") && (number_parse_i64(call_arg(c, i), &number) < 0 ||
                                       number < NODE_DBS || number > NODE_NUMBER_MAX)) {
        reply_error(c, "ERR DB is a number from %u to %u, or NONE", NODE_DBS, NODE_NUMBER_MAX);
        return false;
    }
    o->numbered = true;
    o->number = (uint16_t)number;
    return true;
}

static bool parse_atomic(struct call *c, int i, struct keyspace_options *o)
{
    o->has_atomic = true;
    o->atomic = i < c->argc && call_arg_is(c, i, "yes");
    if (o->atomic || (i < c->argc && call_arg_is(c, i, "no")))
        return true;
    reply_error(c, "ERR ATOMIC is yes or no");
    return false;
}

static bool parse_maxsize(struct call *c, int i, struct keyspace_options *o)
{
    o->has_maxsize = true;
    if (number_parse_bytes(call_arg(c, i), &o->limit.bytes) == 0 &&
        o->limit.bytes <= SIZE_LIMIT_BYTES_MAX)
        return true;
    reply_error(c, "ERR MAXSIZE is a size such as 500mb or 20gb, 0 for none, %" PRIu64 "gb at most",
                SIZE_LIMIT_BYTES_MAX >> 30);
    return false;
}

static bool parse_policy(struct call *c, int i, struct keyspace_options *o)
{
    o->has_policy = true;
    for (o->limit.policy = 0; o->limit.policy < SIZE_POLICIES; o->limit.policy++)
        if (call_arg_is(c, i, size_policy_name(o->limit.policy)))
            return true;
    if (call_arg_is(c, i, "volatile-ttl"))
        reply_error(c, "ERR POLICY volatile-ttl is not supported, as keys are evicted by their "
                       "use: take volatile-lru");
    else
        reply_error(c, "ERR POLICY is noeviction, allkeys-lru, allkeys-lfu, allkeys-random, "
                       "volatile-lru, volatile-lfu or volatile-random");
    return false;
}

bool keyspace_options_parse(struct call *c, struct keyspace_options *o)
{
    unsigned given = 0;
    *o = (struct keyspace_options){.ttl_s = -1, .history_s = -1};
    for (int i = 3; i < c->argc; i++) {
        bool more = i + 1 < c->argc;
        if (is_repeated(c, i, &given))
            return false;
        if (more && call_arg_is(c, i, "replicas")) {
            if (!call_arg_range(c, ++i, 1, RING_REPLICAS_MAX, NULL, &o->replicas))
                return false;
        } else if (more && call_arg_is(c, i, "read")) {
            if (!number_of_replicas(c, ++i, "READ", &o->read))
                return false;
        } else if (more && call_arg_is(c, i, "write")) {
            if (!number_of_replicas(c, ++i, "WRITE", &o->write))
                return false;
        } else if (more && call_arg_is(c, i, "mode") &&
                   (call_arg_is(c, i + 1, "strong") || call_arg_is(c, i + 1, "quorum"))) {
            o->quorum = call_arg_is(c, ++i, "quorum");
            o->moded = true;
        } else if (more && call_arg_is(c, i, "mode")) {
            reply_error(c, "ERR MODE is strong or quorum");
            return false;
        } else if (more && call_arg_is(c, i, "ttl")) {
            if (!parse_seconds(c, ++i, NODE_SPACE_TTL_MS_MAX / 1000,
                               "ERR TTL is a number of seconds, 0 for none, 1000000000 at most",
                               &o->ttl_s))
                return false;
        } else if (more && call_arg_is(c, i, "history")) {
            if (!parse_seconds(c, ++i, NODE_HISTORY_SECONDS_MAX,
                               "ERR HISTORY is a number of seconds, 0 for none, 366 days at most",
                               &o->history_s))
                return false;
        } else if (more && call_arg_is(c, i, "partitions")) {
            if (!parse_partitions(c, ++i, o))
                return false;
        } else if (more && call_arg_is(c, i, "db")) {
            if (!parse_number(c, ++i, o))
                return false;
        } else if (more && call_arg_is(c, i, "maxsize")) {
            if (!parse_maxsize(c, ++i, o))
                return false;
        } else if (more && call_arg_is(c, i, "policy")) {
            if (!parse_policy(c, ++i, o))
                return false;
        } else if (call_arg_is(c, i, "force")) {
            o->force = true;
        } else if (call_arg_is(c, i, "flush")) {
            o->flush = true;
        } else if (call_arg_is(c, i, "atomic")) {
            if (!parse_atomic(c, ++i, o))
                return false;
        } else if (call_arg_is(c, i, "together")) {
            o->together = true;
        } else if (call_arg_is(c, i, "siblings")) {
            o->siblings = true;
        } else if (call_arg_is(c, i, "online")) {
            o->online = true;
        } else {
            reply_syntax_error(c);
            return false;
        }
    }
    return true;
}

bool keyspace_name_allowed(struct call *c)
{
    if (node_space_name_ok(call_arg(c, 2)))
        return true;
    reply_error(c, "ERR the name of a keyspace has 1 to %u letters, digits, . _ : and -",
                NODE_SPACE_NAME_BYTES_MAX);
    return false;
}

uint64_t keyspace_ttl_ms(const struct keyspace_options *o, uint64_t otherwise)
{
    return o->ttl_s < 0 ? otherwise : (uint64_t)o->ttl_s * 1000;
}

static bool limit_combines(struct call *c, const struct keyspace_options *o, bool alter)
{
    int words = 2 * (o->has_maxsize + o->has_policy);
    if (o->force && (!alter || words == 0))
        reply_syntax_error(c);
    else if (alter && words > 0 && c->argc != 3 + words + o->force)
        reply_error(c, "ERR MAXSIZE and POLICY can't be changed together with other options: use "
                       "two commands");
    else if (o->limit.bytes != 0 && o->quorum)
        reply_error(c, QUORUM_MAXSIZE_TEXT);
    else
        return true;
    return false;
}

bool keyspace_options_take(struct call *c, struct keyspace_options *o)
{
    bool alter = c->command->does == DO_keyspace_alter;
    if (!keyspace_options_parse(c, o) || !limit_combines(c, o, alter))
        return false;
    if (alter && (o->has_maxsize || o->has_policy))
        return true;
    if (o->siblings && alter) {
        reply_error(c, "ERR SIBLINGS is fixed when a keyspace is created: create another one, and "
                       "copy with torc export and torc import");
        return false;
    }
    if (o->siblings && !o->quorum) {
        reply_error(c, "ERR SIBLINGS is for keyspaces of MODE quorum");
        return false;
    }
    if (o->has_atomic && alter) {
        if (c->argc > 5)
            reply_error(
                c, "ERR ATOMIC can't be changed together with other options: use two commands");
        return c->argc == 5;
    }
    if (o->atomic && o->quorum) {
        reply_error(c, QUORUM_ATOMIC_TEXT);
        return false;
    }
    bool numbers = o->read != 0 || o->write != 0;
    bool others = o->replicas != 0 || o->ttl_s >= 0 || numbers || o->moded;
    if ((alter ? !others && !o->partitioned && !o->numbered && o->history_s < 0 : o->together) ||
        ((o->flush || o->online) && !(alter && o->partitioned))) {
        reply_syntax_error(c);
        return false;
    }
    if (o->flush && o->online) {
        reply_error(c, "ERR FLUSH deletes the keys and ONLINE keeps them: give one of the two");
        return false;
    }
    if (alter && o->history_s >= 0 && (others || o->partitioned || o->numbered || o->together)) {
        reply_error(c,
                    "ERR HISTORY can't be changed together with other options: use two commands");
        return false;
    }
    if (o->history_s > 0 && o->quorum) {
        reply_error(c, QUORUM_HISTORY_TEXT);
        return false;
    }
    if (alter && o->partitioned && (others || o->together)) {
        reply_error(
            c, "ERR PARTITIONS can't be changed together with other options: use two commands");
        return false;
    }
    if (alter && o->numbered && (others || o->partitioned || o->together)) {
        reply_error(c, "ERR DB can't be changed together with other options: use two commands");
        return false;
    }
    if (o->one && o->quorum) {
        reply_error(c, "ERR PARTITIONS 1 is for strong keyspaces, not for MODE quorum");
        return false;
    }
    if (!alter && numbers && !o->quorum) {
        reply_error(c, "ERR READ and WRITE are for keyspaces of MODE quorum");
        return false;
    }
    return true;
}

bool keyspace_may_number(struct call *c, unsigned db)
{
    if (db < NODE_DBS)
        reply_error(c, "ERR DB is for keyspaces with a name: databases 0 to %u keep their numbers",
                    NODE_DBS - 1);
    return db >= NODE_DBS;
}

bool keyspace_may_drop(struct call *c, unsigned db)
{
    if (db < NODE_DBS)
        reply_error(c,
                    "ERR keyspaces 0 to %u can't be dropped, as SELECT uses them: flush it instead",
                    NODE_DBS - 1);
    return db >= NODE_DBS;
}

void keyspace_reply_needs_flush(struct call *c, int st, uint64_t keys, uint64_t expiring)
{
    char number[48] = "";
    struct slice name = call_arg(c, 2);
    if (st == 0)
        snprintf(number, sizeof(number), " (%" PRIu64 " now)", keys);
    reply_error(c,
                "ERR changing PARTITIONS deletes all keys of keyspace %.*s%s: add FLUSH to do it",
                (int)name.len, (const char *)name.data, number);
}

uint16_t keyspace_home_after(const struct keyspace_options *o, uint16_t home, uint16_t chosen)
{
    return !o->one ? SLOT_NO_HOME : home != SLOT_NO_HOME ? home : chosen;
}

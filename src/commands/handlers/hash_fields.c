/* The commands on TTLs of hash fields (types/hash_ttl.h), and HGETDEL. */
#include "call/call_collection.h"
#include "call/field_due.h"
#include "call/handlers.h"
#include "handlers/hash_fields_args.h"
#include "types/hash_ttl.h"
#include "types/type_hash.h"

enum { NO_FIELD = -2, NO_TTL = -1, UNMET = 0, CHANGED = 1, DELETED = 2 }; /* replies for a field */

static bool open_hash(struct call *c, struct open_key *ret_hash)
{
    return call_open(c, call_key(c, 1), TYPE_HASH, ret_hash);
}

/* Returns the field's expiry, NO_FIELD or NO_TTL. */
static int64_t expiry_of(struct open_key *hash, struct slice field)
{
    struct slice value;
    if (!type_hash_get(&hash->collection, field, &value))
        return NO_FIELD;
    uint64_t expire_ms = hash_ttl_get(&hash->collection.nodes, field);
    return expire_ms != 0 ? (int64_t)expire_ms : NO_TTL;
}

static bool has_passed(const struct call *c, uint64_t expire_ms)
{
    return expire_ms != 0 && expire_ms <= c->now_ms;
}

/* The field exists. 0 removes its TTL, and a time that has passed deletes it. */
static int set_expiry(struct call *c, struct open_key *hash, struct slice field, uint64_t expire_ms)
{
    if (has_passed(c, expire_ms)) {
        type_hash_remove(&hash->collection, field);
        return DELETED;
    }
    type_hash_expire(&hash->collection, field, expire_ms);
    return CHANGED;
}

static enum event event_of(const struct call *c, uint64_t expire_ms)
{
    return expire_ms == 0 ? EVENT_HPERSIST : has_passed(c, expire_ms) ? EVENT_HDEL : EVENT_HEXPIRE;
}

/* --- setting and reading TTLs --- */

/* No TTL counts as an infinite one. */
static bool is_met(const struct field_args *args, int64_t old_ms)
{
    switch (args->condition) {
    case IF_NX:
        return old_ms == NO_TTL;
    case IF_XX:
        return old_ms != NO_TTL;
    case IF_GT:
        return old_ms != NO_TTL && (int64_t)args->expire_ms > old_ms;
    case IF_LT:
        return old_ms == NO_TTL || (int64_t)args->expire_ms < old_ms;
    default:
        return true;
    }
}

static void expire_fields(struct call *c, enum time_form form)
{
    OPEN_KEY_AUTO struct open_key hash = {0};
    struct field_args args = {0};
    if (!open_hash(c, &hash) || !field_args_expire(c, form, &args))
        return;
    reply_array(c, (uint64_t)args.count);
    for (int i = args.first; i < args.first + args.count; i++) {
        int64_t old_ms = expiry_of(&hash, call_arg(c, i));
        if (old_ms == NO_FIELD)
            reply_int(c, NO_FIELD);
        else if (!is_met(&args, old_ms))
            reply_int(c, UNMET);
        else
            reply_int(c, set_expiry(c, &hash, call_arg(c, i), args.expire_ms));
    }
    call_save(c, &hash, event_of(c, args.expire_ms));
}

void cmd_hexpire(struct call *c)
{
    expire_fields(c, TIME_EX);
}

void cmd_hpexpire(struct call *c)
{
    expire_fields(c, TIME_PX);
}

void cmd_hexpireat(struct call *c)
{
    expire_fields(c, TIME_EXAT);
}

void cmd_hpexpireat(struct call *c)
{
    expire_fields(c, TIME_PXAT);
}

void cmd_hpersist(struct call *c)
{
    OPEN_KEY_AUTO struct open_key hash = {0};
    struct field_args args = {0};
    if (!open_hash(c, &hash) || !field_args_plain(c, &args))
        return;
    reply_array(c, (uint64_t)args.count);
    for (int i = args.first; i < c->argc; i++) {
        int64_t old_ms = expiry_of(&hash, call_arg(c, i));
        reply_int(c, old_ms < 0 ? old_ms : set_expiry(c, &hash, call_arg(c, i), 0));
    }
    call_save(c, &hash, EVENT_HPERSIST);
}

static void reply_times(struct call *c, enum time_form form)
{
    OPEN_KEY_AUTO struct open_key hash = {0};
    struct field_args args = {0};
    if (!open_hash(c, &hash) || !field_args_plain(c, &args))
        return;
    reply_array(c, (uint64_t)args.count);
    for (int i = args.first; i < c->argc; i++) {
        int64_t ms = expiry_of(&hash, call_arg(c, i));
        reply_int(c, ms < 0 ? ms : time_in_form(c, form, (uint64_t)ms));
    }
}

void cmd_httl(struct call *c)
{
    reply_times(c, TIME_EX);
}

void cmd_hpttl(struct call *c)
{
    reply_times(c, TIME_PX);
}

void cmd_hexpiretime(struct call *c)
{
    reply_times(c, TIME_EXAT);
}

void cmd_hpexpiretime(struct call *c)
{
    reply_times(c, TIME_PXAT);
}

/* --- values together with TTLs --- */

static void get_fields(struct call *c, struct open_key *hash, const struct field_args *args)
{
    struct slice value;
    reply_array(c, (uint64_t)args->count);
    for (int i = args->first; i < args->first + args->count; i++) {
        if (!type_hash_get(&hash->collection, call_arg(c, i), &value)) {
            reply_null(c);
            continue;
        }
        reply_bulk(c, value);
        if (args->expire_ms != 0 || args->persist)
            set_expiry(c, hash, call_arg(c, i), args->expire_ms);
    }
    call_save(c, hash, event_of(c, args->expire_ms));
}

void cmd_hgetex(struct call *c)
{
    OPEN_KEY_AUTO struct open_key hash = {0};
    struct field_args args = {0};
    if (open_hash(c, &hash) && field_args_ex(c, false, &args))
        get_fields(c, &hash, &args);
}

void cmd_hgetdel(struct call *c)
{
    OPEN_KEY_AUTO struct open_key hash = {0};
    struct field_args args = {.expire_ms = 1}; /* long past */
    if (open_hash(c, &hash) && field_args_plain(c, &args))
        get_fields(c, &hash, &args);
}

static bool may_set(struct call *c, struct open_key *hash, const struct field_args *args)
{
    struct slice value;
    bool met = args->key_condition != (hash->found ? IF_NX : IF_XX);
    /* It looks at all fields, so that one run requests all cold tree nodes. */
    for (int i = 0; args->condition != IF_ALWAYS && i < args->count; i++)
        met &= type_hash_get(&hash->collection, call_arg(c, args->first + 2 * i), &value) ==
               (args->condition == IF_XX);
    return met;
}

void cmd_hsetex(struct call *c)
{
    OPEN_KEY_AUTO struct open_key hash = {0};
    struct field_args args = {0};
    if (!field_args_ex(c, true, &args) || !open_hash(c, &hash))
        return;
    bool met = may_set(c, &hash, &args), deletes = has_passed(c, args.expire_ms);
    reply_int(c, met);
    if (!met)
        return;
    for (int i = args.first; i < args.first + 2 * args.count; i += 2) {
        if (deletes)
            type_hash_remove(&hash.collection, call_arg(c, i));
        else
            type_hash_put(&hash.collection, call_arg(c, i), call_arg(c, i + 1),
                          args.keep_ttl ? HASH_KEEP_TTL : args.expire_ms);
    }
    if (!deletes)
        call_save(c, &hash, EVENT_NONE);
    call_event(c, EVENT_HSET, hash.key);
    if (args.expire_ms != 0)
        call_event(c, event_of(c, args.expire_ms), hash.key);
    if (deletes && !call_save(c, &hash, EVENT_NONE) && !hash.found)
        call_event(c, EVENT_DEL, hash.key); /* Redis creates the key and deletes it */
}

/* --- the upkeep's command (route/field_expiry.h) --- */

static void delete_orphan(struct call *c, const struct key *key, uint64_t due_ms)
{
    uint8_t name[FIELD_DUE_NAME_BYTES];
    struct slice row;
    if (call_node_get(c, key, field_due_name(name, key->bytes, due_ms), &row) == 0 &&
        call_may_write(c, 0))
        call_move_due(c, key, due_ms, 0);
}

/* HPURGE key due-time: serves one due row. Replies with the number of removed fields. */
void cmd_hpurge(struct call *c)
{
    OPEN_KEY_AUTO struct open_key hash = {0};
    const struct key *key = call_key(c, 1);
    struct record record;
    int64_t due_ms;
    if (!call_arg_range(c, 2, 1, HASH_TTL_MS_MAX, NULL, &due_ms))
        return;
    int st = call_look(c, key, &record);
    if (st == ST_COLD)
        return;
    if (st != 0 || record_fields_due_ms(&record) != (uint64_t)due_ms) {
        delete_orphan(c, key, (uint64_t)due_ms);
        reply_int(c, 0);
    } else if (call_open_seen(c, key, TYPE_HASH, &record, &hash)) {
        reply_int(c, (int64_t)hash_ttl_purge(&hash.collection));
        call_save(c, &hash, EVENT_HEXPIRED);
    }
}

#include "call/call.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/double_text.h"
#include "base/number.h"
#include "call/history_notes.h"
#include "call/host.h"
#include "call/key_lists.h"
#include "call/key_use.h"
#include "call/place.h"
#include "call/refusal.h"
#include "group/group.h"
#include "node/config.h"
#include "node/hits.h"
#include "store/cold_keys.h"
#include "types/tree_rows.h"

/* An error text longer than this is cut. */
#define ERROR_BYTES_MAX 1024

/* --- arguments --- */

bool call_arg_is(const struct call *c, int i, const char *word)
{
    return slice_is_word(c->argv[i], word);
}

bool call_arg_i64(struct call *c, int i, int64_t *ret_value)
{
    if (number_parse_i64(c->argv[i], ret_value) == 0)
        return true;
    reply_not_integer(c);
    return false;
}

bool call_arg_range(struct call *c, int i, int64_t min, int64_t max, const char *error,
                    int64_t *ret_value)
{
    int64_t value;
    bool number = number_parse_i64(c->argv[i], &value) == 0;
    if (number && value >= min && value <= max) {
        *ret_value = value;
        return true;
    }
    if (error != NULL)
        reply_error(c, "%s", error);
    else if (number)
        reply_error(c, "ERR value is out of range, value must between %lld and %lld",
                    (long long)min, (long long)max);
    else
        reply_not_integer(c);
    return false;
}

const struct key *call_key_slow(struct call *c, int i)
{
    CHECK(c->key_count > 1); /* those after the first are evenly spaced (struct command_keys) */
    int at = 1 + (i - c->keys[1].arg) / c->command->step;
    CHECK(at >= 0 && at < c->key_count && c->keys[at].arg == i);
    return &c->keys[at].key;
}

bool call_in_entry(const struct call *c)
{
    return c->place != NULL && c->place->apply != NULL;
}

struct buffer *call_scratch(struct call *c)
{
    struct buffer *scratch = c->place != NULL ? c->place->scratch : &call_host(c)->scratch;
    buffer_clear(scratch);
    return scratch;
}

struct key call_key_in(struct call *c, unsigned db, struct slice bytes)
{
    return unlikely(c->place != NULL) ? c->place->ops->key(c, db, bytes)
                                      : node_key(c->node, db, bytes);
}

const char *call_name(const struct call *c)
{
    return c->command->name;
}

const struct settings *call_settings(const struct call *c)
{
    return __atomic_load_n(&c->node->settings, __ATOMIC_ACQUIRE);
}

bool call_redis_74(const struct call *c)
{
    return settings_redis_74(call_settings(c)) && !call_in_entry(c);
}

uint64_t call_value_bytes_max(const struct call *c)
{
    return c->place != NULL ? c->place->value_bytes_max
                            : (uint64_t)call_settings(c)->value_bytes_max;
}

uint64_t call_bulk_bytes_max(const struct call *c)
{
    return c->place != NULL ? c->place->bulk_bytes_max
                            : (uint64_t)call_settings(c)->proto_max_bulk_len;
}

void call_script_clear(struct call_script *script)
{
    if (script->lists != NULL)
        key_lists_free(&script->lists);
    *script = (struct call_script){0};
}

struct prng *call_script_random(struct call *c)
{
    struct call_script *script = c->script;
    bool fresh = script->seed == 0;
    if (fresh) {
        script->seed = prng_u64(&c->shard->prng) | 1;
        script->first = prng_split(&c->shard->prng);
    }
    if (fresh || !c->in_exec)
        script->next = script->first;
    return &script->next;
}

/* --- data --- */

static inline struct shard_metrics *metrics_of(const struct call *c)
{
    return &c->node->metrics[c->shard->id];
}

static int cold(struct call *c, const struct key *key)
{
    if (c->cold != NULL)
        cold_keys_add(c->cold, key);
    c->status = ST_COLD;
    return ST_COLD;
}

static inline void gate_read(struct call *c, const struct key *key)
{
    uint64_t gate = shard_gate(c->shard, key->partition);
    if (gate > c->gate)
        c->gate = gate;
}

/* All replicas apply an entry, but only the one that proposed it counts its reads. */
static inline __attribute__((always_inline)) void count_read(struct call *c, const struct key *key,
                                                             bool placed, bool found)
{
    if (unlikely(c->notices != NULL) && !found)
        call_event(c, EVENT_KEYMISS, key);
    if (!placed || c->place->apply == NULL || group_applies_own(c->place->apply))
        hits_count(c->node, c->shard->id, c->db, found);
}

static inline __attribute__((always_inline)) int read_counted(struct call *c, const struct key *key,
                                                              struct record *ret_record)
{
    bool placed = unlikely(c->place != NULL);
    int st =
        placed ? c->place->ops->read(c, key, ret_record) : shard_read(c->shard, key, ret_record);
    if (unlikely(st == ST_COLD))
        return cold(c, key);
    if (likely(!placed)) /* else what is applied is committed: no reply waits for it */
        gate_read(c, key);
    if (st == 0)
        key_use(c, key);
    if (st == 0 && unlikely(record_typed(ret_record)) &&
        unlikely(head_due_ms(ret_record->value) != 0) &&
        head_has_expired(ret_record->value, c->now_ms))
        st = ST_NOTFOUND; /* the key goes with its last field, before the upkeep deletes it */
    if (c->command->flags & CMD_READONLY)
        count_read(c, key, placed, st == 0);
    return st;
}

void call_source_read(struct call *c, const struct key *key, bool found)
{
    if (!(c->command->flags & CMD_READONLY))
        count_read(c, key, c->place != NULL, found);
}

int call_read(struct call *c, const struct key *key, struct record *ret_record)
{
    return read_counted(c, key, ret_record);
}

int call_read_string(struct call *c, const struct key *key, struct record *ret_record)
{
    int st = read_counted(c, key, ret_record);
    if (st != 0 || likely(!record_typed(ret_record)))
        return st;
    reply_wrong_type(c);
    return ST_INVALID;
}

int call_read_header(struct call *c, const struct key *key, struct record *ret_record)
{
    const struct key header = key_for_header(key);
    return read_counted(c, &header, ret_record);
}

struct call_counts call_counts(const struct call *c)
{
    return (struct call_counts){metrics_of(c)->keyspace_hits, metrics_of(c)->keyspace_misses};
}

void call_counts_undo(const struct call *c, struct call_counts before)
{
    hits_undo(c->node, c->shard->id, (struct hits){before.hits, before.misses});
}

int call_look(struct call *c, const struct key *key, struct record *ret_record)
{
    struct record record;
    int st;
    if (c->place == NULL) {
        st = call_read_any(c, key, &record);
        if (st == 0 && !record_live(&record, c->now_ms))
            st = ST_NOTFOUND;
    } else {
        c->looks = true;
        st = c->place->ops->read(c, key, &record);
        c->looks = false;
        if (st == ST_COLD)
            cold(c, key);
    }
    if (st == 0)
        *ret_record = record;
    return st;
}

/* ST_COLD, or it is here. */
static int look(struct call *c, const struct key *key, struct record *ret_record)
{
    if (c->place != NULL)
        return call_look(c, key, ret_record);
    return engine_look(node_shard(c->node, node_shard_index(c->node, key->partition))->engine, key,
                       ret_record);
}

/* Refuses an MGET whose values can't fit in memory. An entry is applied whole, and so is an EXEC
 * without a write buffer. */
static bool values_refused(struct call *c, uint64_t bytes)
{
    uint64_t most = large_reply_bytes_max(c->node, c->place != NULL && c->place->spaces != NULL);
    if (bytes <= most || c->command->does != DO_mget || c->key_count == 1 || call_in_entry(c) ||
        (c->in_exec && c->place == NULL))
        return false;
    c->status = 0; /* its other keys are not fetched */
    call_refuse(c, REFUSAL_REPLY_BYTES, LARGE_REPLY_TEXT, (unsigned)(most >> 20));
    return true;
}

bool call_resident(struct call *c)
{
    bool all = true;
    uint64_t bytes = 0;
    for (int i = 0; i < c->key_count; i++) {
        const struct key key = call_key_needed(c, &c->keys[i].key);
        struct record record;
        int st = look(c, &key, &record);
        if (unlikely(st == ST_COLD))
            all = cold(c, &key) == 0;
        else if (st == 0 && unlikely((bytes += record.value.len) >> 20 != 0) &&
                 values_refused(c, bytes))
            return false;
    }
    return all;
}

int call_read_any(struct call *c, const struct key *key, struct record *ret_record)
{
    struct shard *owner = node_shard(c->node, node_shard_index(c->node, key->partition));
    int st = engine_look(owner->engine, key, ret_record);
    if (st == ST_COLD)
        return cold(c, key);
    gate_read(c, key);
    return st;
}

const char *call_room_refusal(struct call *c, uint64_t bytes)
{
    if (likely(bytes <= SHARD_SMALL_BYTES) || c->in_exec) /* which asked for all in it */
        return NULL;
    if (c->place != NULL) /* the entry is in the log, rows go to memory */
        return NULL;
    for (int i = 1; i < c->argc; i++)
        bytes += c->argv[i].len;
    bytes += (uint64_t)c->argc * SHARD_WRITE_BYTES;
    return call_host(c)->room_refusal(c, bytes);
}

bool call_has_room(struct call *c, uint64_t bytes)
{
    const char *why = call_room_refusal(c, bytes);
    if (likely(why == NULL))
        return true;
    call_refuse(c, REFUSAL_DISK, "%s", why);
    return false;
}

static bool is_new(struct call *c, const struct key *key)
{
    struct record record;
    if (!(c->notices->classes & EVENTS_NEW))
        return false;
    const struct key header = key_for_header(key);
    return (c->place != NULL ? c->place->ops->read(c, &header, &record)
                             : shard_read(c->shard, &header, &record)) == ST_NOTFOUND;
}

void call_write(struct call *c, const struct key *key, const struct record *record,
                enum event event)
{
    bool new = unlikely(c->notices != NULL) && is_new(c, key);
    if (c->place != NULL) {
        c->place->ops->put(c, key, record);
    } else {
        call_touch(c, key);
        if (unlikely(c->node->keyspaces.histories != 0))
            history_write_alone(c->shard, key, record);
        else if (unlikely(!record_live(record, c->now_ms)))
            shard_delete(c->shard, key); /* dead at once; a tombstone is smaller */
        else
            shard_write(c->shard, key, record);
        c->gate = c->shard->turn;
    }
    if (new) /* that event comes first */
        call_event(c, EVENT_NEW, key);
    call_event(c, event, key);
}

/* Apart, so that the common put saves no registers for it. */
static __attribute__((noinline)) void put_slow(struct call *c, const struct key *key,
                                               struct slice value, uint64_t expire_ms,
                                               enum event event)
{
    const struct record record = record_make(value, expire_ms, false);
    if (likely(c->notices == NULL && c->place != NULL))
        c->place->ops->put(c, key, &record);
    else
        call_write(c, key, &record, event);
}

void call_put(struct call *c, const struct key *key, struct slice value, uint64_t expire_ms,
              enum event event)
{
    if (unlikely(c->notices != NULL) || unlikely(c->place != NULL) ||
        unlikely(c->node->keyspaces.histories != 0)) {
        put_slow(c, key, value, expire_ms, event);
        return;
    }
    call_touch(c, key);
    if (unlikely(expire_ms != 0 && expire_ms <= c->now_ms))
        shard_delete(c->shard, key);
    else
        shard_put(c->shard, key, value, expire_ms);
    c->gate = c->shard->turn;
}

uint64_t call_expiry_slow(const struct call *c)
{
    uint64_t ttl_ms = c->place != NULL && c->place->spaces != NULL
                          ? c->place->spaces->ttl_ms[c->db]
                          : c->node->keyspaces.ttl_ms[c->db];
    return ttl_ms != 0 ? c->now_ms + ttl_ms : 0;
}

void call_delete(struct call *c, const struct key *key, enum event event)
{
    call_event(c, event, key);
    if (unlikely(c->place != NULL)) {
        c->place->ops->delete (c, key);
        return;
    }
    call_touch(c, key);
    if (unlikely(c->node->keyspaces.histories != 0))
        history_write_alone(c->shard, key, &(struct record){.flags = RECORD_TOMBSTONE});
    else
        shard_delete(c->shard, key);
    c->gate = c->shard->turn;
}

/* --- replies --- */

void reply_error(struct call *c, const char *format, ...)
{
    char text[ERROR_BYTES_MAX];
    va_list args;
    if (unlikely(c->trees != NULL) && c->trees->status != 0) /* its reply is dropped */
        return;
    va_start(args, format);
    int len = vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    size_t kept = (size_t)len < sizeof(text) ? (size_t)len : sizeof(text) - 1;
    while (kept > 0 && (text[kept - 1] == '\r' || text[kept - 1] == '\n'))
        kept--; /* as Redis: line ends at the end go, those inside become spaces */
    reply_write_error(c->reply, slice_make(text, kept));
    c->errors++;
    if (c->place == NULL || c->place->counts_errors)
        call_host(c)->error_replied(c, slice_make(text, kept));
}

void reply_double(struct call *c, double value)
{
    char text[DOUBLE_TEXT_BYTES];
    reply_write_double_text(c->reply, double_text(text, value, call_redis_74(c)));
}

void reply_wrong_type(struct call *c)
{
    reply_error(c, "WRONGTYPE Operation against a key holding the wrong kind of value");
}

void reply_syntax_error(struct call *c)
{
    reply_error(c, "ERR syntax error");
}

void reply_not_integer(struct call *c)
{
    reply_error(c, "ERR value is not an integer or out of range");
}

void reply_arity_error(struct call *c)
{
    reply_error(c, "ERR wrong number of arguments for '%s' command", c->command->name);
}

/* Numbered requests of a replicated partition: requests.c with the rows of its group. */
#include "base/hash.h"
#include "machine/machine_private.h"
#include "machine/requests.h"

static struct key rows_key(const struct request_rows *rows, uint32_t keyspace, struct slice bytes)
{
    const struct group_apply *apply = rows->ctx;
    return group_key(apply->group, keyspace, bytes);
}

static int rows_get(const struct request_rows *rows, const struct key *key,
                    struct record *ret_record)
{
    return group_get(rows->ctx, key, ret_record);
}

static void rows_put(const struct request_rows *rows, const struct key *key, struct slice value,
                     uint64_t expire_ms)
{
    group_put(rows->ctx, key, value, expire_ms);
}

static struct request_rows rows_of(struct group_apply *apply)
{
    return (struct request_rows){
        .key = rows_key,
        .get = rows_get,
        .put = rows_put,
        .ctx = apply,
        .now_ms = apply->now_ms,
        .partition = (uint16_t)group_id(apply->group),
    };
}

void machine_request_end(struct group_apply *apply, uint64_t before_ms)
{
    struct request_rows rows = rows_of(apply);
    requests_end(&rows, before_ms);
}

void machine_request_prepare(struct group_apply *apply, const struct machine_request *q)
{
    struct request_rows rows = rows_of(apply);
    struct request_needs needs;
    requests_need(&rows, q, &needs);
    for (size_t i = 0; i < ARRAY_SIZE(needs.keys); i++)
        group_need(apply, &needs.keys[i]);
}

/* The place of a keyspace may be another one at another node; its id is not. */
uint64_t machine_request_hash(const struct machine_opened *o)
{
    struct reader r = o->rest;
    uint64_t hash = 0;
    for (unsigned n = 0; n < o->conditions; n++) {
        struct machine_condition condition;
        if (!machine_next_condition(&r, &condition))
            return 0;
    }
    for (uint32_t n = 0; n < o->commands && !r.failed; n++) {
        unsigned db = reader_u8(&r);
        const uint8_t *from = r.left.data;
        for (uint32_t argc = reader_u32(&r); argc > 0 && !r.failed; argc--)
            reader_bytes(&r);
        uint32_t keyspace = db < NODE_SPACES ? o->spaces.keyspace[db] : 0;
        hash =
            (hash << 7 | hash >> 57) ^ hash_murmur3(keyspace, from, (size_t)(r.left.data - from));
    }
    return hash;
}

enum machine_verdict machine_request_judge(struct group_apply *apply,
                                           const struct machine_request *q, uint64_t hash,
                                           struct buffer *out)
{
    struct request_rows rows = rows_of(apply);
    return requests_judge(&rows, q, hash, out);
}

void machine_request_keep(struct group_apply *apply, const struct machine_request *q, uint64_t hash,
                          struct slice result, bool result_long)
{
    struct request_rows rows = rows_of(apply);
    requests_keep(&rows, q, hash, result, result_long);
}

/* --- MACHINE_RECALL --- */

struct recall {
    struct group *group;
    struct cold_keys *cold;
};

static struct key recall_key(const struct request_rows *rows, uint32_t keyspace, struct slice bytes)
{
    const struct recall *r = rows->ctx;
    return group_key(r->group, keyspace, bytes);
}

static int recall_get(const struct request_rows *rows, const struct key *key,
                      struct record *ret_record)
{
    const struct recall *r = rows->ctx;
    int st = group_look(r->group, key, ret_record);
    if (st == ST_COLD)
        cold_keys_add(r->cold, key);
    return st;
}

enum machine_outcome machine_request_recall(struct machine *m, struct group *g,
                                            const struct machine_request *q, struct buffer *out)
{
    struct recall recall = {g, &m->cold};
    const struct request_rows rows = {
        .key = recall_key,
        .get = recall_get,
        .ctx = &recall,
        .now_ms = group_now_ms(g),
        .partition = (uint16_t)group_id(g),
    };
    requests_judge(&rows, q, q->hash, out);
    return m->cold.count > 0 ? MACHINE_COLD : MACHINE_DONE;
}

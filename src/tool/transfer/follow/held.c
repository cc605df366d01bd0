#include "transfer/follow/held.h"

#include <stdio.h>

#include "base/check.h"
#include "base/mem.h"
#include "client/retry.h"
#include "transfer/scan.h"

/* Releases a key. With a cursor, also one page of its fields. Returns the number of released times,
 * and the next cursor. */
static const char script[] =
    "local key, n, page = KEYS[1], 0, {'0', {}} "
    "local function release(command, at, ...) "
    "  if at < 2^45 or at >= 2^45 + 2^44 then return end "
    "  redis.call(command, key, ('%.0f'):format(at - 2^45), ...) n = n + 1 "
    "end "
    "release('PEXPIREAT', redis.call('PEXPIRETIME', key)) "
    "if ARGV[1] ~= '' and redis.call('TYPE', key).ok == 'hash' then "
    "  page = redis.call('HSCAN', key, ARGV[1], 'COUNT', 200, 'NOVALUES') "
    "end "
    "for _, f in ipairs(page[2]) do "
    "  release('HPEXPIREAT', redis.call('HPEXPIRETIME', key, 'FIELDS', 1, f)[1], 'FIELDS', 1, f) "
    "end "
    "return {n, page[1]}";

struct release {
    struct held *held;
    struct scan_from from;
    struct retry retry;
};

struct todo {
    struct slice key;
    char cursor[NUMBER_TEXT_MAX + 1]; /* "": not its fields */
};

/* Runs the script once for each item. Leaves those in the list that have further pages. */
static int run_scripts(struct release *r, struct todo *list, size_t *count, struct failure *failure)
{
    size_t sent = *count;
    for (size_t i = 0; i < sent; i++) {
        const struct slice eval[] = {slice_str("EVAL"), slice_str(script), slice_str("1"),
                                     list[i].key, slice_str(list[i].cursor)};
        connection_queue(r->from.client->connection, ARRAY_SIZE(eval), eval);
    }
    *count = 0;
    for (size_t i = 0; i < sent; i++) {
        REPLY_AUTO struct resp_reply reply = {0};
        int st = scan_receive(&r->from, "EVAL", RESP_REPLY_ARRAY, failure, &reply);
        if (st < 0)
            return st;
        if (reply.count != 2 || reply.items[1].data == NULL)
            return scan_unexpected(&r->from, "EVAL", &reply, failure);
        r->held->released += (uint64_t)reply.items[0].integer;
        if (reply.items[0].integer > 0)
            r->retry.failures = 0;
        snprintf(list[i].cursor, sizeof(list[i].cursor), "%s", (const char *)reply.items[1].data);
        if (strcmp(list[i].cursor, "0") != 0)
            list[(*count)++] = list[i];
    }
    return 0;
}

static int release_keys(void *ctx, struct resp_reply *keys, struct failure *failure)
{
    struct release *r = ctx;
    struct connection *connection = r->from.client->connection;
    MEM_AUTO struct todo *list = mem_alloc(keys->count * sizeof(*list));
    size_t count = 0;
    int st = 0;
    for (size_t i = 0; i < keys->count; i++) {
        const struct resp_reply *item = &keys->items[i];
        if (item->count == 3 && held_is(item->items[2].integer))
            list[count++] = (struct todo){resp_reply_text(&item->items[0]), ""};
        if (item->count > 0) /* a string, which came with its time */
            continue;
        struct slice key = resp_reply_text(item);
        connection_queue(connection, 2, (struct slice[]){slice_str("PEXPIRETIME"), key});
        if (r->held->has_fields)
            connection_queue(connection, 2, (struct slice[]){slice_str("TYPE"), key});
    }
    for (size_t i = 0; st == 0 && i < keys->count; i++) {
        if (keys->items[i].count > 0)
            continue;
        REPLY_AUTO struct resp_reply at = {0}, type = {0};
        st = scan_receive(&r->from, "PEXPIRETIME", RESP_REPLY_INTEGER, failure, &at);
        if (st == 0 && r->held->has_fields)
            st = scan_receive(&r->from, "TYPE", RESP_REPLY_STATUS, failure, &type);
        if (slice_is_word(resp_reply_text(&type), "hash"))
            list[count++] = (struct todo){resp_reply_text(&keys->items[i]), "0"};
        else if (held_is(at.integer))
            list[count++] = (struct todo){resp_reply_text(&keys->items[i]), ""};
    }
    while (st == 0 && count > 0)
        st = run_scripts(r, list, &count, failure);
    return st;
}

/* A scan misses a key that is renamed meanwhile, so scans are repeated until one finds nothing. */
int held_release(struct held *h, bool is_alone, struct client *client, struct failure *failure)
{
    struct release r = {
        .held = h,
        .from = {.client = client, .name = "Torc", .advice = client_advice, .is_torc = true},
        .retry.timeout_ms = client->timeout_ms};
    for (;;) {
        int st = client_connect(client, failure);
        uint64_t before = h->released;
        if (st == 0)
            st = scan_names(&r.from, NULL, release_keys, &r, failure);
        if (st == 0 && (is_alone || h->released == before))
            return 0;
        if (st < 0) {
            client_disconnect(client);
            st = retry_wait(&r.retry, failure);
        }
        if (st < 0)
            return st;
    }
}

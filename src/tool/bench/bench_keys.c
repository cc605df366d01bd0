#include "bench/bench_keys.h"

#include "bench/bench_servers.h"
#include "load/request.h"

#define LOOKS 8 /* keys sampled, to detect that an earlier run wrote many with another size */

/* Returns the index of the server that ASK or MOVED names, or f->servers if there is none. */
static unsigned sent_to(const struct load_field *f, const struct resp_reply *reply)
{
    if (!client_error_is(reply, "ASK") && !client_error_is(reply, "MOVED"))
        return f->servers;
    const uint8_t *end = reply->data + reply->len, *name = end;
    while (name > reply->data && name[-1] != ' ')
        name--;
    unsigned server = 0;
    while (server < f->servers &&
           !slice_is_word(slice_make(name, (size_t)(end - name)), f->names[server]))
        server++;
    return server;
}

/* Queries a key whose slot is migrating to `server`. */
static int ask_importer(const struct client *like, const struct load_field *f, unsigned server,
                        const char *key, struct failure *failure, struct resp_reply *ret_reply)
{
    struct resp_reply ok;
    struct client client = bench_servers_client(like, f, server);
    int st = client_call_words(&client, failure, &ok, 1, (const char *[]){"ASKING"});
    if (st == 0) {
        resp_reply_free(&ok);
        st = client_call_words(&client, failure, ret_reply, 2, (const char *[]){"STRLEN", key});
    }
    client_disconnect(&client);
    return st;
}

/* *ret_bytes is 0 if the key does not exist. */
static int value_bytes_of(const struct client *like, const struct load_field *f, uint64_t number,
                          struct failure *failure, uint64_t *ret_bytes)
{
    char key[REQUEST_KEY_BYTES + 1] = {0};
    struct resp_reply reply;
    request_key(&(struct request){.key = number}, key);
    unsigned owner = atomic_load(&f->owners[crc16_slot(key, REQUEST_KEY_BYTES)]);
    int st = ST_CLOSED;
    /* While the owner is down, any other Torc node can answer. */
    for (unsigned i = 0; i < f->servers && bench_servers_is_away(st); i++) {
        struct client client = bench_servers_client(like, f, (owner + i) % f->servers);
        st = client_call_words(&client, failure, &reply, 2, (const char *[]){"STRLEN", key});
        client_disconnect(&client);
    }
    unsigned importer = st < 0 ? f->servers : sent_to(f, &reply);
    if (importer < f->servers) {
        resp_reply_free(&reply);
        st = ask_importer(like, f, importer, key, failure, &reply);
    }
    if (st < 0)
        return st;
    if (client_error_is(&reply, "NOPERM"))
        st = failure_set(failure, ST_DENIED, "can't see which keys are there: %.*s%s",
                         (int)reply.len, (const char *)reply.data, client_advice(&reply));
    else
        *ret_bytes = reply.type == RESP_REPLY_INTEGER ? (uint64_t)reply.integer : 0;
    resp_reply_free(&reply);
    return st;
}

int bench_keys_look(const struct client *client, const struct load_field *f, uint64_t count,
                    uint64_t value_bytes, struct failure *failure, enum bench_keys *ret_keys)
{
    enum bench_keys keys = BENCH_KEYS_THERE;
    uint64_t number = count;
    for (uint64_t i = 0; number > 0 && keys == BENCH_KEYS_THERE; i++) {
        uint64_t bytes = 0;
        /* Sample evenly, then ever closer to key 0: a smaller run overwrites only the first
         * keys. */
        number = i < LOOKS ? count - 1 - count / LOOKS * i : number / LOOKS;
        int st = value_bytes_of(client, f, number, failure, &bytes);
        if (st < 0)
            return st;
        keys = bytes == 0             ? BENCH_KEYS_LACK
               : bytes != value_bytes ? BENCH_KEYS_DIFFER
                                      : BENCH_KEYS_THERE;
    }
    *ret_keys = keys;
    return 0;
}

int bench_keys_next(const struct client *client, const struct load_field *f, uint64_t number,
                    struct failure *failure, uint64_t *ret_number)
{
    /* Galloping search: keys below `first` exist, and key first + step - 1 is probed next. */
    uint64_t first = number, step = 1, bytes = 0;
    bool grows = true;
    while (step > 0) {
        int st = value_bytes_of(client, f, first + step - 1, failure, &bytes);
        if (st < 0)
            return st;
        grows = grows && bytes > 0 && first + 4 * step < LOAD_KEYS_MAX;
        first += bytes > 0 ? step : 0;
        step = grows ? 2 * step : step / 2;
    }
    *ret_number = first;
    return 0;
}

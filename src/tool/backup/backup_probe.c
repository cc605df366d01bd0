#include "backup/backup_probe.h"

#include "client/retry.h"

static int send_batch(struct backup_probe *p, struct client *client, struct failure *failure)
{
    struct slice words[1 + BACKUP_PROBE_KEYS_MAX] = {slice_str("EXISTS")};
    struct resp_reply reply;
    if (p->count == 0)
        return 0;
    const uint8_t *key = p->bytes.len > 0 ? p->bytes.data : (const uint8_t *)"";
    for (size_t i = 0; i < p->count; key += p->lengths[i++])
        words[1 + i] = slice_make(key, p->lengths[i]);
    int st = retry_read(client, 1 + p->count, words, failure, &reply);
    if (st < 0)
        return st;
    if (reply.type == RESP_REPLY_ERROR)
        st = failure_set(failure, ST_DENIED, "the server does not say which keys it has: %.*s%s",
                         (int)reply.len, (const char *)reply.data, client_advice(&reply));
    else
        p->found += (uint64_t)reply.integer;
    resp_reply_free(&reply);
    buffer_clear(&p->bytes);
    p->count = 0;
    return st;
}

int backup_probe_add(struct backup_probe *p, struct client *client, struct slice key,
                     struct failure *failure)
{
    bool full =
        p->count == BACKUP_PROBE_KEYS_MAX || p->bytes.len + key.len > BACKUP_PROBE_BYTES_MAX;
    int st = full ? send_batch(p, client, failure) : 0;
    if (st < 0)
        return st;
    buffer_append_slice(&p->bytes, key);
    p->lengths[p->count++] = key.len;
    return 0;
}

int backup_probe_finish(struct backup_probe *p, struct client *client, struct failure *failure,
                        uint64_t *inout_found)
{
    int st = send_batch(p, client, failure);
    if (st < 0)
        return st;
    *inout_found += p->found;
    p->found = 0;
    return 0;
}

void backup_probe_free(struct backup_probe *p)
{
    buffer_free(&p->bytes);
}

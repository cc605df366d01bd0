#include "client/limits.h"

#include "base/number.h"
#include "client/retry.h"

#define KEY_BYTES_MAX   (64u << 10)
#define VALUE_BYTES_MAX (64u << 20)

void limits_learn_one(struct client *client, const char *setting, uint64_t *limit)
{
    struct failure failure;
    struct resp_reply reply;
    if (retry_read_words(client, &failure, &reply, 3, (const char *[]){"CONFIG", "GET", setting}) <
        0)
        return;
    if (reply.count == 2 && reply.items[1].type == RESP_REPLY_STRING)
        number_parse_bytes(resp_reply_text(&reply.items[1]), limit);
    resp_reply_free(&reply);
}

struct limits limits_learn(struct client *client)
{
    struct limits limits = {.key_bytes_max = KEY_BYTES_MAX, .value_bytes_max = VALUE_BYTES_MAX};
    limits_learn_one(client, "key-bytes-max", &limits.key_bytes_max);
    limits_learn_one(client, "value-bytes-max", &limits.value_bytes_max);
    return limits;
}

/* The longest keys and values that a server takes. */
#pragma once

#include "client/client.h"

struct limits {
    uint64_t key_bytes_max, value_bytes_max;
};

/* Queries the server. A limit that it does not report gets Torc's default. */
struct limits limits_learn(struct client *client);
/* Queries one size setting. *limit is unchanged if the server does not report it. */
void limits_learn_one(struct client *client, const char *setting, uint64_t *limit);

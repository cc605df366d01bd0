/* The longest keys and values that a server takes. */
#pragma once

#include "client/client.h"

struct limits {
    uint64_t key_bytes_max, value_bytes_max;
};

/* Asks the server; what it does not say is Torc's default. */
struct limits limits_learn(struct client *client);
/* Any setting in bytes. *limit stays when the server does not say. */
void limits_learn_one(struct client *client, const char *setting, uint64_t *limit);

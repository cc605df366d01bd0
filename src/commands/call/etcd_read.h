/* The arguments of ETCD EVENTS (etcd/commands.h), for its handler and for blocking_args.c. */
#pragma once

#include "etcd/history.h"

struct etcd_read {
    struct etcd_position from;
    struct etcd_keys keys;
    bool blocks;
    uint64_t block_ms; /* 0: no timeout */
};

/* Returns NULL, or the error text. The caller has checked the arity. */
const char *etcd_read_parse(const struct slice *argv, int argc, struct etcd_read *ret_read);

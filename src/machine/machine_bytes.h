/* Decodes the requests that machine.h lays out. The bytes are untrusted. */
#pragma once

#include "base/reader.h"
#include "machine/machine.h"

struct machine_opened { /* a head that was read, and what follows */
    uint8_t op, version;
    uint64_t value_bytes_max, bulk_bytes_max;
    struct machine_request request; /* number 0: none */
    uint64_t dbs;
    unsigned conditions;
    uint32_t commands;
    bool lane, spread, first_try;
    struct slice caller;
    struct reader rest;           /* [what a transaction is], conditions, then commands */
    struct machine_spaces spaces; /* last: it is large, and zero but for `dbs` */
};
bool machine_bytes_open(struct slice bytes, struct machine_opened *ret_opened);
/* The same, but faster, into what is zero or was last filled by this function. */
bool machine_bytes_reopen(struct slice bytes, struct machine_opened *inout_opened);
bool machine_next_condition(struct reader *r, struct machine_condition *ret_condition);

/* What names the commands of RUN or EXEC, without conditions and incarnations. */
uint64_t machine_request_hash(const struct machine_opened *o);

/* Decodes the requests that machine.h lays out. The bytes are untrusted. */
#pragma once

#include "base/reader.h"
#include "machine/machine.h"

struct machine_opened { /* a request's decoded head, and its remaining bytes */
    uint8_t op, version;
    uint64_t value_bytes_max, bulk_bytes_max;
    struct machine_request request; /* request.number is 0 unless the request is numbered */
    uint64_t dbs;
    unsigned conditions;
    uint32_t commands;
    bool lane, spread, first_try;
    struct slice caller;
    struct reader rest;           /* [transaction header], conditions, then commands */
    struct machine_spaces spaces; /* last because it is large; zero except for `dbs` */
};
bool machine_bytes_open(struct slice bytes, struct machine_opened *ret_opened);
/* A faster machine_bytes_open(). *inout_opened must be zeroed, or last filled by this function. */
bool machine_bytes_reopen(struct slice bytes, struct machine_opened *inout_opened);
bool machine_next_condition(struct reader *r, struct machine_condition *ret_condition);

/* A hash that identifies the commands of a RUN or EXEC. It ignores conditions and incarnations. */
uint64_t machine_request_hash(const struct machine_opened *o);

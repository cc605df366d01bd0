/* A client that edits parts of its own string (call/call_edit.h), by commands and by scripts. Some
 * scripts also read it whole, write a hash or a key of another partition, or are refused and
 * undone. The checker `string` fails when a read contradicts the acknowledged writes. */
#pragma once

#include "sim/cluster/queue/queue_client.h"

#define EDITS_STRING_BYTES 8192
#define EDITS_RUNS         3

struct edits_client {
    struct queue_client client;
    unsigned name;
    struct edits_model {
        uint8_t bytes[EDITS_STRING_BYTES]; /* zeros from `len` on */
        bool uncertain[EDITS_STRING_BYTES];
        unsigned len;
        bool doubted, retired; /* a write was uncertain; and the string was read after that */
    } model;
    struct edits_write {
        enum edits_kind { EDITS_WRITES, EDITS_APPENDS, EDITS_CUTS, EDITS_UNDONE } kind;
        unsigned count, offsets[EDITS_RUNS], len;
        char letter; /* each run is `len` times this */
    } writes[QUEUE_PIPELINE_MAX];
};

void edits_client_begin(struct edits_client *e, struct queue_scene *scene);

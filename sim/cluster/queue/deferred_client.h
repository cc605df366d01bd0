/* A client that sends long pipelines to a few sorted sets, so that their saves are deferred
 * (call/deferred.h). Scripts and DEL are mixed in. It is the only writer of its keys. The checker
 * `elements` fails when a read contradicts the acknowledged writes. */
#pragma once

#include "sim/cluster/queue/queue_client.h"

#define DEFERRED_KEYS 2

struct deferred_client {
    struct queue_client client;
    struct deferred_set {
        unsigned name;
        uint64_t members, uncertain; /* a bit for each number */
        bool retired;                /* it was read after an uncertain write */
    } sets[DEFERRED_KEYS];
    struct deferred_write {
        struct deferred_set *set;
        uint64_t members;
        bool adds;
    } writes[QUEUE_PIPELINE_MAX];
    unsigned names;
};

void deferred_client_begin(struct deferred_client *d, struct queue_scene *scene);

/* A reference model of etcd's keys: a copy of a dozen keys for each revision. It computes the
 * expected reply to a Range, Put, DeleteRange or Txn, and generates random requests. Replies and
 * events are compared as text. The caller tracks leases and compaction, and passes their state. */
#pragma once

#include "base/prng.h"
#include "etcd/commands.h"
#include "etcd/proto.h"

#define ETCD_MODEL_KEYS        12
#define ETCD_MODEL_VALUE_BYTES 24

struct etcd_model_state {
    struct etcd_model_pair {
        int64_t created, modified, version, lease; /* version 0: the key is absent */
        char value[ETCD_MODEL_VALUE_BYTES];
    } pairs[ETCD_MODEL_KEYS];
};

struct etcd_model {       /* all zero: an empty store at revision 1 */
    struct buffer states; /* one etcd_model_state per revision, starting at 2 */
};

struct etcd_model_terms {
    int64_t revision;     /* the store's revision when the request runs */
    int64_t compacted;    /* lower revisions can't be read */
    uint64_t dead_leases; /* a bit for each lease id; ids are below 64 */
};

struct etcd_model_outcome {
    enum etcd_error error;
    struct etcd_model_state next;
    struct buffer reply, events; /* as text; without events there is no new revision */
};

#define ETCD_OUTCOME_AUTO __attribute__((cleanup(etcd_model_outcome_free)))
void etcd_model_outcome_free(struct etcd_model_outcome *outcome);

struct slice etcd_model_key(unsigned index); /* keys ascend with the index */
int etcd_model_index(struct slice key);      /* returns -1 for an unknown key */
bool etcd_model_selects(struct slice first, struct slice end, struct slice key);

int64_t etcd_model_revision(const struct etcd_model *m);
const struct etcd_model_state *etcd_model_at(const struct etcd_model *m, int64_t revision);
void etcd_model_add(struct etcd_model *m, const struct etcd_model_state *next);

/* Computes the outcome of a request from etcd_model_draw(). The caller zeroes *ret_outcome. */
void etcd_model_run(const struct etcd_model *m, struct etcd_model_terms terms, enum etcd_call call,
                    struct slice request, struct etcd_model_outcome *ret_outcome);
/* Like etcd_model_run(), for a lease that is revoked or expires. */
void etcd_model_revoke(const struct etcd_model *m, int64_t revision, int64_t lease,
                       struct etcd_model_outcome *ret_outcome);

struct etcd_model_dice {
    struct prng *random;
    int64_t revision;             /* reads ask for revisions around this one */
    int64_t lease_min, lease_max; /* range of the lease ids that puts use */
    uint64_t values;              /* counter that gives each put a unique value */
};

enum etcd_call etcd_model_draw(struct etcd_model_dice *dice, struct buffer *request);
void etcd_model_draw_keys(struct prng *random, ProtobufCBinaryData *ret_key,
                          ProtobufCBinaryData *ret_end);

/* These append the text of what the store has sent. A reply's own header is left out. */
void etcd_model_show_reply(struct buffer *text, enum etcd_call call, struct slice reply);
void etcd_model_show_event(struct buffer *text, const Etcd__Event *event);

/* A partition's gate: the row that says which incarnations are closed, and whether any key is
 * locked. Only the state machine writes it. */
#pragma once

#include "group/group.h"

struct shard;

struct machine_gate {
    uint32_t txns;      /* transactions that hold locks here */
    uint32_t decisions; /* commit decisions stored in this partition */
    bool drains;        /* a transaction with locks may still add events from before a flush */
    struct slice closed;
    struct slice seals;     /* machine_reshard.h */
    struct slice histories; /* machine_history.h */
};

struct key machine_gate_key(const struct group *g, uint8_t bytes[2]);
struct key machine_gate_key_of(const struct shard *s, uint16_t place, uint8_t bytes[2]);
int machine_gate_look(struct group *g, struct machine_gate *ret_gate); /* returns 0 or ST_COLD */
/* Whether the incarnation is neither closed nor sealed. */
bool machine_gate_open_one(const struct machine_gate *gate, uint32_t keyspace,
                           uint32_t incarnation);
void machine_gate_decode(struct slice value, struct machine_gate *ret_gate);
/* The highest incarnation of the keyspace that the gate has opened, and the one that it is sealed
 * for. 0: none. */
uint32_t machine_gate_opened(const struct machine_gate *gate, uint32_t keyspace);
uint32_t machine_gate_sealed(const struct machine_gate *gate, uint32_t keyspace);

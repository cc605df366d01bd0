/* WIRE_FEATURE_TYPES, as a shard sees it. The first write of a collection switches it on.
 *
 *   a member lacks it    commands that its build does not know are refused at the client's node
 *   all members know it  such commands are sent; entries still have the bytes of older builds
 *   it is on             heads, nodes and MACHINE_ROWS may be logged
 *
 * Code about to log a typed row calls types_switch_on(), after the commands have run. So a
 * command that fails or writes no collection still allows a downgrade, unless it is numbered: only
 * MACHINE_ROWS can record that.
 *
 * WIRE_FEATURE_ETCD is switched on in the same way, before a head of etcd's store is logged. So are
 * WIRE_FEATURE_FIELD_TTL, before a hash with field TTLs is, and WIRE_FEATURE_LARGE, before a lane
 * logs more than MACHINE_CONDITIONS_MAX conditions. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct reach;

#define TYPES_ERROR_BYTES 256

bool types_known(const struct reach *r); /* whether all members support the feature */
bool types_on(const struct reach *r);
/* `features`, here and below, has a bit for each further feature that is required. */
bool types_all_on(const struct reach *r, uint64_t features);
/* Returns true, with an error reply's text in `error`, if the feature can't be switched on. */
bool types_refused(const struct reach *r, uint64_t features, char error[TYPES_ERROR_BYTES]);
/* Returns 0 if the feature is on, ST_VERSION if types_refused(), or ST_AGAIN while the change is
 * being proposed: call again later. */
int types_switch_on(struct reach *r, uint64_t features, char error[TYPES_ERROR_BYTES]);

bool types_large_on(const struct reach *r);
/* Proposes WIRE_FEATURE_LARGE. Returns false if a member does not know it. */
bool types_large_propose(struct reach *r);

/* WIRE_FEATURE_TYPES, as a shard sees it. The first write of a collection switches it on.
 *
 *   a member lacks it    commands that its build does not know are refused at the client's node
 *   all members know it  such commands are sent; entries still have the bytes of older builds
 *   it is on             heads, nodes and MACHINE_ROWS may be logged
 *
 * Whoever is about to log a typed row asks types_switch_on(), after the commands have run. So a
 * command that fails or writes no collection leaves the way back to an older build open, unless it
 * has a number: only MACHINE_ROWS can record that.
 *
 * WIRE_FEATURE_ETCD is switched on in the same way, before a head of etcd's store is logged. */
#pragma once

#include <stdbool.h>

struct reach;

#define TYPES_ERROR_BYTES 256

bool types_known(const struct reach *r); /* by all members */
bool types_on(const struct reach *r);
bool types_etcd_on(const struct reach *r);
/* `etcd`, here and below: WIRE_FEATURE_ETCD too. true: it can't be switched on, and `error` has the
 * text of an error reply. */
bool types_refused(const struct reach *r, bool etcd, char error[TYPES_ERROR_BYTES]);
/* 0: it is on. ST_AGAIN: the cluster log is being asked; call again later. ST_VERSION: as
 * types_refused(). */
int types_switch_on(struct reach *r, bool etcd, char error[TYPES_ERROR_BYTES]);

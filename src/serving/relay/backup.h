/* BACKUP BEGIN: images of all partitions at one moment.
 *
 * A clock stamp is not enough: it orders messages between nodes, but not a client's writes to one
 * node and then another. So all writes pause for some milliseconds, without an entry in any log.
 * Any node can coordinate; serve_backup.h has the steps.
 *
 *   1. HOLD   to each partition's leader: it applies its proposals, and makes no new ones.
 *             In MODE quorum: to the owners (backup_places.h)
 *   2. IMAGE  once all have paused
 *   3. LOOK   writes resume, and each leader has a majority confirm that it still led
 *
 * If all steps succeed, nothing was written anywhere between the last answer of 1 and the first
 * request of 3. The images show that moment. A final check of the cluster log confirms that the
 * keyspaces are unchanged. A failed attempt is dropped, and retried every second for a minute.
 * BEGIN ONCE leaves that to the client: it replies {retry: why} if another attempt may succeed.
 *
 * - Each partition holds writes for at most serve_backup_hold_us(), by its own node's clock.
 *   The coordinator drops an attempt whose steps 1 and 2 took longer.
 * - A partition without a leader fails the backup. BEGIN PARTIAL skips partitions that are down
 *   (backup_places.h); its reply names no node for them. If it has skipped some and the cluster log
 *   has no leader, the keyspaces come from this node's view.
 * - Reads continue, except for a row that has just expired: that needs a log entry.
 *
 * A standalone node holds all its shards instead, without a time limit. */
#pragma once

#include "call/call.h"

/* The commands BACKUP BEGIN, READ and END. BEGIN replies with a map of what to read, and where:
 *
 *   id | moment_ms | still_us: duration of steps 1 and 2 in the last attempt | partitions
 *   has_users | needs_login: 0 or 1
 *   keyspaces: [name, incarnation, layer, ttl_ms, REPLICAS, READ, WRITE,
 *               and up to the last one set: PARTITIONS 1, DB, SIBLINGS, HISTORY, ATOMIC,
 *               MAXSIZE and POLICY]
 *   nodes:     [name, host, port, [places to be read there]]
 *   settings:  [{name, value}]
 *
 * READ and WRITE are 0 in strong keyspaces; host is "" for the node that was asked. */
void backup_command(struct call *c);

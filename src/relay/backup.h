/* BACKUP BEGIN: images of all partitions at one moment.
 *
 * A stamp of the clock is not enough: it orders what nodes told one another, not what a client did
 * at one node and then at another. So all writes stand still for some milliseconds, without an
 * entry in any log. Any node coordinates; serve_backup.h has the steps.
 *
 *   1. HOLD   to the leader of each partition: what it proposed is applied, nothing follows.
 *             Of MODE quorum: to its owners (backup_places.h)
 *   2. IMAGE  once all are still
 *   3. LOOK   writes go on, and each leader has a majority confirm that it still led
 *
 * Between the last answer of 1 and the first request of 3 nothing was written anywhere, if all say
 * so: the images are of that moment. Keyspaces are those of the cluster log then, if a second look
 * at it finds the same ones. Otherwise all is dropped, and the next try follows after a second, for
 * a minute.
 *
 * - Each partition holds writes for a third of the election timeout at most, by its own node's
 *   clock (serve_backup.h). The coordinator drops a try whose steps 1 and 2 took longer than that.
 * - A partition without a leader is no partition that is left out: there is no backup then.
 *   BEGIN PARTIAL leaves out those that are down (backup_places.h); its reply names no node for
 *   them. If it has left some out and the cluster log has no leader, this node's view says which
 *   keyspaces there are.
 * - Reads go on, but for those of a row that has just expired, which need an entry.
 *
 * A node alone holds all of its shards instead, without a time limit. */
#pragma once

#include "call/call.h"

/* The commands BACKUP BEGIN, READ and END. BEGIN replies a map of what is there to be read, and
 * where:
 *
 *   id | moment_ms | still_us: steps 1 and 2 of the try that succeeded | partitions
 *   keyspaces: [name, number of its rows, layer, ttl_ms, REPLICAS, READ, WRITE, PARTITIONS if it is
 * 1] nodes: [name, host, port, [places to be read there]]
 *
 * READ and WRITE are 0 in strong keyspaces; host is "" for the node that was asked. */
void backup_command(struct call *c);

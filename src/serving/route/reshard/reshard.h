/* Spreads a keyspace from its home over all partitions, while it serves. The home's leader copies
 * incarnation I into a new one, J, and the cluster log switches to that.
 *
 *   state    cluster log       home's gate          clients use
 *   home     I                 open                 I
 *   copying  I, next J         open                 I
 *   sealed   I, next J         sealed for J         nothing: they get MACHINE_STALE, and retry
 *   spread   J, former home    sealed, then closed  J
 *
 *   1. The operator's command proposes BEGIN, and the home's leader CLAIMs the attempt
 *      (cluster/state/cluster_reshard.h).
 *   2. The leader copies I, and then what was written meanwhile (reshard_copy.h). The rows travel
 *      in pages (reshard_pages.h).
 *   3. When little is left, it rehearses step 5 with empty pages. So idle groups wake up, and slow
 *      replicas catch up, while the home still serves.
 *   4. When little is left again, it proposes SEAL (machine/machine_reshard.h).
 *   5. It sends a last page to every partition, and waits until all replicas hold it. So whichever
 *      replica survives a later loss has all pages.
 *   6. It proposes SWITCH. Then retire.h opens J everywhere and drops I, as after a flush.
 *
 * The leader proposes CANCEL on any error, or when clients have waited for two seconds. A leader
 * also cancels an attempt that another has claimed. The view alone says whether SWITCH or CANCEL
 * won, so a sealed home waits while the cluster log has no majority. After found-anew, the former
 * cluster may have switched: the attempt then switches if any gate has opened J.
 *
 * A cancelled J is retired too. Pages that a lagging replica applies later are left to compaction.
 *
 * Invariants
 *   1. At most one incarnation serves. The sweep enters neither a sealed I nor a next J.
 *   2. SWITCH and CANCEL apply only while their J is next, so exactly one wins.
 *   3. UNSEAL lifts only its own J's seal, and needs a view in which J is dropped and I is current.
 *      A view that merely lacks J may be from before BEGIN.
 *   4. An attempt belongs to one term of one replica. That is checked before any row is used and
 *      before each proposal, since a removed replica reads every row as absent.
 *   5. A partition applies pages in sequence, once, and none after it has opened J.
 *   6. A page never opens J, which at the home would close I.
 *   7. A page applies only at a later log time than it was read at. So no expired key returns, and
 *      no key gets a stamp twice. */
#pragma once

#include <stdbool.h>

struct reach;
struct route_request;

void reshard_follow_view(struct reach *r);
void reshard_tick(struct reach *r); /* call periodically */
/* Whether a write must wait, so that the copy can catch up. Only while r->reshard_step is not
 * RESHARD_IDLE. */
bool reshard_delays(const struct reach *r, const struct route_request *request);
void reshard_free(struct reach *r);

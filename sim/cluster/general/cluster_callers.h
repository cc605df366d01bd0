/* Clients of a simulated cluster that talk the client protocol, to any node of it: single keys, and
 * transactions over keys of several partitions. What they see is judged:
 *
 *   keys      written, read, counted and swapped one by one           each key is linearizable
 *   rows      several keys that always have one value together, to    so is each row, as one
 *             a client one register: MSET, EXEC with and without      register, by whichever of
 *             WATCH; one key of it is read as well as all             its keys it is read
 *   accounts  money is moved between any two; all are read at once    the sum never changes
 *   lists     each transaction appends its number to two and reads    there is one order of all
 *             others; all are read at once                            (sim/check/serial.h)
 *
 * A third of what concerns single keys, and of writes to rows and lists, is asked for by a script.
 * Some scripts do not declare a key, or find it by what they read. Half of the scripts that count
 * come in a pipeline, whose requests have to take effect in their order.
 *
 * In a third of the runs somebody flushes everything now and then: each key, and each row to who
 * reads all of it, is gone at one moment. Lists are left alone then.
 *
 * In a third, too, writes are numbered requests: one of which nobody knows what became of it is
 * sent again, to any node, and must not be carried out twice.
 *
 * A reply that says that nothing was carried out is believed, and checked; one that says that
 * nobody knows, or a connection that breaks, leaves it open. */
#pragma once

#include "sim/node/cluster_app.h"

#define CLUSTER_CALLERS       8

#define CLUSTER_CALLERS_SPACE "other"

struct cluster_callers;

/* alone: until there is a cluster, node 1 is talked to, which stands alone; 0: nobody. apart: all
 * is in a keyspace of that name, as soon as there is one, but for half of the accounts: they are in
 * keyspace 0, so that money goes from the one into the other. */
struct cluster_callers *cluster_callers_new(struct cluster_sim *s, unsigned alone, bool apart);
void cluster_callers_free(struct cluster_callers *c);
/* The command that creates that keyspace. */
struct cluster_command cluster_callers_create_space(const struct cluster_callers *c,
                                                    unsigned replicas);
/* They are few, beside clients of other keyspaces, which their flushes leave alone. */
void cluster_callers_beside(struct cluster_callers *c);
/* Parts of transactions may be lost: sums and rows are not checked. */
void cluster_callers_lossy(struct cluster_callers *c);

void cluster_callers_begin(struct cluster_callers *c);
/* One more makes backups from now on (cluster_callers_backup.c). */
void cluster_callers_back_up(struct cluster_callers *c);
void cluster_callers_mark(struct cluster_callers *c); /* progress counts from here on */
/* Since then each partition has served, and each kind of transaction was done. */
bool cluster_callers_lively(const struct cluster_callers *c);
void cluster_callers_quiet(struct cluster_callers *c);
bool cluster_callers_idle(const struct cluster_callers *c);
/* Then: everything is read once more. NULL: it was, and nothing is locked any more. Else why not
 * yet; asked again and again. */
const char *cluster_callers_audit(struct cluster_callers *c);
uint64_t cluster_callers_done(const struct cluster_callers *c);
/* The last word: world_fail() says what is wrong. */
void cluster_callers_judge(struct cluster_callers *c);

/* All keys that there may be, as the host looks for them; the name is in `name`. false: no more. */
bool cluster_callers_key(const struct cluster_callers *c, const struct cluster_host *h, unsigned i,
                         char name[16], struct key *ret_key);

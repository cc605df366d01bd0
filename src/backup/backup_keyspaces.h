/* The keyspaces of a restore in its target: how one is created, in what it then differs from the
 * backup's, and whether it is empty.
 *
 * In a cluster a keyspace that is created keeps its mode. It gets fewer replicas where there are
 * fewer nodes. READ and WRITE that were a majority stay one; others are cut to the number of
 * replicas. So reads and writes overlap if they did. A standalone server has only strong keyspaces.
 */
#pragma once

#include "backup/backup_selection.h"
#include "backup/backup_target.h"

/* What the target can make of it. Its TTL is the backup's. */
struct backup_target_keyspace backup_keyspace_fit(const struct backup_target *t,
                                                  const struct backup_keyspace *k);
/* "MODE quorum REPLICAS 3 READ 2 WRITE 2 TTL 60" */
void backup_keyspace_describe(const struct backup_target_keyspace *kind, struct buffer *out);
/* Says on the standard error in what backup_keyspace_fit() differs from the backup. */
void backup_keyspace_tell_fit(const struct backup_target *t, const struct backup_keyspace *k,
                              const char *name);
/* Creates it as backup_keyspace_fit() says. Where that is refused, a strong one gets the target's
 * usual replicas, with a note; one of MODE quorum is a failure. */
int backup_keyspace_create(struct client *client, const struct backup_target *t,
                           const struct backup_keyspace *k, const char *name, bool with_ttl,
                           struct failure *failure);
/* Gives an existing keyspace PARTITIONS 1, which deletes its keys. */
int backup_keyspace_set_home(struct client *client, const char *name, struct failure *failure);
/* Gives it a database number. One that is taken, or a server without numbers, is only a warning. */
int backup_keyspace_set_number(struct client *client, const char *name, unsigned number,
                               struct failure *failure);
/* Starts a history. A refusal is only a warning. */
int backup_keyspace_set_history(struct client *client, const char *name, uint64_t seconds,
                                struct failure *failure);

/* ST_EXISTS: the target holds keys of the selection. May change the keyspace that `client` uses. */
int backup_keyspaces_check_empty(struct client *client, const struct backup_selection *s,
                                 struct failure *failure);

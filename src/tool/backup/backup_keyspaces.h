/* Keyspaces in the target of a restore: creates them, reports how they differ from the backup's,
 * and checks that they are empty.
 *
 * In a cluster a created keyspace keeps its mode. It gets fewer replicas if there are fewer nodes.
 * READ and WRITE stay a majority if they were one; other values are capped at the number of
 * replicas. So read and write quorums that overlapped still do. A standalone server has only strong
 * keyspaces. */
#pragma once

#include "backup/backup_selection.h"
#include "backup/backup_target.h"

/* Returns k's settings, adapted to what the target supports. The TTL is unchanged. */
struct backup_target_keyspace backup_keyspace_fit(const struct backup_target *t,
                                                  const struct backup_keyspace *k);
/* Appends text such as "MODE quorum REPLICAS 3 READ 2 WRITE 2 TTL 60". */
void backup_keyspace_describe(const struct backup_target_keyspace *kind, struct buffer *out);
/* Prints on stderr how the result of backup_keyspace_fit() differs from the backup. */
void backup_keyspace_tell_fit(const struct backup_target *t, const struct backup_keyspace *k,
                              const char *name);
/* Creates the keyspace with the settings from backup_keyspace_fit(). If the target refuses them, a
 * strong keyspace gets the default replica count, with a note, and a quorum keyspace fails. */
int backup_keyspace_create(struct client *client, const struct backup_target *t,
                           const struct backup_keyspace *k, const char *name, bool with_ttl,
                           struct failure *failure);
/* Gives an existing keyspace PARTITIONS 1. That deletes its keys, so they are counted just before.
 * ST_EXISTS: it has some. */
int backup_keyspace_set_home(struct client *client, const char *name, struct failure *failure);
/* Sets the keyspace's database number. Only warns if the number is taken, or if the server does not
 * support numbers. */
int backup_keyspace_set_number(struct client *client, const char *name, unsigned number,
                               struct failure *failure);
/* Starts a history. A refusal is only a warning. */
int backup_keyspace_set_history(struct client *client, const char *name, uint64_t seconds,
                                struct failure *failure);
/* Sets ATOMIC. A refusal, as by a standalone server, is only a warning. */
int backup_keyspace_set_atomic(struct client *client, const char *name, struct failure *failure);
/* Sets MAXSIZE and POLICY, even if that evicts keys. A refusal is only a warning. */
int backup_keyspace_set_limit(struct client *client, const char *name,
                              const struct backup_limit *limit, struct failure *failure);

/* ST_EXISTS: the target holds keys of the selection. May change the keyspace that `client` uses. */
int backup_keyspaces_check_empty(struct client *client, const struct backup_selection *s,
                                 struct failure *failure);

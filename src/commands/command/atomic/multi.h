/* MULTI ... EXEC of a session; see multi.c. */
#pragma once

#include "command/session_state.h"

void multi_queue(struct session *s, struct call *c);
bool multi_spoiled(const struct session *s); /* a command was refused, so EXEC will abort */
void multi_spoil(struct session *s);         /* makes EXEC abort */
void multi_discard(struct session *s);
void multi_free(struct multi *m); /* a queue that was taken from its session */
/* Sets the word, EXEC as the client spelled it, that monitors see when the transaction ends. If it
 * is empty, they see nothing. */
void multi_show_at_end(struct session *s, struct slice word);
/* Whether the user may still run all queued commands. If not, fills `error` (permit.h). */
bool multi_permitted(struct session *s, char *error);
/* Sets c->keys to the keys of all queued commands. *ret_all: the EXEC needs all shards. */
void multi_keys(struct session *s, struct call *c, bool *ret_all);
uint64_t multi_bytes(const struct session *s);
uint64_t multi_memory(const struct session *s); /* of an open MULTI, with its overhead */
int multi_count(const struct session *s);       /* -1: no MULTI */
/* The database in which the session's next command will run, also without MULTI. */
unsigned multi_next_db(const struct session *s);
bool multi_writes(const struct session *s);
bool multi_grows(const struct session *s);    /* has writes other than deletes */
bool multi_may_move(const struct session *s); /* may prove to be a move once run: reserve.h */
bool multi_spaces(const struct session *s);   /* a queued command changes the keyspace map */
bool multi_has_scripts(const struct session *s);
/* Whether the open MULTI can run, and has only commands on keys of its database, and no script. */
bool multi_is_plain(const struct session *s);
bool multi_refusable(const struct session *s, uint64_t value_bytes_max); /* refusal_possible() */
/* NULL: there is no such queued command, or no MULTI. */
const struct command *multi_queued(const struct session *s, int i, const struct slice **ret_argv);
/* Visits the queued commands, each with the database that it will run in. */
typedef void multi_each_fn(void *ctx, const struct command *cmd, const struct slice *argv, int argc,
                           unsigned db);
void multi_each(const struct session *s, multi_each_fn *visit, void *ctx);
uint64_t multi_hash(const struct session *s);
/* Where an EXEC runs in a cluster (relay.c). multi_write() encodes it as machine.h describes.
 *   MULTI_HOME     it has no keys, and runs locally
 *   MULTI_GROUP    all keys, including watched ones, are in one partition
 *   MULTI_GROUPS   the keys span partitions
 *   MULTI_REFUSED  an error was replied, and the transaction is over */
enum multi_place { MULTI_HOME, MULTI_GROUP, MULTI_GROUPS, MULTI_REFUSED };
struct machine_head;
struct machine_spaces;
/* Bitmask of the databases with queued or watched keys. */
uint64_t multi_dbs(const struct session *s, const struct machine_spaces *spaces);
enum multi_place multi_place(struct session *s, struct call *c, const struct machine_spaces *spaces,
                             uint16_t *ret_partition);
void multi_head(const struct session *s, const struct machine_spaces *spaces,
                struct machine_head *ret_head);
void multi_write(const struct session *s, const struct machine_head *head, struct buffer *out);
/* Writes EXEC's reply from `results`, runs the keyless commands locally, and ends the
 * transaction. */
void multi_reply(struct session *s, struct slice results);

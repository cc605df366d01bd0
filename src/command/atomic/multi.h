/* MULTI ... EXEC of a session; see multi.c. */
#pragma once

#include "command/session_state.h"

void multi_queue(struct session *s, struct call *c);
bool multi_spoiled(const struct session *s); /* a command was refused: EXEC will be, too */
void multi_spoil(struct session *s);         /* EXEC will refuse */
void multi_discard(struct session *s);
/* Monitors are shown this word, the client's EXEC, when the transaction is over. Empty: nothing. */
void multi_show_at_end(struct session *s, struct slice word);
/* Whether the user may still run all that is queued; else why not: permit.h. */
bool multi_permitted(struct session *s, char *error);
/* The keys of all queued commands; *ret_all: it needs all shards. */
void multi_keys(struct session *s, struct call *c, bool *ret_all);
uint64_t multi_bytes(const struct session *s);
int multi_count(const struct session *s); /* -1: no MULTI */
bool multi_writes(const struct session *s);
bool multi_grows(const struct session *s);    /* and not by deletes alone */
bool multi_may_move(const struct session *s); /* it is weighed when it has run: reserve.h */
bool multi_spaces(const struct session *s);   /* something in it changes what databases mean */
bool multi_has_scripts(const struct session *s);
bool multi_refusable(const struct session *s, uint64_t value_bytes_max); /* refusal_possible() */
/* NULL: there is no such queued command, or no MULTI. */
const struct command *multi_queued(const struct session *s, int i, const struct slice **ret_argv);
uint64_t multi_hash(const struct session *s);
/* EXEC in a cluster (relay.c): what is queued as bytes of machine.h, for the one partition that all
 * keys, those watched too, are of. MULTI_GROUPS: they are of several; MULTI_HOME: it has no
 * keys; MULTI_REFUSED: replied, and the transaction is over. */
enum multi_place { MULTI_HOME, MULTI_GROUP, MULTI_GROUPS, MULTI_REFUSED };
struct machine_head;
struct machine_spaces;
/* The databases, a bit each, that keys queued or watched are in. */
uint64_t multi_dbs(const struct session *s, const struct machine_spaces *spaces);
enum multi_place multi_place(struct session *s, struct call *c, const struct machine_spaces *spaces,
                             uint16_t *ret_partition);
void multi_head(const struct session *s, const struct machine_spaces *spaces,
                struct machine_head *ret_head);
void multi_write(const struct session *s, const struct machine_head *head, struct buffer *out);
/* The replies, and with them what the connection itself does; the transaction is over. */
void multi_reply(struct session *s, struct slice results);

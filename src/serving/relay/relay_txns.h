/* The transactions of a relay that a lane may run (relay_may_spread()): one script or EXEC, or
 * neighbouring commands of a pipeline. Nothing else is gathered with them.
 *
 * They are carried out in order, in attempts. Each takes the first unanswered requests:
 *
 *   as one transaction here ── meets a lock ──▶ to the keyspace's lane (relay_spread.c)
 *         │ fails without effect                     │ fails without effect
 *         └────────────▶ one by one, here ◀──────────┘
 *
 * So a request gets only the errors that it would get alone, except that an attempt whose outcome
 * is unknown is UNCERTAIN for all. Reads never share with writes. Between attempts the gather
 * pauses: replies leave, and the session waits for the node's budget. */
#pragma once

#include "relay/relay_private.h"

/* Whether the command's transaction may follow those that the session has gathered. */
bool relay_txns_join(struct session *s, const struct call *c);
/* Gathers the command's transaction, and takes its bytes over. */
enum verdict relay_txns_add(struct relay *y, const struct call *c, struct buffer *bytes);
/* Whether CLIENT PAUSE holds the next attempt back. Then relay_resume() is called again later. */
bool relay_txns_wait(struct relay *y);
/* Makes the next attempt's y->txn or y->route. Returns false if the requests are refused instead.
 */
bool relay_txns_attempt(struct relay *y);
void relay_txns_to_lane(struct relay *y); /* y->txn said TXN_CONTENDED */
/* Fills in the answer of request `n`, once the earlier ones have replied. Returns false if it needs
 * another attempt. */
bool relay_txns_answer(struct relay *y, unsigned n, struct relay_answer *answer);
/* The request and the reply of the last such answer, if it is RELAY_SHARED. */
struct slice relay_txns_request(const struct relay *y);
struct slice relay_txns_reply(const struct relay *y);
/* Whether relay_txns_reply() comes from the command itself. */
bool relay_txns_carried_out(const struct relay *y);
void relay_txns_free(struct relay *y);

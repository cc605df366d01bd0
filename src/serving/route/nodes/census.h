/* Questions about the clients and subscribers of the other nodes, each a survey
 * (route/nodes/survey.h).
 *
 * PUBSUB NUMSUB always sums all nodes, because programs use it to count their peers. The other
 * questions serve `redis-mode standalone` and TOP. Rights are checked at the client's node only.
 * census.c asks, and census_serve.c answers.
 *
 * Question and answer are bodies of the message `publish`, with their own format numbers:
 *
 *   u8 format 2 | u64 id | u16 shard that asks | u8 question | items
 *   u8 format 3 | u64 id | answer
 *
 *   question            each item                        answer
 *   an enum topic_kind  u32 length | name                u32 subscribers of each
 *   CENSUS_RECEIVERS    u8 kind | u32 length | channel   u32 receivers of each, also by patterns
 *   CENSUS_COMMAND      u32 length | argument            '+' | the node's part (admin/all_nodes.h),
 *                                                        or an error in RESP */
#pragma once

#include <stdint.h>

#include "base/bytes.h"
#include "command/relay_ops.h"
#include "route/nodes/survey.h"

#define CENSUS_FORMAT_ASK        2
#define CENSUS_FORMAT_ANSWER     3
#define CENSUS_RECEIVERS         16
#define CENSUS_COMMAND           17

#define CENSUS_COMMAND_BYTES_MAX (1u << 20)
#define CENSUS_PART_BYTES_MAX    (16u << 20) /* from one node */
#define CENSUS_PARTS_BYTES_MAX   (64u << 20) /* from all together */
#define CENSUS_TOO_LARGE_TEXT \
    "ERR the list of all nodes would be too large: ask for less, with a filter or a pattern"

/* Sends the question. Returns what survey_wait() does. */
bool census_ask(struct survey *v, uint8_t question, struct slice items);
/* Adds an answer of `count` numbers to `sums`. Ignores one of another length. */
static inline void census_add(uint64_t *sums, size_t count, struct slice answer)
{
    for (size_t i = 0; answer.len == 4 * count && i < count; i++)
        sums[i] += bytes_get_u32(answer.data + 4 * i);
}

/* Replies, now or later, with the counts for the channels from argv[2] on. Needs c->pending. */
void census_numsub(struct call *c, enum topic_kind kind);
/* Has the other nodes run the command, as all_nodes_reply() describes. Needs c->pending. */
void census_command(struct call *c, struct slice part, uint64_t client, census_then *then);

void census_message(struct front *f, uint64_t from, struct slice body);

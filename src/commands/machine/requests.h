/* What a partition remembers of numbered requests: a write that names a session and a number is
 * carried out once in it, and answered again as it was the first time.
 *
 * A session is named by the moment of its begin and a random number, and lives for
 * MACHINE_REQUEST_LIFE_MS by the partition's time. So a row that is not there was never there: as
 * long as the session lives nothing removes it, and afterwards all its requests are refused. That
 * is why clients don't choose the names: one that was forgotten could not be told from a new one.
 *
 * The rows are a replicated partition's (machine_request.c) or those of a node that stands alone
 * (alone.c): who has them says how they are read and written. */
#pragma once

#include "machine/machine.h"

enum machine_verdict {
    MACHINE_FRESH, /* to be carried out, then kept; nothing is appended */
    MACHINE_TWICE, /* what was answered the first time is appended */
    MACHINE_NEVER, /* not to be carried out: a result that says why is appended */
};

#define REQUESTS_NAME_BYTES   (2 + 1 + 8 + 8)
#define REQUESTS_NEEDS        3
#define REQUESTS_AHEAD_MS_MAX 60000 /* that a session may be begun before its partition's time */

struct request_rows {
    struct key (*key)(const struct request_rows *rows, uint32_t keyspace, struct slice bytes);
    int (*get)(const struct request_rows *rows, const struct key *key, struct record *ret_record);
    /* NULL: requests are only looked up here, so no new session is refused. */
    void (*put)(const struct request_rows *rows, const struct key *key, struct slice value,
                uint64_t expire_ms);
    void *ctx;
    uint64_t now_ms;
    uint16_t partition;
};

struct request_needs { /* the rows that are to be in memory before the rest is called */
    struct key keys[REQUESTS_NEEDS];
    uint8_t bytes[REQUESTS_NEEDS][REQUESTS_NAME_BYTES]; /* the keys' */
};
void requests_need(const struct request_rows *rows, const struct machine_request *q,
                   struct request_needs *ret_needs);

/* hash: what names the request's commands. */
enum machine_verdict requests_judge(const struct request_rows *rows,
                                    const struct machine_request *q, uint64_t hash,
                                    struct buffer *out);
/* Sessions that were begun before that time are over, and before now at most. Before a restore:
 * what their clients sent may be among the rows that come, and nothing here would know of it. */
void requests_end(const struct request_rows *rows, uint64_t before_ms);
void requests_keep(const struct request_rows *rows, const struct machine_request *q, uint64_t hash,
                   struct slice result, bool result_long);

/* Inside a group: the replicas' rows are compared, in the background, to find what one of them lost
 * or has otherwise. Included by group*.c only.
 *
 *   leader                                    followers
 *   proposes an entry: its index names all
 *   MARK ───────────────────────────────────▶ apply that entry and none behind it, for one turn:
 *   does the same                             the table is frozen there (store/engine_image.h)
 *                     ◀──────────── RESULT 0  what was frozen is flushed: the rows stand
 *   digests a page of its rows
 *   PAGE n, from, to ───────────────────────▶ digest theirs
 *                     ◀──────────── RESULT n
 *   ... until the last key; OVER
 *
 * So writes go on, and all compare the same moment. Who is past the index before it hears of it,
 * or has no room for a frozen table, takes no part; with nobody left it is tried again later.
 *
 * A page that differs is read again, keyspace by keyspace, without those that are dropped: each
 * node lets their rows go when it hears of it. If it still differs, who has other rows than a
 * majority of all voters stops as damaged, and is rebuilt from the others like any that is; a
 * leader hands its leadership on first. Without a majority it is only reported.
 *
 * What is compared is what the cold tier has; rows that are in memory alone come with the flush. */
#pragma once

#include "group/group_private.h"
#include "store/engine_image.h"

#define SCRUB_REPLICAS_MAX 32       /* of a shard, that take part at a time */
#define SCRUB_IDLE_US      90000000 /* a follower that is not asked for so long gives up */

struct group_scrub_lead;

struct group_scrub {
    struct group *group;
    struct list_node link; /* in groups.scrub_marked: applied up to the index, until it is frozen */
    uint64_t index;        /* 0: the leader has not proposed it yet */
    struct engine_image *image; /* NULL: not yet */
    uint64_t used_us;
    uint64_t expired_ms; /* by the entry's time */
    /* What is read, or was last. */
    uint64_t page;
    struct buffer from, to;
    struct engine_digest_ask ask;
    bool wanted, reading, stands;
    uint64_t leader, leader_node;  /* to be answered */
    struct group_scrub_lead *lead; /* NULL: another one leads it */
};

/* --- group_scrub.c --- */

/* NULL: too many take part already. */
struct group_scrub *group_scrub_new(struct group *g);
void group_scrub_read(struct group_scrub *x, uint64_t page, const struct engine_digest_ask *ask);
void group_scrub_send(struct group *g, uint64_t to, uint64_t node, struct raft_message *m);
/* Whether the keyspace that the name begins with is dropped as far as this node knows. */
bool group_scrub_dropped(const struct group *g, struct slice name);

/* --- group_scrub_lead.c --- */

void group_scrub_lead_pass(struct group_scrub *x); /* x may be gone then */
void group_scrub_lead_read(struct group_scrub *x); /* its own page was */
void group_scrub_lead_answered(struct group_scrub *x, const struct raft_message *m);
void group_scrub_lead_free(struct group_scrub *x);

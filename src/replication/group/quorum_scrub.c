/* The owners of a quorum partition compare their rows (replica/replica_scrub.h). This file decides
 * when the local replica may lead a comparison, and reports the result. */
#include <inttypes.h>

#include "base/logger.h"
#include "group/quorum_private.h"

/* Publishes whether this replica leads comparisons. Other nodes send their requests to the
 * leader. */
static void say_leads(const struct quorum *q, bool leads)
{
    struct node_part *part = &quorum_shard(q)->node->parts[q->place];
    if (__atomic_load_n(&part->scrub_leads, __ATOMIC_RELAXED) != leads)
        __atomic_store_n(&part->scrub_leads, leads, __ATOMIC_RELAXED);
}

bool quorum_scrub_fits(struct quorum *q)
{
    bool fits = q->replica != NULL && !q->ends && replica_may_compare(q->replica);
    say_leads(q, fits);
    return fits;
}

void quorum_scrub_stop(struct quorum *q)
{
    say_leads(q, false);
}

void quorum_scrub_begin(struct quorum *q)
{
    struct groups *gs = q->of;
    gs->scrub_leads = replica_compare(q->replica);
    gs->scrub_group = q->place;
    q->scrub_epoch = q->row.epoch;
    quorum_busy(q);
}

bool quorum_scrub_leads(const struct quorum *q)
{
    return q != NULL && q->replica != NULL && replica_compares(q->replica);
}

static const char *name_of(const struct quorum *q, uint64_t node)
{
    const struct groups_cluster *of = q->of->options.of;
    const char *name = of != NULL && node != 0 ? of->name(quorum_shard(q), node) : NULL;
    return name != NULL ? name : "?";
}

static void log_found(const struct quorum *q, const struct replica_compared *c)
{
    uint64_t node = quorum_node_of(q, c->wrong_id), unread = quorum_node_of(q, c->unread_id);
    if (c->wrong > 0)
        log_event(LOG_ERROR, "scrub_differs",
                  "name=%s group=%" PRIu32 " replica=%" PRIu64 " node=%016" PRIx64
                  " replicas=%u records=%" PRIu64 " do=%s",
                  name_of(q, node), q->place, c->wrong_id, node, c->wrong, c->mended,
                  "nothing: what was lost there came from the others");
    if (c->unread > 0)
        log_event(LOG_ERROR, "scrub_unread",
                  "name=%s group=%" PRIu32 " replica=%" PRIu64 " node=%016" PRIx64
                  " replicas=%u do=%s",
                  name_of(q, unread), q->place, c->unread_id, unread, c->unread,
                  "rows there can't be read: check the disk of that node. If torc status does not "
                  "show that they heal, have it LEAVE, and let it "
                  "join again with an empty data directory");
    if (c->unjudged > 0)
        log_event(LOG_ERROR, "scrub_unjudged", "group=%" PRIu32 " records=%" PRIu64 " do=%s",
                  q->place, c->unjudged,
                  "replicas have the same write with different values, and no majority has the "
                  "same: compare what clients know with AT local GET at each node, and write the "
                  "right value again");
}

void quorum_compared(void *ctx, const struct replica_compared *c)
{
    struct quorum *q = ctx;
    struct groups *gs = q->of;
    uint64_t wrong_id = c->unread > 0 ? c->unread_id : c->wrong_id;
    struct scrub_found found = {.rows = c->rows,
                                .wrong = c->bad + (c->unjudged > 0),
                                .wrong_node = quorum_node_of(q, wrong_id),
                                .stays = c->unjudged + c->unread > 0,
                                .all = c->all};
    log_found(q, c);
    if (c->whole || found.wrong > 0)
        groups_scrub_note(gs, q->place, &found);
    gs->counters.scrubs += c->whole;
    gs->counters.scrub_rows += c->rows;
    gs->counters.scrub_differences += found.wrong;
    gs->counters.scrub_unread += c->unread;
    groups_scrub_over(gs, c->whole);
}

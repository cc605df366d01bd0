/* Compares the owners' rows in one key range, and finds the records that each owner has lost. */
#include "base/planted.h"
#include "replica/replica_scrub.h"

/* Limit on one owner's repairs. With one record more, they still fit into a message. The next
 * comparison finds the rest. */
#define MEND_BYTES_MAX (4u << 20)

/* A cursor over one owner's rows. */
struct held {
    struct record_op op;
    bool next;            /* `op` is read ahead, and not consumed yet */
    bool here;            /* the owner has a record of the current key */
    struct record record; /* the current key's record, settled by the floor */
    struct buffer scratch;
};

struct range {
    const struct replica *r;
    struct scrub_has *has;
    unsigned self;
    uint64_t expired_ms;
    struct held held[MEMBERS_MAX];
    struct buffer scratch;
};

static bool same_bytes(const struct record *a, const struct record *b)
{
    return version_same(a, b) && a->stamp == b->stamp && a->flags == b->flags &&
           record_expiry(a) == record_expiry(b) && slice_equal(a->value, b->value) &&
           slice_equal(a->versions, b->versions);
}

static int key_order(const struct key *a, const struct key *b)
{
    if (a->keyspace != b->keyspace)
        return a->keyspace < b->keyspace ? -1 : 1;
    return slice_compare(a->bytes, b->bytes);
}

/* Returns the owner's record of the current key, or NULL. An owner that answered SAME has the
 * leader's record, if that is live. */
static const struct record *record_of(const struct range *g, unsigned owner)
{
    const struct held *h = &g->held[g->has[owner].same ? g->self : owner];
    bool counts = h->here && (!g->has[owner].same || owner == g->self ||
                              record_live(&h->record, g->expired_ms));
    return counts ? &h->record : NULL;
}

/* Merges all owners' records of the current key. Returns false if there are none. */
static bool merge_all(struct range *g, struct record *ret_best)
{
    bool any = false;
    buffer_clear(&g->scratch);
    for (unsigned i = 0; i < MEMBERS_MAX; i++) {
        const struct held *h = &g->held[i];
        if (h->here && any)
            version_merge(ret_best, &h->record, g->r->purge, &g->scratch, ret_best);
        else if (h->here)
            *ret_best = h->record;
        any |= h->here;
    }
    return any;
}

/* Returns the correct copy of version `best`: the one that all its holders, or a majority of all
 * owners, agree on. Returns NULL if there is none. */
static const struct record *rightful(const struct range *g, const struct record *best)
{
    const struct record *found = best;
    unsigned holders = 0, most = 0;
    for (unsigned i = 0; i < MEMBERS_MAX; i++) {
        const struct record *a = g->has[i].in ? record_of(g, i) : NULL;
        unsigned equal = 0;
        if (a == NULL || !version_same(a, best))
            continue;
        for (unsigned k = 0; k < MEMBERS_MAX; k++) {
            const struct record *b = g->has[k].in ? record_of(g, k) : NULL;
            equal += b != NULL && same_bytes(a, b);
        }
        holders++;
        found = equal > most ? a : found;
        most = equal > most ? equal : most;
    }
    return most == holders || 2 * most > g->r->members ? found : NULL;
}

static bool lacks(const struct range *g, unsigned owner, const struct record *right)
{
    const struct record *record = record_of(g, owner);
    if (record != NULL && version_same(record, right))
        return !same_bytes(record, right);
    bool shows =
        record_live(right, g->expired_ms) || (record != NULL && record_live(record, g->expired_ms));
    return shows && (version_known(right, g->has[owner].seen) || PLANTED(quorum_scrub_unseen));
}

/* Advances to the lowest remaining key. *ret_key points into an owner's rows. Returns false at the
 * end. */
static bool next_key(struct range *g, struct slice to, struct key *ret_key)
{
    const struct key *first = NULL;
    for (unsigned i = 0; i < MEMBERS_MAX; i++) {
        struct held *h = &g->held[i];
        if (!h->next && g->has[i].in && !g->has[i].same)
            h->next = scrub_next(g->r, &g->has[i].rows, to, &h->op);
        if (h->next && (first == NULL || key_order(&h->op.key, first) < 0))
            first = &h->op.key;
    }
    if (first == NULL)
        return false;
    *ret_key = *first;
    for (unsigned i = 0; i < MEMBERS_MAX; i++) {
        struct held *h = &g->held[i];
        h->here = h->next && key_order(&h->op.key, ret_key) == 0;
        h->next = h->next && !h->here;
        h->record = h->op.record;
        buffer_clear(&h->scratch);
        if (h->here)
            h->here = version_settle(&h->record, g->r->purge, &h->scratch);
    }
    return true;
}

uint64_t scrub_judge(const struct replica *r, struct scrub_has has[MEMBERS_MAX], unsigned self,
                     struct slice to, uint64_t expired_ms)
{
    struct range g = {.r = r, .has = has, .self = self, .expired_ms = expired_ms};
    uint64_t unjudged = 0;
    struct key key;
    while (next_key(&g, to, &key)) {
        struct record best;
        if (!merge_all(&g, &best))
            continue;
        const struct record *right = rightful(&g, &best);
        unjudged += right == NULL;
        for (unsigned i = 0; i < MEMBERS_MAX && right != NULL; i++)
            if (has[i].in && has[i].mend.len < MEND_BYTES_MAX && lacks(&g, i, right))
                record_op_encode(&has[i].mend, &(struct record_op){.key = key, .record = *right});
    }
    for (unsigned i = 0; i < MEMBERS_MAX; i++)
        buffer_free(&g.held[i].scratch);
    buffer_free(&g.scratch);
    return unjudged;
}

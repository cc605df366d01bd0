#include "route/backup/serve_backup.h"

#include <stdlib.h>

#include "base/codec.h"
#include "base/mem.h"
#include "base/planted.h"
#include "cluster/state/cluster_setting.h"
#include "group/quorums.h"
#include "machine/machine_bytes.h"
#include "node/timing.h"
#include "route/backup/backup_images.h"
#include "route/backup/backup_places.h"
#include "route/serve/serve_private.h"
#include "route/serve/serve_quorum.h"

struct still {             /* a replica whose writes are paused for a backup */
    struct list_node link; /* in reach.stills */
    struct reach *reach;
    struct group_hold hold;
    struct env_timer lapse;
    struct serve_item *item; /* the request that waits for the pause, or NULL */
    uint64_t id, layout;
    uint64_t term, index; /* log position when the pause took effect; 0 before */
    uint16_t place;
    bool images; /* the rows are to be frozen */
    bool quorum; /* the replica is an owner in a quorum keyspace, not a leader */
};

uint64_t serve_backup_hold_us(const struct reach *r)
{
    uint64_t set_us = cluster_setting(r->view->state, CLUSTER_SETTING_BACKUP_PAUSE) * 1000;
    uint64_t least_us = timing_scaled(
        r->front->node, PLANTED(backup_holds_long) ? 2 * BACKUP_HOLD_US : BACKUP_HOLD_US);
    return set_us > least_us ? set_us : least_us;
}

void serve_backup_write(struct buffer *out, enum backup_step step, uint64_t id,
                        uint32_t incarnation, uint64_t layout)
{
    const struct machine_head head = {
        .op = MACHINE_BACKUP,
        .version = 2,
        .value_bytes_max = MACHINE_VALUE_BYTES,
        .bulk_bytes_max = MACHINE_BULK_BYTES,
    };
    machine_write_head(out, &head);
    buffer_append_u8(out, (uint8_t)step);
    buffer_append_u64(out, id);
    buffer_append_u32(out, incarnation);
    buffer_append_u64(out, layout);
}

static struct still *find(struct reach *r, uint16_t place)
{
    list_foreach (node, &r->stills) {
        struct still *s = list_entry(node, struct still, link);
        if (s->place == place)
            return s;
    }
    return NULL;
}

/* Returns NULL if this shard has no quorum replica of the place. */
static struct quorum *quorum_of(const struct reach *r, uint16_t place)
{
    const struct groups *gs = r->front->node->groups[r->front->shard->id];
    return gs != NULL ? quorums_find(gs, place) : NULL;
}

static void still_free(struct still *s)
{
    struct reach *r = s->reach;
    struct env *env = r->front->shard->env;
    struct quorum *q = s->quorum ? quorum_of(r, s->place) : NULL;
    if (q != NULL)
        quorum_deafen(q, false);
    group_release(groups_find_on(r->front->shard, s->place), &s->hold);
    if (s->item != NULL)
        s->item->still = NULL;
    if (s->lapse.armed)
        env->ops->timer_cancel(env, &s->lapse);
    list_remove(&s->link);
    free(s);
}

/* Resumes writes. A leader's writes wait in its group, a quorum owner's among the blocked items. */
static void release(struct still *s)
{
    struct front *f = s->reach->front;
    uint16_t place = s->place;
    bool parks = s->quorum;
    still_free(s);
    if (parks)
        serve_unblock(f, place);
}

static void on_lapse(struct env_timer *timer)
{
    struct still *s = container_of(timer, struct still, lapse);
    struct serve_item *i = s->item;
    release(s);
    if (i == NULL)
        return;
    serve_end(i, SERVE_BUSY);
    serve_advance(i->batch);
}

/* --- answers --- */

static void done(struct serve_item *i)
{
    struct buffer *out = &i->batch->results;
    i->request.result_at = out->len;
    buffer_append_u8(out, MACHINE_DONE);
    buffer_append_u64(out, i->batch->front->reach->self);
    struct quorum *q = quorum_of(i->batch->front->reach, i->request.partition);
    if (q != NULL && quorum_replica(q) != NULL)
        backup_places_put_seen(out, replica_seen(quorum_replica(q)));
    i->request.result_len = out->len - i->request.result_at;
    serve_end(i, SERVE_DONE);
}

static void image(struct serve_item *i, struct still *s)
{
    int st = backup_image(i->batch->front, s->id, s->place, s->layout);
    if (st != 0 && s->quorum) /* the backup may continue without this owner */
        release(s);
    if (st == 0)
        done(i);
    else
        serve_refuse(i, backup_image_error(st));
}

/* --- steps --- */

static void on_still(struct group_hold *h, int st)
{
    struct still *s = container_of(h, struct still, hold);
    struct serve_item *i = s->item;
    if (i == NULL)
        return;
    s->item = NULL;
    i->still = NULL;
    if (st == 0 && (!s->images || PLANTED(backup_released_unseen))) {
        s->term = h->term;
        s->index = h->index;
    }
    if (st != 0 && s->quorum) {
        serve_refuse(i, "TRYAGAIN a replica may lack writes that it acknowledged");
        release(s); /* the backup may skip this owner, and never release it */
    } else if (st != 0) {
        serve_moved(i, serve_group(i));
    } else if (!s->images) {
        done(i);
        if (PLANTED(backup_released_unseen))
            release(s);
    } else if (s->term == h->term && s->index == h->index) {
        if (s->quorum)
            quorum_deafen(quorum_of(i->batch->front->reach, s->place), true);
        image(i, s);
    } else {
        serve_refuse(i, "TRYAGAIN the partition's leader has changed");
    }
    serve_advance(i->batch);
}

static void wait_still(struct serve_item *i, struct group *g, struct still *s)
{
    struct quorum *q = quorum_of(i->batch->front->reach, s->place);
    s->hold.still = on_still;
    if ((s->quorum ? q == NULL || quorum_hold(q, &s->hold) != 0 : group_hold(g, &s->hold) != 0)) {
        serve_end(i, SERVE_BUSY); /* this node is still becoming leader */
        return;
    }
    s->item = i;
    i->still = s;
    i->state = ITEM_READS;
}

static void hold(struct serve_item *i, struct group *g, uint64_t id)
{
    struct reach *r = i->batch->front->reach;
    struct still *s = find(r, i->request.partition);
    if (s != NULL && (s->id != id || s->item != NULL)) {
        serve_end(i, SERVE_BUSY); /* another backup is starting */
        return;
    }
    if (s == NULL) {
        struct env *env = r->front->shard->env;
        s = mem_zalloc(sizeof(*s));
        s->reach = r;
        list_node_init(&s->hold.link);
        s->id = id;
        s->place = i->request.partition;
        s->quorum = serve_is_quorum(i);
        s->lapse.fire = on_lapse;
        env->ops->timer(env, &s->lapse, front_now_us(r->front) + serve_backup_hold_us(r));
        list_push_back(&r->stills, &s->link);
    }
    wait_still(i, g, s);
    if (i->still == NULL)
        release(s);
}

static void on_confirmed(struct group_read *read, int st)
{
    struct serve_item *i = container_of(read, struct serve_item, read);
    const struct group *g = serve_group(i);
    if (st == 0 && g != NULL && raft_term(group_raft(g)) == i->still_term)
        done(i);
    else
        serve_refuse(i, "TRYAGAIN the partition's leader has changed");
    serve_advance(i->batch);
}

/* The LOOK step. An unbroken hold proves that this leader has written nothing. A majority must
 * still confirm that there was no other leader. */
static void look(struct serve_item *i, struct group *g, struct still *s)
{
    if (s->quorum) {
        release(s);
        done(i);
        return;
    }
    i->still_term = s->term;
    bool same = group_applied(g) == s->index && raft_term(group_raft(g)) == s->term;
    release(s);
    i->read.done = on_confirmed;
    if (PLANTED(backup_released_unseen)) {
        done(i);
    } else if (same && group_read(g, &i->read) == 0) {
        i->state = ITEM_READS;
    } else {
        serve_refuse(i, "TRYAGAIN the partition's leader has changed");
    }
}

/* Planted bug: skips the check that the partition has stayed paused. */
static void step_unseen(struct serve_item *i, struct group *g, enum backup_step step, uint64_t id)
{
    if (step == BACKUP_LOOK) {
        done(i);
        return;
    }
    hold(i, g, id);
    if (i->still != NULL)
        i->still->images = true;
}

static void step(struct serve_item *i, enum backup_step step, uint64_t id, uint64_t layout)
{
    struct reach *r = i->batch->front->reach;
    struct group *g = serve_group(i);
    struct still *s = find(r, i->request.partition);
    bool quorum = serve_is_quorum(i);
    bool own = s != NULL && s->id == id && s->item == NULL;
    if (step == BACKUP_DROP) {
        struct serve_item *waits = s != NULL && s->id == id ? s->item : NULL;
        if (s != NULL && s->id == id)
            release(s);
        backup_free(r->front, id);
        done(i);
        if (waits != NULL) { /* an earlier step still waits for the pause */
            serve_end(waits, SERVE_BUSY);
            serve_advance(waits->batch);
        }
    } else if (step == BACKUP_HOLD && !quorum && (g == NULL || !group_leads(g))) {
        serve_moved(i, g);
    } else if (step == BACKUP_HOLD) {
        hold(i, g, id);
    } else if (!own || (g == NULL && !quorum)) {
        if (PLANTED(backup_released_unseen) && s == NULL && g != NULL)
            step_unseen(i, g, step, id);
        else
            serve_refuse(i, "TRYAGAIN the partition was paused for too long");
    } else if (step == BACKUP_IMAGE) {
        s->images = true;
        s->layout = layout;
        wait_still(i, g, s);
    } else {
        look(i, g, s);
    }
}

/* Whether this owner has missed a keyspace change. After a missed flush, rows that survive it would
 * still be under their old incarnation. */
static bool is_behind(const struct serve_item *i, uint32_t incarnation)
{
    return serve_is_quorum(i) &&
           incarnation > cluster_state_keyspace_last(i->batch->front->reach->view->state);
}

bool serve_backup(struct serve_item *i)
{
    struct machine_opened o;
    uint8_t what;
    uint32_t incarnation = 0;
    uint64_t id, layout = 0;
    if (likely(i->request.command.len < 2 || i->request.command.data[1] != MACHINE_BACKUP))
        return false;
    bool sound = machine_bytes_open(i->request.command, &o) && take_u8(&o.rest.left, &what) &&
                 take_u64(&o.rest.left, &id) && take_u32(&o.rest.left, &incarnation) &&
                 take_u64(&o.rest.left, &layout) && what >= BACKUP_HOLD && what <= BACKUP_DROP;
    if (sound && what == BACKUP_HOLD && is_behind(i, incarnation))
        serve_refuse(i, "TRYAGAIN a replica has not received the last change of keyspaces");
    else if (sound)
        step(i, (enum backup_step)what, id, layout);
    else
        serve_refuse(i, "ERR this node does not know that step of a backup");
    return true;
}

void serve_backup_stop(struct serve_item *i)
{
    if (i->still != NULL)
        i->still->item = NULL;
    i->still = NULL;
}

bool serve_backup_parks(struct serve_item *i)
{
    static const struct machine_txn nobody;
    struct reach *r = i->batch->front->reach;
    if (likely(list_empty(&r->stills)) || !i->request.write ||
        find(r, i->request.partition) == NULL)
        return false;
    serve_block(i, &nobody); /* until release() */
    return true;
}

void serve_backup_free(struct reach *r)
{
    list_foreach_safe (node, spare, &r->stills)
        still_free(list_entry(node, struct still, link));
}

#include "command/tracking/redirect.h"

#include <stdlib.h>

#include "acl/user.h"
#include "base/mem.h"
#include "base/planted.h"
#include "cluster/view/cluster_view.h"
#include "command/client_id.h"
#include "command/gather.h"
#include "command/tracking/tracking_private.h"
#include "group/groups.h"
#include "node/timing.h"
#include "wire/message.h"

#define POLL_US      200000   /* a SEEK is repeated as often */
#define LOST_US      10000000 /* of silence, after which one side gives the other up */
#define WAIT_STEP_US 1000

struct link {
    uint64_t node, sender, receiver;
    unsigned shard;      /* the sender's */
    uint64_t sequence;   /* the KEYS before this number have come, or were found missing */
    uint64_t sure_us;    /* when the last answered poll was sent */
    unsigned unanswered; /* polls. Counted, so that a pause of this node closes no client */
    bool missed, ended;
};

static void tell(struct front *f, uint64_t node, unsigned shard, struct message_track_redirect m)
{
    struct groups *groups = f->node->groups[f->shard->id];
    m.shard = (uint16_t)f->shard->id;
    if (groups != NULL)
        groups_tell(groups, node,
                    &(struct raft_message){
                        .code = MESSAGE_TRACK_REDIRECT, .group = shard, .track_redirect = m});
}

static void answer(struct front *f, uint64_t node, struct message_track_redirect m,
                   enum redirect_step step)
{
    m.step = (uint8_t)step;
    m.body = slice_str("");
    tell(f, node, m.shard, m);
}

/* --- the sender --- */

/* Rarely an id fits several members. They are asked in the order of their ids. */
static void seek_next_member(const struct front *f, struct redirect_seek *seek)
{
    const struct cluster_view *view = f->shard->view;
    unsigned count;
    const struct cluster_member *members = cluster_state_members(view->state, &count), *next = NULL;
    for (const struct cluster_member *m = members; m < members + count; m++)
        if (m->id > seek->node && m->id != view->self && client_id_is_of(seek->receiver, m->id) &&
            (next == NULL || m->id < next->id))
            next = m;
    if (next == NULL) {
        seek->verdict = REDIRECT_ABSENT;
        return;
    }
    seek->node = next->id;
    seek->next_us = 0;
}

enum redirect_verdict redirect_seek(struct session *s, uint64_t receiver)
{
    struct front *f = s->front;
    struct tracker *t = tracker_of(s);
    struct redirect_seek *seek = &t->seek;
    uint64_t now_us = f->shard->now_us;
    if (seek->receiver != receiver) {
        *seek = (struct redirect_seek){.receiver = receiver, .began_us = now_us};
        seek_next_member(f, seek);
    }
    if (seek->verdict == REDIRECT_WAITING && now_us > seek->began_us + timing_command_us(f->node))
        seek->verdict = REDIRECT_SILENT;
    if (seek->verdict != REDIRECT_WAITING)
        return seek->verdict;
    if (now_us >= seek->next_us) {
        seek->next_us = now_us + POLL_US;
        tell(f, seek->node, 0,
             (struct message_track_redirect){.step = s->user->unrestricted ? REDIRECT_STEP_SEEK_ANY
                                                                           : REDIRECT_STEP_SEEK,
                                             .sender = s->id,
                                             .receiver = receiver,
                                             .sequence = t->redirect_sequence,
                                             .asked_us = seek->began_us,
                                             .body = slice_str(s->user->name)});
    }
    if (!gather_first(s))
        session_delay(s, WAIT_STEP_US + (now_us - seek->began_us) / 8);
    return REDIRECT_WAITING;
}

void redirect_seek_end(struct session *s)
{
    if (s->tracker != NULL)
        s->tracker->seek = (struct redirect_seek){0};
}

static void take_verdict(struct tracker *t, uint64_t from, const struct message_track_redirect *m)
{
    struct redirect_seek *seek = &t->seek;
    if (seek->receiver != m->receiver || seek->node != from || seek->began_us != m->asked_us ||
        seek->verdict != REDIRECT_WAITING)
        return;
    seek->shard = m->shard;
    if (m->step == REDIRECT_STEP_ABSENT)
        seek_next_member(t->session->front, seek);
    else
        seek->verdict = m->step == REDIRECT_STEP_FOUND ? REDIRECT_FOUND : REDIRECT_DENIED;
}

void redirect_send(struct tracker *t, struct slice messages)
{
    const struct session *s = t->session;
    if (t->redirect_sent_us == 0)
        t->redirect_sent_us = s->shard->now_us;
    tell(s->front, t->redirect_node, t->redirect_shard,
         (struct message_track_redirect){.step = REDIRECT_STEP_KEYS,
                                         .sender = s->id,
                                         .receiver = t->options.redirect,
                                         .sequence = t->redirect_sequence++,
                                         .dbs = t->dbs,
                                         .body = messages});
}

/* A poll may overtake FOUND, so a sender that still seeks is alive. */
static void take_poll(struct front *f, struct tracker *t, uint64_t from,
                      struct message_track_redirect m)
{
    if (t == NULL || (t->options.redirect != m.receiver && t->seek.receiver != m.receiver)) {
        answer(f, from, m, REDIRECT_STEP_GONE);
        return;
    }
    t->redirect_sent_us = 0;
    m.sequence = t->redirect_sequence;
    answer(f, from, m, REDIRECT_STEP_ALIVE);
}

static void break_if_lost(struct tracker *t)
{
    const struct front *f = t->session->front;
    if (t->redirect_sent_us != 0 &&
        f->shard->now_us > t->redirect_sent_us + timing_wait_us(f->node, LOST_US))
        tracker_break(t);
}

/* --- the receiver --- */

static uint64_t link_key(const struct tracking *g, const struct message_track_redirect *m)
{
    const uint64_t ids[] = {m->sender, m->receiver};
    return hash_bytes(g->front->node->hash_seed, ids, sizeof(ids));
}

static void link_follow(struct link *l, uint64_t sequence)
{
    if (sequence > l->sequence) {
        l->sequence = sequence;
        l->missed |= !PLANTED(redirect_ignores_gap);
    }
}

static void link_open(struct tracking *g, uint64_t from, const struct message_track_redirect *m)
{
    struct link *l = map64_get(g->links, link_key(g, m));
    if (l == NULL) {
        l = mem_alloc(sizeof(*l));
        *l = (struct link){from, m->sender, m->receiver, m->shard, .sequence = m->sequence};
        map64_put(g->links, link_key(g, m), l);
    }
    link_follow(l, m->sequence);
    l->sure_us = g->front->shard->now_us; /* answers to earlier polls no longer count */
    l->unanswered = 0;
    l->ended = false;
    tracking_wake(g->front);
}

static void take_seek(struct tracking *g, uint64_t from, const struct message_track_redirect *m)
{
    struct front *f = g->front;
    struct session *s = tracking_receiver(f, m->receiver);
    if (s == NULL && f->shard->id + 1 < f->node->shards) {
        BUFFER_AUTO struct buffer bytes = {0};
        buffer_append(&bytes, m, sizeof(*m));
        buffer_append_slice(&bytes, m->body);
        tracking_mail(
            f, f->shard->id + 1,
            (struct mail){.kind = MAIL_SEEK, .from = from, .bytes = buffer_slice(&bytes)});
    } else if (s == NULL) {
        answer(f, from, *m, REDIRECT_STEP_ABSENT);
    } else if (m->step == REDIRECT_STEP_SEEK && !slice_equal(m->body, slice_str(s->user->name))) {
        answer(f, from, *m, REDIRECT_STEP_DENIED);
    } else {
        tracker_of(s)->receives = true;
        link_open(g, from, m);
        answer(f, from, *m, REDIRECT_STEP_FOUND);
    }
}

void redirect_take_mail(struct tracking *g, const struct mail *mail)
{
    struct message_track_redirect m;
    memcpy(&m, mail->bytes.data, sizeof(m));
    m.body.data = mail->bytes.data + sizeof(m);
    take_seek(g, mail->from, &m);
}

static void take_keys(struct tracking *g, struct link *l, uint64_t from,
                      const struct message_track_redirect *m)
{
    bool delivered = l != NULL && tracker_deliver(g, m->receiver, m->dbs, m->body);
    if (!delivered)
        answer(g->front, from, *m, REDIRECT_STEP_BROKEN);
    if (l == NULL)
        return;
    link_follow(l, m->sequence);
    l->sequence += l->sequence == m->sequence;
    l->missed |= !delivered;
}

static void take_answer(struct link *l, const struct message_track_redirect *m)
{
    if (m->asked_us <= l->sure_us)
        return;
    l->sure_us = m->asked_us;
    l->unanswered = 0;
    link_follow(l, m->sequence);
    l->ended = m->step == REDIRECT_STEP_GONE;
    l->missed |= l->ended && !PLANTED(redirect_ends_silently);
}

/* Returns false if the link is over. */
static bool link_tick(struct tracking *g, struct link *l)
{
    struct front *f = g->front;
    struct tracker *t = map64_get(g->trackers, l->receiver);
    uint64_t now_us = f->shard->now_us;
    if (t == NULL)
        return false;
    if (now_us > l->sure_us + timing_wait_us(f->node, TRACKING_SURE_US) &&
        now_us >= t->emptied_us + TRACKING_OVERDUE_US && !PLANTED(redirect_trusts_silence))
        t->missed = true;
    t->missed |= l->missed;
    l->missed = false;
    if (l->ended)
        return false;
    if (l->unanswered++ >= timing_wait_us(f->node, LOST_US) / POLL_US)
        session_kill(t->session); /* in the next turn; the link keeps the shard awake until then */
    tell(f, l->node, l->shard,
         (struct message_track_redirect){.step = REDIRECT_STEP_POLL,
                                         .sender = l->sender,
                                         .receiver = l->receiver,
                                         .asked_us = now_us,
                                         .body = slice_str("")});
    return true;
}

/* One message serves all links of a receiver. It is owed until the receiver listens. */
static void empty_if_missed(struct tracking *g, struct tracker *t)
{
    if (t->missed && tracker_deliver(g, t->session->id, 0, ALL_KEYS)) {
        t->missed = false;
        t->emptied_us = g->front->shard->now_us;
    }
    g->owes |= t->missed;
}

/* --- both --- */

void redirect_message(struct front *f, uint64_t from, const struct raft_message *message)
{
    const struct message_track_redirect *m = &message->track_redirect;
    struct tracking *g = f->tracking;
    struct tracker *sender = map64_get(g->trackers, m->sender);
    struct link *l = map64_get(g->links, link_key(g, m));
    switch ((enum redirect_step)m->step) {
    case REDIRECT_STEP_SEEK:
    case REDIRECT_STEP_SEEK_ANY:
        take_seek(g, from, m);
        break;
    case REDIRECT_STEP_FOUND:
    case REDIRECT_STEP_DENIED:
    case REDIRECT_STEP_ABSENT:
        if (sender != NULL)
            take_verdict(sender, from, m);
        break;
    case REDIRECT_STEP_KEYS:
        take_keys(g, l, from, m);
        break;
    case REDIRECT_STEP_BROKEN:
        if (sender != NULL && sender->options.redirect == m->receiver)
            tracker_break(sender);
        break;
    case REDIRECT_STEP_POLL:
        take_poll(f, sender, from, *m);
        break;
    case REDIRECT_STEP_ALIVE:
    case REDIRECT_STEP_GONE:
        if (l != NULL)
            take_answer(l, m);
        break;
    }
}

bool redirect_turn_end(struct tracking *g)
{
    uint64_t key, now_us = g->front->shard->now_us;
    void *value;
    if (now_us >= g->next_poll_us) {
        g->next_poll_us = timing_next_us(now_us, POLL_US);
        for (size_t at = 0; map64_next(g->links, &at, &key, &value);)
            if (!link_tick(g, value))
                free(map64_remove(g->links, key));
        g->owes = false;
        for (size_t at = 0; map64_next(g->trackers, &at, &key, &value);) {
            break_if_lost(value);
            empty_if_missed(g, value);
        }
    }
    return g->owes || map64_count(g->links) > 0;
}

void redirect_free(struct tracking *g)
{
    uint64_t key;
    void *link;
    for (size_t at = 0; map64_next(g->links, &at, &key, &link);)
        free(link);
    map64_free(g->links);
}

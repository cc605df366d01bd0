#include "command/pubsub/notices.h"

#include <stdio.h>

#include "base/bytes.h"
#include "base/codec.h"
#include "cluster/view/cluster_view.h"
#include "command/atomic/multi.h"
#include "command/front_state.h"
#include "command/pubsub/pubsub.h"
#include "command/relay_ops.h"
#include "command/session_state.h"
#include "command/stats/monitor.h"

#define KIND_MONITOR  0x7f /* lower kinds are an enum topic_kind */
#define BYTES_KEPT    65536
#define CHANNEL_EXTRA 32

/* Each buffered item is a u8 kind, followed by:
 *   event    u32 keyspace | u32 length | key
 *   message  u32 length | channel | u32 length | message
 *   monitor  u32 length | lines */

static uint32_t number_take(struct slice *left)
{
    uint32_t number = bytes_get_u32(left->data);
    *left = slice_make(left->data + 4, left->len - 4);
    return number;
}

static struct slice part_take(struct slice *left)
{
    uint32_t len = number_take(left);
    struct slice part = slice_make(left->data, len);
    *left = slice_make(left->data + len, left->len - len);
    return part;
}

void notices_message(struct notices *n, uint8_t kind, struct slice channel, struct slice message)
{
    buffer_append_u8(&n->bytes, kind);
    buffer_append_sized(&n->bytes, channel);
    buffer_append_sized(&n->bytes, message);
}

void notices_monitor(struct notices *n, struct slice lines)
{
    if (lines.len == 0)
        return;
    if (n->bytes.len + lines.len > NOTICES_BYTES_MAX / 2) { /* keep half for events */
        n->dropped++;
        return;
    }
    buffer_append_u8(&n->bytes, KIND_MONITOR);
    buffer_append_sized(&n->bytes, lines);
}

void notices_move(struct notices *n, struct notices *from)
{
    buffer_append_slice(&n->bytes, buffer_slice(&from->bytes));
    n->dropped += from->dropped;
    notices_clear(from);
}

void notices_clear(struct notices *n)
{
    n->dropped = 0;
    if (n->bytes.cap > BYTES_KEPT)
        buffer_free(&n->bytes);
    buffer_clear(&n->bytes);
}

void notices_free(struct notices *n)
{
    buffer_free(&n->bytes);
}

/* --- sending --- */

/* The keyspace's name or number as clients know it. NULL if it was dropped or is internal. */
static const char *space_name(const struct node *node, uint32_t keyspace,
                              char number[NODE_NUMBER_BYTES])
{
    for (unsigned db = 0; db < NODE_SPACES; db++)
        if (node_keyspace(node, db) == keyspace)
            return node_space_label(node, db, number);
    return NULL;
}

/* The same for an incarnation that the node's keyspace map lacks so far. When a home spreads,
 * writes may arrive even before the view has the switch. Until then, the home reports the keys that
 * expire. */
static const char *next_space_name(const struct front *f, uint32_t keyspace, enum event event,
                                   char number[NODE_NUMBER_BYTES])
{
    const struct cluster_view *view = f->shard->view;
    for (unsigned db = 0; cluster_view_clustered(view) && db < NODE_SPACES; db++) {
        const struct cluster_keyspace *k = cluster_view_db(view, db);
        if (k == NULL ||
            (k->incarnation != keyspace && (k->next != keyspace || event == EVENT_EXPIRED)))
            continue;
        if (db >= NODE_DBS && k->number == 0)
            return k->name;
        snprintf(number, NODE_NUMBER_BYTES, "%u", db < NODE_DBS ? db : k->number);
        return number;
    }
    return NULL;
}

static uint32_t last_incarnation(const struct front *f)
{
    const struct cluster_view *view = f->shard->view;
    return cluster_view_clustered(view) ? cluster_state_keyspace_last(view->state) : UINT32_MAX;
}

/* Returns whether the event is ahead of the view, and so waits for early_send(). */
static bool early_hold(struct front *f, uint32_t classes, enum event event, uint32_t keyspace,
                       struct slice key)
{
    uint32_t last = last_incarnation(f);
    if (keyspace <= last || keyspace >= ROW_KEYSPACE_NODES)
        return false;
    f->early_above = last;
    f->early_events.classes = classes;
    notices_event(&f->early_events, event, &(struct key){.keyspace = keyspace, .bytes = key});
    return true;
}

static void early_send(struct front *f)
{
    if (likely(f->early_events.bytes.len == 0) || f->early_above == last_incarnation(f))
        return;
    struct notices held = f->early_events;
    f->early_events = (struct notices){0};
    notices_send(f, &held, 0);
    notices_free(&held);
}

static void event_send(struct front *f, uint32_t classes, enum event event, uint32_t keyspace,
                       struct slice key, uint64_t turn)
{
    if (early_hold(f, classes, event, keyspace, key))
        return;
    BUFFER_AUTO struct buffer channel = {0};
    char number[NODE_NUMBER_BYTES];
    const char *space = space_name(f->node, keyspace, number);
    const char *name = event_name(event);
    if (space == NULL)
        space = next_space_name(f, keyspace, event, number);
    if (space == NULL)
        return;
    buffer_reserve(&channel, CHANNEL_EXTRA + NODE_SPACE_NAME_BYTES_MAX + key.len);
    if (classes & EVENTS_BY_KEY) {
        buffer_printf(&channel, "__keyspace@%s__:", space);
        buffer_append_slice(&channel, key);
        if (channel.len <= CHANNEL_BYTES_MAX) /* a longer channel can have no subscribers */
            pubsub_tell(f, TOPIC_CHANNEL, buffer_slice(&channel), slice_str(name), turn);
    }
    if (classes & EVENTS_BY_EVENT) {
        buffer_clear(&channel);
        buffer_printf(&channel, "__keyevent@%s__:%s", space, name);
        pubsub_tell(f, TOPIC_CHANNEL, buffer_slice(&channel), key, turn);
    }
}

static void send(struct call *c, struct notices *n, uint64_t turn)
{
    struct front *f = c->front;
    int64_t receivers;
    bool clustered = f->group->relay != NULL && f->group->relay->look(f);
    bool heard = clustered || pubsub_subscriptions(f) > 0 || monitor_is_on(f);
    early_send(f); /* before later events of the same keys */
    if (n->dropped > 0)
        pubsub_drop(f, n->dropped, PUBSUB_HERE);
    for (struct slice left = buffer_slice(&n->bytes); heard && left.len > 0;) {
        uint8_t kind = left.data[0];
        left = slice_make(left.data + 1, left.len - 1);
        if (kind & NOTICES_KIND_EVENT) {
            uint32_t keyspace = number_take(&left);
            event_send(f, n->classes, kind & ~NOTICES_KIND_EVENT, keyspace, part_take(&left), turn);
        } else if (kind == KIND_MONITOR) {
            monitor_send(f, part_take(&left));
        } else {
            struct slice channel = part_take(&left);
            pubsub_publish(c, kind, channel, part_take(&left), &receivers);
        }
    }
    notices_clear(n);
}

void notices_send(struct front *f, struct notices *n, uint64_t turn)
{
    struct call nobody = {.node = f->node, .shard = f->shard, .front = f, .in_exec = true};
    send(&nobody, n, turn);
}

void notices_send_by(const struct call *c, struct notices *n)
{
    struct call from = *c;
    from.in_exec = true; /* so that publishing never parks the session */
    send(&from, n, c->shard->turn);
}

/* --- commands --- */

/* The `new` event depends on whether a key existed, so even blind writes must fetch their keys.
 * Returns false if a key is cold. */
static bool keys_known(struct call *c)
{
    bool all = true;
    if (!(c->notices->classes & EVENTS_NEW) || !(c->command->flags & CMD_WRITE))
        return true;
    for (int i = 0; i < c->key_count; i++) {
        struct record record;
        const struct key key = call_key_needed(c, &c->keys[i].key);
        all &= call_read_any(c, &key, &record) != ST_COLD;
    }
    return all;
}

void notices_run(struct call *c, void (*run)(struct call *c))
{
    struct notices *n = c->notices;
    size_t mark = notices_mark(n);
    bool writes = (c->command->flags & CMD_WRITE) != 0 ||
                  (c->command->does == DO_exec && multi_writes(c->session));
    /* Wrapped and asynchronous calls cannot be run again, so they must not be parked. */
    bool may_wait = writes && c->wrap == WRAP_NONE && c->pending == NULL;
    if (c->place == NULL && ((may_wait && pubsub_waits(c)) || !keys_known(c)))
        return;
    run(c);
    if (c->status != 0 || c->parked)
        notices_cut(n, mark);
    else if (n->bytes.len > 0)
        notices_send(c->front, n, c->place == NULL ? c->shard->turn : 0);
}

/* --- per shard --- */

uint32_t notices_wanted(const struct front *f)
{
    const struct settings *settings = __atomic_load_n(&f->node->settings, __ATOMIC_ACQUIRE);
    return f->cluster_events >= 0 ? (uint32_t)f->cluster_events : settings->notify_keyspace_events;
}

void notices_follow(struct front *f)
{
    uint32_t classes = notices_wanted(f);
    bool any = event_classes_any(classes);
    if (f->shard->notices == NULL)
        notices_clear(&f->notices);
    f->notices.classes = classes;
    f->shard->notices = any ? &f->notices : NULL;
    notices_expiry_watch(f, any && (classes & EVENTS_EXPIRED) != 0);
}

void notices_turn_end(struct front *f)
{
    early_send(f);
    if (f->notices.bytes.len > 0)
        notices_send(f, &f->notices, 0);
}

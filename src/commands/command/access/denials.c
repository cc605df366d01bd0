#include "command/access/denials.h"

#include <stdlib.h>

#include "base/mem.h"
#include "command/session_state.h"

#define LOOKED_AT 10 /* how many recent entries are searched for a duplicate */

void denials_init(struct denials *denials)
{
    list_init(&denials->list);
    denials->count = 0;
}

static void denial_free(struct denial *d)
{
    free(d->user);
    free(d->client);
    free(d->object);
    free(d);
}

static void keep(struct denials *denials, unsigned count)
{
    while (denials->count > count) {
        struct list_node *oldest = list_last(&denials->list);
        list_remove(oldest);
        denial_free(list_entry(oldest, struct denial, link));
        denials->count--;
    }
}

void denials_clear(struct denials *denials)
{
    keep(denials, 0);
}

bool denial_same(const struct denial *a, const struct denial *b)
{
    bool near =
        a->first_us <= b->at_us + DENIAL_SAME_US && b->first_us <= a->at_us + DENIAL_SAME_US;
    return a->reason == b->reason && a->where == b->where && near &&
           a->object_len == b->object_len && memcmp(a->object, b->object, a->object_len) == 0 &&
           strcmp(a->user, b->user) == 0;
}

static char *copy(struct slice bytes)
{
    char *text = mem_zalloc(bytes.len + 1);
    if (bytes.len > 0)
        memcpy(text, bytes.data, bytes.len);
    return text;
}

static char *client_text(const struct session *s)
{
    struct buffer text = {0};
    if (s != NULL)
        buffer_printf(&text, "id=%llu addr=%s laddr=%s name=%s db=%u", (unsigned long long)s->id,
                      s->peer, s->local, s->name != NULL ? s->name : "", session_db_shown(s));
    buffer_append_u8(&text, 0);
    return (char *)text.data;
}

static void count(struct front *f, enum denial_reason reason)
{
    struct shard_metrics *m = &f->node->metrics[f->shard->id];
    bool login = reason == DENIED_LOGIN || reason == DENIED_CERT;
    metrics_add(login                      ? &m->acl_denied_auth
                : reason == DENIED_KEY     ? &m->acl_denied_key
                : reason == DENIED_CHANNEL ? &m->acl_denied_channel
                                           : &m->acl_denied_command,
                1);
}

static struct denial *find_same(const struct denials *denials, const struct denial *d)
{
    unsigned looked = 0;
    list_foreach (node, &denials->list) {
        struct denial *before = list_entry(node, struct denial, link);
        if (denial_same(before, d))
            return before;
        if (++looked == LOOKED_AT)
            return NULL;
    }
    return NULL;
}

void denials_add(struct front *f, const struct session *s, const struct denial_what *what)
{
    struct denials *denials = &f->denials;
    size_t len =
        what->object.len < DENIAL_OBJECT_BYTES_MAX ? what->object.len : DENIAL_OBJECT_BYTES_MAX;
    size_t user_len =
        what->user.len < DENIAL_OBJECT_BYTES_MAX ? what->user.len : DENIAL_OBJECT_BYTES_MAX;
    struct denial *d = mem_zalloc(sizeof(*d));
    *d = (struct denial){
        .count = 1,
        .at_us = front_now_us(f),
        .reason = (uint8_t)what->reason,
        .where = (uint8_t)what->where,
        .user = copy(slice_make(what->user.data, user_len)),
        .client = client_text(s),
        .object = copy(slice_make(what->object.data, len)),
        .object_len = len,
    };
    d->first_us = d->at_us;
    count(f, what->reason);
    struct denial *before = find_same(denials, d);
    if (before == NULL) {
        d->id = __atomic_fetch_add(&f->group->denial_ids, 1, __ATOMIC_RELAXED);
        d->created_ms = f->shard->now_ms;
        list_push_front(&denials->list, &d->link);
        denials->count++;
        keep(denials, DENIALS_MAX);
        return;
    }
    before->count++;
    before->at_us = d->at_us;
    free(before->client);
    before->client = d->client;
    d->client = NULL;
    denial_free(d);
    list_remove(&before->link);
    list_push_front(&denials->list, &before->link);
}

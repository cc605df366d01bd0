#include "route/route_shown.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/mem.h"
#include "base/planted.h"
#include "command/front_state.h"
#include "route/request.h"
#include "route/route_target.h"

struct reach_shown {
    struct shown shown;
    uint64_t node;      /* the node that answered last */
    uint32_t link;      /* the link that carried its answer */
    struct shown other; /* writes seen earlier, which `node` is not known to have */
    uint64_t news_us;
};

static bool is_same(const struct reach *r, const struct reach_shown *s, uint64_t node)
{
    return s->node == node && s->link == reach_link(r, node);
}

bool route_shown_names(struct reach *r, const struct route_request *request, uint64_t node,
                       const struct shown *named, struct shown *ret_shown)
{
    const struct reach_shown *s = r->parts[request->partition].shown;
    bool local = request->kind == SERVE_LOCAL; /* may be stale, unless it has a token */
    if (request->write && PLANTED(shown_writes_unnamed))
        return false;
    *ret_shown = named != NULL ? *named : (struct shown){0};
    if (named != NULL)
        ret_shown->flags |= SHOWN_FIRM;
    if (s != NULL && !local)
        shown_merge(ret_shown, is_same(r, s, node) ? &s->other : &s->shown);
    return shown_any(ret_shown);
}

struct slice route_shown_learn(struct reach *r, uint16_t partition, uint64_t node,
                               const struct shown *asked, struct slice result)
{
    struct reach_part *part = &r->parts[partition];
    struct shown shown;
    size_t len = result.len > 0 ? result.data[result.len - 1] : 0;
    if (len + 1 > result.len)
        return result; /* malformed */
    struct slice bytes = slice_make(result.data + result.len - 1 - len, len);
    result.len -= len + 1;
    if (!shown_decode(&bytes, &shown))
        return result;
    if (bytes.len >= sizeof(shown.stamp))
        shown.stamp = bytes_get_u64(bytes.data);
    if (part->shown == NULL)
        part->shown = mem_zalloc(sizeof(*part->shown));
    struct reach_shown *s = part->shown;
    uint64_t now_us = front_now_us(r->front);
    bool has = asked != NULL && (shown.flags & SHOWN_HAS) != 0;
    bool level = (shown.flags & SHOWN_LEVEL) != 0 || PLANTED(shown_forgotten_idle);
    if (!is_same(r, s, node)) {
        s->other = s->shown;
        s->node = node;
        s->link = reach_link(r, node);
    }
    if (has && shown_cover(asked, &s->other))
        s->other = (struct shown){0};
    else if (asked != NULL && !has && level && now_us > s->news_us + SHOWN_KEEP_US)
        s->shown = s->other = (struct shown){0};
    shown.flags = 0;
    if (shown_merge(&s->shown, &shown))
        s->news_us = now_us;
    return result;
}

struct dated {
    uint64_t news_us;
    unsigned place;
};

static int by_date(const void *a, const void *b)
{
    const struct dated *x = a, *y = b;
    if (x->news_us != y->news_us)
        return x->news_us < y->news_us ? -1 : 1;
    return x->place < y->place ? -1 : x->place > y->place;
}

void route_shown_collect(const struct reach *r, const uint64_t *places, struct shown_places *all,
                         uint64_t *stamp)
{
    unsigned count = 0, most = r->front->node->places;
    MEM_AUTO struct dated *found = mem_alloc(most * sizeof(*found));
    for (unsigned i = 0; i < most; i++)
        if (places[i / 64] >> i % 64 & 1 && r->parts[i].shown != NULL &&
            route_is_quorum(r, (uint16_t)i))
            found[count++] = (struct dated){r->parts[i].shown->news_us, i};
    qsort(found, count, sizeof(*found), by_date);
    for (unsigned i = 0; i < count; i++) {
        const struct shown *shown = &r->parts[found[i].place].shown->shown;
        shown_places_merge(all, found[i].place, shown);
        if (shown->stamp > *stamp && !PLANTED(shown_token_unstamped))
            *stamp = shown->stamp;
    }
}

void route_shown_free(struct reach *r)
{
    for (unsigned i = 0; r->parts != NULL && i < r->front->node->places; i++)
        free(r->parts[i].shown);
}

void route_shown_add(struct buffer *result, const struct shown *shown)
{
    size_t at = result->len;
    shown_encode(result, shown);
    buffer_append_u64(result, shown->stamp);
    buffer_append_u8(result, (uint8_t)(result->len - at));
}

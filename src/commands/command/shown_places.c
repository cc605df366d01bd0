#include "command/shown_places.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/planted.h"

void shown_places_free(struct shown_places *all)
{
    free(all->of);
    *all = (struct shown_places){0};
}

static unsigned find(const struct shown_places *all, unsigned place)
{
    unsigned at = 0;
    while (at < all->count && all->of[at].place != place)
        at++;
    return at;
}

void shown_places_merge(struct shown_places *all, unsigned place, const struct shown *shown)
{
    unsigned at = find(all, place);
    struct shown_place one = {.place = (uint16_t)place};
    if (at < all->count)
        one = all->of[at];
    if (!shown_merge(&one.shown, shown))
        return;
    if (at == SHOWN_PLACES_MAX) {
        all->more = true;
        at--;
    } else if (at == all->count && all->count++ == all->cap) {
        all->cap = all->cap > 0 ? 2 * all->cap : 4;
        all->of = mem_realloc(all->of, all->cap * sizeof(*all->of));
    }
    memmove(all->of + 1, all->of, at * sizeof(*all->of));
    all->of[0] = one;
}

bool shown_places_find(const struct shown_places *all, unsigned place, struct shown *ret_shown)
{
    unsigned at = find(all, place);
    *ret_shown = (struct shown){.flags = SHOWN_MORE};
    if (at < all->count)
        *ret_shown = all->of[at].shown;
    return at < all->count || (all->more && !PLANTED(shown_more_ignored));
}

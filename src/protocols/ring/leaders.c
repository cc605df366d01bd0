#include "ring/leaders.h"

#include <stdbool.h>
#include <string.h>

#include "base/mem.h"
#include "ring/slot.h"

#define NOBODY UINT32_MAX

struct spread {
    const struct ring_map *map;
    unsigned partitions, layers, places, members;
    const struct ring_member *member;
    const char *zone;
    uint8_t *at;       /* by place: the leader's index among the row's owners */
    uint32_t *load;    /* by member: how many partitions it leads */
    uint32_t *led;     /* by member: head of the list of places that it leads */
    uint32_t *next;    /* by place: the next place in its leader's list */
    uint32_t *from;    /* by member, in a search: the member that would hand it a place */
    uint32_t *through; /* by member, in a search: the place that it would get */
    uint32_t *queue;
};

static const struct ring_set *owners_of(const struct spread *s, unsigned place)
{
    if (place == s->partitions || !(s->layers >> slot_place_layer(place, s->partitions) & 1))
        return NULL;
    const struct ring_row *row = ring_map_row(s->map, slot_place_layer(place, s->partitions),
                                              slot_place_partition(place, s->partitions));
    return row != NULL && row->owners.count > 0 ? &row->owners : NULL;
}

static uint32_t member_at(const struct spread *s, uint64_t node)
{
    const struct ring_member *m = ring_map_member(s->map, node);
    return m == NULL ? NOBODY : (uint32_t)(m - s->member);
}

static uint64_t weight(const struct spread *s, uint32_t m)
{
    return ring_member_eligible(&s->member[m]) ? s->member[m].weight : 0;
}

static bool in_zone(const struct spread *s, uint32_t m)
{
    return s->zone[0] != '\0' && weight(s, m) > 0 && strcmp(s->member[m].zone, s->zone) == 0;
}

static unsigned first_choice(const struct spread *s, const struct ring_set *owners)
{
    for (unsigned i = 0; i < owners->count; i++)
        if (in_zone(s, member_at(s, owners->list[i].node)))
            return i;
    return 0;
}

/* Whether moving one leadership from `from` to `to` improves the balance. */
static bool is_evener(const struct spread *s, uint32_t from, uint32_t to)
{
    uint64_t a = weight(s, from), b = weight(s, to);
    return b > 0 && (a == 0 || (s->load[to] + UINT64_C(1)) * a < s->load[from] * b);
}

static void give(struct spread *s, unsigned place, unsigned owner)
{
    uint32_t m = member_at(s, owners_of(s, place)->list[owner].node);
    s->at[place] = (uint8_t)owner;
    s->next[place] = s->led[m];
    s->led[m] = place;
    s->load[m]++;
}

static void take(struct spread *s, unsigned place)
{
    uint32_t m = member_at(s, owners_of(s, place)->list[s->at[place]].node);
    uint32_t *link = &s->led[m];
    while (*link != place)
        link = &s->next[*link];
    *link = s->next[place];
    s->load[m]--;
}

/* Moves leaderships along the search path to `to`. Each member in between gives one and gets
 * one. */
static void hand_on(struct spread *s, uint32_t from, uint32_t to)
{
    while (to != from) {
        uint32_t place = s->through[to], giver = s->from[to];
        const struct ring_set *owners = owners_of(s, place);
        unsigned owner = 0;
        while (owners->list[owner].node != s->member[to].id)
            owner++;
        take(s, place);
        give(s, place, owner);
        to = giver;
    }
}

/* Moves one leadership from `from`, along the shortest chain of owners, to a less loaded member.
 * Returns false if there is no such chain. */
static bool relieve(struct spread *s, uint32_t from)
{
    unsigned head = 0, tail = 0;
    memset(s->from, 0xff, s->members * sizeof(*s->from));
    s->from[from] = from;
    s->queue[tail++] = from;
    while (head < tail) {
        uint32_t giver = s->queue[head++];
        for (uint32_t place = s->led[giver]; place != NOBODY; place = s->next[place]) {
            const struct ring_set *owners = owners_of(s, place);
            for (unsigned i = 0; i < owners->count; i++) {
                uint32_t to = member_at(s, owners->list[i].node);
                if (s->from[to] != NOBODY || (in_zone(s, giver) && !in_zone(s, to)))
                    continue;
                s->from[to] = giver;
                s->through[to] = place;
                if (is_evener(s, from, to)) {
                    hand_on(s, from, to);
                    return true;
                }
                s->queue[tail++] = to;
            }
        }
    }
    return false;
}

void ring_leaders(const struct ring_map *map, unsigned layers, const char *zone,
                  uint8_t *ret_owners)
{
    struct spread s = {.map = map, .layers = layers, .zone = zone, .at = ret_owners};
    s.partitions = ring_map_partitions(map);
    s.member = ring_map_members(map, &s.members);
    if (ring_map_layers(map) == 0)
        return;
    s.places = slot_place(ring_map_layers(map) - 1, s.partitions - 1, s.partitions) + 1;
    MEM_AUTO uint32_t *by_member = mem_zalloc((s.members + 1) * 5 * sizeof(*by_member));
    MEM_AUTO uint32_t *by_place = mem_alloc(s.places * sizeof(*by_place));
    s.load = by_member;
    s.led = by_member + s.members;
    s.from = s.led + s.members;
    s.through = s.from + s.members;
    s.queue = s.through + s.members;
    s.next = by_place;
    memset(s.led, 0xff, s.members * sizeof(*s.led));
    memset(ret_owners, 0, s.places);
    for (unsigned place = 0; place < s.places; place++) {
        if (owners_of(&s, place) != NULL)
            give(&s, place, first_choice(&s, owners_of(&s, place)));
    }
    for (bool again = true; again;) { /* terminates: each move lowers the higher of two loads */
        again = false;
        for (uint32_t m = 0; m < s.members; m++) {
            while (s.load[m] > 0 && relieve(&s, m))
                again = true;
        }
    }
}

/* Whose clock is wrong. Each answered probe gives the other's wall clock, right to half the round
 * trip; base/wall_judge.h says what follows from it, also when nobody answers any more. With two
 * members nobody can tell. */
#include <stdlib.h>

#include "base/mem.h"
#include "member/member_private.h"

static bool counts(const struct member_core *c, const struct peer *p)
{
    return p->m.clock_known && member_peer_active(p) &&
           member_now_us(c) - p->clock_us <= CLOCK_FRESH_US;
}

static int64_t own_ms(const struct member_core *c)
{
    return (int64_t)c->event->wall_ms - (int64_t)(member_now_us(c) / MS_US);
}

static void judged(struct member_core *c)
{
    c->own_clock_ms = own_ms(c);
    if (c->clock.bad == c->clock_bad)
        return;
    c->clock_bad = c->clock.bad;
    member_out_action(c, MEMBER_ACTION_CLOCK);
}

/* Compares our clock with the truth: it may have been stepped. */
static void look(struct member_core *c)
{
    if (!wall_judge_stepped(&c->clock, member_now_us(c), own_ms(c), c->limits.skew_ms_max))
        return;
    for (size_t i = 0; i < c->order_len; i++)
        if (llabs(c->order[i]->clock_ms - own_ms(c)) <= c->limits.skew_ms_max)
            c->order[i]->m.clock_known = false;
}

static void judge(struct member_core *c)
{
    MEM_AUTO int64_t *others = mem_alloc((c->order_len + 1) * sizeof(*others));
    size_t count = 0, members = 1;
    bool met = c->order_len > 0 || c->cluster == 0; /* else there may be others, not heard yet */
    for (size_t i = 0; i < c->order_len; i++) {
        const struct peer *p = c->order[i];
        members += p->m.state != MEMBER_LEFT;
        if (counts(c, p))
            others[count++] = p->clock_ms;
    }
    wall_judge_hear(&c->clock, member_now_us(c), own_ms(c), others, count, 0, met ? members : 2,
                    c->limits.skew_ms_max);
}

void member_clock_measured(struct member_core *c, struct peer *p, int64_t ahead_ms)
{
    look(c);
    p->m.clock_known = true;
    p->m.clock_ahead_ms = ahead_ms;
    p->clock_ms = own_ms(c) + ahead_ms;
    p->clock_us = member_now_us(c);
    judge(c);
    judged(c);
}

void member_clock_look(struct member_core *c)
{
    look(c);
    if (c->clock.bad != c->clock_bad)
        judge(c); /* it was stepped: what do those say who are there? */
    judged(c);
}

static int by_value(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
    return x < y ? -1 : x > y;
}

/* The median, our own 0 among them; while our clock is off, what it was found to be off by. */
int64_t member_clock_ahead_ms(const struct member_core *c)
{
    if (c->clock_bad)
        return c->clock.truth_ms - c->own_clock_ms;
    MEM_AUTO int64_t *offsets = mem_alloc((c->order_len + 1) * sizeof(*offsets));
    size_t count = 0;
    offsets[count++] = 0;
    for (size_t i = 0; i < c->order_len; i++)
        if (c->order[i]->m.clock_known && member_peer_active(c->order[i]))
            offsets[count++] = c->order[i]->m.clock_ahead_ms;
    qsort(offsets, count, sizeof(*offsets), by_value);
    return offsets[(count - 1) / 2];
}

bool member_clock_ok(const struct member_core *c)
{
    return !c->clock_bad;
}

#include "sim/replica/replica_net.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define DOUBLED_PERMILLE 50
#define LATE_PERMILLE    20
#define LATE_MIN         20 /* delay of a late message, in steps */
#define LATE_MAX         400

static void push(struct letters *l, const struct letter *letter)
{
    if (l->first + l->count == l->cap && l->first > l->count) {
        memcpy(l->list, l->list + l->first, l->count * sizeof(*l->list));
        l->first = 0;
    } else if (l->first + l->count == l->cap) {
        l->cap = l->cap > 0 ? 2 * l->cap : 64;
        l->list = mem_realloc(l->list, l->cap * sizeof(*l->list));
    }
    l->list[l->first + l->count++] = *letter;
}

static struct letter *letter_at(const struct letters *l, unsigned at)
{
    return &l->list[l->first + at];
}

/* Removes and returns the letter at `at`. The first letter fills the gap. */
static struct letter pull(struct letters *l, unsigned at)
{
    struct letter letter = *letter_at(l, at);
    *letter_at(l, at) = *letter_at(l, 0);
    l->first++;
    l->count--;
    return letter;
}

static bool chance(struct replica_net *net, unsigned permille)
{
    return prng_below(net->random, 1000) < permille;
}

void replica_net_free(struct replica_net *net)
{
    free(net->flying.list);
    free(net->late.list);
    free(net->held.list);
}

void replica_net_send(struct replica_net *net, uint64_t step, unsigned from, unsigned to,
                      struct slice bytes)
{
    bool cut = (net->apart >> from & 1) != (net->apart >> to & 1);
    struct letter letter = {.from = from, .to = to};
    if (cut && chance(net, 500))
        return;
    letter.bytes = slice_make(arena_dup(net->arena, bytes.data, bytes.len), bytes.len);
    if (cut) {
        push(&net->held, &letter);
        return;
    }
    if (!chance(net, net->loss_permille))
        push(&net->flying, &letter);
    if (chance(net, DOUBLED_PERMILLE))
        push(&net->flying, &letter);
    if (chance(net, LATE_PERMILLE)) {
        letter.at = step + LATE_MIN + prng_below(net->random, LATE_MAX - LATE_MIN + 1);
        push(&net->late, &letter);
    }
}

void replica_net_split(struct replica_net *net, uint64_t apart)
{
    net->apart = apart;
    for (unsigned i = 0; i < net->held.count; i++)
        push(&net->flying, letter_at(&net->held, i));
    net->held.count = 0;
}

void replica_net_step(struct replica_net *net, uint64_t step)
{
    for (unsigned i = 0; i < net->late.count;) {
        if (letter_at(&net->late, i)->at > step) {
            i++;
            continue;
        }
        struct letter letter = pull(&net->late, i);
        push(&net->flying, &letter);
    }
}

bool replica_net_take(struct replica_net *net, struct letter *ret_letter)
{
    if (net->flying.count == 0)
        return false;
    bool overtakes = prng_below(net->random, 2) == 0;
    *ret_letter =
        pull(&net->flying, overtakes ? (unsigned)prng_below(net->random, net->flying.count) : 0);
    return true;
}

void replica_net_forget(struct replica_net *net, unsigned permille)
{
    for (unsigned i = 0; i < net->held.count;) {
        if (chance(net, permille))
            pull(&net->held, i);
        else
            i++;
    }
}

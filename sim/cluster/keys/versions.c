#include "sim/cluster/keys/versions.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"

void versions_init(struct versions *v)
{
    *v = (struct versions){0};
    versions_send(v, (struct version){.state = VERSION_ACKED, .deletes = true});
}

void versions_free(struct versions *v)
{
    free(v->all);
}

size_t versions_send(struct versions *v, struct version version)
{
    if (v->count == v->capacity) {
        v->capacity = 2 * v->capacity + 16;
        v->all = mem_realloc(v->all, v->capacity * sizeof(*v->all));
    }
    v->all[v->count] = version;
    return v->count++;
}

void versions_end(struct versions *v, size_t number, enum version_state state, uint64_t now_us)
{
    CHECK(v->all[number].state == VERSION_PENDING);
    v->all[number].state = state;
    v->all[number].acked_us = now_us;
    if (state == VERSION_ACKED && number > v->floor)
        v->floor = number;
}

static bool shows(const struct version *version, size_t number, int64_t shown)
{
    if (shown == VERSION_ABSENT)
        return version->deletes;
    return !version->deletes && (shown == VERSION_PRESENT || shown == (int64_t)number);
}

bool versions_may_show(const struct versions *v, size_t floor, size_t end, int64_t shown)
{
    CHECK(end <= v->count);
    for (size_t i = end; i-- > 0;) {
        const struct version *version = &v->all[i];
        bool may_be_current =
            version->state == VERSION_UNCERTAIN || (version->state != VERSION_GONE && i >= floor);
        if (may_be_current && shows(version, i, shown))
            return true;
    }
    return false;
}

void versions_shown(struct versions *v, size_t number)
{
    v->all[number].shown = true;
    if (number > v->floor)
        v->floor = number;
}

size_t versions_acked_before(const struct versions *v, uint64_t time_us)
{
    size_t i = v->count - 1;
    while (i > 0 && (v->all[i].state != VERSION_ACKED || v->all[i].acked_us >= time_us))
        i--;
    return i;
}

void versions_settle(struct versions *v, size_t number)
{
    for (size_t i = 0; i < v->count; i++)
        v->all[i].state = i == number ? VERSION_ACKED : VERSION_GONE;
    v->all[number].acked_us = 0;
    v->floor = number;
}

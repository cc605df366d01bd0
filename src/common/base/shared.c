#include "base/shared.h"

#include <stdlib.h>

#include "base/mem.h"

struct shared_bytes *shared_make(size_t len)
{
    struct shared_bytes *s = mem_alloc(sizeof(*s) + len);
    s->refs = 1;
    s->len = len;
    return s;
}

void shared_ref(struct shared_bytes *s)
{
    __atomic_add_fetch(&s->refs, 1, __ATOMIC_RELAXED);
}

void shared_unref(struct shared_bytes *s)
{
    if (s != NULL && __atomic_sub_fetch(&s->refs, 1, __ATOMIC_ACQ_REL) == 0)
        free(s);
}

bool shared_is_exclusive(const struct shared_bytes *s)
{
    return __atomic_load_n(&s->refs, __ATOMIC_ACQUIRE) == 1;
}

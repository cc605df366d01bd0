#include "node/budget.h"

#include "base/planted.h"

#define MEMORY_PART     4
#define TIGHT_PART      4
#define REPLY_PART      8
#define SMALL_PART      8 /* for all clients; with its copies that is half a budget */
#define LAST_PART       8
#define SHORT_PART      16 /* of what is free: so much is spare even in the last part */
#define SHARE_PART      32 /* of what is free */
#define SHARE_BYTES_MAX (16u << 20)

static uint64_t load(const uint64_t *bytes)
{
    return __atomic_load_n(bytes, __ATOMIC_RELAXED);
}

void budget_init(struct budget *b)
{
    *b = (struct budget){.small_bytes = BUDGET_SMALL_BYTES};
    budget_resize(b, UINT64_MAX);
}

void budget_resize(struct budget *b, uint64_t memory_bytes)
{
    __atomic_store_n(&b->limit_bytes, memory_bytes / MEMORY_PART, __ATOMIC_RELAXED);
    __atomic_store_n(&b->tight_bytes, memory_bytes / MEMORY_PART / TIGHT_PART, __ATOMIC_RELAXED);
}

void budget_fit_clients(struct budget *b, unsigned clients)
{
    uint64_t bytes = budget_limit(b) / SMALL_PART / (clients > 0 ? clients : 1);
    bytes = bytes < BUDGET_SMALL_BYTES ? bytes : BUDGET_SMALL_BYTES;
    bytes = bytes > BUDGET_SMALL_BYTES_MIN ? bytes : BUDGET_SMALL_BYTES_MIN;
    if (bytes != b->small_bytes) /* every command reads this cache line */
        b->small_bytes = bytes;
}

void budget_add(struct budget *b, enum budget_use use, int64_t bytes)
{
    CHECK((int64_t)__atomic_add_fetch(&b->bytes[use], (uint64_t)bytes, __ATOMIC_RELAXED) >= 0);
    __atomic_add_fetch(&b->sum_bytes, (uint64_t)bytes, __ATOMIC_RELAXED);
}

uint64_t budget_limit(const struct budget *b)
{
    return load(&b->limit_bytes);
}

uint64_t budget_used(const struct budget *b)
{
    return load(&b->bytes[BUDGET_HELD]) + load(&b->bytes[BUDGET_SERVED]) +
           load(&b->bytes[BUDGET_LOADED]);
}

uint64_t budget_memory(const struct budget *b)
{
    return load(&b->bytes[BUDGET_HELD]) + load(&b->bytes[BUDGET_SERVED]) +
           load(&b->bytes[BUDGET_UNREAD]);
}

/* Loaded rows have their own wait. A command's own rows must not keep its reply out. */
static uint64_t made_bytes(const struct budget *b)
{
    return load(&b->bytes[BUDGET_HELD]) + load(&b->bytes[BUDGET_SERVED]);
}

bool budget_is_full(const struct budget *b)
{
    return made_bytes(b) > budget_limit(b);
}

bool budget_is_promised(const struct budget *b)
{
    return made_bytes(b) + load(&b->bytes[BUDGET_RESERVED]) > budget_limit(b);
}

bool budget_fills_quarter(const struct budget *b, enum budget_use use)
{
    return load(&b->bytes[use]) > load(&b->tight_bytes);
}

uint64_t budget_free(const struct budget *b, uint64_t taken)
{
    uint64_t used = made_bytes(b) + taken, limit = budget_limit(b);
    return used < limit ? limit - used : 0;
}

uint64_t budget_spare(const struct budget *b, uint64_t taken)
{
    uint64_t left = budget_free(b, taken), last = budget_limit(b) / LAST_PART;
    return left > last + left / SHORT_PART ? left - last : left / SHORT_PART;
}

uint64_t budget_room(const struct budget *b)
{
    if (PLANTED(budget_reply_fills) && !budget_is_full(b))
        return budget_limit(b);
    uint64_t half = budget_spare(b, 0) / 2, small = b->small_bytes;
    return half > small ? half : small;
}

uint64_t budget_reply_bytes(const struct budget *b)
{
    return budget_limit(b) / REPLY_PART;
}

uint64_t budget_share(const struct budget *b)
{
    uint64_t used = budget_used(b), limit = budget_limit(b);
    uint64_t share = used < limit ? (limit - used) / SHARE_PART : 0;
    share = share < SHARE_BYTES_MAX ? share : SHARE_BYTES_MAX;
    return share > b->small_bytes ? share : b->small_bytes;
}

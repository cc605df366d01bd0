/* Makes Lua hash all bytes of a string.
 *
 * Lua 5.1 interns every string, and hashes at most 31 of its bytes. Long strings that are alike, as
 * jobs are, then share one bucket and take quadratic time. So the linker redirects Lua's calls of
 * luaS_newlstr() to this file, which keeps each long string in the bucket of its full hash.
 *
 * That needs private fields of Lua 5.1.5. They are checked when the program starts. If they are
 * elsewhere, Lua's own function does all the work. */
#include "base/hash.h"
#include "script/state.h"

#define SAMPLED_BYTES_MIN 32 /* Lua reads all bytes of shorter strings */
#define FORMULA_BYTES_MAX 1024
#define THREAD_BYTES_MAX  256

struct string {
    struct string *next;
    uint32_t marks;
    uint32_t hash;
    size_t len;
    char bytes[];
};

struct strings { /* the start of Lua's global state */
    struct string **buckets;
    uint32_t count;
    uint32_t size; /* a power of two */
};

struct thread { /* the start of a lua_State */
    void *others[4];
    struct strings *strings;
};

typedef struct string *intern(struct thread *thread, const char *bytes, size_t len);
intern real_intern __asm__("__real_luaS_newlstr");
intern wrap_intern __asm__("__wrap_luaS_newlstr");

static bool layout_known;

/* With Lua's formula, pairs() has the order that it has in Redis 7. But the formula takes a
 * nanosecond a byte, which would slow down scripts on large values. */
static uint32_t full_hash(const char *bytes, size_t len)
{
    if (len > FORMULA_BYTES_MAX)
        return (uint32_t)hash_bytes(0, bytes, len);
    uint32_t hash = (uint32_t)len;
    while (len > 0)
        hash ^= hash * 32 + hash / 4 + (uint8_t)bytes[--len];
    return hash;
}

static struct string **bucket_of(const struct strings *all, uint32_t hash)
{
    return &all->buckets[hash & (all->size - 1)];
}

static struct string *find(const struct strings *all, uint32_t hash, const char *bytes, size_t len)
{
    struct string *s = *bucket_of(all, hash);
    while (s != NULL && (s->hash != hash || s->len != len || memcmp(s->bytes, bytes, len) != 0))
        s = s->next;
    return s;
}

static void move(const struct strings *all, struct string *s, uint32_t hash)
{
    struct string **link = bucket_of(all, s->hash);
    while (*link != s)
        link = &(*link)->next;
    *link = s->next;
    s->hash = hash;
    s->next = *bucket_of(all, hash);
    *bucket_of(all, hash) = s;
}

struct string *wrap_intern(struct thread *thread, const char *bytes, size_t len)
{
    if (likely(len < SAMPLED_BYTES_MIN) || !layout_known)
        return real_intern(thread, bytes, len);
    struct strings *all = thread->strings;
    uint32_t hash = full_hash(bytes, len);
    struct string *s = find(all, hash, bytes, len);
    if (s == NULL) {
        s = real_intern(thread, bytes, len);
        move(all, s, hash);
        return s;
    }
    /* Lua must find the string too, to revive it if it is garbage. That raises no error. */
    const struct strings whole = *all;
    *all = (struct strings){.buckets = &s, .size = 1};
    CHECK(real_intern(thread, bytes, len) == s);
    *all = whole;
    return s;
}

static bool layout_matches(lua_State *L)
{
    static const char probe[] = "a string that is new";
    const size_t len = sizeof(probe) - 1;
    const struct strings *all = ((const struct thread *)L)->strings;
    if ((uintptr_t)all - (uintptr_t)L > THREAD_BYTES_MAX) /* it follows the main thread */
        return false;
    uint32_t count = all->count;
    lua_pushstring(L, probe);
    const struct string *s = (const struct string *)lua_tostring(L, -1) - 1;
    return s->len == len && s->hash == full_hash(probe, len) && all->count == count + 1 &&
           __builtin_popcount(all->size) == 1 && find(all, s->hash, probe, len) == s;
}

static __attribute__((constructor)) void check_layout(void)
{
    lua_State *L = luaL_newstate();
    CHECK(L != NULL);
    layout_known = layout_matches(L);
    lua_close(L);
}

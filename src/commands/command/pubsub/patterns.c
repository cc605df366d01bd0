#include "command/pubsub/patterns.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/glob.h"
#include "base/hash.h"
#include "base/mem.h"

#define LIST_MIN     2
#define WORK_PATTERN 64     /* fixed cost per pattern, added to the worst case of matching */
#define WORK_SLICE   100000 /* work between two clock reads; usually tens of microseconds */

struct entry {
    uint64_t id;             /* ascending within a list, including removed entries */
    struct pattern *pattern; /* atomic; NULL: removed */
};

struct list { /* immutable, except that entries are appended or set to NULL */
    struct lookup_waste_link waste;
    uint32_t cap, len; /* len: atomic */
    struct entry entries[];
};

struct stem {
    struct lookup_waste_link waste;
    struct list *list; /* atomic */
    uint32_t live;     /* number of patterns; owner thread only */
    uint32_t len;
    uint8_t bytes[];
};

static size_t stem_length(struct slice text)
{
    size_t len = 0;
    while (len < text.len && len < PATTERN_STEM_MAX && memchr("*?[\\", text.data[len], 4) == NULL)
        len++;
    return len;
}

static bool stem_same(const void *item, const void *key)
{
    const struct stem *stem = item;
    return slice_equal(slice_make(stem->bytes, stem->len), *(const struct slice *)key);
}

static uint64_t stem_hash(const struct patterns *p, struct slice stem)
{
    return hash_bytes(p->seed, stem.data, stem.len);
}

static struct stem *stem_find(const struct patterns *p, struct slice stem)
{
    return lookup_find(&p->stems, stem_hash(p, stem), stem_same, &stem);
}

void patterns_free(struct patterns *p)
{
    struct stem *stem;
    for (size_t at = 0; (stem = lookup_next(&p->stems, &at)) != NULL;) {
        free(stem->list);
        free(stem);
    }
    lookup_free(&p->stems);
}

/* --- changes --- */

/* Replaces the stem's list with a compacted copy that can hold twice its live patterns. */
static void list_renew(struct stem *stem, struct lookup_waste *waste)
{
    struct list *old = stem->list;
    uint32_t cap = stem->live < LIST_MIN ? LIST_MIN : stem->live * 2;
    struct list *list = mem_alloc(sizeof(*list) + cap * sizeof(list->entries[0]));
    list->cap = cap;
    list->len = 0;
    for (uint32_t i = 0; old != NULL && i < old->len; i++)
        if (old->entries[i].pattern != NULL)
            list->entries[list->len++] = old->entries[i];
    __atomic_store_n(&stem->list, list, __ATOMIC_RELEASE);
    if (old != NULL)
        lookup_waste_add(waste, &old->waste);
}

static struct stem *stem_add(struct patterns *p, struct slice text, struct lookup_waste *waste)
{
    struct stem *stem = mem_zalloc(sizeof(*stem) + text.len);
    stem->len = (uint32_t)text.len;
    if (text.len > 0)
        memcpy(stem->bytes, text.data, text.len);
    list_renew(stem, waste);
    lookup_add(&p->stems, stem_hash(p, text), stem, waste);
    if (p->stems_of[text.len]++ == 0)
        __atomic_fetch_or(&p->lengths, UINT64_C(1) << text.len, __ATOMIC_RELEASE);
    return stem;
}

void patterns_add(struct patterns *p, struct pattern *pattern, struct lookup_waste *waste)
{
    struct slice text = slice_make(pattern->text.data, stem_length(pattern->text));
    struct stem *stem = stem_find(p, text);
    if (stem == NULL)
        stem = stem_add(p, text, waste);
    if (stem->list->len == stem->list->cap)
        list_renew(stem, waste);
    pattern->id = ++p->id_last;
    struct list *list = stem->list;
    list->entries[list->len] = (struct entry){.id = pattern->id, .pattern = pattern};
    __atomic_store_n(&list->len, list->len + 1, __ATOMIC_RELEASE);
    stem->live++;
}

/* The index of the first entry whose id is at least `id`. */
static uint32_t list_from(const struct list *list, uint32_t len, uint64_t id)
{
    uint32_t low = 0;
    for (uint32_t high = len; low < high;) {
        uint32_t middle = low + (high - low) / 2;
        if (list->entries[middle].id < id)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

void patterns_remove(struct patterns *p, struct pattern *pattern, struct lookup_waste *waste)
{
    struct slice text = slice_make(pattern->text.data, stem_length(pattern->text));
    struct stem *stem = stem_find(p, text);
    CHECK(stem != NULL);
    struct entry *entry = &stem->list->entries[list_from(stem->list, stem->list->len, pattern->id)];
    CHECK(entry->pattern == pattern);
    __atomic_store_n(&entry->pattern, NULL, __ATOMIC_RELEASE);
    if (--stem->live == 0) {
        lookup_remove(&p->stems, stem_hash(p, text), stem, waste);
        if (--p->stems_of[text.len] == 0)
            __atomic_fetch_and(&p->lengths, ~(UINT64_C(1) << text.len), __ATOMIC_RELEASE);
        lookup_waste_add(waste, &stem->list->waste);
        lookup_waste_add(waste, &stem->waste);
    } else if (stem->list->len > LIST_MIN && stem->live * 4 < stem->list->len) {
        list_renew(stem, waste);
    }
}

/* --- matching --- */

static bool is_over(struct patterns_look *look, uint64_t work)
{
    look->work += work;
    if (look->over == NULL || look->work < WORK_SLICE)
        return false;
    if (look->over(look))
        return true; /* `work` is not reset, so the next call checks at once */
    look->work = 0;
    return false;
}

static bool list_match(const struct list *list, struct patterns_look *look)
{
    uint32_t len = __atomic_load_n(&list->len, __ATOMIC_ACQUIRE);
    for (uint32_t i = list_from(list, len, look->id); i < len; i++) {
        struct pattern *pattern = __atomic_load_n(&list->entries[i].pattern, __ATOMIC_ACQUIRE);
        if (pattern == NULL)
            continue;
        if (glob_match(pattern->text, look->name, false))
            look->found(look, pattern);
        /* Charge the worst case. Matching usually costs much less. */
        if (is_over(look, WORK_PATTERN + pattern->text.len * look->name.len / 8)) {
            look->id = pattern->id + 1;
            return false;
        }
    }
    return true;
}

bool patterns_match(const struct patterns *p, struct patterns_look *look)
{
    for (; look->length <= PATTERN_STEM_MAX && look->length <= look->name.len;
         look->length++, look->id = 0) {
        uint64_t lengths = __atomic_load_n(&p->lengths, __ATOMIC_ACQUIRE) >> look->length;
        if (lengths == 0)
            break;
        if (!(lengths & 1))
            continue;
        const struct stem *stem = stem_find(p, slice_make(look->name.data, look->length));
        if (stem != NULL && !list_match(__atomic_load_n(&stem->list, __ATOMIC_ACQUIRE), look))
            return false;
    }
    return true;
}

/* PSUBSCRIBE patterns, indexed by prefix.
 *
 * Most patterns begin with literal text, their stem: the stem of `user:17:*` is `user:17:`. Each
 * stem has a list of patterns, and a name is matched only against those whose stem it begins with.
 * So 100,000 patterns with distinct stems cost a message only a few lookups. Patterns that share a
 * stem, such as the empty stem of `*:17`, are tried one by one.
 *
 * One thread modifies the index while others read it (base/lookup.h). A search can be suspended and
 * resumed. Patterns that exist throughout are found exactly once. */
#pragma once

#include "base/lookup.h"
#include "base/slice.h"

#define PATTERN_STEM_MAX 63 /* longer stems are truncated to this many bytes */

struct pattern { /* embedded in its topic */
    uint64_t id; /* assigned by patterns_add(), in increasing order */
    struct slice text;
};

struct patterns {
    struct lookup stems;
    uint64_t lengths;                        /* atomic: bit n is set if a stem of n bytes exists */
    uint32_t stems_of[PATTERN_STEM_MAX + 1]; /* number of stems by length; owner thread only */
    uint64_t seed, id_last;
};

void patterns_free(struct patterns *p); /* does not free the patterns themselves */
void patterns_add(struct patterns *p, struct pattern *pattern, struct lookup_waste *waste);
void patterns_remove(struct patterns *p, struct pattern *pattern, struct lookup_waste *waste);

/* A resumable search for all patterns that match a name. Safe on any thread. */
struct patterns_look {
    struct slice name;
    void (*found)(struct patterns_look *look, struct pattern *pattern);
    /* Called periodically; returns true to suspend the search. May be NULL. */
    bool (*over)(struct patterns_look *look);
    /* The search position; initially zero. */
    unsigned length;
    uint64_t id;
    uint64_t work; /* done since the last call of `over`; carry it over between searches */
};
/* Returns false if the search was suspended. Call again to resume it. */
bool patterns_match(const struct patterns *p, struct patterns_look *look);

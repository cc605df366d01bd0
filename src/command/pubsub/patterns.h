/* Patterns of PSUBSCRIBE, found by how they begin.
 *
 * Most patterns begin with some plain text, their stem: that of `user:17:*` is `user:17:`. Patterns
 * stand in a list by their stem, and a name is compared only with those whose stem it begins with.
 * So a hundred thousand patterns with stems of their own cost a message a few lookups, and only
 * patterns that begin alike, such as `*:17`, are tried one after the other.
 *
 * One thread changes them while others look (base/lookup.h). A look can be given up in its middle
 * and go on later: patterns that were there all the time are found once. */
#pragma once

#include "base/lookup.h"
#include "base/slice.h"

#define PATTERN_STEM_MAX 63 /* bytes of a stem that count */

struct pattern { /* embedded in what it leads to */
    uint64_t id; /* patterns_add()'s: grows */
    struct slice text;
};

struct patterns {
    struct lookup stems;
    uint64_t lengths; /* atomic: there are stems of so many bytes, a bit each */
    uint32_t stems_of[PATTERN_STEM_MAX + 1]; /* so many; the owner's */
    uint64_t seed, id_last;
};

void patterns_free(struct patterns *p); /* not the patterns */
void patterns_add(struct patterns *p, struct pattern *pattern, struct lookup_waste *waste);
void patterns_remove(struct patterns *p, struct pattern *pattern, struct lookup_waste *waste);

/* A look at all patterns that match a name. From any thread. */
struct patterns_look {
    struct slice name;
    void (*found)(struct patterns_look *look, struct pattern *pattern);
    /* Asked after some work; true: give up for now. NULL: never. */
    bool (*over)(struct patterns_look *look);
    /* Where it is; zero at first. */
    unsigned length;
    uint64_t id;
    uint64_t work; /* since `over` was asked last; who looks often hands it on */
};
/* false: given up; call again to go on. */
bool patterns_match(const struct patterns *p, struct patterns_look *look);

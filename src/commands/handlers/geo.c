/* The GEO commands, on sorted sets whose scores are positions (types/geohash.h). */
#include <stdio.h>

#include "base/mem.h"
#include "base/number.h"
#include "call/handlers.h"
#include "handlers/keywords.h"
#include "handlers/zset.h"
#include "types/collection_load.h"
#include "types/geohash.h"
#include "types/type_zset.h"

/* --- arguments and replies --- */

static bool parse_point(struct call *c, int i, struct geo_point *ret_point)
{
    struct geo_point p;
    if (!call_arg_score(c, i, NULL, &p.longitude) || !call_arg_score(c, i + 1, NULL, &p.latitude))
        return false;
    if (!geohash_valid(p)) {
        reply_error(c, "ERR invalid longitude,latitude pair %f,%f", p.longitude, p.latitude);
        return false;
    }
    *ret_point = p;
    return true;
}

static bool parse_unit(struct call *c, int i, double *ret_unit_m)
{
    static const struct {
        const char *name;
        double m;
    } units[] = {{"m", 1}, {"km", 1000}, {"ft", 0.3048}, {"mi", 1609.34}};
    for (unsigned n = 0; n < ARRAY_SIZE(units); n++) {
        if (call_arg_is(c, i, units[n].name)) {
            *ret_unit_m = units[n].m;
            return true;
        }
    }
    reply_error(c, "ERR unsupported unit provided. please use M, KM, FT, MI");
    return false;
}

static bool find_point(struct open_key *zset, struct slice member, struct geo_point *ret_point)
{
    double score;
    if (!type_zset_score(&zset->collection, member, &score))
        return false;
    *ret_point = geohash_point(score);
    return true;
}

static void reply_degrees(struct call *c, double degrees)
{
    char text[NUMBER_FLOAT_TEXT_MAX];
    reply_write_double_text(c->reply, slice_make(text, number_format_float(text, degrees)));
}

static void reply_point(struct call *c, struct geo_point p)
{
    reply_array(c, 2);
    reply_degrees(c, p.longitude);
    reply_degrees(c, p.latitude);
}

static void reply_distance(struct call *c, double distance)
{
    char text[32];
    snprintf(text, sizeof(text), "%.4f", distance);
    reply_text(c, text);
}

/* --- commands that name members --- */

void cmd_geoadd(struct call *c)
{
    OPEN_KEY_AUTO struct open_key zset = {0};
    unsigned flags = 0;
    int first = 2;
    for (unsigned flag;
         first < c->argc && (flag = zadd_flag(c, first) & (ZADD_NX | ZADD_XX | ZADD_CH)) != 0;
         first++)
        flags |= flag;
    int count = (c->argc - first) / 3;
    if (count == 0 || first + 3 * count != c->argc || ((flags & ZADD_NX) && (flags & ZADD_XX))) {
        reply_syntax_error(c);
        return;
    }
    MEM_AUTO struct geo_point *points = mem_alloc((size_t)count * sizeof(*points));
    for (int i = 0; i < count; i++)
        if (!parse_point(c, first + 3 * i, &points[i]))
            return;
    if (!call_open(c, call_key(c, 1), TYPE_ZSET, &zset))
        return;
    int64_t counted = 0;
    for (int i = 0; i < count; i++) {
        double score = geohash_score(points[i]);
        enum zadd_result result =
            zset_add(&zset.collection, call_arg(c, first + 3 * i + 2), &score, flags);
        counted += result == ZADD_ADDED || (result == ZADD_UPDATED && (flags & ZADD_CH));
    }
    call_save(c, &zset, EVENT_ZADD);
    reply_int(c, counted);
}

static void reply_geohash(struct call *c, struct geo_point p)
{
    char text[GEOHASH_TEXT_BYTES];
    geohash_text(p, text);
    reply_bulk(c, slice_make(text, sizeof(text)));
}

static void reply_members(struct call *c, void (*found)(struct call *c, struct geo_point p),
                          void (*missing)(struct call *c))
{
    OPEN_KEY_AUTO struct open_key zset = {0};
    struct geo_point p;
    if (!call_open(c, call_key(c, 1), TYPE_ZSET, &zset))
        return;
    reply_array(c, (uint64_t)c->argc - 2);
    for (int i = 2; i < c->argc; i++) {
        if (find_point(&zset, call_arg(c, i), &p) && call_going(c))
            found(c, p);
        else
            missing(c);
    }
}

void cmd_geopos(struct call *c)
{
    reply_members(c, reply_point, reply_null_array);
}

void cmd_geohash(struct call *c)
{
    reply_members(c, reply_geohash, reply_null);
}

void cmd_geodist(struct call *c)
{
    OPEN_KEY_AUTO struct open_key zset = {0};
    struct geo_point from, to;
    double unit_m = 1;
    if (c->argc > 5) {
        reply_syntax_error(c);
        return;
    }
    if ((c->argc == 5 && !parse_unit(c, 4, &unit_m)) ||
        !call_open(c, call_key(c, 1), TYPE_ZSET, &zset))
        return;
    /* Always look up both members, so that their cold nodes are fetched together. */
    bool has_from = find_point(&zset, call_arg(c, 2), &from);
    if (find_point(&zset, call_arg(c, 3), &to) && has_from)
        reply_distance(c, geohash_distance_m(from, to) / unit_m);
    else
        reply_null(c);
}

/* --- searches: their arguments --- */

enum form { FORM_RADIUS, FORM_RADIUS_BY_MEMBER, FORM_SEARCH, FORM_SEARCH_STORE };

struct search {
    enum form form;
    struct open_key source;
    struct geo_area area;
    double unit_m;
    bool with_distance, with_hash, with_point;
    int order;     /* 1: nearest first; -1: farthest first; 0: none */
    int64_t count; /* 0: all */
    bool any;
    int target_arg; /* argv index of the destination key, or 0 */
    bool stores_distance;
    struct buffer matches; /* struct match */
};

struct match {
    struct slice member;
    double score, distance_m;
};

static void search_free(struct search *s)
{
    open_key_close(&s->source);
    buffer_free(&s->matches);
}

static bool parse_member(struct call *c, int i, void *ctx)
{
    struct search *s = ctx;
    if (!s->source.found || find_point(&s->source, call_arg(c, i), &s->area.centre))
        return true;
    reply_error(c, "ERR could not decode requested zset member");
    return false;
}

static bool parse_radius(struct call *c, int i, void *ctx)
{
    struct search *s = ctx;
    double radius;
    if (!call_arg_score(c, i, "ERR need numeric radius", &radius))
        return false;
    if (radius < 0) {
        reply_error(c, "ERR radius cannot be negative");
        return false;
    }
    if (!parse_unit(c, i + 1, &s->unit_m))
        return false;
    s->area.radius_m = radius * s->unit_m;
    return true;
}

static bool parse_box(struct call *c, int i, void *ctx)
{
    struct search *s = ctx;
    double width, height;
    if (!call_arg_score(c, i, "ERR need numeric width", &width) ||
        !call_arg_score(c, i + 1, "ERR need numeric height", &height))
        return false;
    if (width < 0 || height < 0) {
        reply_error(c, "ERR height or width cannot be negative");
        return false;
    }
    if (!parse_unit(c, i + 2, &s->unit_m))
        return false;
    s->area.box = true;
    s->area.width_m = width * s->unit_m;
    s->area.height_m = height * s->unit_m;
    return true;
}

static bool parse_count(struct call *c, int i, void *ctx)
{
    struct search *s = ctx;
    if (!call_arg_i64(c, i, &s->count))
        return false;
    if (s->count <= 0)
        reply_error(c, "ERR COUNT must be > 0");
    return s->count > 0;
}

static bool parse_centre(struct call *c, int i, void *ctx)
{
    struct search *s = ctx;
    return parse_point(c, i, &s->area.centre);
}

enum {
    FROMMEMBER,
    FROMLONLAT,
    BYRADIUS,
    BYBOX,
    ASC,
    DESC,
    COUNT,
    ANY,
    WITHCOORD,
    WITHDIST,
    WITHHASH,
    STORE_KEY,
    STOREDIST_KEY,
    STOREDIST,
    KEYWORDS
};

static const struct keyword keywords[KEYWORDS + 1] = {
    [FROMMEMBER] = {"frommember", 1, KEYWORD_BIT(FROMLONLAT), parse_member},
    [FROMLONLAT] = {"fromlonlat", 2, KEYWORD_BIT(FROMMEMBER), parse_centre},
    [BYRADIUS] = {"byradius", 2, KEYWORD_BIT(BYBOX), parse_radius},
    [BYBOX] = {"bybox", 3, KEYWORD_BIT(BYRADIUS), parse_box},
    [ASC] = {.name = "asc"},
    [DESC] = {.name = "desc"},
    [COUNT] = {.name = "count", .values = 1, .take = parse_count},
    [ANY] = {.name = "any"},
    [WITHCOORD] = {.name = "withcoord"},
    [WITHDIST] = {.name = "withdist"},
    [WITHHASH] = {.name = "withhash"},
    [STORE_KEY] = {.name = "store", .values = 1},
    [STOREDIST_KEY] = {.name = "storedist", .values = 1},
    [STOREDIST] = {.name = "storedist"},
};

#define AREA_WORDS \
    (KEYWORD_BIT(FROMMEMBER) | KEYWORD_BIT(FROMLONLAT) | KEYWORD_BIT(BYRADIUS) | KEYWORD_BIT(BYBOX))
#define KEY_WORDS (KEYWORD_BIT(STORE_KEY) | KEYWORD_BIT(STOREDIST_KEY))

static const struct {
    int first_keyword;
    unsigned banned;
} forms[] = {
    [FORM_RADIUS] = {6, AREA_WORDS | KEYWORD_BIT(STOREDIST)},
    [FORM_RADIUS_BY_MEMBER] = {5, AREA_WORDS | KEYWORD_BIT(STOREDIST)},
    [FORM_SEARCH] = {2, KEY_WORDS | KEYWORD_BIT(STOREDIST)},
    [FORM_SEARCH_STORE] = {3, KEY_WORDS},
};

static bool check_options(struct call *c, const struct search *s, const int at[KEYWORDS])
{
    bool by_words = s->form >= FORM_SEARCH;
    struct slice name = call_arg(c, 0);
    if (s->target_arg != 0 && (s->with_distance || s->with_hash || s->with_point))
        reply_error(c, "ERR %s is not compatible with WITHDIST, WITHHASH and WITHCOORD options",
                    by_words ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS");
    else if (by_words && at[FROMMEMBER] == 0 && at[FROMLONLAT] == 0)
        reply_error(c, "ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for %.*s",
                    (int)name.len, (const char *)name.data);
    else if (by_words && at[BYRADIUS] == 0 && at[BYBOX] == 0)
        reply_error(c, "ERR exactly one of BYRADIUS and BYBOX can be specified for %.*s",
                    (int)name.len, (const char *)name.data);
    else if (s->any && s->count == 0)
        reply_error(c, "ERR the ANY argument requires COUNT argument");
    else
        return true;
    return false;
}

static bool parse_search(struct call *c, struct search *s)
{
    unsigned banned = forms[s->form].banned | (c->command->flags & CMD_WRITE ? 0 : KEY_WORDS);
    int at[KEYWORDS] = {0};
    if (s->form == FORM_RADIUS && (!parse_centre(c, 2, s) || !parse_radius(c, 4, s)))
        return false;
    if (s->form == FORM_RADIUS_BY_MEMBER && s->source.found &&
        (!parse_member(c, 2, s) || !parse_radius(c, 3, s)))
        return false;
    if (!keywords_parse(c, forms[s->form].first_keyword, keywords, banned, s, at))
        return false;
    s->with_point = at[WITHCOORD] != 0;
    s->with_distance = at[WITHDIST] != 0;
    s->with_hash = at[WITHHASH] != 0;
    s->any = at[ANY] != 0;
    s->order = at[DESC] > at[ASC] ? -1 : at[ASC] != 0 || (at[COUNT] != 0 && !s->any);
    s->stores_distance = at[STOREDIST] != 0 || at[STOREDIST_KEY] > at[STORE_KEY];
    int store = at[s->stores_distance ? STOREDIST_KEY : STORE_KEY];
    if (store != 0)
        s->target_arg = store + 1;
    return check_options(c, s, at);
}

/* --- searches: finding and delivering --- */

static size_t match_count(const struct search *s)
{
    return s->matches.len / sizeof(struct match);
}

static bool has_enough(const struct search *s)
{
    return s->any && match_count(s) == (uint64_t)s->count;
}

/* Continues after a cold node, to collect the cold nodes of all ranges. */
static void find_matches(struct call *c, struct search *s)
{
    struct collection *zset = &s->source.collection;
    struct geo_range ranges[GEOHASH_RANGES_MAX];
    unsigned count = geohash_ranges(&s->area, ranges);
    for (unsigned i = 0; i < count && !has_enough(s); i++) {
        struct collection_walk walk;
        struct element e;
        uint64_t first = type_zset_below_score(zset, ranges[i].first, false);
        uint64_t end = type_zset_below_score(zset, ranges[i].end, false);
        if (first == 0 && c->trees->status != 0)
            continue; /* `first` may be unknown; a walk from 0 would read all lower members */
        (s->any ? collection_search : collection_walk)(zset, first, end > first ? end - first : 0,
                                                       false, &walk);
        while (!has_enough(s) && collection_next(&walk, &e)) {
            struct match match = {.member = e.member, .score = e.score};
            if (geohash_inside(&s->area, geohash_point(e.score), &match.distance_m) &&
                call_may_hold(c, s->matches.len))
                buffer_append(&s->matches, &match, sizeof(match));
        }
    }
}

static int by_distance(const void *a, const void *b, const void *context)
{
    const struct match *x = a, *y = b;
    const struct search *s = context;
    return s->order * ((x->distance_m > y->distance_m) - (x->distance_m < y->distance_m));
}

static void reply_match(struct call *c, const struct search *s, const struct match *match)
{
    unsigned extras = (unsigned)(s->with_distance + s->with_hash + s->with_point);
    if (extras > 0)
        reply_array(c, 1 + extras);
    reply_bulk(c, match->member);
    if (s->with_distance)
        reply_distance(c, match->distance_m / s->unit_m);
    if (s->with_hash)
        reply_int(c, (int64_t)match->score);
    if (s->with_point)
        reply_point(c, geohash_point(match->score));
}

static void store_matches(struct call *c, const struct search *s, const struct match *matches,
                          size_t count)
{
    OPEN_KEY_AUTO struct open_key target = {0};
    if (!call_open_anew(c, call_key(c, s->target_arg), TYPE_ZSET, &target))
        return;
    struct collection_load load = {.to = &target.collection};
    for (size_t i = 0; i < count && call_going(c); i++) {
        double score = s->stores_distance ? matches[i].distance_m / s->unit_m : matches[i].score;
        collection_load_add(&load, &(struct element){.member = matches[i].member, .score = score});
    }
    collection_load_flush(&load);
    call_save(c, &target, s->form >= FORM_SEARCH ? EVENT_GEOSEARCHSTORE : EVENT_GEORADIUSSTORE);
    reply_int(c, (int64_t)count);
}

static void search(struct call *c, enum form form)
{
    __attribute__((cleanup(search_free))) struct search s = {
        .form = form, .target_arg = form == FORM_SEARCH_STORE ? 1 : 0};
    const struct key *key = call_key(c, s.target_arg + 1);
    if (!call_open(c, key, TYPE_ZSET, &s.source))
        return;
    call_source_read(c, key, s.source.found);
    if (!parse_search(c, &s))
        return;
    if (s.source.found)
        find_matches(c, &s);
    if (s.order != 0)
        elements_sort(c, &s.matches, sizeof(struct match), by_distance, &s);
    const struct match *matches = (const struct match *)(const void *)s.matches.data;
    size_t count = match_count(&s);
    if (s.count > 0 && count > (uint64_t)s.count)
        count = (size_t)s.count;
    if (s.target_arg != 0) {
        store_matches(c, &s, matches, count);
        return;
    }
    reply_array(c, count);
    for (size_t i = 0; i < count && call_going(c); i++)
        reply_match(c, &s, &matches[i]);
}

#define SEARCH(name, form)          \
    void cmd_##name(struct call *c) \
    {                               \
        search(c, form);            \
    }

SEARCH(georadius, FORM_RADIUS)
SEARCH(georadius_ro, FORM_RADIUS)
SEARCH(georadiusbymember, FORM_RADIUS_BY_MEMBER)
SEARCH(georadiusbymember_ro, FORM_RADIUS_BY_MEMBER)
SEARCH(geosearch, FORM_SEARCH)
SEARCH(geosearchstore, FORM_SEARCH_STORE)

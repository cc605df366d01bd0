#include "types/geohash.h"

#include <math.h>

#include "base/check.h"

#define LONGITUDE_MAX  180.0
#define LATITUDE_MAX   85.05112878
#define LEVEL_MAX      26 /* the grid of level n has 2^n cells along each axis */
#define EARTH_RADIUS_M 6372797.560856
#define HALF_EQUATOR_M 20037726.37
#define DEGREE         (M_PI / 180)

struct cell {
    uint32_t x, y; /* counted from the south-west corner */
    int level;
};

struct bounds {
    double west, east, south, north;
};

/* --- cells --- */

/* The cell index on an axis from -max to max. `max` itself maps to one past the last cell. */
static uint32_t step_of(double degrees, double max, int level)
{
    return (uint32_t)ldexp((degrees + max) / (2 * max), level);
}

static double edge_of(uint32_t step, double max, int level)
{
    return -max + ldexp(step, -level) * (2 * max);
}

static struct cell cell_of(struct geo_point p, double latitude_max, int level)
{
    CHECK(geohash_valid(p));
    return (struct cell){step_of(p.longitude, LONGITUDE_MAX, level),
                         step_of(p.latitude, latitude_max, level), level};
}

static struct bounds cell_bounds(struct cell c)
{
    return (struct bounds){
        edge_of(c.x, LONGITUDE_MAX, c.level), edge_of(c.x + 1, LONGITUDE_MAX, c.level),
        edge_of(c.y, LATITUDE_MAX, c.level), edge_of(c.y + 1, LATITUDE_MAX, c.level)};
}

/* Both axes wrap around. */
static struct cell cell_beside(struct cell c, int east, int north)
{
    uint32_t mask = (UINT32_C(1) << c.level) - 1;
    if (east != 0)
        c.x = (c.x + (uint32_t)east) & mask;
    if (north != 0)
        c.y = (c.y + (uint32_t)north) & mask;
    return c;
}

static uint64_t cell_bits(struct cell c)
{
    uint64_t bits = 0;
    for (int i = 0; i < 32; i++)
        bits |= (uint64_t)((c.x >> i & 1) << 1 | (c.y >> i & 1)) << 2 * i;
    return bits;
}

/* Packs bits 0, 2, 4 and so on. */
static uint32_t even_bits(uint64_t bits)
{
    static const uint64_t masks[] = {0x3333333333333333, 0x0f0f0f0f0f0f0f0f, 0x00ff00ff00ff00ff,
                                     0x0000ffff0000ffff, 0x00000000ffffffff};
    bits &= 0x5555555555555555;
    for (unsigned i = 0; i < ARRAY_SIZE(masks); i++)
        bits = (bits | bits >> (1u << i)) & masks[i];
    return (uint32_t)bits;
}

/* --- points --- */

bool geohash_valid(struct geo_point p)
{
    return fabs(p.longitude) <= LONGITUDE_MAX && fabs(p.latitude) <= LATITUDE_MAX;
}

double geohash_score(struct geo_point p)
{
    return (double)cell_bits(cell_of(p, LATITUDE_MAX, LEVEL_MAX));
}

struct geo_point geohash_point(double score)
{
    uint64_t bits = fabs(score) < 0x1p63 ? (uint64_t)(int64_t)score : 0;
    struct bounds b = cell_bounds((struct cell){even_bits(bits >> 1), even_bits(bits), LEVEL_MAX});
    return (struct geo_point){fmin((b.west + b.east) / 2, LONGITUDE_MAX),
                              fmin((b.south + b.north) / 2, LATITUDE_MAX)};
}

void geohash_text(struct geo_point p, char ret_text[GEOHASH_TEXT_BYTES])
{
    static const char digits[] = "0123456789bcdefghjkmnpqrstuvwxyz";
    uint64_t bits = cell_bits(cell_of(p, 90, LEVEL_MAX));
    for (int i = 0; i < GEOHASH_TEXT_BYTES; i++) {
        int shift = 2 * LEVEL_MAX - 5 * (i + 1); /* too few bits are left for the last digit */
        ret_text[i] = digits[shift >= 0 ? bits >> shift & 31 : 0];
    }
}

/* --- distances --- */

static double meridian_m(struct geo_point a, struct geo_point b)
{
    return EARTH_RADIUS_M * fabs(b.latitude * DEGREE - a.latitude * DEGREE);
}

/* The haversine formula. */
double geohash_distance_m(struct geo_point a, struct geo_point b)
{
    double across = sin((b.longitude * DEGREE - a.longitude * DEGREE) / 2);
    if (across == 0)
        return meridian_m(a, b);
    double from = a.latitude * DEGREE, to = b.latitude * DEGREE, along = sin((to - from) / 2);
    double haversine = along * along + cos(from) * cos(to) * across * across;
    return 2 * EARTH_RADIUS_M * asin(sqrt(fmin(haversine, 1))); /* rounding can exceed 1 */
}

bool geohash_inside(const struct geo_area *area, struct geo_point p, double *ret_distance_m)
{
    const struct geo_point abreast = {area->centre.longitude, p.latitude};
    if (area->box && (meridian_m(p, area->centre) > area->height_m / 2 ||
                      geohash_distance_m(p, abreast) > area->width_m / 2))
        return false;
    double distance_m = geohash_distance_m(area->centre, p);
    if (!area->box && distance_m > area->radius_m)
        return false;
    *ret_distance_m = distance_m;
    return true;
}

/* --- searches --- */

/* The width in degrees is taken at the edge that is nearer to a pole. */
static struct bounds area_bounds(const struct geo_area *area)
{
    struct geo_point p = area->centre;
    double up = (area->box ? area->height_m / 2 : area->radius_m) / EARTH_RADIUS_M / DEGREE;
    double aside = (area->box ? area->width_m / 2 : area->radius_m) / EARTH_RADIUS_M /
                   cos((fabs(p.latitude) + up) * DEGREE) / DEGREE;
    return (struct bounds){p.longitude - aside, p.longitude + aside, p.latitude - up,
                           p.latitude + up};
}

static int area_level(const struct geo_area *area)
{
    double reach_m = area->box ? hypot(area->width_m, area->height_m) / 2 : area->radius_m;
    double latitude = fabs(area->centre.latitude);
    int level = -1 - (latitude > 66) - (latitude > 80); /* cells are narrower near the poles */
    for (; reach_m < HALF_EQUATOR_M && level < LEVEL_MAX; reach_m *= 2)
        level++;
    return level < 1 ? 1 : level;
}

static bool neighbours_cover(struct cell c, struct bounds b)
{
    return !(cell_bounds(cell_beside(c, 0, 1)).north < b.north ||
             cell_bounds(cell_beside(c, 0, -1)).south > b.south ||
             cell_bounds(cell_beside(c, 1, 0)).east < b.east ||
             cell_bounds(cell_beside(c, -1, 0)).west > b.west);
}

unsigned geohash_ranges(const struct geo_area *area, struct geo_range ret[GEOHASH_RANGES_MAX])
{
    static const struct {
        int east, north;
    } ways[GEOHASH_RANGES_MAX] = {{0, 0}, {0, 1},  {0, -1}, {1, 0},  {-1, 0},
                                  {1, 1}, {-1, 1}, {1, -1}, {-1, -1}};
    struct bounds wanted = area_bounds(area);
    struct cell middle = cell_of(area->centre, LATITUDE_MAX, area_level(area));
    if (middle.level > 1 && !neighbours_cover(middle, wanted))
        middle = cell_of(area->centre, LATITUDE_MAX, middle.level - 1);
    struct bounds own = cell_bounds(middle);
    int shift = 2 * (LEVEL_MAX - middle.level);
    unsigned count = 0;
    for (unsigned i = 0; i < GEOHASH_RANGES_MAX; i++) {
        int east = ways[i].east, north = ways[i].north;
        bool needless =
            (north > 0 && own.north > wanted.north) || (north < 0 && own.south < wanted.south) ||
            (east > 0 && own.east > wanted.east) || (east < 0 && own.west < wanted.west);
        uint64_t bits = cell_bits(cell_beside(middle, east, north));
        struct geo_range range = {(double)(bits << shift), (double)((bits + 1) << shift)};
        bool skip = needless && middle.level > 1;
        for (unsigned earlier = 0; earlier < count; earlier++) /* a coarse grid can repeat a cell */
            skip |= ret[earlier].first == range.first;
        if (!skip)
            ret[count++] = range;
    }
    return count;
}

/* The scores are Niemeyer's geohash, a Z-order curve. The earth's dimensions and the rules that
 * pick a search's grid are those of Redis: they determine distances and the order of unsorted
 * replies. */
#include "types/geohash.h"

#include <math.h>

#include "base/check.h"

#define LONGITUDE_MAX  180.0
#define LATITUDE_MAX   85.05112878
#define LEVEL_MAX      26 /* the grid of level n has 2^n cells along each axis */
#define EARTH_RADIUS_M 6372797.560856
#define HALF_EQUATOR_M 20037726.37
#define DEGREE         (M_PI / 180)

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

static double middle_of(uint32_t step, double max)
{
    return fmin((edge_of(step, max, LEVEL_MAX) + edge_of(step + 1, max, LEVEL_MAX)) / 2, max);
}

/* Moves bit n to bit 2n. */
static uint64_t spread_bits(uint32_t step)
{
    uint64_t bits = 0;
    for (; step != 0; step &= step - 1)
        bits |= UINT64_C(1) << 2 * __builtin_ctz(step);
    return bits;
}

static uint64_t point_bits(struct geo_point p, double latitude_max)
{
    CHECK(geohash_valid(p));
    return spread_bits(step_of(p.longitude, LONGITUDE_MAX, LEVEL_MAX)) << 1 |
           spread_bits(step_of(p.latitude, latitude_max, LEVEL_MAX));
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
    return (double)point_bits(p, LATITUDE_MAX);
}

struct geo_point geohash_point(double score)
{
    uint64_t bits = fabs(score) < 0x1p63 ? (uint64_t)(int64_t)score : 0;
    return (struct geo_point){middle_of(even_bits(bits >> 1), LONGITUDE_MAX),
                              middle_of(even_bits(bits), LATITUDE_MAX)};
}

void geohash_text(struct geo_point p, char ret_text[GEOHASH_TEXT_BYTES])
{
    static const char digits[] = "0123456789bcdefghjkmnpqrstuvwxyz";
    uint64_t bits = point_bits(p, 90);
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

/* --- searches ---
 *
 * Each axis is handled alone. It contributes up to three strips of the grid, and the cells to read
 * are where the strips of the two axes cross. */

enum strip { OWN, ABOVE, BELOW, STRIPS };

#define NO_STRIP UINT64_MAX

struct axis { /* in degrees; the area extends `reach` to both sides of `centre` */
    double max, centre, reach;
};

/* Both axes wrap around. */
static uint32_t wrapped(uint32_t step, int level)
{
    return step & ((UINT32_C(1) << level) - 1);
}

/* Whether the area extends beyond all three strips. */
static bool overhangs(struct axis a, int level)
{
    uint32_t own = step_of(a.centre, a.max, level);
    return a.centre - a.reach < edge_of(wrapped(own - 1, level), a.max, level) ||
           a.centre + a.reach > edge_of(wrapped(own + 1, level) + 1, a.max, level);
}

/* Gives each strip's bits of a score, or NO_STRIP if the area does not touch it. Level 1 has only
 * two strips, and both are read. A reach that is not a number touches all strips. */
static void strips_of(struct axis a, int level, uint64_t ret[STRIPS])
{
    uint32_t own = step_of(a.centre, a.max, level);
    bool no_above = level > 1 && a.centre + a.reach < edge_of(own + 1, a.max, level);
    bool no_below = level == 1 || a.centre - a.reach > edge_of(own, a.max, level);
    ret[OWN] = spread_bits(own);
    ret[ABOVE] = no_above ? NO_STRIP : spread_bits(wrapped(own + 1, level));
    ret[BELOW] = no_below ? NO_STRIP : spread_bits(wrapped(own - 1, level));
}

/* The highest level whose cells at the equator are wider than a circle. Comparing exponents avoids
 * the rounding of a logarithm. */
static int level_wider_than(double radius_m)
{
    const double tiny_m = 0.001; /* far below the cells of LEVEL_MAX */
    radius_m = fmin(fmax(radius_m, tiny_m), HALF_EQUATOR_M);
    int level = ilogb(HALF_EQUATOR_M) - ilogb(radius_m);
    return level - (ldexp(radius_m, level) >= HALF_EQUATOR_M);
}

unsigned geohash_ranges(const struct geo_area *area, struct geo_range ret[GEOHASH_RANGES_MAX])
{
    static const struct {
        enum strip column, row;
    } order[GEOHASH_RANGES_MAX] = {{OWN, OWN},     {OWN, ABOVE},   {OWN, BELOW},
                                   {ABOVE, OWN},   {BELOW, OWN},   {ABOVE, ABOVE},
                                   {BELOW, ABOVE}, {ABOVE, BELOW}, {BELOW, BELOW}};
    CHECK(geohash_valid(area->centre));
    double latitude = fabs(area->centre.latitude);
    double x_m = area->box ? area->width_m / 2 : area->radius_m;
    double y_m = area->box ? area->height_m / 2 : area->radius_m;
    const struct axis y = {LATITUDE_MAX, area->centre.latitude, y_m / EARTH_RADIUS_M / DEGREE};
    /* The width in degrees is taken at the edge that is nearer to a pole. */
    const struct axis x = {LONGITUDE_MAX, area->centre.longitude,
                           x_m / EARTH_RADIUS_M / cos((latitude + y.reach) * DEGREE) / DEGREE};

    int level = level_wider_than(area->box ? hypot(x_m, y_m) : area->radius_m);
    level -= (latitude > 66) + (latitude > 80); /* cells are narrower near the poles */
    level = level < LEVEL_MAX ? level : LEVEL_MAX;
    level = level > 1 ? level - (overhangs(x, level) || overhangs(y, level)) : 1;

    uint64_t columns[STRIPS], rows[STRIPS], scores = UINT64_C(1) << 2 * (LEVEL_MAX - level);
    unsigned count = 0;
    strips_of(x, level, columns);
    strips_of(y, level, rows);
    for (unsigned i = 0; i < GEOHASH_RANGES_MAX; i++) {
        uint64_t column = columns[order[i].column], row = rows[order[i].row];
        if (column == NO_STRIP || row == NO_STRIP)
            continue;
        uint64_t first = (column << 1 | row) * scores;
        ret[count++] = (struct geo_range){(double)first, (double)(first + scores)};
    }
    return count;
}

/* Points on the earth as scores of a sorted set, in the format of Redis.
 *
 * Longitude and latitude are each cut into 2^26 steps. A score interleaves the two numbers, with
 * the longitude in the odd bits. So a cell of a coarser grid is one range of scores. A search reads
 * the cell of its centre and up to eight neighbours, on a grid about as coarse as the area is wide.
 * Distances are on a sphere. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define GEOHASH_TEXT_BYTES 11
#define GEOHASH_RANGES_MAX 9

struct geo_point {
    double longitude, latitude; /* degrees */
};

struct geo_area {
    struct geo_point centre;
    bool box;
    double radius_m;          /* used if !box */
    double width_m, height_m; /* used if box */
};

struct geo_range {
    double first, end; /* scores; `end` is not included */
};

bool geohash_valid(struct geo_point p); /* the poles are left out, as in the Web Mercator map */
double geohash_score(struct geo_point p);
/* The centre of the score's cell. ZADD can store any score, and each gives a valid point. */
struct geo_point geohash_point(double score);
/* The standard geohash in base 32, without a terminator. */
void geohash_text(struct geo_point p, char ret_text[GEOHASH_TEXT_BYTES]);

double geohash_distance_m(struct geo_point a, struct geo_point b);
/* The distance from the centre is set if the point is inside. */
bool geohash_inside(const struct geo_area *area, struct geo_point p, double *ret_distance_m);
/* Fills `ret` with the disjoint score ranges to search, and returns their number. The order matches
 * Redis, because it is visible in unsorted replies. */
unsigned geohash_ranges(const struct geo_area *area, struct geo_range ret[GEOHASH_RANGES_MAX]);

/* Counts in messages for people: "1 partition has", "2 partitions have".
 *
 *     printf("%u %s no leader", COUNTED(count, "partition has", "partitions have"));
 */
#pragma once

#define PLURAL(count, one, many) ((count) == 1 ? (one) : (many))

/* Two arguments of a format: the count, then its words. Evaluates `count` twice. */
#define COUNTED(count, one, many) (count), PLURAL(count, one, many)

/* Classes of keyspace notifications (command/pubsub/notices.h): the letters of the setting
 * notify-keyspace-events, as in Redis 7.0. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

/* X(NAME, letter), in the order in which Redis prints them. MODULE is accepted, but has no
 * events. */
#define EVENT_CLASS_TABLE(X) \
    X(GENERIC, 'g')          \
    X(STRING, '$')           \
    X(LIST, 'l')             \
    X(SET, 's')              \
    X(HASH, 'h')             \
    X(ZSET, 'z')             \
    X(EXPIRED, 'x')          \
    X(EVICTED, 'e')          \
    X(STREAM, 't')           \
    X(MODULE, 'd')           \
    X(NEW, 'n')              \
    X(BY_KEY, 'K')           \
    X(BY_EVENT, 'E')         \
    X(MISS, 'm')

enum event_class_bit {
#define X(NAME, letter) EVENT_BIT_##NAME,
    EVENT_CLASS_TABLE(X)
#undef X
};

enum event_class {
#define X(NAME, letter) EVENTS_##NAME = 1 << EVENT_BIT_##NAME,
    EVENT_CLASS_TABLE(X)
#undef X
        EVENTS_ALL = (1 << EVENT_BIT_NEW) - 1, /* the letter A, which excludes NEW and MISS */
    EVENTS_CHANNELS = EVENTS_BY_KEY | EVENTS_BY_EVENT,
};

#define EVENT_CLASSES_LETTERS    "Ag$lshzxeKEtmdn" /* in the order of Redis' error message */
#define EVENT_CLASSES_ERROR      "Invalid event class character. Use '" EVENT_CLASSES_LETTERS "'."
#define EVENT_CLASSES_TEXT_BYTES 16

/* Returns ST_INVALID for an unknown letter. */
int event_classes_parse(struct slice text, uint32_t *ret_classes);
/* Formats the classes for CONFIG GET. */
void event_classes_format(uint32_t classes, char to[EVENT_CLASSES_TEXT_BYTES]);
/* Whether any event is published, which needs both a channel (K or E) and an event class. */
static inline bool event_classes_any(uint32_t classes)
{
    return (classes & EVENTS_CHANNELS) != 0 && (classes & ~(uint32_t)EVENTS_CHANNELS) != 0;
}

/* Which events of keys are told to subscribers (command/pubsub/notices.h): the letters of the
 * setting notify-keyspace-events, as Redis 7.0 has them. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

/* X(NAME, letter): in the order in which Redis writes them. That of modules is taken, and nothing
 * comes of it. */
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
        EVENTS_ALL = (1 << EVENT_BIT_NEW) - 1, /* the letter A: neither new keys nor misses */
    EVENTS_CHANNELS = EVENTS_BY_KEY | EVENTS_BY_EVENT,
};

#define EVENT_CLASSES_LETTERS    "Ag$lshzxeKEtmdn" /* as Redis' error names them */
#define EVENT_CLASSES_ERROR      "Invalid event class character. Use '" EVENT_CLASSES_LETTERS "'."
#define EVENT_CLASSES_TEXT_BYTES 16

/* ST_INVALID. */
int event_classes_parse(struct slice text, uint32_t *ret_classes);
/* As CONFIG GET shows them. */
void event_classes_format(uint32_t classes, char to[EVENT_CLASSES_TEXT_BYTES]);
/* Whether any event can come. */
static inline bool event_classes_any(uint32_t classes)
{
    return (classes & EVENTS_CHANNELS) != 0 && (classes & ~(uint32_t)EVENTS_CHANNELS) != 0;
}

#include "node/event_classes.h"

#include "base/check.h"
#include "base/status.h"

static const char letters[] = {
#define X(NAME, letter) letter,
    EVENT_CLASS_TABLE(X)
#undef X
};

int event_classes_parse(struct slice text, uint32_t *ret_classes)
{
    uint32_t classes = 0;
    for (size_t i = 0; i < text.len; i++) {
        uint32_t found = text.data[i] == 'A' ? EVENTS_ALL : 0;
        for (unsigned bit = 0; bit < ARRAY_SIZE(letters); bit++)
            if (text.data[i] == (uint8_t)letters[bit])
                found = UINT32_C(1) << bit;
        if (found == 0)
            return ST_INVALID;
        classes |= found;
    }
    *ret_classes = classes;
    return 0;
}

void event_classes_format(uint32_t classes, char to[EVENT_CLASSES_TEXT_BYTES])
{
    _Static_assert(sizeof(letters) < EVENT_CLASSES_TEXT_BYTES, "and a zero behind them");
    size_t len = 0;
    if ((classes & EVENTS_ALL) == EVENTS_ALL) {
        to[len++] = 'A';
        classes &= ~(uint32_t)(EVENTS_ALL | EVENTS_NEW); /* like Redis, omit n after A */
    }
    for (unsigned bit = 0; bit < ARRAY_SIZE(letters); bit++)
        if (classes >> bit & 1)
            to[len++] = letters[bit];
    to[len] = '\0';
}

/* Reads the XML of web services with expat. The input is untrusted: <!DOCTYPE ...> is refused, so
 * a document can't define entities. Attributes are skipped. */
#pragma once

#include "base/slice.h"

#define XML_DEPTH_MAX 8

struct xml_element {
    unsigned depth;      /* 0 for the root */
    struct slice parent; /* its name; empty for the root */
    struct slice name;
    struct slice text; /* what follows its last child, or all of it without children */
};

/* The slices are valid during the call. A negative status ends the reading. */
typedef int xml_visit(void *ctx, const struct xml_element *element);

/* Visits each element at its end, so children come before their parent. Returns 0, the visitor's
 * error, or ST_CORRUPT for XML that is malformed, truncated or too deep. Elements before the error
 * were visited. */
int xml_read(struct slice document, xml_visit *visit, void *ctx);

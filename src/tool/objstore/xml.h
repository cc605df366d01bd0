/* A pull parser for the XML of web services, where an element holds either text or elements.
 *
 *   <Error><Code>NoSuchKey</Code></Error>      XML_OPEN Error, XML_TEXT Code, XML_CLOSE Error,
 *                                              XML_DONE
 *
 * The input is untrusted. <!DOCTYPE ...> is refused, which leaves only the five predefined entities
 * and numeric references. So decoding never lengthens a text. Attributes are skipped. */
#pragma once

#include <stdbool.h>

#include "base/buffer.h"

#define XML_DEPTH_MAX 8

enum xml_part { XML_TEXT, XML_OPEN, XML_CLOSE, XML_DONE };

struct xml { /* initialize as {.rest = document} */
    struct slice rest;
    struct slice open[XML_DEPTH_MAX];
    unsigned depth;
    bool ended; /* the root element was closed */
};

/* *ret_name points into the input. *text is the content of an XML_TEXT, and otherwise empty.
 * Returns ST_CORRUPT for malformed, unsupported or truncated XML. */
int xml_next(struct xml *x, struct buffer *text, struct slice *ret_name, enum xml_part *ret_part);

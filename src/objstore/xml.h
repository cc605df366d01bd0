/* XML as a web service answers it: elements that hold a text, and groups of elements.
 *
 *   <Error><Code>NoSuchKey</Code></Error>      XML_OPEN Error, XML_TEXT Code, XML_CLOSE Error,
 *                                              XML_DONE
 *
 * Any bytes may come. There are no entities but the five of XML and numbers, as <!DOCTYPE ...> is
 * refused; so a text is never longer than what it was written as. Attributes are skipped. */
#pragma once

#include <stdbool.h>

#include "base/buffer.h"

#define XML_DEPTH_MAX 8 /* groups in groups */

enum xml_part { XML_TEXT, XML_OPEN, XML_CLOSE, XML_DONE };

struct xml { /* begins as {.rest = all of it} */
    struct slice rest;
    struct slice open[XML_DEPTH_MAX];
    unsigned depth;
    bool ended; /* the outermost element */
};

/* *ret_name points into the bytes. *text is that of an XML_TEXT, else empty. ST_CORRUPT: it is no
 * such XML, or is cut off. */
int xml_next(struct xml *x, struct buffer *text, struct slice *ret_name, enum xml_part *ret_part);

/* What may come instead of a store's XML: reading it ends, texts are no longer than they were
 * written, groups are closed as they were opened, and an error shows nothing that moves a
 * terminal's cursor. */
#include <stdlib.h>

#include "base/check.h"
#include "objstore/s3_error.h"
#include "objstore/xml.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    BUFFER_AUTO struct buffer text = {0};
    struct xml xml = {.rest = slice_make(data, size)};
    struct slice name;
    enum xml_part part = XML_OPEN;
    unsigned depth = 0;
    while (part != XML_DONE) {
        size_t before = xml.rest.len;
        if (xml_next(&xml, &text, &name, &part) < 0)
            break;
        depth += part == XML_OPEN;
        depth -= part == XML_CLOSE;
        CHECK(depth == xml.depth && depth <= XML_DEPTH_MAX);
        CHECK(part == XML_DONE ? xml.rest.len == 0 && depth == 0 : xml.rest.len < before);
        CHECK(text.len <= before - xml.rest.len);
    }
    struct failure failure;
    bool passes;
    int st = s3_error("s3://bucket/x", 400, slice_make(data, size), &failure, &passes);
    CHECK(st < 0 && st == failure.status);
    for (const char *c = failure.text; *c != '\0'; c++)
        CHECK((unsigned char)*c >= ' ' && *c != 0x7f);
    return 0;
}

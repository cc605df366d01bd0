/* Fuzzes an object store's XML replies. Parsing terminates, decoding never lengthens a text,
 * elements nest properly, and errors have no terminal control characters. Access keys parsed from
 * XML or JSON are valid in an HTTP header. An agent's URL has no user name or escape in its host.
 */
#include <stdlib.h>

#include "base/check.h"
#include "objstore/s3_agent.h"
#include "objstore/s3_error.h"
#include "objstore/s3_keys.h"
#include "objstore/xml.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_url(struct slice bytes)
{
    BUFFER_AUTO struct buffer url = {0};
    buffer_append_slice(&url, bytes);
    buffer_append_u8(&url, '\0');
    if (!s3_agent_url_allowed((const char *)url.data))
        return;
    const char *host = strchr((const char *)url.data, ':') + strlen("://");
    CHECK(strcspn(host, "/?") <= strcspn(host, "@%\\"));
}

static void check_keys(const char *wrong, const struct s3_keys *keys)
{
    const char *const texts[] = {keys->id, keys->secret, keys->token};
    for (size_t i = 0; wrong == NULL && i < ARRAY_SIZE(texts); i++)
        for (const char *c = texts[i]; *c != '\0'; c++)
            CHECK(*c > ' ' && *c < 0x7f);
}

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
    struct s3_keys keys;
    check_keys(s3_keys_of_sts(slice_make(data, size), &keys), &keys);
    check_keys(s3_keys_of_process(slice_make(data, size), &keys), &keys);
    check_keys(s3_keys_of_agent(slice_make(data, size), &keys), &keys);
    CHECK(s3_error_of_agent(400, slice_make(data, size), &failure) == ST_DENIED);
    CHECK(strstr(failure.text, "SecretAccessKey") == NULL);
    check_url(slice_make(data, size));
    return 0;
}

/* Fuzzes an object store's XML replies. Elements are no deeper than the limit, and errors have no
 * terminal control characters. Access keys parsed from XML or JSON are valid in an HTTP header. An
 * agent's URL has no user name or escape in its host. */
#include <stdlib.h>

#include "base/buffer.h"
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

static int check_element(void *ctx, const struct xml_element *e)
{
    CHECK(e->depth <= XML_DEPTH_MAX);
    CHECK((e->depth == 0) == (e->parent.len == 0));
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    xml_read(slice_make(data, size), check_element, NULL);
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

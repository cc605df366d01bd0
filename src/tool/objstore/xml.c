#include "objstore/xml.h"

#include <expat.h>
#include <limits.h>

#include "base/buffer.h"
#include "base/check.h"
#include "base/status.h"

struct reading {
    XML_Parser parser;
    xml_visit *visit;
    void *ctx;
    int st; /* expat may call a handler once more after it was stopped */
    unsigned depth;
    struct buffer names[XML_DEPTH_MAX + 1], text;
};

static void stop(struct reading *r, int st)
{
    r->st = st;
    XML_StopParser(r->parser, XML_FALSE);
}

static void on_doctype(void *ctx, const char *name, const char *system_id, const char *public_id,
                       int has_subset)
{
    stop(ctx, ST_CORRUPT);
}

static void on_start(void *ctx, const char *name, const char **attributes)
{
    struct reading *r = ctx;
    if (r->depth > XML_DEPTH_MAX) {
        stop(r, ST_CORRUPT);
        return;
    }
    buffer_clear(&r->text);
    buffer_clear(&r->names[r->depth]);
    buffer_append_str(&r->names[r->depth++], name);
}

static void on_text(void *ctx, const char *text, int len)
{
    buffer_append(&((struct reading *)ctx)->text, text, (size_t)len);
}

static void on_end(void *ctx, const char *name)
{
    struct reading *r = ctx;
    if (r->st < 0)
        return;
    r->depth--;
    const struct xml_element element = {
        .depth = r->depth,
        .parent = r->depth > 0 ? buffer_slice(&r->names[r->depth - 1]) : slice_str(""),
        .name = slice_str(name),
        .text = buffer_slice(&r->text),
    };
    int st = r->visit(r->ctx, &element);
    buffer_clear(&r->text);
    if (st < 0)
        stop(r, st);
}

int xml_read(struct slice document, xml_visit *visit, void *ctx)
{
    struct reading r = {.parser = XML_ParserCreate(NULL), .visit = visit, .ctx = ctx};
    CHECK(r.parser != NULL);
    XML_SetUserData(r.parser, &r);
    XML_SetStartDoctypeDeclHandler(r.parser, on_doctype);
    XML_SetElementHandler(r.parser, on_start, on_end);
    XML_SetCharacterDataHandler(r.parser, on_text);
    bool whole = document.len <= INT_MAX && XML_Parse(r.parser, (const char *)document.data,
                                                      (int)document.len, XML_TRUE) == XML_STATUS_OK;
    XML_ParserFree(r.parser);
    for (size_t i = 0; i < ARRAY_SIZE(r.names); i++)
        buffer_free(&r.names[i]);
    buffer_free(&r.text);
    return r.st < 0 || whole ? r.st : ST_CORRUPT;
}

/* The XML that object stores send is parsed exactly, and anything else is refused. */
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "base/buffer.h"
#include "base/check.h"
#include "base/status.h"
#include "objstore/xml.h"

static int render(void *out, const struct xml_element *e)
{
    buffer_append_slice(out, e->parent);
    buffer_append_u8(out, '/');
    buffer_append_slice(out, e->name);
    buffer_append_u8(out, '=');
    buffer_append_slice(out, e->text);
    buffer_append_u8(out, ' ');
    return slice_equal(e->name, slice_str("stop")) ? ST_LIMIT : 0;
}

/* Renders each element into `out` as "parent/name=text ". */
static int read_all(const char *xml_text, struct buffer *out)
{
    buffer_clear(out);
    int st = xml_read(slice_str(xml_text), render, out);
    buffer_append_u8(out, '\0');
    return st;
}

static void test_visitor_stops(void **state)
{
    BUFFER_AUTO struct buffer out = {0};
    assert_int_equal(read_all("<a><stop/><b/></a>", &out), ST_LIMIT);
    assert_string_equal((char *)out.data, "a/stop= ");
}

static void test_whole(void **state)
{
    static const struct {
        const char *xml, *want;
    } cases[] = {
        {"<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<Error><Code>NoSuchKey</Code></Error>\n",
         "Error/Code=NoSuchKey /Error= "},
        {"<a x='>' y=\"/\"><b/><c >1</c ><d></d> <!-- <e> --> </a>", "a/b= a/c=1 a/d= /a=   "},
        {"<a>&lt;&amp;&gt;&quot;&apos;&#65;&#x42;&#xfc; b</a>", "/a=<&>\"'AB\xc3\xbc b "},
        {"<a><b><c>1</c></b><b><c>2</c></b></a>", "b/c=1 a/b= b/c=2 a/b= /a= "},
        {"<a><![CDATA[<x>]]></a>", "/a=<x> "},
    };
    BUFFER_AUTO struct buffer out = {0};
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        assert_int_equal(read_all(cases[i].xml, &out), 0);
        assert_string_equal((char *)out.data, cases[i].want);
    }
}

static void test_refused(void **state)
{
    static const char *const cases[] = {
        "", " ", "text", "{\"json\":1}", "<a>", "<a><b>1</b>", "<a>1</b>", "<a><b></a></b>",
        "<a/><a/>", "<a/>text", "<a", "<a x='", "<>x</>", "<!-- ", "<a>&x;</a>", "<a>&lt</a>",
        "<a>&#0;</a>", "<a>&#xd800;</a>", "<a>&#x110000;</a>", "<a>&#;</a>", "<a>&#-1;</a>",
        "<a>&#x 1;</a>", "<a>&#99999999999999999999;</a>",
        /* the "billion laughs" attack */
        "<!DOCTYPE a [<!ENTITY x \"ha\"><!ENTITY y \"&x;&x;\">]><a>&y;</a>",
        "<!DOCTYPE a SYSTEM \"file:///etc/passwd\"><a/>",
        "<a><a><a><a><a><a><a><a><a><a>1</a></a></a></a></a></a></a></a></a></a>"};
    BUFFER_AUTO struct buffer out = {0};
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
        if (read_all(cases[i], &out) != ST_CORRUPT)
            fail_msg("%s is read as %s", cases[i], (char *)out.data);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_whole),
        cmocka_unit_test(test_refused),
        cmocka_unit_test(test_visitor_stops),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

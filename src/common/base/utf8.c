#include "base/utf8.h"

/* The length that the first byte announces, or 0. */
static size_t announced(uint8_t first)
{
    return first < 0x80   ? 1
           : first < 0xc2 ? 0
           : first < 0xe0 ? 2
           : first < 0xf0 ? 3
           : first < 0xf5 ? 4
                          : 0;
}

/* Whether the first `n` bytes of a sequence are valid. */
static bool fits(const uint8_t *p, size_t n)
{
    for (size_t i = 1; i < n; i++) {
        if ((p[i] & 0xc0) != 0x80)
            return false;
    }
    return n < 2 || !((p[0] == 0xe0 && p[1] < 0xa0) || (p[0] == 0xed && p[1] > 0x9f) ||
                      (p[0] == 0xf0 && p[1] < 0x90) || (p[0] == 0xf4 && p[1] > 0x8f));
}

size_t utf8_valid_bytes(struct slice text)
{
    size_t i = 0;
    while (i < text.len) {
        uint64_t eight;
        while (text.len - i >= sizeof(eight)) { /* ASCII, eight bytes at once */
            memcpy(&eight, text.data + i, sizeof(eight));
            if ((eight & UINT64_C(0x8080808080808080)) != 0)
                break;
            i += sizeof(eight);
        }
        if (i == text.len)
            break;
        size_t n = announced(text.data[i]);
        if (n == 0 || n > text.len - i || !fits(text.data + i, n))
            break;
        i += n;
    }
    return i;
}

bool utf8_may_go_on(struct slice rest)
{
    return rest.len > 0 && announced(rest.data[0]) > rest.len && fits(rest.data, rest.len);
}

size_t utf8_decode(struct slice text, uint32_t *ret_code)
{
    size_t n = announced(text.data[0]);
    if (n == 0 || n > text.len || !fits(text.data, n))
        return 0;
    *ret_code = text.data[0] & (0xffu >> n);
    for (size_t i = 1; i < n; i++)
        *ret_code = *ret_code << 6 | (text.data[i] & 0x3f);
    return n;
}

size_t utf8_printable_bytes(struct slice text)
{
    uint32_t c = 0;
    size_t n = utf8_decode(text, &c);
    bool unsafe = c < 0x20 || (c >= 0x7f && c <= 0x9f) || (c >= 0x2028 && c <= 0x202e) ||
                  (c >= 0x2066 && c <= 0x2069);
    return unsafe ? 0 : n;
}

void utf8_append_printable(struct buffer *out, struct slice text)
{
    for (size_t at = 0, n; at < text.len; at += n) {
        n = utf8_printable_bytes(slice_make(text.data + at, text.len - at));
        buffer_append(out, text.data + at, n);
        if (n == 0)
            buffer_printf(out, "\\x%02x", text.data[at++]);
    }
}

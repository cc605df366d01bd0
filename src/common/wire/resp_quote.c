#include "wire/resp_quote.h"

#include <string.h>

size_t resp_quote(struct buffer *out, struct slice bytes, size_t len_max)
{
    static const char special[] = "\"\\\n\r\t\a\b", letters[] = "\"\\nrtab";
    static const char digits[] = "0123456789abcdef";
    size_t i = 0;
    buffer_append_u8(out, '"');
    for (; i < bytes.len && out->len < len_max; i++) {
        uint8_t c = bytes.data[i];
        const char *found = c != 0 ? strchr(special, c) : NULL;
        if (found != NULL)
            buffer_append(out, (char[]){'\\', letters[found - special]}, 2);
        else if (c >= 0x20 && c < 0x7f)
            buffer_append_u8(out, c);
        else
            buffer_append(out, (char[]){'\\', 'x', digits[c >> 4], digits[c & 15]}, 4);
    }
    buffer_append_u8(out, '"');
    return i;
}

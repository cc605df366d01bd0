#include "cli/status_numbers.h"

#include <stdlib.h>

#include "client/layout.h"

#define DIGITS "0123456789"
/* The lines of STATUS that have amounts, and the words that a name follows. */
#define LABELS \
    "keys clients commands table reads flushes disk memory history limits backup conflicts"
#define NAMING "keyspace database node partition"

static bool is_among(struct slice word, const char *list)
{
    for (struct slice rest = slice_str(list); rest.len > 0;)
        if (slice_equal(slice_word(&rest), word))
            return true;
    return false;
}

/* Appends the amount that `text` begins with, and returns its length; 0 if there is none. */
static size_t append_amount(const char *text, struct buffer *out)
{
    static const char units[] = "BKMGTP";
    size_t len = strcspn(text, " ,;)\n"), digits = strspn(text, DIGITS);
    if (digits == 0)
        return 0;
    const char *unit = strchr(units, text[len - 1]);
    if (unit != NULL && digits <= 4 && strspn(text, DIGITS ".") == len - 1) {
        uint64_t hundredths = 100 * strtoull(text, NULL, 10);
        if (text[digits] == '.')
            hundredths += strtoull(text + digits + 1, NULL, 10);
        layout_bytes(out, ((hundredths << 10 * (unit - units)) + 99) / 100);
        return len;
    }
    if (digits < len)
        return 0;
    uint64_t count = strtoull(text, NULL, 10);
    for (; text[len] == ' ' && strspn(text + len + 1, DIGITS) == 3; len += 4)
        count = count * 1000 + strtoull(text + len + 1, NULL, 10);
    layout_count(out, count, ',');
    return len;
}

void status_numbers_append(const char *sentence, struct buffer *out)
{
    struct slice previous = {0};
    for (const char *at = sentence; *at != '\0';) {
        struct slice word = slice_make(at, strcspn(at, " (\n"));
        size_t len = is_among(previous, NAMING) ? 0 : append_amount(at, out);
        if (len == 0) {
            len = word.len > 0 ? word.len : 1;
            buffer_append(out, at, len);
        }
        previous = word.len > 0 ? word : previous;
        at += len;
    }
}

void status_numbers_append_page(struct slice page, struct buffer *out)
{
    BUFFER_AUTO struct buffer copy = {0};
    bool has_amounts = false;
    buffer_append_slice(&copy, page);
    buffer_append_u8(&copy, '\0');
    for (char *rest = (char *)copy.data; rest != NULL;) {
        const char *line = strsep(&rest, "\n");
        if (line[0] != ' ')
            has_amounts = is_among(slice_make(line, strcspn(line, " ")), LABELS);
        if (has_amounts)
            status_numbers_append(line, out);
        else
            buffer_append_str(out, line);
        buffer_append_str(out, rest != NULL ? "\n" : "");
    }
}

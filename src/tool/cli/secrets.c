#include "cli/secrets.h"

#include <ctype.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

static bool announces_secret(struct slice word)
{
    static const char *const ends[] = {"auth", "pass", "password", "secret"};
    for (size_t i = 0; i < ARRAY_SIZE(ends); i++) {
        size_t len = strlen(ends[i]);
        if (word.len >= len && slice_is_word(slice_make(word.data + word.len - len, len), ends[i]))
            return true;
    }
    return slice_is_word(word, "-a") || slice_is_word(word, "acl") || slice_is_word(word, "auth2");
}

/* The secret in -aSECRET, --password=SECRET or redis://user:SECRET@host; or an empty slice. */
static struct slice secret_within(struct slice text)
{
    const uint8_t *end = text.data + text.len, *equals = memchr(text.data, '=', text.len);
    if (text.len > 2 && memcmp(text.data, "-a", 2) == 0)
        return slice_make(text.data + 2, text.len - 2);
    if (equals != NULL && announces_secret(slice_make(text.data, (size_t)(equals - text.data))))
        return slice_make(equals + 1, (size_t)(end - equals - 1));
    const uint8_t *url = memmem(text.data, text.len, "://", 3);
    const uint8_t *at = url != NULL ? memrchr(url, '@', (size_t)(end - url)) : NULL;
    const uint8_t *colon = at != NULL ? memchr(url + 1, ':', (size_t)(at - url - 1)) : NULL;
    return colon != NULL ? slice_make(colon + 1, (size_t)(at - colon - 1)) : slice_make(end, 0);
}

bool secrets_in_line(struct slice line)
{
    for (size_t begin = 0, at = 0; at <= line.len; at++) {
        uint8_t byte = at < line.len ? line.data[at] : ' ';
        if (!isspace(byte) && byte != '"' && byte != '\'')
            continue;
        struct slice word = slice_make(line.data + begin, at - begin);
        if (secret_within(word).len > 0 || (announces_secret(word) && at + 1 < line.len))
            return true;
        begin = at + 1;
    }
    return secret_within(line).len > 0; /* a URL in quotes may have spaces */
}

char **secrets_hide(int argc, char **argv)
{
    size_t list_bytes = ((size_t)argc + 1) * sizeof(*argv), text_bytes = 0;
    for (int i = 0; i < argc; i++)
        text_bytes += strlen(argv[i]) + 1;
    char **copy = mem_zalloc(list_bytes + text_bytes), *text = (char *)copy + list_bytes;
    bool hides_next = false, hides_rest = false; /* after an option, and after another word */
    for (int i = 0; i < argc; i++) {
        struct slice word = slice_str(argv[i]);
        copy[i] = memcpy(text, word.data, word.len);
        text += word.len + 1;
        struct slice secret = hides_next || hides_rest ? word : secret_within(word);
        bool announces = i > 0 && secret.len == 0 && announces_secret(word);
        hides_next = announces && word.data[0] == '-';
        hides_rest |= announces && !hides_next;
        memset(argv[i] + (secret.data - word.data), '*', secret.len);
    }
    return copy;
}

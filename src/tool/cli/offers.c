#include "cli/offers.h"

#include <string.h>
#include <strings.h>

#include "base/check.h"
#include "base/mem.h"
#include "cli/verbs.h"
#include "client/quote.h"

/* Commands that exist only at the prompt, in addition to those in cli/verbs.def. */
static const char *const own_words[] = {"help", "quit", "exit", "clear", "connect"};

void offers_hint(const struct docs *docs, struct slice line, struct buffer *out)
{
    struct quote_args words;
    if (quote_split(line, &words) < 0)
        return;
    BUFFER_AUTO struct buffer hint = {0};
    if (words.count > 0)
        docs_append_hint(docs, words.count, words.items, &hint);
    if (hint.len > 0 && line.data[line.len - 1] != ' ')
        buffer_append_u8(out, ' ');
    buffer_append_slice(out, buffer_slice(&hint));
    quote_args_free(&words);
}

/* Offers `word` if it starts with `typed`, in the letter case that was typed. */
static void offer(const char *word, struct slice typed,
                  void (*found)(void *found_ctx, const char *word), void *found_ctx)
{
    if (strlen(word) < typed.len || strncasecmp(word, (const char *)typed.data, typed.len) != 0)
        return;
    bool upper = typed.len > 0 && typed.data[0] >= 'A' && typed.data[0] <= 'Z';
    MEM_AUTO char *copy = mem_strdup(word);
    for (char *c = copy; upper && *c; c++)
        *c = *c >= 'a' && *c <= 'z' ? (char)(*c - 'a' + 'A') : *c;
    found(found_ctx, copy);
}

struct offers {
    const struct docs *docs;
    struct slice before, typed;
    void (*found)(void *found_ctx, const char *word);
    void *found_ctx;
};

/* Skips verbs that are also server commands, so that they are offered only once. */
static void offer_verb(void *ctx, const char *word)
{
    const struct offers *o = ctx;
    size_t len = strlen(word);
    for (size_t i = 0; i < docs_count(o->docs); i++) {
        const char *name = docs_name(o->docs, i);
        if (strlen(name) == o->before.len + len && strcmp(name + o->before.len, word) == 0)
            return;
    }
    offer(word, o->typed, o->found, o->found_ctx);
}

void offers_complete(const struct docs *docs, struct slice line, size_t start,
                     void (*found)(void *found_ctx, const char *word), void *found_ctx)
{
    struct slice typed = slice_make(line.data + start, line.len - start);
    struct slice before = slice_make(line.data, start);
    if (before.len >= 5 && strncasecmp((const char *)before.data, "help ", 5) == 0)
        before = slice_make(before.data + 5, before.len - 5);
    for (size_t i = 0; start == 0 && i < ARRAY_SIZE(own_words); i++)
        offer(own_words[i], typed, found, found_ctx);
    struct offers offers = {docs, before, typed, found, found_ctx};
    verbs_complete(before, offer_verb, &offers);
    for (size_t i = 0; i < docs_count(docs); i++) {
        const char *name = docs_name(docs, i);
        if (strlen(name) < before.len ||
            strncasecmp(name, (const char *)before.data, before.len) != 0)
            continue;
        const char *word = name + before.len;
        if (strchr(word, ' ') == NULL)
            offer(word, typed, found, found_ctx);
    }
}

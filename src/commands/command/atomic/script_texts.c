#include "command/atomic/script_texts.h"

#include <stdlib.h>
#include <string.h>

#include "base/map.h"
#include "base/mem.h"

#define TEXT_BYTES 256 /* approximate memory overhead per text */

void script_texts_init(struct script_texts *t)
{
    *t = (struct script_texts){0};
    list_init(&t->used);
    list_init(&t->loaded);
}

static uint64_t cost(const struct script_text *text)
{
    return text->text.len + TEXT_BYTES;
}

static void drop(struct script_texts *t, struct script_text *text)
{
    map_remove(t->by_sha1, slice_make(text->sha1, SCRIPT_SHA1_BYTES));
    list_remove(&text->link);
    t->bytes -= cost(text);
    t->loaded_bytes -= text->loaded ? cost(text) : 0;
    free(text);
}

void script_texts_clear(struct script_texts *t)
{
    struct list_node *node;
    while ((node = list_first(&t->used)) != NULL || (node = list_first(&t->loaded)) != NULL)
        drop(t, list_entry(node, struct script_text, link));
    map_free(t->by_sha1);
    t->by_sha1 = NULL;
}

const struct script_text *script_texts_find(struct script_texts *t,
                                            const char sha1[SCRIPT_SHA1_BYTES])
{
    struct script_text *text =
        t->by_sha1 != NULL ? map_get(t->by_sha1, slice_make(sha1, SCRIPT_SHA1_BYTES)) : NULL;
    if (text != NULL && !text->loaded) {
        list_remove(&text->link);
        list_push_back(&t->used, &text->link);
    }
    return text;
}

const struct script_text *script_texts_add(struct script_texts *t,
                                           const char sha1[SCRIPT_SHA1_BYTES], struct slice bytes,
                                           bool loaded, uint64_t bytes_max)
{
    struct script_text *text = (struct script_text *)script_texts_find(t, sha1);
    if (text != NULL && (text->loaded || !loaded))
        return text;
    if (text != NULL) { /* SCRIPT LOAD pins a text that EVAL has cached */
        if (t->loaded_bytes + cost(text) > bytes_max)
            return NULL;
        text->loaded = true;
        t->loaded_bytes += cost(text);
        list_remove(&text->link);
        list_push_back(&t->loaded, &text->link);
        return text;
    }
    if (loaded && t->loaded_bytes + bytes.len + TEXT_BYTES > bytes_max)
        return NULL;
    text = mem_alloc(sizeof(*text) + bytes.len);
    *text = (struct script_text){.loaded = loaded};
    memcpy(text->sha1, sha1, SCRIPT_SHA1_BYTES);
    if (bytes.len > 0)
        memcpy(text + 1, bytes.data, bytes.len);
    text->text = slice_make(text + 1, bytes.len);
    if (t->by_sha1 == NULL)
        t->by_sha1 = map_create(1);
    map_put(t->by_sha1, slice_make(sha1, SCRIPT_SHA1_BYTES), text);
    list_node_init(&text->link);
    list_push_back(loaded ? &t->loaded : &t->used, &text->link);
    t->bytes += cost(text);
    t->loaded_bytes += loaded ? cost(text) : 0;
    while (t->bytes > bytes_max && list_first(&t->used) != &text->link && !list_empty(&t->used))
        drop(t, list_entry(list_first(&t->used), struct script_text, link));
    return text;
}

size_t script_texts_count(const struct script_texts *t)
{
    return t->by_sha1 != NULL ? map_count(t->by_sha1) : 0;
}

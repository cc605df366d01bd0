#include "client/fields.h"

#include <string.h>

const struct resp_reply *fields_get(const struct resp_reply *map, const char *name)
{
    for (size_t i = 0; map != NULL && i + 1 < map->count; i += 2) {
        if (map->items[i].data != NULL &&
            slice_equal(resp_reply_text(&map->items[i]), slice_str(name)))
            return &map->items[i + 1];
    }
    return NULL;
}

int64_t fields_int(const struct resp_reply *map, const char *name, int64_t missing)
{
    const struct resp_reply *value = fields_get(map, name);
    return value != NULL && value->type == RESP_REPLY_INTEGER ? value->integer : missing;
}

const char *fields_text(const struct resp_reply *map, const char *name)
{
    const struct resp_reply *value = fields_get(map, name);
    return value != NULL && value->data != NULL ? (const char *)value->data : "";
}

const struct resp_reply *fields_item(const struct resp_reply *map, const char *name, size_t i)
{
    const struct resp_reply *list = fields_get(map, name);
    return list != NULL && i < list->count ? &list->items[i] : NULL;
}

size_t fields_count(const struct resp_reply *map, const char *name)
{
    const struct resp_reply *list = fields_get(map, name);
    return list == NULL ? 0 : list->count;
}

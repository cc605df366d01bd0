#include "store/cold_keys.h"

#include "store/engine_sieve.h"
#include "store/overlay.h"

/* A key's record is a tombstone if only its header is needed, else it is empty. */
static bool covers(const struct record *listed, const struct key *key)
{
    return key->header_only || listed->flags == 0;
}

bool cold_keys_add(struct cold_keys *list, const struct key *key)
{
    struct record record = {.flags = key->header_only ? RECORD_TOMBSTONE : 0}, before;
    if (list->keys == NULL)
        list->keys = overlay_create();
    if (!overlay_get(list->keys, key, &before)) {
        list->count++;
        list->advanced |= sieve_is_ticket(key);
        list->bytes += key->bytes.len;
    } else if (covers(&before, key)) {
        return false;
    }
    overlay_put(list->keys, key, &record);
    return true;
}

bool cold_keys_has(const struct cold_keys *list, const struct key *key)
{
    struct record record;
    return list->keys != NULL && overlay_get(list->keys, key, &record) && covers(&record, key);
}

bool cold_keys_next(const struct cold_keys *list, size_t *at, struct key *ret_key)
{
    struct record record;
    if (list->keys == NULL || !overlay_next(list->keys, at, ret_key, &record))
        return false;
    ret_key->header_only = record.flags != 0;
    return true;
}

void cold_keys_clear(struct cold_keys *list)
{
    overlay_free(list->keys);
    *list = (struct cold_keys){0};
}

/* The JSON of a backup's manifest. What is accepted can be written and read again, and keeps its
 * size limits. The module is included, so that inputs need no store and no compression. */
#include "backup/backup_manifest.c"

#include "base/check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool parse(struct slice text, struct backup_manifest *m)
{
    json_t *all = json_loadb((const char *)text.data, text.len, 0, NULL);
    bool accepted = all != NULL && read_manifest(all, m);
    json_decref(all);
    return accepted;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct backup_manifest m = {0}, again = {0};
    if (parse(slice_make(data, size), &m)) {
        MEM_AUTO char *text = manifest_text(&m);
        CHECK(parse(slice_str(text), &again) && again.keyspace_count == m.keyspace_count);
        for (size_t i = 0; i < m.keyspace_count; i++) {
            const struct backup_limit *a = &m.keyspaces[i].limit, *b = &again.keyspaces[i].limit;
            CHECK(memchr(a->policy, 0, sizeof(a->policy)) != NULL);
            CHECK(a->bytes == b->bytes && strcmp(a->policy, b->policy) == 0);
        }
    }
    backup_manifest_free(&m);
    backup_manifest_free(&again);
    return 0;
}

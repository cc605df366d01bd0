/* Fuzzes torcd's arguments, which the input separates by zero bytes. Each refusal has a reason. */
#include "base/check.h"
#include "base/mem.h"
#include "node/config_row.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int parse(struct settings *s, int argc, char **argv, char error[CONFIG_ERROR_BYTES])
{
    MEM_AUTO const char **includes = mem_zalloc((size_t)argc * sizeof(*includes));
    const char *path = "";
    int st = config_flags_path(argc, argv, &path, error);
    if (st == 0)
        st = config_flags_includes(argc, argv, includes, error);
    return st < 0 ? st : config_flags_parse(s, argc, argv, &(struct config_request){0}, error);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    BUFFER_AUTO struct buffer text = {0}, room = {0}, list = {0};
    char error[CONFIG_ERROR_BYTES] = "", *argv[64];
    size_t argc = 0;
    buffer_append(&text, "torcd", sizeof("torcd"));
    buffer_append(&text, data, size);
    buffer_append_u8(&text, '\0');
    for (size_t at = 0; at < text.len && argc < ARRAY_SIZE(argv); at += strlen(argv[argc++]) + 1)
        argv[argc] = (char *)text.data + at;
    struct settings *s = settings_new();
    int st = config_flags_split((int)argc, argv, &room, &list, error);
    if (st == 0)
        st = parse(s, (int)(list.len / sizeof(*argv)), (char **)list.data, error);
    CHECK(st == 0 || error[0] != '\0');
    settings_unref(s);
    return 0;
}

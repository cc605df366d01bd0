/* Runs a fuzz target once on each file of a directory, without libFuzzer. `make test` and the
 * sanitizer builds replay test/fuzz/corpus this way. After a failure, the last name printed is the
 * failing input. */
#include <dirent.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/check.h"
#include "base/mem.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void replay(const char *path)
{
    BUFFER_AUTO struct buffer bytes = {0};
    uint8_t part[4096];
    FILE *file = fopen(path, "rb");
    CHECK(file != NULL);
    for (size_t n; (n = fread(part, 1, sizeof(part), file)) > 0;)
        buffer_append(&bytes, part, n);
    fclose(file);
    /* Allocate the exact size, so that a sanitizer catches overreads. */
    uint8_t *data = mem_alloc(bytes.len > 0 ? bytes.len : 1);
    if (bytes.len > 0)
        memcpy(data, bytes.data, bytes.len);
    LLVMFuzzerTestOneInput(data, bytes.len);
    free(data);
}

int main(int argc, char **argv)
{
    struct dirent **names = NULL;
    unsigned ran = 0;
    int count = argc == 2 ? scandir(argv[1], &names, NULL, alphasort) : -1;
    for (int i = 0; i < count; i++) {
        char path[4096];
        snprintf(path, sizeof(path), "%s/%s", argv[1], names[i]->d_name);
        if (names[i]->d_name[0] != '.') {
            printf("%s\n", path);
            fflush(stdout);
            replay(path);
            ran++;
        }
        free(names[i]);
    }
    free(names);
    printf("%u inputs\n", ran);
    return ran > 0 ? 0 : 1;
}

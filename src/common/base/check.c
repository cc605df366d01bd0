#include "base/check.h"

#include <stdio.h>
#include <stdlib.h>

#define TEXT_BYTES_MAX 1024

void (*check_output)(const char *text, size_t len);

_Noreturn void check_failed(const char *expression, const char *file, int line)
{
    char text[TEXT_BYTES_MAX];
    int len =
        snprintf(text, sizeof(text), "check_failed expression=\"%.800s\" file=%.100s line=%d\n",
                 expression, file, line);
    if (check_output != NULL)
        check_output(text, (size_t)len);
    else
        fputs(text, stderr);
    abort();
}

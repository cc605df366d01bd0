#include "base/oom.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"

void (*oom_handler)(size_t bytes);

_Noreturn void oom_stop(size_t bytes)
{
    char text[160];
    if (oom_handler != NULL)
        oom_handler(bytes);
    int len = snprintf(text, sizeof(text),
                       "out_of_memory bytes=%zu advice=\"give the process more memory, or lower "
                       "maxmemory\"\n",
                       bytes);
    if (check_output != NULL)
        check_output(text, (size_t)len);
    else
        fputs(text, stderr);
    abort();
}

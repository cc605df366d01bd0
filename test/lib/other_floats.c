/* For LD_PRELOAD: the process rounds `long double` differently, as another processor would. */
#include <stdlib.h>

long double strtold(const char *text, char **ret_end)
{
    return strtof(text, ret_end);
}

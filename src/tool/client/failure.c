#include "client/failure.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "client/quote.h"

int failure_set(struct failure *failure, int status, const char *format, ...)
{
    char text[sizeof(failure->text)]; /* the old text may be an argument */
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    BUFFER_AUTO struct buffer shown = {0};
    quote_append_lines(&shown, slice_str(text));
    buffer_append_u8(&shown, '\0');
    snprintf(failure->text, sizeof(failure->text), "%s", (const char *)shown.data);
    failure->status = status;
    return status;
}

int failure_errno(struct failure *failure, int err, const char *what, const char *name)
{
    return failure_set(failure, status_from_errno(err), "%s %s: %s.", what, name, strerror(err));
}

const char *failure_full_stop(const struct failure *failure)
{
    size_t len = strlen(failure->text);
    return len == 0 || strchr(".?!", failure->text[len - 1]) != NULL ? "" : ".";
}

void failure_print(const struct failure *failure)
{
    fflush(stdout);
    quote_fprintf(stderr, "torc: %s\n", failure->text);
}

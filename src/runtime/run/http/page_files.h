/* The files of the status page (src/runtime/run/http/pages), embedded in the binary. */
#pragma once

#include <stdint.h>

struct page_file {
    const char *path; /* "/status.css" */
    const char *type;
    const uint8_t *begin, *end;
};

#define PAGE_FILES 3
extern const struct page_file page_files[PAGE_FILES];

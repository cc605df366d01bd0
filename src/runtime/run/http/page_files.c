#include "run/http/page_files.h"

/* CMakeLists.txt defines the directory PAGES, and recompiles this file when a page changes. */
#define EMBED(name, file)                                                                       \
    __asm__(".section .rodata\n"                                                                \
            ".local page_" #name "\n.local page_" #name "_end\n"                                \
            "page_" #name ":\n.incbin \"" PAGES "/" file "\"\npage_" #name "_end:\n.previous"); \
    extern const uint8_t page_##name[], page_##name##_end[]

EMBED(html, "index.html");
EMBED(css, "status.css");
EMBED(js, "status.js");

const struct page_file page_files[PAGE_FILES] = {
    {"/", "text/html", page_html, page_html_end},
    {"/status.css", "text/css", page_css, page_css_end},
    {"/status.js", "text/javascript", page_js, page_js_end},
};

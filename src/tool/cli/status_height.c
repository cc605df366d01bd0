#include "cli/status_height.h"

#include "base/mem.h"
#include "cli/screen.h"
#include "client/layout.h"

enum rank { DETAIL, HEALTHY_NODE, ADVICE, REASON, ESSENTIAL };

struct line {
    const char *text; /* NULL: left out */
    size_t height;
    enum rank rank;
};

static enum rank rank_of(const char *text, bool in_table, enum rank above)
{
    if (in_table)
        return strstr(text, "  alive  ") != NULL ? HEALTHY_NODE : ESSENTIAL;
    if (text[0] == ' ')
        return above == ESSENTIAL ? REASON : above;
    if (strncmp(text, "health ", strlen("health ")) == 0)
        return ESSENTIAL;
    if (strncmp(text, "at risk ", strlen("at risk ")) == 0 ||
        strncmp(text, "refused ", strlen("refused ")) == 0)
        return REASON;
    return strncmp(text, "next ", strlen("next ")) == 0 ? ADVICE : DETAIL;
}

static size_t height_of(const char *text, unsigned width)
{
    BUFFER_AUTO struct buffer line = {0}, wrapped = {0};
    buffer_printf(&line, "%s\n", text);
    layout_fit(&line, width, &wrapped);
    return screen_count_lines(&wrapped);
}

void status_height_fit(struct buffer *page, unsigned width, size_t height, bool may_scroll)
{
    size_t count = screen_count_lines(page), total = 0, omitted = 0;
    MEM_AUTO struct line *lines = mem_zalloc((count + 1) * sizeof(*lines));
    BUFFER_AUTO struct buffer copy = {0};
    buffer_append_slice(&copy, buffer_slice(page));
    buffer_append_u8(&copy, '\0');
    char *rest = (char *)copy.data;
    bool in_table = false;
    for (size_t i = 0; i < count; i++) {
        const char *text = strsep(&rest, "\n");
        in_table = in_table || text[0] == '\0';
        lines[i] = (struct line){text, height_of(text, width),
                                 rank_of(text, in_table, i > 0 ? lines[i - 1].rank : DETAIL)};
        total += lines[i].height;
    }
    if (total <= height)
        return;
    for (enum rank rank = DETAIL; rank <= (may_scroll ? DETAIL : REASON); rank++) {
        for (size_t i = count; i > 0 && total - omitted >= height; i--) {
            if (lines[i - 1].rank != rank)
                continue;
            omitted += lines[i - 1].height;
            lines[i - 1].text = NULL;
        }
    }
    buffer_clear(page);
    for (size_t i = 0; i < count; i++)
        if (lines[i].text != NULL)
            buffer_printf(page, "%s\n", lines[i].text);
    buffer_printf(page, "%zu more lines: see `torc status | cat`\n", omitted);
}

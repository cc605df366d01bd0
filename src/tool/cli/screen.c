#include "cli/screen.h"

#include <sys/ioctl.h>
#include <unistd.h>

#include "client/interrupt.h"
#include "client/layout.h"
#include "client/now.h"
#include "client/print.h"
#include "client/quote.h"

static struct winsize window(void)
{
    struct winsize size;
    return ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 ? size : (struct winsize){0};
}

unsigned screen_width(void)
{
    return window().ws_col;
}

unsigned screen_height(void)
{
    return window().ws_row;
}

/* A page may be a server's own text, which must not control the terminal. */
static void append_fitted(const struct buffer *page, unsigned width, struct buffer *out)
{
    BUFFER_AUTO struct buffer safe = {0};
    quote_append_lines(&safe, buffer_slice(page));
    layout_fit(isatty(STDOUT_FILENO) ? &safe : page, width, out);
}

void screen_print(const struct buffer *page)
{
    BUFFER_AUTO struct buffer fit = {0};
    append_fitted(page, screen_width(), &fit);
    print_buffer(stdout, &fit);
    fflush(stdout);
}

size_t screen_count_lines(const struct buffer *page)
{
    size_t count = 0;
    for (size_t i = 0; i < page->len; i++)
        count += page->data[i] == '\n';
    return count;
}

void screen_clip(const char *page, unsigned width, size_t lines, struct buffer *out)
{
    int mark = (int)(width < strlen(SCREEN_CUT_MARK) ? width : strlen(SCREEN_CUT_MARK));
    for (const char *end; lines > 0 && (end = strchr(page, '\n')) != NULL; lines--) {
        int len = (int)(end - page);
        if (len <= (int)width)
            buffer_printf(out, "%.*s\n", len, page);
        else
            buffer_printf(out, "%.*s%.*s\n", (int)width - mark, page, mark, SCREEN_CUT_MARK);
        page = end + 1;
    }
}

void screen_redraw(const struct buffer *page, bool first, bool q_quits)
{
    BUFFER_AUTO struct buffer fit = {0}, out = {0};
    struct winsize size = window();
    fputs(isatty(STDOUT_FILENO) ? "\x1b[H\x1b[J" : first ? "" : "\n", stdout);
    if (size.ws_col == 0 || size.ws_row < 3) {
        screen_print(page);
        return;
    }
    append_fitted(page, size.ws_col, &fit);
    size_t lines = screen_count_lines(&fit), room = size.ws_row - 1U; /* one is the cursor's */
    size_t shown = lines > room ? room - 1 : lines;
    buffer_append_u8(&fit, '\0');
    screen_clip((const char *)fit.data, size.ws_col, shown, &out);
    if (shown < lines)
        buffer_printf(&out, "%zu more lines%s\n", lines - shown, q_quits ? "; q quits" : "");
    else if (q_quits && lines < room)
        buffer_append_str(&out, "q quits\n");
    print_buffer(stdout, &out);
    fflush(stdout);
}

bool screen_pause(unsigned ms)
{
    uint64_t end_ms = now_ms() + ms;
    for (uint64_t at_ms = now_ms(); at_ms < end_ms && !interrupt_pending(); at_ms = now_ms())
        interrupt_poll(NULL, 0, (int)(end_ms - at_ms));
    return !interrupt_pending();
}

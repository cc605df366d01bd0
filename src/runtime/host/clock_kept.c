#include "host/clock_kept.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/wall_judge.h"

uint64_t clock_kept_read(struct disk *disk, const char *boot_id, int64_t own_ms)
{
    uint8_t *bytes;
    size_t len;
    char line[CLOCK_KEPT_BYTES_MAX + 1], boot[CLOCK_KEPT_BYTES_MAX + 1] = "";
    uint64_t kept = CLOCK_KEPT_NONE;
    int64_t off_ms = 0;
    if (disk_read_file(disk, CLOCK_KEPT_FILE, CLOCK_KEPT_BYTES_MAX, &bytes, &len) < 0)
        return CLOCK_KEPT_NONE;
    memcpy(line, bytes, len);
    line[len] = 0;
    free(bytes);
    if (sscanf(line, "%16" SCNx64 " %" SCNd64 " %256s", &kept, &off_ms, boot) < 2)
        return CLOCK_KEPT_NONE;
    if (boot[0] != 0 && strcmp(boot, boot_id) == 0)
        return kept;
    int64_t now_off_ms;
    bool bad = wall_judge_kept_bad(kept, own_ms, &now_off_ms);
    return bad ? wall_judge_kept_anew(off_ms, own_ms) : CLOCK_KEPT_NONE;
}

int clock_kept_write(struct disk *disk, uint64_t kept, const char *boot_id, int64_t own_ms)
{
    BUFFER_AUTO struct buffer text = {0};
    int64_t off_ms;
    wall_judge_kept_bad(kept, own_ms, &off_ms);
    buffer_printf(&text, "%016" PRIx64 " %" PRId64 " %s\n", kept, off_ms, boot_id);
    return disk_replace_file(disk, CLOCK_KEPT_FILE, buffer_slice(&text));
}

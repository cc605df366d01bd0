/* The room that the files of a directory take, and of those below it. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* own: without files that stand elsewhere, too, by a hard link. May wait for the disk. */
uint64_t disk_used_bytes(const char *path, bool own);

#include "backup/backup_names.h"

#include <fnmatch.h>
#include <stddef.h>

#include "backup/backup_origin.h"
#include "backup/backup_summary.h"

#define X2(text) text text
#define X4(text) X2(X2(text))
#define DIGIT    "[0-9]"
#define HEX      "[0-9a-f]"
#define SECOND   X2(X4(DIGIT)) "T" X4(DIGIT) X2(DIGIT)
#define BACKUP   SECOND "Z?(-partial)?(-+(" DIGIT "))"
#define POINT    SECOND "." DIGIT X2(DIGIT) "Z?(-*)"

bool backup_names_is_own(const char *object)
{
    static const char *const patterns[] = {
        BACKUP_FOLDER BACKUP,
        BACKUP_PARTIAL_FOLDER BACKUP,
        BACKUP_PAGES X2(HEX) "/" X4(X4(X4(HEX))),
        BACKUP_POINTS BACKUP "/" POINT,
        BACKUP_CHANGES BACKUP "/" POINT ".+(" DIGIT ")-+(" DIGIT ")",
        BACKUP_CHANGES BACKUP "/" BACKUP_SUMMARY,
        BACKUP_HOLDS X4(X4(HEX)) "-*",
        BACKUP_FOLLOWS X4(X4(HEX)),
        "running/@(create|prune|clock)-*",
    };
    for (size_t i = 0; i < sizeof(patterns) / sizeof(patterns[0]); i++)
        if (fnmatch(patterns[i], object, FNM_PATHNAME | FNM_EXTMATCH) == 0)
            return true;
    return false;
}

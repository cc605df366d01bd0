/* The end of a full disk in the server's log. The keeper thread logs `disk_full` once, when it
 * can't make a segment. It can't tell when writes resume: the disk may have space for a segment
 * and still be short (run/server_room.h). */
#pragma once

struct committer;

/* Call while the disk is not short. Logs `disk_room_again` if `disk_full` was logged and the log
 * has its segment by now. */
void committer_report_room(struct committer *c);

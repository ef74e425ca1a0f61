/* A panic aborts, and a backtrace has no names without symbols, so nothing needs the unwind tables: 1.4 MB. */
SECTIONS { /DISCARD/ : { *(.eh_frame) } } INSERT AFTER .text;

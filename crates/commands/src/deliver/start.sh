# Has systemd run a delivery, unless one runs or this one has run, and prints its log until it ends, each line after a "|".
# Arguments: the first line to print, the text of unit.sh, and the arguments of that.
# shellcheck shell=sh
set -eu
from=$1 unit=$2 folder=/run/seedbed-deliver
shift 2
umask 077
mkdir -p $folder
(
    flock 9
    if [ -e "$1" ] && ! systemctl is-active -q seedbed-deliver; then
        printf %s "$unit" >$folder/unit
        : >$folder/log
        rm -f $folder/failed $folder/done
        systemd-run -q --collect --unit seedbed-deliver -p Type=exec -p KillMode=process /bin/sh $folder/unit "$@"
    fi
) 9>$folder/lock
process=$(systemctl show -p MainPID --value seedbed-deliver)
if [ "$process" = 0 ]; then tail -n "+$from" $folder/log; else tail -n "+$from" -f -s 0.2 --pid "$process" $folder/log; fi |
    sed -u 's/^/|/'
[ ! -e $folder/done ] || exit 0
if [ -e $folder/failed ]; then echo "the script has failed; $folder/log ends with:"; else echo "the script was interrupted"; fi >&2
exit 1

# The note of a founding that has never served anybody. Arguments: begin CA NOTE, reach CA URL, or end.
# shellcheck shell=sh
set -eu
note=/var/lib/seedbed/founding
case $1 in
begin) [ -e "$2" ] || { mkdir -p "${note%/*}" && echo "$3" >$note; } ;;
reach) ! command -v curl >/dev/null || curl -gsS -m 5 --noproxy '*' --cacert "$2" -o /dev/null "$3/livez" ;;
end) rm -f $note && sync "${note%/*}" ;;
esac

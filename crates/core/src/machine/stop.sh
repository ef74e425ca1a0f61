# Stops the kubelet and every container but the agent's until the machine reboots, and unmounts the pods' volumes. Fails if a
# process is left. Arguments: the drop-in that keeps the kubelet stopped, and the seconds that containers get to shut down.
# shellcheck shell=sh
hold=$1 grace=$2

# A process of another PID namespace is listed as 0.
containers() {
    find /sys/fs/cgroup -path '*kubepods*' -name cgroup.procs -exec cat {} + 2>/dev/null | grep -vx 0 | sort -u | while read -r pid; do
        case $(tr '\0' ' ' 2>/dev/null <"/proc/$pid/cmdline") in
        "/usr/local/bin/seedbed agent "*) ;;
        *) echo "$pid" ;;
        esac
    done
}

# end SIGNAL SECONDS
end() {
    containers | xargs -r kill "-$1" 2>/dev/null
    for _ in $(seq "$2"); do
        [ "$(containers)" ] || break
        sleep 1
    done
}

# A unit with Upholds= would start the kubelet again at once.
mkdir -p "${hold%/*}" && printf '[Unit]\nConditionPathExists=!%s\n' "$hold" >"$hold" && systemctl daemon-reload
systemctl stop kubelet
! systemctl is-active -q kubelet || exit 1
# Before the API server, which it needs to hand the address over.
[ "$grace" = 0 ] || systemctl stop seedbed-virtual-ip 2>/dev/null
if [ "$grace" != 0 ]; then
    # Meanwhile, the operator takes the pods of DaemonSets out of their Services.
    sleep 5
    end TERM "$grace"
fi
end KILL 30
[ -z "$(containers)" ] || exit 1

# A volume whose server is gone would keep umount waiting.
awk '$2 ~ "^/var/lib/kubelet/(pods|plugins)/" { print $2 }' /proc/self/mounts | sort -r | while read -r mount; do
    timeout 10 umount "$mount" || umount -l "$mount"
done
exit 0

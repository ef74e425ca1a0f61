# Prints why Kubernetes may not come up on a machine, as lines "@NAME VALUE", and changes nothing.
# Arguments: addresses that it has to reach, each as "HOST PORT".
# shellcheck shell=sh
each() { sed "s|^|@$1 |"; }
journal() { journalctl -u "$1" --since -2min -n 2000 -o cat; }
exec 2>/dev/null

for unit in containerd kubelet; do
    case $(systemctl show -p SubState --value $unit) in
        auto-restart* | failed) journal $unit | grep -v "^$unit.service\|^St[a-z]* $unit\|^Stopped\|^Started" | tail -n 2 | each $unit ;;
    esac
done
# Nothing waits for an optional addon, so its failure must not hide another.
essential() { grep -v -e metrics-server -e network-policies; }
# The log also has images that have come since, as Seedbed's own does after the kubelet has started.
images=$(timeout 5 ctr -n k8s.io images list -q | sed 's/.*/image "&"/')
journal kubelet | essential | sed -n 's/.*\(failed to pull.*\)/\1/p' | tr -d '\134' | grep -vF "${images:-no images}" | tail -n 1 | sed 's/"* pod=.*//' | each pull
journal kubelet | essential | sed -n 's/.*CrashLoopBackOff.* pod="\([^"]*\)".*/\1/p' | sort -u | head -n 8 | while IFS=/ read -r namespace pod; do
    # shellcheck disable=SC2012 # The kubelet has named these files.
    log=$(ls -t "/var/log/pods/${namespace}_$pod"_*/*/*.log | head -n 1)
    tail -n 3 "$log" | cut -d' ' -f4- | each "crash $pod"
done
ss -Hltn | awk '{ sub(/^(0\.0\.0\.0|\[::\]):/, "*:", $4); print $4 }' | each listens
for target; do
    # shellcheck disable=SC2016,SC2086
    timeout 3 bash -c ': <"/dev/tcp/$1/$2"' bash $target || echo "@silent $target" &
done
wait

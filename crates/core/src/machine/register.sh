# Has the kubelet register a new Node. That Node may get another pod range, so the pods and their network start afresh.
# Static pods keep running.
# shellcheck shell=sh
mark=/run/seedbed-registered
# The operator and seedbed up may both ask.
[ -z "$(find $mark -mmin -1 2>/dev/null)" ] || exit 0
: >$mark

# The UID of a static pod has no dashes. A process of another PID namespace is listed as 0.
pods() { find /sys/fs/cgroup -path '*pod????????[-_]????[-_]*' -name cgroup.procs -exec cat {} + 2>/dev/null | grep -vx 0 | sort -u; }

systemctl stop kubelet
pods | xargs -r kill 2>/dev/null
for _ in $(seq 30); do [ "$(pods)" ] || break; sleep 1; done
pods | xargs -r kill -KILL 2>/dev/null
# Flannel writes these files again when it starts.
rm -rf /etc/cni/net.d/10-seedbed.conflist /run/flannel/subnet.env /var/lib/cni/networks
for link in cni0 flannel.1 flannel-v6.1; do ip link delete $link 2>/dev/null; done
systemctl --no-block start kubelet

# Looks at a machine that was set up, or makes one repair. The first argument says which.
# shellcheck shell=sh
agent=/etc/kubernetes/manifests/seedbed-agent.yaml
has() { command -v "$1" >/dev/null; }
of_agent() { sed -n "s/^[ -]*$1//p" $agent | tr -d "\"'" | head -n 1; }
# A process that hangs still has its connections accepted.
hangs() {
    curl -gsk -m 10 --noproxy '*' -o /dev/null "$1"
    [ $? = 28 ]
}
kubelet_variable() { systemctl show -p Environment --value kubelet | xargs -n 1 | sed -n "s/^$1=//p"; }

# Prints lines "@NAME VALUE", and changes nothing.
look() {
    exec 2>/dev/null
    if systemctl is-active -q seedbed-kubelet.service; then
        # The agent's questions take a moment, and its changes minutes.
        sleep 3
        ! systemctl is-active -q seedbed-kubelet.service || echo "@busy yes"
    fi
    if [ -e $agent ]; then
        echo "@machine $(of_agent machine=)"
        echo "@agent-image $(of_agent 'image: ')"
        ! hangs "https://$(of_agent listen=)" || echo "@hung agent" &
    fi
    sed -n 's/^ *image: .*kube-apiserver:\([^@]*\).*/@release \1/p' /etc/kubernetes/manifests/kube-apiserver.yaml
    { kubelet_variable 'KUBELET_[A-Z]*_ARGS' && cat /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/sysconfig/kubelet; } |
        grep -q -e --hostname-override || echo "@node-name $(uname -n)"
    for program in kubelet $1; do has "$program" || echo "@missing $program"; done
    for plugin in bridge host-local loopback portmap; do [ -e /opt/cni/bin/$plugin ] || echo "@missing the CNI plugin $plugin"; done
    for unit in containerd seedbed-virtual-ip kubelet; do
        case $(systemctl is-enabled $unit) in masked*) echo "@masked $unit" ;; esac
    done
    for unit in ${1:+containerd} kubelet; do
        case $unit-$(systemctl is-active "$unit") in
        *-inactive | *-failed) echo "@stopped $unit" ;;
        containerd-active) ! has ctr || timeout 10 ctr version >/dev/null || echo "@hung containerd" & ;;
        kubelet-active) ! hangs http://127.0.0.1:10248/healthz || echo "@hung kubelet" & ;;
        esac
    done
    [ ! -e /etc/seedbed/forwarder.json ] || ! hangs http://127.0.0.1:7445 || echo "@hung seedbed-virtual-ip"
    wait
}

# The data guard may hold the kubelet's start for long.
restart() { if [ "$1" = kubelet ]; then systemctl --no-block restart kubelet; else systemctl restart "$1"; fi; }

case $1 in
look) look "$2" ;;
start) systemctl -q enable "$2" && restart "$2" ;;
kill) systemctl kill --kill-who=main -s KILL "$2" && restart "$2" ;;
kill-agent)
    ss -Hltnp "sport = :$(of_agent 'listen=.*:')" | sed -n 's/.*"seedbed",pid=\([0-9]*\).*/\1/p' | xargs -r kill -KILL
    ;;
pin-name)
    printf '[Service]\nEnvironment="KUBELET_CONFIG_ARGS=%s --hostname-override=%s"\n' "$(kubelet_variable KUBELET_CONFIG_ARGS)" "$2" \
        >/etc/systemd/system/kubelet.service.d/10-seedbed-node-name.conf && systemctl daemon-reload && restart kubelet
    ;;
# The restart ends the kubelet's back-off.
use-image) { [ "$2" = "$3" ] || ctr -n k8s.io images tag --force "$2" "$3"; } && restart kubelet ;;
esac

# Admits Flannel's VXLAN packets only from the Nodes that Flannel itself sends to.
# There are no sets: those of nft 1.1.2 and later crash an earlier nft that lists them, such as kube-proxy's or the host's.
# shellcheck shell=sh
set -fu
table='inet seedbed'
# Seconds. A list that nobody keeps would shut new Nodes out, so the filter lapses.
renewal=30

# The rules for one of Flannel's devices. Arguments: its family, its name, and the words that ip prints for it.
admit() {
    family=$1 device=${2%:} own='' interface=''
    while [ $# -gt 1 ]; do
        case $1 in local) own=$2 ;; dev) interface=$2 ;; esac
        shift
    done
    if [ -z "$own" ] || [ -z "$interface" ]; then
        echo "$device has no local address or no interface" >&2
        return 1
    fi
    peers=$(bridge fdb show dev "$device") || return
    echo "$peers" | while read -r _ key address _; do
        [ "$key" != dst ] || echo "add rule $table nodes $family saddr $address accept"
    done
    # A source can be forged, so the packet also has to come from the side on which the Nodes are.
    echo "add rule $table vxlan $family daddr $own iifname \"$interface\" goto nodes"
    echo "add rule $table vxlan $family daddr $own fib saddr . iif oif exists goto nodes"
}

# One transaction. It deletes no chain, because the kernel would then drop the packets that wait for a NetworkPolicy's verdict.
ruleset() {
    # By its path, because a BusyBox shell may prefer its own ip, which knows no VXLAN.
    devices=$(/sbin/ip -details -oneline link show type vxlan) && now=$(date +%s) || return
    end=$(((now / renewal + 4) * renewal))
    echo "add table $table"
    echo "add chain $table input { type filter hook input priority -10; }"
    for chain in vxlan nodes; do echo "add chain $table $chain"; done
    echo "flush table $table"
    # These bits are the VNI. Other VXLAN networks may share the port. The readiness probe reads the comment.
    echo "add rule $table input udp dport 8472 @th,96,24 1 meta time < $end jump vxlan comment \"until $end\""
    echo "$devices" | while read -r _ name details; do
        # shellcheck disable=SC2086
        case $name in
            flannel.1:) admit ip "$name" $details || exit ;;
            flannel-v6.1:) admit ip6 "$name" $details || exit ;;
        esac
    done || return
    for chain in vxlan nodes; do echo "add rule $table $chain drop"; done
}

is_loaded() {
    case $(nft list chain "$table" input 2>/dev/null) in *until*) ;; *) return 1 ;; esac
}

trap exit TERM
loaded=''
while :; do
    if ! wanted=$(ruleset); then
        nft flush table "$table" 2>/dev/null
    elif [ "$wanted" != "$loaded" ] || ! is_loaded; then
        if error=$(echo "$wanted" | nft -f - 2>&1); then
            loaded=$wanted
        else
            nft flush table "$table" 2>/dev/null
            echo "$error" | { read -r first && echo "nft refuses the rules: $first" >&2; }
        fi
    fi
    sleep 2 &
    wait $!
done

# Refuses the HTTP requests that this machine would forward to the addresses in the arguments. Its own requests skip that rule.
# systemd-networkd deletes the rules of others, unless they are the kernel's.
# shellcheck shell=sh disable=SC2086
for to; do
    case $to in
        *:*) family=6; [ -e /proc/net/if_inet6 ] || continue ;;
        *) family=4 ;;
    esac
    # In this order, a failure never shuts the machine itself out.
    for rule in "3 nop" "1 to $to iif lo goto 3" "2 to $to ipproto tcp dport 80 prohibit"; do
        ! ip -$family rule add protocol kernel pref $rule 2>&1 | grep -v exists || exit 1
    done
done

# Part of the guard on machines with agents. Two old members that return together would have a quorum beside a restored cluster.
# A peer shows such a cluster if it does not list this member, and is alone or has a member that was added later. A peer that only
# lags behind is neither. The database names peers that came after this machine, and this member only once it has started.
# The end of etcd calls "watch", which must not give the manifest back.
# shellcheck shell=sh disable=SC2154
if [ "$mode" = start ] || [ -e "$kept" ]; then
    peers=$(LC_ALL=C timeout 20 grep -aoE '"peerURLs":\["https://[][0-9a-f.:]+"],"name":"[^"]+"' "$data/member/snap/db" 2>/dev/null | sort -u)
    case $peers in *"\"$name\""*)
        case $name in *_*) own=${name##*_} ;; *) own=0 ;; esac
        for url in $(echo "$peers" | grep -vF "\"$peer\"" | cut -d'"' -f4 | uniq | head -n 32); do
            curl -fgs --http1.1 --noproxy '*' -m 2 --cacert "$pki/ca.crt" --cert "$pki/peer.crt" --key "$pki/peer.key" "$url/members" | head -c 999999 |
                grep -o '"name":"[^"]\+' | awk -F_ -v me="\"name\":\"$name" -v own="$own" '$0 == me { is = 1 } $2 > own + 0 { later = 1 } END { if (!is && (NR == 1 || later)) print 1 }' &
        done | grep -q 1 && refuse "is of a cluster that has gone on without it (to start it anyway, empty $mark)"
        ;;
    esac
fi

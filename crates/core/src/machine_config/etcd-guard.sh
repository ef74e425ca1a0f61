# Keeps an etcd member that has started from starting again on an empty disk, an older one, or another member's: it would
# vote and acknowledge writes without remembering what it did before. Modes: "boot" before the first start of the kubelet,
# "start" before each start, "stop" after each stop, and "watch" whenever segments of etcd's write-ahead log come or go.
# guard.rs puts the variables in front, and leaves out comments. The rest are idioms that keep user data small.
# shellcheck shell=sh disable=SC2154,SC1007,SC2010,SC2015
wal=$data/member/wal
manifest=$root/etc/kubernetes/manifests/etcd.yaml
kept=$root/etc/seedbed/etcd.yaml
mark=$root/var/lib/seedbed/etcd-member
# Says whose the log is. It lies beside the log and goes with it, for a machine that has lost the note in $mark.
owner=$data/member/seedbed

say() { echo "seedbed: $*" >&2; }

# Segment names begin with a sequence number, so the last is the newest.
newest() { ls "$wal" 2>/dev/null | grep 'wal$' | sort | tail -n 1; }

# Lets etcd start: notes the newest segment outside the data directory, and gives the kubelet its manifest back.
go() {
    segment=$(newest)
    if [ "$segment" ]; then
        # Count on the disk first: after a power cut in between, it must not look older than the note.
        # "watch" only begins to count: a kubelet that starts now may have counted on.
        ([ "$mode" != watch ] || set -C && echo "$id $((count + 1))" >"$owner") 2>/dev/null && sync "$owner" && count=$((count + 1))
        if [ "$whose $last $noted" != "$id $segment $count" ]; then
            mkdir -p "${mark%/*}" && echo "$id $segment $count" >"$mark.$$" && sync "$mark.$$" && mv "$mark.$$" "$mark" ||
                # On a full disk, an older note will do: the kubelet may be what frees space.
                [ "$whose" = "$id" ] || exit
        fi
    fi
    [ -e "$manifest" ] && rm -f "$kept"
    [ -e "$kept" ] && mv "$kept" "$manifest"
    exit 0
}

# Keeps etcd from starting: takes its manifest away, so that the kubelet runs without it. The first boot fails.
refuse() {
    [ ! -e "$manifest" ] || mv "$manifest" "$kept" || exit 1
    say "etcd member $name is not started: $data $*; bring the right disk back or have the member replaced"
    [ "$mode" != boot ]
    exit
}

# Asks all other members for the list of members, at their peer URLs, as etcd does. A member has client URLs in that list
# once it has started. It is looked up by its address, because that is how etcd recognizes a member without data. A founder
# is also listed by its name, from the founding until it is removed.
ask() {
    answers=0 known= gone=
    for url; do
        list=$(curl -fgsS --http1.1 --noproxy '*' -m 5 --cacert "$pki/ca.crt" --cert "$pki/peer.crt" --key "$pki/peer.key" "$url/members" | head -c 999999 | tr '}' '\n')
        case $list in '['*) answers=$((answers + 1)) ;; esac
        echo "$list" | grep -F "[\"$peer\"]" | grep -q clientURLs && known=1
        case $list in
        # Somebody has started, so the founding is over.
        *"\"name\":\"$name\""*) case $kind$list in new*clientURLs*) kind=existing ;; esac ;;
        '['*) gone=$kind ;;
        esac
    done
}

# Both units may run already. Agents use the first one to restart the kubelet.
case $mode in boot | start)
    systemd-run -q --unit seedbed-kubelet --path-property PathExists=/var/lib/seedbed/agent/kubelet /bin/sh /var/lib/seedbed/agent/kubelet 2>/dev/null
    systemd-run -q --unit seedbed-etcd --path-property "PathChanged=$wal" /bin/sh "$0" watch 2>/dev/null
    ;;
esac
segment=$(newest)
whose= last= noted= of= count=
read -r whose last noted 2>/dev/null <"$mark"
read -r of count 2>/dev/null <"$owner"
# Without that file, the log is not the one that was counted, although its segment may have the same name.
[ -e "$owner" ] || count=0
noted=${noted:-0} count=${count:-$noted}
# An empty note: somebody has restored a snapshot on purpose.
[ "$segment" ] && [ -e "$mark" ] && [ ! "$whose" ] && go
if [ "$whose" = "$id" ]; then
    [ "$segment" ] || refuse "is empty, and it has started here"
    [ "${of:-$id}" = "$id" ] || refuse "is of $of"
    printf '%s\n' "$last" "$segment" | sort -c 2>/dev/null && [ "$count" -ge "$noted" ] ||
        refuse "is older than it was (after a restore on purpose, empty $mark)"
    # etcd-veto.sh
    go
fi
[ "$mode" = stop ] && exit
if [ "$segment" ]; then
    [ "$mode$of" = watch ] || [ "$of" = "$id" ] && go
    # A log without an owner is this member's, unless it may be older than an added member or than the founding.
    [ ! "$of" ] && [ "$kind" != added ] && [ "$kind$mode" != newboot ] && go
    # This machine is about to found a cluster that exists already.
    [ "$kind" = new ] && [ "${of#*@}" = "${id#*@}" ] && refuse "is of $of"
fi
[ "$mode" = watch ] && exit
[ "$kind" = started ] && refuse "has no log of this member, and it has started"

# A committed entry is on a majority of members, so a majority of the others knows whether this one has started. During a
# founding, nobody can answer yet.
[ "$kind" = new ] || curl -V >/dev/null || exit
while ask "$@"; [ ! "$known" ] && [ "$kind" != new ] && [ $answers -le $(($# / 2)) ] && [ $# != 0 ]; do
    say "$answers of $# answer whether $name has started, a majority has to: $*"
    sleep 5
done
# A member that was founded alone has no others to ask. If an API server answers, others have joined since.
[ $# != 0 ] || ! curl -sm 5 --noproxy '*' --cacert "$pki/../ca.crt" "$api/livez" >/dev/null 2>&1 || known=1
[ "$known" ] || [ "${gone:-added}" = added ] || refuse "has no log of this member, and the others have removed it"
if [ "$known" ]; then
    [ "$segment" ] && [ ! "$of" ] || refuse "has no log of this member, and the others know that it has started"
elif [ "$segment" ]; then
    aside=$data/member.$(date +%s).$$
    mv -T "$data/member" "$aside" || exit
    say "earlier data was moved to $aside"
fi
go

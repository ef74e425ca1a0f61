# Tries what a machine has to reach, prints lines "@NAME VALUE", and leaves nothing behind.
#   listen UDP_PORT TCP_PORT...   answers at those of the ports that are free, and prints them; for two minutes at most
#   try                           tries each line of its input
#   end                           prints who has sent to the UDP port and whether it has listened until now, and stops
# shellcheck shell=sh
heard=/run/seedbed-probe
manifests='application/vnd.oci.image.index.v1+json, application/vnd.docker.distribution.manifest.list.v2+json'
manifests="$manifests, application/vnd.oci.image.manifest.v1+json, application/vnd.docker.distribution.manifest.v2+json"
exec 2>/dev/null

# reach URL OPTION...
reach() {
    if command -v curl >/dev/null; then
        output=$(curl -fgsSL -o /dev/null -m 8 -r 0-0 --max-filesize 9999 "$@" 2>&1)
        # 63: it is larger, and so it is there.
        case $? in 0 | 63) return ;; esac
    else
        output=$(wget -nv --spider -t 1 -T 8 --no-check-certificate "$1" 2>&1) && return
    fi
    echo "@download $1 $(echo "$output" | tail -n 1)"
}

# Sets $answer, and $status to the HTTP status, or to 000 if there is none. containerd may have other CAs than curl has.
ask() { # URL OPTION...
    answer=$(curl -gsSLk -m 8 --proto =http,https -w '\n%{http_code}\n' --url "$@" 2>&1 | tail -c 65536 | tr -d '\r')
    status=$(printf '%s\n' "$answer" | grep -xE '[0-9]{3}' | tail -n 1)
}

challenged() { # parameter of $challenge
    printf '%s\n' "$challenge" | sed -n "s/.*[ ,]$1=\"\([^\"]*\)\".*/\1/p"
}

# Asks for an image's manifest as containerd does without a login.
find_image() { # URL
    if ! command -v curl >/dev/null; then
        output=$(wget -nv --spider -t 1 -T 8 --no-check-certificate "$1" 2>&1)
        # 6 and 8: the registry has answered.
        case $? in 0 | 6 | 8) ;; *) echo "@registry $1 $(echo "$output" | tail -n 1)" ;; esac
        return
    fi
    url=$1
    ask "$url" -I -H "Accept: $manifests"
    challenge=$(printf '%s\n' "$answer" | grep -i '^www-authenticate: *bearer ' | tail -n 1)
    # Most registries want a token even for public images.
    if [ "$status" = 401 ] && [ "$challenge" ]; then
        url=$(challenged realm)
        ask "$url" -G --data-urlencode "service=$(challenged service)" --data-urlencode "scope=$(challenged scope)"
        if [ "$status" = 200 ]; then
            token=$(printf '%s\n' "$answer" | sed -nE 's/.*"(access_)?token" *: *"([^"]*)".*/\2/p' | head -n 1)
            url=$1
            ask "$url" -I -H "Accept: $manifests" -H "Authorization: Bearer $token"
        fi
        [ "$status" != 403 ] || return
    fi
    case $status in
    # A private image may be there for the kubelet's login.
    2?? | 401) ;;
    000) echo "@registry $url $(printf '%s\n' "$answer" | grep '^curl: ' | tail -n 1)" ;;
    *) if [ "$status $url" != "404 $1" ]; then
        echo "@registry $url it answers $status"
    # containerd passes over a mirror that lacks an image.
    elif [ ! "$mirror" ]; then
        echo "@missing $1"
    fi ;;
    esac
}

# Only our own sockets: another program's would not note who has sent.
listening() {
    ss -Hlntup | awk '/"systemd-socket-"/ { sub(/.*:/, "", $5); print "@listens " $5 }'
}

use() {
    export "${1?}" "$(echo "${1%%=*}" | tr '[:upper:]' '[:lower:]')=${1#*=}"
}

case $1 in
listen)
    systemctl stop seedbed-probe
    command -v systemd-socket-activate >/dev/null || exit 0
    udp=$2 ports=$(($# - 1))
    shift 2
    : >$heard
    # One process for each port, because it ends if it cannot have all of its ports.
    systemd-run -q --collect --unit seedbed-probe -p RuntimeMaxSec=120 -p "ExecStopPost=rm -f $heard" /bin/sh -c \
        "systemd-socket-activate -d -l $udp sh -c 'exec cat <&3' >$heard & $(printf 'systemd-socket-activate -a -l %s true & ' "$@") wait"
    for _ in $(seq 50); do
        [ "$(listening | wc -l)" -lt $ports ] || break
        sleep 0.05
    done
    listening
    ;;
try)
    # Downloads get the proxy of logins, and pulls that of containerd.
    for_pulls=$(systemctl show -p Environment --value containerd | tr ' ' '\n' | grep -i '_proxy=')
    for_downloads=$(grep -iE '^(https|no)_proxy=' /etc/environment | tr -d "\"'")
    unset https_proxy HTTPS_PROXY no_proxy NO_PROXY all_proxy ALL_PROXY
    ! ufw status verbose | grep -qE '^Default: (deny|reject) \(incoming' || firewall=ufw
    ! systemctl is-active -q firewalld || [ "$(firewall-cmd --get-default-zone)" = trusted ] || firewall=firewalld
    [ ! "${firewall-}" ] || echo "@firewall $firewall"
    while read -r what one two three four; do
        # shellcheck disable=SC2016
        case $what in
        proxy) for_pulls="$for_pulls $one" for_downloads="$for_downloads $one" ;;
        tcp) (said=$(timeout 4 bash -c ': <"/dev/tcp/$1/$2"' bash "$one" "$two" 2>&1) || case $?$said in
            127*) ;;
            *refused*) echo "@refused $one $two" ;;
            *) echo "@blocked $one $two" ;;
            esac) & ;;
        udp) bash -c 'for _ in 1 2 3; do echo "$3" >"/dev/udp/$1/$2"; sleep 0.1; done' bash "$one" "$two" "$three" & ;;
        download) (for variable in $for_downloads; do use "$variable"; done && reach "$one" ${two:+"$two"}) & ;;
        registry)
            own=$(sed -n "s/^ *\[host\.[\"']\([^\"']*\).*/\1/p" "/etc/containerd/certs.d/$one/hosts.toml" | head -n 1)
            (
                for variable in $for_pulls; do use "$variable"; done
                mirror=${four:-$own}
                base=${mirror:-$two}
                case $base in */v2 | */v2/*) ;; *) base=${base%/}/v2 ;; esac
                find_image "${base%/}/$three"
            ) &
            ;;
        range) case ${firewall-} in
            ufw) ufw status | grep -qF "$one" ;;
            firewalld) [ "$(firewall-cmd --get-zone-of-source="$one")" = trusted ] ;;
            esac </dev/null || echo "@closed $one" ;;
        esac
    done
    wait
    ! command -v bash >/dev/null || echo "@sent yes"
    ;;
end)
    sort -u $heard | head -n 64 | sed 's/^/@heard /'
    ! systemctl is-active -q seedbed-probe || echo "@listened yes"
    systemctl stop seedbed-probe
    ;;
esac
exit 0

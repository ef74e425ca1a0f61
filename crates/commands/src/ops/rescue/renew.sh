# Puts a new certificate, from standard input, in the place of the first one in a file. Its key stays.
# Argument: the file. Without one, restarts everything that may have read an expired certificate.
# shellcheck shell=sh
set -e
if [ $# = 0 ]; then
    for name in etcd kube-apiserver kube-controller-manager kube-scheduler; do
        which="labels.\"io.kubernetes.pod.namespace\"==kube-system,labels.\"io.kubernetes.container.name\"==$name"
        for id in $(ctr -n k8s.io containers list -q "$which"); do ctr -n k8s.io tasks kill -s KILL "$id" 2>/dev/null || true; done
    done
    systemctl try-restart seedbed-virtual-ip 2>/dev/null || true
    exec systemctl restart kubelet
fi
file=$(readlink -f "$1") new=$(cat)
cp -p "$file" "$file.new"
case $file in
*.conf) sed "s|\\(client-certificate-data\"\\{0,1\\}: *\"\\{0,1\\}\\)[A-Za-z0-9+/=]*|\\1$(echo "$new" | base64 | tr -d '\n')|" "$file" ;;
*) sed '/^-----BEGIN CERTIFICATE/,$d' "$file" && echo "$new" && sed '1,/^-----END CERTIFICATE/d' "$file" ;;
esac >"$file.new"
sync "$file.new"
mv "$file.new" "$file"

# Restarts the API server once its etcd has stopped for a new manifest. Without etcd, it lets requests wait, including the one that
# the kubelet sends before it starts the new etcd. It would also be slow to reconnect. Together, that outlasts the Node's Lease.
# shellcheck shell=sh
running() {
    ids=$(ctr -n k8s.io containers list -q "labels.\"io.kubernetes.pod.namespace\"==kube-system,labels.\"io.kubernetes.container.name\"==$1")
    [ -z "$ids" ] || ctr -n k8s.io tasks list -q | grep -xF "$ids"
}

# With another runtime, this only takes longer.
command -v ctr >/dev/null || exit 0
old=$(running etcd)
for _ in $(seq 60); do
    if [ -z "$old" ] || [ "$(running etcd)" != "$old" ]; then break; fi
    sleep 1
done
# By now, the kubelet has sent its request.
sleep 3
[ "$(running etcd)" ] || for id in $(running kube-apiserver); do ctr -n k8s.io tasks kill -s KILL "$id" || true; done

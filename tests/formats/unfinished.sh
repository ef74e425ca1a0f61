# Begins a restore and a rotation on the laptop of a capture, and saves what they have stored in /root/unfinished.
# shellcheck shell=sh
set -eu
cd /root
export KUBECONFIG=prod.seedbed/kubeconfig
mkdir unfinished

seedbed backup now prod -n clusters
SEEDBED_TEST_STEPS=steps seedbed restore -f cluster.yaml --backup latest --yes || true
mv prod.seedbed/restore.json unfinished

seedbed rotate -f cluster.yaml --yes >rotation.log 2>&1 &
for _ in $(seq 150); do
    ssh ubuntu@10.0.0.11 sudo cat /etc/seedbed/keys.json >unfinished/keys.json &&
        kubectl -n clusters get secrets --field-selector metadata.name!=prod-server-1 -o json >unfinished/secrets.json &&
        kubectl -n clusters get controlplanes.seedbed.dev prod -o json >unfinished/control-plane.json && exit
    sleep 2
done
cat rotation.log >&2
exit 1

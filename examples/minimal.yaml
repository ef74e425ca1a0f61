# The least that can be said: one machine, everything else by default. A single machine needs no
# endpoint, since its own address serves. Add one when the cluster grows.
# Apply it in a namespace that the operator watches:
#   kubectl -n clusters apply -f examples/minimal.yaml
apiVersion: seedbed.dev/v1alpha1
kind: ControlPlane
metadata:
  name: minimal
spec:
  version: v1.37.1
  replicas: 1
  machines:
  - name: cp-1
    address: 192.168.10.11
# kubectl -n clusters wait --for=condition=Ready controlplanes.seedbed.dev/minimal --timeout=15m

# A production control plane: three machines in three racks, a spare, a load balancer in front of them, and workers.
# Replace the endpoint and the machines.
apiVersion: seedbed.dev/v1alpha1
kind: ControlPlane
metadata:
  name: production
  namespace: clusters
  annotations:
    # Neither this object nor its namespace can be deleted while this is here.
    seedbed.dev/protected: "true"
spec:
  preset: v0.4
  version: v1.37.4
  # An audit log, encrypted Secrets in etcd, and what else the CIS benchmark asks for. It cannot be turned on
  # later. Back up Secret production-encryption with the CAs.
  profile: Hardened
  endpoint:
    host: api.production.example.net
  machines:
  - name: cp-1.production.example.net
    address: 10.20.0.11
    failureDomain: rack-a
    labels: {topology.kubernetes.io/zone: rack-a}
  - name: cp-2.production.example.net
    address: 10.20.0.12
    failureDomain: rack-b
    labels: {topology.kubernetes.io/zone: rack-b}
  - name: cp-3.production.example.net
    address: 10.20.0.13
    failureDomain: rack-c
    labels: {topology.kubernetes.io/zone: rack-c}
  # A spare. The delivery sets it up when it has to replace a lost machine.
  - name: cp-4.production.example.net
    address: 10.20.0.14
    failureDomain: rack-a
    labels: {topology.kubernetes.io/zone: rack-a}
  network:
    podCIDRs: [10.128.0.0/14]
  # The workers take the pods and the traffic of load balancers.
  taints:
  - {key: node-role.kubernetes.io/control-plane, effect: NoSchedule}
  excludeFromLoadBalancers: true
  # backup:
  #   recipients: [age1...]    # from age-keygen, in place of the default keys
  kubelet:
    config:
      serializeImagePulls: false
      systemReserved: {cpu: 200m, memory: 512Mi}
  etcd:
    extraArgs:
    - {name: quota-backend-bytes, value: "8589934592"}
  apiServer:
    certSANs: [api.internal.example.net]
  # What no field sets, as with kubeadm's --patches.
  patches:
  - target: kube-apiserver
    patch: |
      spec:
        containers:
        - name: kube-apiserver
          resources:
            requests: {cpu: "1", memory: 2Gi}
---
apiVersion: seedbed.dev/v1alpha1
kind: NodePool
metadata:
  name: production-workers
  namespace: clusters
  annotations:
    # Deleting a pool drains and removes all of its workers.
    seedbed.dev/protected: "true"
spec:
  controlPlaneRef: {name: production}
  machines:
  - {name: w-1.production.example.net, address: 10.20.0.21, failureDomain: rack-a}
  - {name: w-2.production.example.net, address: 10.20.0.22, failureDomain: rack-b}
# kubectl -n clusters wait --for=condition=Ready controlplanes.seedbed.dev/production --timeout=15m

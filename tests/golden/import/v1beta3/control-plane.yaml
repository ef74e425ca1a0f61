apiVersion: seedbed.dev/v1alpha1
kind: ControlPlane
metadata:
  name: prod-west
spec:
  version: v1.36.8
  clusterName: Prod_West
  endpoint:
    host: "10.0.0.100"
    port: 7443
  replicas: 1
  machines:
  - name: cp-1
    address: "10.0.0.11"
    criSocket: unix:///run/crio/crio.sock
    taints: []
    kubeletExtraArgs:
    - name: node-ip
      value: "10.0.0.11"
    bindPort: 7443
  - name: cp-2
    address: ""
  network:
    podCIDRs:
    - 10.244.0.0/16
    serviceCIDRs:
    - 10.100.0.0/16
    dnsDomain: prod.example
  etcd:
    dataDir: /srv/etcd
    extraArgs:
    - name: quota-backend-bytes
      value: "8589934592"
    serverCertSANs:
    - etcd.prod.example.net
  apiServer:
    extraArgs:
    - name: anonymous-auth
      value: "false"
    - name: authorization-mode
      value: Node,RBAC
    - name: disable-admission-plugins
      value: ""
  controllerManager:
    extraArgs:
    - name: bind-address
      value: "0.0.0.0"
  kubeProxy:
    config:
      ipvs:
        strictARP: true
      mode: ipvs
  coreDNS:
    imageTag: v1.14.2
  patches:
  - target: kube-apiserver
    patch: "spec: {containers: [{name: kube-apiserver, startupProbe: {failureThreshold: 60}}]}"
  - target: kube-controller-manager
    patch: "spec: {containers: [{name: kube-controller-manager, startupProbe: {failureThreshold: 60}}]}"
  - target: kube-scheduler
    patch: "spec: {containers: [{name: kube-scheduler, startupProbe: {failureThreshold: 60}}]}"
  - target: etcd
    patch: "spec: {containers: [{name: etcd, startupProbe: {failureThreshold: 60}}]}"
  certificates:
    keyAlgorithm: RSA-2048
  profile: Kubeadm
  imageRepository: registry.example.net/k8s
  featureGates:
  - name: RootlessControlPlane
    enabled: true

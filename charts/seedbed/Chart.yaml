apiVersion: v2
name: seedbed
description: Operator for highly available Kubernetes control planes on machines of your own
type: application
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.33.0-0"
keywords: [kubernetes, control-plane, etcd, kubeadm, operator]

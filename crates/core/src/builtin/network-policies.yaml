apiVersion: v1
kind: ServiceAccount
metadata: {name: network-policies, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: network-policies}
rules:
- {apiGroups: [""], resources: [namespaces, pods], verbs: [list, watch]}
- {apiGroups: [networking.k8s.io], resources: [networkpolicies], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: network-policies}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: network-policies}
subjects:
- {kind: ServiceAccount, name: network-policies, namespace: kube-system}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: network-policies, namespace: kube-system}
spec:
  # The program has no health endpoint, so an update only stops for a pod that exits.
  minReadySeconds: 20
  selector:
    matchLabels: {app: network-policies}
  template:
    metadata:
      labels: {app: network-policies}
    spec:
      serviceAccountName: network-policies
      hostNetwork: true
      priorityClassName: system-node-critical
      tolerations:
      - operator: Exists
      containers:
      - name: network-policies
        image: <IMAGE>
        command: [/bin/netpol, --hostname-override=$(NODE_NAME), "--metrics-bind-address=127.0.0.1:9080"]
        env:
        - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        resources:
          requests: {cpu: 50m, memory: 50Mi}
        # It enters the network namespaces of pods.
        securityContext: {privileged: true}
        # The runtime reports a pod's address before the pod starts. With the API alone, new pods would be briefly unprotected.
        volumeMounts:
        - {name: nri, mountPath: /var/run/nri}
        - {name: netns, mountPath: /var/run/netns, mountPropagation: HostToContainer}
      volumes:
      - {name: nri, hostPath: {path: /var/run/nri, type: DirectoryOrCreate}}
      - {name: netns, hostPath: {path: /var/run/netns, type: DirectoryOrCreate}}

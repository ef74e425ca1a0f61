apiVersion: v1
kind: Namespace
metadata:
  name: clusters
---
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: seedbed
  namespace: argocd
spec:
  project: default
  source:
    repoURL: registry.example.net/charts
    chart: seedbed
    targetRevision: 0.4.0
    helm:
      valuesObject:
        image:
          repository: registry.example.net/seedbed
        watchNamespaces: [clusters]
        delivery:
        - {namespace: clusters, sshSecretName: clusters-ssh}
  destination: {server: "https://kubernetes.default.svc", namespace: seedbed-system}
  syncPolicy:
    automated: {selfHeal: true}
    syncOptions: [CreateNamespace=true, ServerSideApply=true]
---
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: staging
  namespace: argocd
spec:
  project: default
  source:
    repoURL: https://git.example.net/platform/clusters.git
    targetRevision: main
    path: clusters/staging
  destination: {server: "https://kubernetes.default.svc", namespace: clusters}
  syncPolicy:
    automated: {selfHeal: true}
    # Until the operator's application has installed the CRDs.
    retry: {limit: 10}
---
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: production
  namespace: argocd
spec:
  project: default
  source:
    repoURL: https://git.example.net/platform/clusters.git
    targetRevision: main
    path: clusters/production
  destination: {server: "https://kubernetes.default.svc", namespace: clusters}
  syncPolicy:
    automated: {selfHeal: true}
    # Until the operator's application has installed the CRDs.
    retry: {limit: 10}

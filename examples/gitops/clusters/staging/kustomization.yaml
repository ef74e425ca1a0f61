apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: clusters
namePrefix: staging-
resources: [../../base]
patches:
- path: control-plane.yaml
- path: workers.yaml

{{- /*
Policies that refuse deletions in the watched namespaces. Deleting a namespace or a definition deletes its objects, so the
policies for those get the objects as parameters.
*/ -}}
{{- if include "seedbed.protects" . }}
{{- $name := printf "%s.%s.seedbed.dev" (include "seedbed.name" .) .Release.Namespace }}
{{- $namespaces := splitList "," (include "seedbed.watchNamespaces" .) }}
{{- $isProtected := "%s.metadata.?annotations[?'seedbed.dev/protected'].orValue('') == 'true'" }}
{{- $mayGo := "oldObject.metadata.?annotations[?'seedbed.dev/protected'].orValue('') == 'false'" }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: objects.{{ $name }}
  labels:
    {{- include "seedbed.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [seedbed.dev]
        apiVersions: ["*"]
        resources: [controlplanes, etcdclusters, nodepools]
        operations: [DELETE]
  validations:
    - expression: "!({{ printf $isProtected "oldObject" }})"
      reason: Forbidden
      messageExpression: >-
        oldObject.kind + ' ' + oldObject.metadata.name + ' is protected; to delete it, first run: kubectl -n ' +
        oldObject.metadata.namespace + ' annotate ' + request.resource.resource + '.seedbed.dev ' +
        oldObject.metadata.name + ' seedbed.dev/protected-'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: objects.{{ $name }}
  labels:
    {{- include "seedbed.labels" . | nindent 4 }}
spec:
  policyName: objects.{{ $name }}
  validationActions: [Deny]
  matchResources:
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: In
          values: {{ toJson $namespaces }}
{{- range $kind := list "ControlPlane" "EtcdCluster" "NodePool" }}
{{- $resource := printf "%ss" (lower $kind) }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $resource }}.{{ $name }}
  labels:
    {{- include "seedbed.labels" $ | nindent 4 }}
spec:
  failurePolicy: Fail
  paramKind:
    apiVersion: seedbed.dev/v1alpha1
    kind: {{ $kind }}
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [namespaces]
        resourceNames: {{ toJson $namespaces }}
        operations: [DELETE]
      - apiGroups: [apiextensions.k8s.io]
        apiVersions: [v1]
        resources: [customresourcedefinitions]
        resourceNames: [{{ $resource }}.seedbed.dev]
        operations: [DELETE]
  validations:
    - expression: "!({{ printf $isProtected "params" }})"
      reason: Forbidden
      messageExpression: >-
        'this would delete {{ $kind }} ' + params.metadata.name + ', which is protected; first run: kubectl -n ' +
        params.metadata.namespace + ' annotate {{ $resource }}.seedbed.dev ' + params.metadata.name +
        ' seedbed.dev/protected-'
{{- range $namespace := $namespaces }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $namespace }}.{{ $resource }}.{{ $name }}
  labels:
    {{- include "seedbed.labels" $ | nindent 4 }}
spec:
  policyName: {{ $resource }}.{{ $name }}
  validationActions: [Deny]
  paramRef:
    namespace: {{ $namespace | quote }}
    selector: {}
    parameterNotFoundAction: Allow
  matchResources:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: {{ $namespace | quote }}
{{- end }}
{{- end }}
{{- /* The Secrets decide, not a ControlPlane: a prune may delete that first, and its kept copy outlives it. */}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: keys.{{ $name }}
  labels:
    {{- include "seedbed.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  paramKind:
    apiVersion: v1
    kind: Secret
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [namespaces]
        resourceNames: {{ toJson $namespaces }}
        operations: [DELETE]
  validations:
    - expression: "{{ $mayGo }}"
      reason: Forbidden
      messageExpression: >-
        'namespace ' + oldObject.metadata.name + ' is protected, because it holds the keys of a cluster, such as Secret ' +
        params.metadata.name + '; to destroy them, first run: kubectl annotate --overwrite namespace ' +
        oldObject.metadata.name + ' seedbed.dev/protected=false'
{{- range $namespace := $namespaces }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $namespace }}.keys.{{ $name }}
  labels:
    {{- include "seedbed.labels" $ | nindent 4 }}
spec:
  policyName: keys.{{ $name }}
  validationActions: [Deny]
  paramRef:
    namespace: {{ $namespace | quote }}
    selector:
      matchExpressions:
        - key: seedbed.dev/content
          operator: In
          values: [ca, encryption, kept]
    parameterNotFoundAction: Allow
  matchResources:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: {{ $namespace | quote }}
{{- end }}
{{- /* Deleted keys return from the kept copy, so it has to survive `kubectl delete secrets --all`. */}}
{{- range $kind := list "ControlPlane" "EtcdCluster" }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ lower $kind }}-copies.{{ $name }}
  labels:
    {{- include "seedbed.labels" $ | nindent 4 }}
spec:
  {{- /* The policy fails once the definition is deleted, and then no object uses a copy. */}}
  failurePolicy: Ignore
  paramKind:
    apiVersion: seedbed.dev/v1alpha1
    kind: {{ $kind }}
  matchConstraints:
    objectSelector:
      matchLabels:
        seedbed.dev/content: kept
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [secrets]
        operations: [DELETE]
  variables:
    - name: isInUse
      expression: "oldObject.metadata.?annotations[?'seedbed.dev/kept-for'].orValue('') == params.metadata.uid"
    {{- /* `seedbed move` and `adopt --undo` delete the copy of an object that they hold. */}}
    - name: isLeaving
      expression: >-
        has(params.metadata.deletionTimestamp) ||
        params.metadata.?annotations.orValue({}).exists(key, key in ['seedbed.dev/moving', 'seedbed.dev/moved-to'])
  validations:
    - expression: "!variables.isInUse || variables.isLeaving || {{ $mayGo }}"
      reason: Forbidden
      messageExpression: >-
        'Secret ' + oldObject.metadata.name + ' is protected, because it is the kept copy of the keys of {{ $kind }} ' +
        params.metadata.name + '; to delete it, first run: kubectl -n ' + oldObject.metadata.namespace +
        ' annotate --overwrite secret ' + oldObject.metadata.name + ' seedbed.dev/protected=false'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ lower $kind }}-copies.{{ $name }}
  labels:
    {{- include "seedbed.labels" $ | nindent 4 }}
spec:
  policyName: {{ lower $kind }}-copies.{{ $name }}
  validationActions: [Deny]
  paramRef:
    selector: {}
    parameterNotFoundAction: Allow
  matchResources:
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: In
          values: {{ toJson $namespaces }}
{{- end }}
{{- end }}

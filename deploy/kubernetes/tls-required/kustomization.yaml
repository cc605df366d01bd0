# Nodes that accept nothing but TLS. A running cluster gets `tls` first, and this once all clients use it.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../tls
patches:
  - path: nodes.yaml

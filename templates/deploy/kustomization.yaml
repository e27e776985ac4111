# The pods and their files: kubectl apply -k .
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - "{{objects}}"
# A name with a hash would change with the files, and so restart the healthy pods while a dead signer is replaced.
generatorOptions:
  disableNameSuffixHash: true
# A ConfigMap holds at most 1 MiB, so pods.sh copies the application and its genesis state onto the volumes.
configMapGenerator:
  - name: "{{name}}"
    files:
      - config/manifest.json
      - config/addresses.json
      - config/start-mode
  - name: "{{name}}-access"
    files:
      - config/access.json
secretGenerator:
  - name: "{{name}}-keys"
    files: "{{keyFiles}}"
  - name: "{{name}}-secrets"
    files: "{{secretFiles}}"

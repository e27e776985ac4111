# Before its first start, a signer waits until its operator has copied the genesis state onto its volume.
- name: genesis
  image: "{{image}}"
  command:
    - sh
    - -c
    - until [ -e /var/lib/musig/genesis.jsonl ] || [ -e /var/lib/musig-history/history ]; do sleep 1; done
  securityContext:
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities:
      drop: [ALL]
  volumeMounts:
    - name: store
      mountPath: /var/lib/musig
    - name: history
      mountPath: /var/lib/musig-history

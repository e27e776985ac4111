# Deleting this object deletes everything in the namespace, including the volumes. So does: kubectl delete -k .
apiVersion: v1
kind: Namespace
metadata:
  name: "{{namespace}}"

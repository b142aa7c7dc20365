# A key-value store that survives the loss of a zone. See docs/operating/kubernetes.md.
apiVersion: smrcloud.com/v1alpha1
kind: ReplicatedService
metadata:
  name: kv
spec:
  application:
    builtin: kv
  wish:
    survives: [zone]

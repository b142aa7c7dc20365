# The Python clinic, from the image that the Dockerfile of this folder builds.
apiVersion: smrcloud.com/v1alpha1
kind: ReplicatedService
metadata:
  name: clinic
spec:
  image: registry.example.org/clinic:1
  application:
    command: [python3, clinic.py]
  wish:
    survives: [machine]

# No image is published: build one from the Dockerfile, and push it to your registry.
image:
  repository: klamm
  # Empty: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # Such as [{name: registry}]
  pullSecrets: []

# The number of nodes. A node's id is the number of its pod, from 0. Run `klamm cluster remove` before you lower it.
replicas: 3
# How many nodes vote on the metadata, once there are that many: 3 or 5.
voters: 3

# The secret with which nodes authenticate each other.
clusterSecret:
  # A Secret with at least 32 bytes under the key `secret`. Empty: the chart generates one and keeps it.
  # Set this if you use `helm template` or Argo CD, which would generate another one each time.
  existingSecret: ""

# The volume of each node. These can't be changed after the installation.
storage:
  size: 10Gi
  # Empty: the default class.
  className: ""

tls:
  # A Secret with tls.crt and tls.key, and with ca.crt if clients log in with certificates. All listeners for
  # clients then require TLS.
  existingSecret: ""

# Who may connect inside the Kubernetes cluster: one or more of none, scram, plain, token and certificate.
# All but none need tls.existingSecret. HTTP has plain in place of scram.
authentication: [none]

# A listener for Kafka's clients outside the Kubernetes cluster, with a Service for each pod.
external:
  enabled: false
  # LoadBalancer or NodePort.
  type: LoadBalancer
  # Required: the host at which clients reach a pod, such as "$(POD_NAME).kafka.example.com". With NodePort it can be
  # "$(HOST_IP)", the address of the pod's machine.
  host: ""
  # Required: as `authentication` above.
  authentication: []
  # With LoadBalancer: the port of each Service.
  port: 9094
  # With NodePort: the port of pod 0, a multiple of 10. Up to nine more pods get the following ports.
  firstNodePort: 30090
  # For each Service. $(POD_NAME) is replaced.
  annotations: {}

# Any settings of config/klamm.toml. They override those of the chart, and may contain $(POD_NAME), $(POD_INDEX),
# $(HOST_IP) and the variables of extraEnv.
config: {}
#  log:
#    retention_ms: 86400000
#  security:
#    authorization: acls
#    super_users: User:CN=admin

# The cluster's DNS domain.
clusterDomain: cluster.local
# Whether nodes listen on IPv6 too, as they must if that is the first address family of the pods.
ipv6: false
# Time to hand over partitions, for clients to get their answers and for logs to be closed.
terminationGracePeriodSeconds: 90

# The rest goes into the pod's spec as it is.
resources:
  requests:
    cpu: 250m
    memory: 512Mi
# On OpenShift, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  # Otherwise each start would change the permissions of all files.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
# Empty: the pods prefer different machines and zones.
affinity: {}
nodeSelector: {}
tolerations: []
podAnnotations: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

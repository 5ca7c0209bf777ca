# Guide: docs/operate/kubernetes.md

# For `condition: tideline.enabled` in a parent chart. false installs only the resource definitions.
enabled: true

# Required: the image of `make package` in your registry, with its tag or digest.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# "[::]" in a cluster with IPv6.
listenHost: 0.0.0.0
logLevel: info

# Mutual TLS between all pods. Each Secret holds a trust folder, or ca.crt, tls.crt and tls.key.
tls:
  enabled: true
  # Role node, name _any-node.
  nodeSecret: tideline-node
  # Role caller. Keep its name when you replace it: nodes store results under that name.
  operatorSecret: tideline-operator
  # The name in that certificate. The cameras and sinks of edge pods serve only it.
  operatorName: operator

# Networks, as CIDRs, that may read the metrics unencrypted and without a key. With tls.enabled false they may also use the nodes,
# and must include the network of the pods.
openTo: []

# A headless Service for each of edge, cloud and operator.
service:
  enabled: true
  annotations: {}

# A PodMonitor for each of them. It needs the Prometheus Operator.
podMonitor:
  enabled: false
  # Those by which your Prometheus selects PodMonitors.
  labels: {}
  # Further keys of the endpoint, such as interval, authorization and tlsConfig.
  endpoint: {}

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile: {type: RuntimeDefault}
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}

# One node on each selected machine, with the machine's name.
edge:
  enabled: true
  # Default: {tideline.example/tier: edge}.
  nodeSelector: {}
  # cameras.yaml, such as {door: "rtsp://viewer:${DOOR_PASSWORD}@192.0.2.30/stream1"}.
  cameras: {}
  # sinks.yaml.
  sinks: {}
  # A Secret whose keys become environment variables, for ${NAME} in cameras and sinks.
  credentialsSecret: ""
  # Secrets to mount at /etc/tideline/secrets/NAME, for password_file, token_file, ca, certificate and key in sinks.
  secrets: []
  # The volume for model segments and unfetched results. Default: an emptyDir, which ends with the pod.
  store: {}
  # Inference runs at once. 0: one for each core that the pod may use.
  workers: 0
  connections: 512
  # Time for running requests after SIGTERM.
  drainSeconds: 5
  maxUnavailable: 10%
  resources:
    requests: {cpu: 500m, memory: 256Mi}
  extraArgs: []
  # As in a pod's spec, in addition to the chart's own.
  env: []
  envFrom: []
  volumes: []
  volumeMounts: []
  # Host paths, such as /dev/video0 or /dev/dri. They need securityContext.privileged, and their groups' numbers in
  # podSecurityContext.supplementalGroups.
  devices: []
  # These two override keys of the top-level ones.
  podSecurityContext: {}
  securityContext: {}
  runtimeClassName: ""
  podLabels: {}
  podAnnotations: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""

# Interchangeable nodes, each with its pod's name.
cloud:
  # null leaves the number to an autoscaler.
  replicas: 1
  nodeSelector: {}
  store: {}
  # Plans count on this many cores, so request as many below.
  workers: 2
  # Four for each offloaded task, and four for each gateway.
  connections: 1024
  # A terminating pod serves this long before SIGTERM, while the coordinator moves its tasks.
  moveSeconds: 15
  drainSeconds: 5
  resources:
    requests: {cpu: 2, memory: 2Gi}
    limits: {memory: 2Gi}
  extraArgs: []
  # As for edge.
  secrets: []
  env: []
  envFrom: []
  volumes: []
  volumeMounts: []
  devices: []
  podSecurityContext: {}
  securityContext: {}
  runtimeClassName: ""
  podLabels: {}
  podAnnotations: {}
  tolerations: []
  # Default: any machine but the edge machines.
  affinity: {}
  priorityClassName: ""

# The coordinators. One leads each fleet, and the others stand by.
operator:
  replicas: 2
  nodeSelector: {}
  # Secrets that resources may name, as SECRET/KEY in password_file, token_file, ca, certificate and key.
  secrets: []
  # A failed leader is replaced after about this time.
  leaseSeconds: 8
  resources:
    requests: {cpu: 250m, memory: 256Mi}
  extraArgs: []
  # As for edge. For example, https_proxy and no_proxy for model downloads.
  env: []
  envFrom: []
  volumes: []
  volumeMounts: []
  podSecurityContext: {}
  securityContext: {}
  runtimeClassName: ""
  podLabels: {}
  podAnnotations: {}
  tolerations: []
  # Default: different machines, and no edge machines, if possible.
  affinity: {}
  priorityClassName: ""

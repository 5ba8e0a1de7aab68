// Field numbers of `v1` in Kubernetes' Protocol Buffers, except for volumes. setup/protobuf-tables.mjs prints them from
// Kubernetes' sources. Do not write them by hand.
//
// They cover Kubernetes 1.30 to 1.37. ClaimSource and WorkloadReference come from older versions.
//
// A field is `name=1:type`, and the default type is string. `[]` is a list, `{}` a map with string keys, and `*` a
// message whose fields are inlined in JSON. `!` marks a pointer, whose zero value differs from absence. `~` marks a
// scalar, list or map without `omitempty`, whose zero value equals absence but is still written in JSON.
export const CORE = `
Pod: metadata=1:ObjectMeta spec=2:PodSpec status=3:PodStatus
PodSpec: volumes=1:Volume[] initContainers=20:Container[] containers=2:Container[]~
  ephemeralContainers=34:EphemeralContainer[] restartPolicy=3 terminationGracePeriodSeconds=4:int64!
  activeDeadlineSeconds=5:int64! dnsPolicy=6 nodeSelector=7:string{} serviceAccountName=8 serviceAccount=9
  automountServiceAccountToken=21:bool! nodeName=10 hostNetwork=11:bool hostPID=12:bool hostIPC=13:bool
  shareProcessNamespace=27:bool! securityContext=14:PodSecurityContext!
  imagePullSecrets=15:LocalObjectReference[] hostname=16 subdomain=17 affinity=18:Affinity! schedulerName=19
  tolerations=22:Toleration[] hostAliases=23:HostAlias[] priorityClassName=24 priority=25:int32!
  dnsConfig=26:PodDNSConfig! readinessGates=28:PodReadinessGate[] runtimeClassName=29!
  enableServiceLinks=30:bool! preemptionPolicy=31! overhead=32:Quantity{}
  topologySpreadConstraints=33:TopologySpreadConstraint[] setHostnameAsFQDN=35:bool! os=36:PodOS!
  hostUsers=37:bool! schedulingGates=38:PodSchedulingGate[] resourceClaims=39:PodResourceClaim[]
  resources=40:ResourceRequirements! hostnameOverride=41! workloadRef=42:WorkloadReference!
  schedulingGroup=43:PodSchedulingGroup! evictionResponders=44:EvictionResponder[]
LocalObjectReference: name=1
Container: name=1~ image=2 command=3:string[] args=4:string[] workingDir=5 ports=6:ContainerPort[]
  envFrom=19:EnvFromSource[] env=7:EnvVar[] resources=8:ResourceRequirements
  resizePolicy=23:ContainerResizePolicy[] restartPolicy=24! restartPolicyRules=25:ContainerRestartRule[]
  volumeMounts=9:VolumeMount[] volumeDevices=21:VolumeDevice[] livenessProbe=10:Probe!
  readinessProbe=11:Probe! startupProbe=22:Probe! lifecycle=12:Lifecycle! terminationMessagePath=13
  terminationMessagePolicy=20 imagePullPolicy=14 securityContext=15:SecurityContext! stdin=16:bool
  stdinOnce=17:bool tty=18:bool
ContainerPort: name=1 hostPort=2:int32 containerPort=3:int32~ protocol=4 hostIP=5
EnvFromSource: prefix=1 configMapRef=2:ConfigMapEnvSource! secretRef=3:SecretEnvSource!
ConfigMapEnvSource: *=1:LocalObjectReference optional=2:bool!
SecretEnvSource: *=1:LocalObjectReference optional=2:bool!
EnvVar: name=1~ value=2 valueFrom=3:EnvVarSource!
EnvVarSource: fieldRef=1:ObjectFieldSelector! resourceFieldRef=2:ResourceFieldSelector!
  configMapKeyRef=3:ConfigMapKeySelector! secretKeyRef=4:SecretKeySelector! fileKeyRef=5:FileKeySelector!
ConfigMapKeySelector: *=1:LocalObjectReference key=2~ optional=3:bool!
SecretKeySelector: *=1:LocalObjectReference key=2~ optional=3:bool!
FileKeySelector: volumeName=1~ path=2~ key=3~ optional=4:bool!
ResourceRequirements: limits=1:Quantity{} requests=2:Quantity{} claims=3:ResourceClaim[]
ResourceClaim: name=1~ request=2
ContainerResizePolicy: resourceName=1~ restartPolicy=2~
ContainerRestartRule: action=1 exitCodes=2:ContainerRestartRuleOnExitCodes!
ContainerRestartRuleOnExitCodes: operator=1 values=2:int32[]
Probe: *=1:ProbeHandler initialDelaySeconds=2:int32 timeoutSeconds=3:int32 periodSeconds=4:int32
  successThreshold=5:int32 failureThreshold=6:int32 terminationGracePeriodSeconds=7:int64!
ProbeHandler: exec=1:ExecAction! httpGet=2:HTTPGetAction! tcpSocket=3:TCPSocketAction! grpc=4:GRPCAction!
ExecAction: command=1:string[]
HTTPGetAction: path=1 port=2:IntOrString host=3 scheme=4 httpHeaders=5:HTTPHeader[] protocol=6!
HTTPHeader: name=1~ value=2~
TCPSocketAction: port=1:IntOrString host=2
GRPCAction: port=1:int32~ service=2! mode=3!
Lifecycle: postStart=1:LifecycleHandler! preStop=2:LifecycleHandler! stopSignal=3!
LifecycleHandler: exec=1:ExecAction! httpGet=2:HTTPGetAction! tcpSocket=3:TCPSocketAction!
  sleep=4:SleepAction!
SleepAction: seconds=1:int64~
SecurityContext: capabilities=1:Capabilities! privileged=2:bool! seLinuxOptions=3:SELinuxOptions!
  windowsOptions=10:WindowsSecurityContextOptions! runAsUser=4:int64! runAsGroup=8:int64!
  runAsNonRoot=5:bool! readOnlyRootFilesystem=6:bool! allowPrivilegeEscalation=7:bool! procMount=9!
  seccompProfile=11:SeccompProfile! appArmorProfile=12:AppArmorProfile!
Capabilities: add=1:string[] drop=2:string[]
SELinuxOptions: user=1 role=2 type=3 level=4
WindowsSecurityContextOptions: gmsaCredentialSpecName=1! gmsaCredentialSpec=2! runAsUserName=3!
  hostProcess=4:bool!
SeccompProfile: type=1~ localhostProfile=2!
AppArmorProfile: type=1~ localhostProfile=2!
EphemeralContainer: *=1:EphemeralContainerCommon targetContainerName=2
EphemeralContainerCommon: name=1~ image=2 command=3:string[] args=4:string[] workingDir=5
  ports=6:ContainerPort[] envFrom=19:EnvFromSource[] env=7:EnvVar[] resources=8:ResourceRequirements
  resizePolicy=23:ContainerResizePolicy[] restartPolicy=24! restartPolicyRules=25:ContainerRestartRule[]
  volumeMounts=9:VolumeMount[] volumeDevices=21:VolumeDevice[] livenessProbe=10:Probe!
  readinessProbe=11:Probe! startupProbe=22:Probe! lifecycle=12:Lifecycle! terminationMessagePath=13
  terminationMessagePolicy=20 imagePullPolicy=14 securityContext=15:SecurityContext! stdin=16:bool
  stdinOnce=17:bool tty=18:bool
PodSecurityContext: seLinuxOptions=1:SELinuxOptions! windowsOptions=8:WindowsSecurityContextOptions!
  runAsUser=2:int64! runAsGroup=6:int64! runAsNonRoot=3:bool! supplementalGroups=4:int64[]
  supplementalGroupsPolicy=12! fsGroup=5:int64! sysctls=7:Sysctl[] fsGroupChangePolicy=9!
  seccompProfile=10:SeccompProfile! appArmorProfile=11:AppArmorProfile! seLinuxChangePolicy=13!
Sysctl: name=1~ value=2~
Affinity: nodeAffinity=1:NodeAffinity! podAffinity=2:PodAffinity! podAntiAffinity=3:PodAntiAffinity!
NodeAffinity: requiredDuringSchedulingIgnoredDuringExecution=1:NodeSelector!
  preferredDuringSchedulingIgnoredDuringExecution=2:PreferredSchedulingTerm[]
NodeSelector: nodeSelectorTerms=1:NodeSelectorTerm[]~
NodeSelectorTerm: matchExpressions=1:NodeSelectorRequirement[] matchFields=2:NodeSelectorRequirement[]
NodeSelectorRequirement: key=1~ operator=2~ values=3:string[]
PreferredSchedulingTerm: weight=1:int32~ preference=2:NodeSelectorTerm
PodAffinity: requiredDuringSchedulingIgnoredDuringExecution=1:PodAffinityTerm[]
  preferredDuringSchedulingIgnoredDuringExecution=2:WeightedPodAffinityTerm[]
PodAffinityTerm: labelSelector=1:LabelSelector! namespaces=2:string[] topologyKey=3~
  namespaceSelector=4:LabelSelector! matchLabelKeys=5:string[] mismatchLabelKeys=6:string[]
WeightedPodAffinityTerm: weight=1:int32~ podAffinityTerm=2:PodAffinityTerm
PodAntiAffinity: requiredDuringSchedulingIgnoredDuringExecution=1:PodAffinityTerm[]
  preferredDuringSchedulingIgnoredDuringExecution=2:WeightedPodAffinityTerm[]
Toleration: key=1 operator=2 value=3 effect=4 tolerationSeconds=5:int64!
HostAlias: ip=1~ hostnames=2:string[]
PodDNSConfig: nameservers=1:string[] searches=2:string[] options=3:PodDNSConfigOption[]
PodDNSConfigOption: name=1 value=2!
PodReadinessGate: conditionType=1~
TopologySpreadConstraint: maxSkew=1:int32~ topologyKey=2~ whenUnsatisfiable=3~
  labelSelector=4:LabelSelector! minDomains=5:int32! nodeAffinityPolicy=6! nodeTaintsPolicy=7!
  matchLabelKeys=8:string[]
PodOS: name=1~
PodSchedulingGate: name=1~
PodResourceClaim: name=1~ source=2:ClaimSource resourceClaimName=3! resourceClaimTemplateName=4!
PodSchedulingGroup: podGroupName=1!
EvictionResponder: name=1~ priority=2:int32!
PodStatus: observedGeneration=17:int64 phase=1 conditions=2:PodCondition[] message=3 reason=4
  nominatedNodeName=11 hostIP=5 hostIPs=16:HostIP[] podIP=6 podIPs=12:PodIP[] startTime=7:Time!
  initContainerStatuses=10:ContainerStatus[] containerStatuses=8:ContainerStatus[] qosClass=9
  ephemeralContainerStatuses=13:ContainerStatus[] resize=14
  resourceClaimStatuses=15:PodResourceClaimStatus[]
  extendedResourceClaimStatus=18:PodExtendedResourceClaimStatus! allocatedResources=19:Quantity{}
  resources=20:ResourceRequirements!
  nodeAllocatableResourceClaimStatuses=21:NodeAllocatableResourceClaimStatus[]
  volumeHealth=22:PodVolumeHealth[]
PodCondition: type=1~ observedGeneration=7:int64 status=2~ lastProbeTime=3:Time lastTransitionTime=4:Time
  reason=5 message=6
HostIP: ip=1~
PodIP: ip=1~
ContainerStatus: name=1~ state=2:ContainerState lastState=3:ContainerState ready=4:bool~
  restartCount=5:int32~ image=6~ imageID=7~ containerID=8 started=9:bool! allocatedResources=10:Quantity{}
  resources=11:ResourceRequirements! volumeMounts=12:VolumeMountStatus[] user=13:ContainerUser!
  allocatedResourcesStatus=14:ResourceStatus[] stopSignal=15!
ContainerState: waiting=1:ContainerStateWaiting! running=2:ContainerStateRunning!
  terminated=3:ContainerStateTerminated!
ContainerStateWaiting: reason=1 message=2
ContainerStateRunning: startedAt=1:Time
ContainerStateTerminated: exitCode=1:int32~ signal=2:int32 reason=3 message=4 startedAt=5:Time
  finishedAt=6:Time containerID=7
VolumeMountStatus: name=1~ mountPath=2~ readOnly=3:bool recursiveReadOnly=4! volumeStatus=5:VolumeStatus!
VolumeStatus: image=1:ImageVolumeStatus!
ImageVolumeStatus: imageRef=1
ContainerUser: linux=1:LinuxContainerUser!
LinuxContainerUser: uid=1:int64~ gid=2:int64~ supplementalGroups=3:int64[]
ResourceStatus: name=1~ resources=2:ResourceHealth[]
ResourceHealth: resourceID=1~ health=2 message=6!
PodResourceClaimStatus: name=1~ resourceClaimName=2!
PodExtendedResourceClaimStatus: requestMappings=1:ContainerExtendedResourceRequest[]~ resourceClaimName=2~
ContainerExtendedResourceRequest: containerName=1~ resourceName=2~ requestName=3~
NodeAllocatableResourceClaimStatus: resourceClaimName=1~ containers=2:string[]
  mapping=4:NodeAllocatableMappedResources[] overhead=5:NodeAllocatableOverheadResources[]
NodeAllocatableMappedResources: name=1~ quantity=2:Quantity!
NodeAllocatableOverheadResources: name=1~ perPod=2:Quantity! perContainer=3:Quantity!
PodVolumeHealth: name=1~ healthConditions=2:VolumeHealthCondition[] lastTransitionTime=3:Time
Node: metadata=1:ObjectMeta spec=2:NodeSpec status=3:NodeStatus
NodeSpec: podCIDR=1 podCIDRs=7:string[] providerID=3 unschedulable=4:bool taints=5:Taint[]
  configSource=6:NodeConfigSource! externalID=2 podPreemptionPolicy=8:NodePodPreemptionPolicy!
Taint: key=1~ value=2 effect=3~ timeAdded=4:Time!
NodeConfigSource: configMap=2:ConfigMapNodeConfigSource!
ConfigMapNodeConfigSource: namespace=1~ name=2~ uid=3 resourceVersion=4 kubeletConfigKey=5~
NodePodPreemptionPolicy: disableResizePreemption=1:string[]
NodeStatus: capacity=1:Quantity{} allocatable=2:Quantity{} phase=3 conditions=4:NodeCondition[]
  addresses=5:NodeAddress[] daemonEndpoints=6:NodeDaemonEndpoints nodeInfo=7:NodeSystemInfo
  images=8:ContainerImage[] volumesInUse=9:string[] volumesAttached=10:AttachedVolume[]
  config=11:NodeConfigStatus! runtimeHandlers=12:NodeRuntimeHandler[] features=13:NodeFeatures!
  declaredFeatures=14:string[]
NodeCondition: type=1~ status=2~ lastHeartbeatTime=3:Time lastTransitionTime=4:Time reason=5 message=6
NodeAddress: type=1~ address=2~
NodeDaemonEndpoints: kubeletEndpoint=1:DaemonEndpoint
DaemonEndpoint: Port=1:int32~
NodeSystemInfo: machineID=1~ systemUUID=2~ bootID=3~ kernelVersion=4~ osImage=5~ containerRuntimeVersion=6~
  kubeletVersion=7~ kubeProxyVersion=8~ operatingSystem=9~ architecture=10~ swap=11:NodeSwapStatus!
NodeSwapStatus: capacity=1:int64!
ContainerImage: names=1:string[]~ sizeBytes=2:int64
AttachedVolume: name=1~ devicePath=2~
NodeConfigStatus: assigned=1:NodeConfigSource! active=2:NodeConfigSource! lastKnownGood=3:NodeConfigSource!
  error=4
NodeRuntimeHandler: name=1~ features=2:NodeRuntimeHandlerFeatures!
NodeRuntimeHandlerFeatures: recursiveReadOnlyMounts=1:bool! userNamespaces=2:bool!
NodeFeatures: supplementalGroupsPolicy=1:bool!
Event: metadata=1:ObjectMeta involvedObject=2:ObjectReference reason=3 message=4 source=5:EventSource
  firstTimestamp=6:Time lastTimestamp=7:Time count=8:int32 type=9 eventTime=10:MicroTime
  series=11:EventSeries! action=12 related=13:ObjectReference! reportingComponent=14~ reportingInstance=15~
ObjectReference: kind=1 namespace=2 name=3 uid=4 apiVersion=5 resourceVersion=6 fieldPath=7
EventSource: component=1 host=2
EventSeries: count=1:int32 lastObservedTime=2:MicroTime
Namespace: metadata=1:ObjectMeta spec=2:NamespaceSpec status=3:NamespaceStatus
NamespaceSpec: finalizers=1:string[]
NamespaceStatus: phase=1 conditions=2:NamespaceCondition[]
NamespaceCondition: type=1~ status=2~ lastTransitionTime=4:Time reason=5 message=6
ConfigMap: metadata=1:ObjectMeta immutable=4:bool! data=2:string{} binaryData=3:bytes{}
Secret: metadata=1:ObjectMeta immutable=5:bool! data=2:bytes{} stringData=4:string{} type=3
Service: metadata=1:ObjectMeta spec=2:ServiceSpec status=3:ServiceStatus
ServiceSpec: ports=1:ServicePort[] selector=2:string{} clusterIP=3 clusterIPs=18:string[] type=4
  externalIPs=5:string[] sessionAffinity=7 loadBalancerIP=8 loadBalancerSourceRanges=9:string[]
  externalName=10 externalTrafficPolicy=11 healthCheckNodePort=12:int32 publishNotReadyAddresses=13:bool
  sessionAffinityConfig=14:SessionAffinityConfig! ipFamilies=19:string[] ipFamilyPolicy=17!
  allocateLoadBalancerNodePorts=20:bool! loadBalancerClass=21! internalTrafficPolicy=22!
  trafficDistribution=23!
ServicePort: name=1 protocol=2 appProtocol=6! port=3:int32~ targetPort=4:IntOrString nodePort=5:int32
SessionAffinityConfig: clientIP=1:ClientIPConfig!
ClientIPConfig: timeoutSeconds=1:int32!
ServiceStatus: loadBalancer=1:LoadBalancerStatus conditions=2:Condition[]
LoadBalancerStatus: ingress=1:LoadBalancerIngress[]
LoadBalancerIngress: ip=1 hostname=2 ipMode=3! ports=4:PortStatus[]
PortStatus: port=1:int32~ protocol=2~ error=3!
Endpoints: metadata=1:ObjectMeta subsets=2:EndpointSubset[]
EndpointSubset: addresses=1:EndpointAddress[] notReadyAddresses=2:EndpointAddress[] ports=3:EndpointPort[]
EndpointAddress: ip=1~ hostname=3 nodeName=4! targetRef=2:ObjectReference!
EndpointPort: name=1 port=2:int32~ protocol=3 appProtocol=4!
ClaimSource: resourceClaimName=1! resourceClaimTemplateName=2!
WorkloadReference: name=1! podGroup=2! podGroupReplicaKey=3
PodTemplateSpec: metadata=1:ObjectMeta spec=2:PodSpec
TopologySelectorTerm: matchLabelExpressions=1:TopologySelectorLabelRequirement[]
TopologySelectorLabelRequirement: key=1~ values=2:string[]~
ServiceAccount: metadata=1:ObjectMeta secrets=2:ObjectReference[] imagePullSecrets=3:LocalObjectReference[]
  automountServiceAccountToken=4:bool!
ResourceQuota: metadata=1:ObjectMeta spec=2:ResourceQuotaSpec status=3:ResourceQuotaStatus
ResourceQuotaSpec: hard=1:Quantity{} scopes=2:string[] scopeSelector=3:ScopeSelector!
ScopeSelector: matchExpressions=1:ScopedResourceSelectorRequirement[]
ScopedResourceSelectorRequirement: scopeName=1~ operator=2~ values=3:string[]
ResourceQuotaStatus: hard=1:Quantity{} used=2:Quantity{}
LimitRange: metadata=1:ObjectMeta spec=2:LimitRangeSpec
LimitRangeSpec: limits=1:LimitRangeItem[]~
LimitRangeItem: type=1~ max=2:Quantity{} min=3:Quantity{} default=4:Quantity{} defaultRequest=5:Quantity{}
  maxLimitRequestRatio=6:Quantity{}
Binding: metadata=1:ObjectMeta target=2:ObjectReference
ReplicationController: metadata=1:ObjectMeta spec=2:ReplicationControllerSpec
  status=3:ReplicationControllerStatus
ReplicationControllerSpec: replicas=1:int32! minReadySeconds=4:int32 selector=2:string{}
  template=3:PodTemplateSpec!
ReplicationControllerStatus: replicas=1:int32~ fullyLabeledReplicas=2:int32 readyReplicas=4:int32
  availableReplicas=5:int32 observedGeneration=3:int64 conditions=6:ReplicationControllerCondition[]
ReplicationControllerCondition: type=1~ status=2~ lastTransitionTime=3:Time reason=4 message=5
PodTemplate: metadata=1:ObjectMeta template=2:PodTemplateSpec
`;

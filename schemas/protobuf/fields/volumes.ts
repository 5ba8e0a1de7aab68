// Field numbers of the volume messages of `v1`, in the form of core.ts.
export const VOLUMES = `
Volume: name=1~ *=2:VolumeSource
VolumeSource: hostPath=1:HostPathVolumeSource! emptyDir=2:EmptyDirVolumeSource!
  gcePersistentDisk=3:GCEPersistentDiskVolumeSource!
  awsElasticBlockStore=4:AWSElasticBlockStoreVolumeSource! gitRepo=5:GitRepoVolumeSource!
  secret=6:SecretVolumeSource! nfs=7:NFSVolumeSource! iscsi=8:ISCSIVolumeSource!
  glusterfs=9:GlusterfsVolumeSource! persistentVolumeClaim=10:PersistentVolumeClaimVolumeSource!
  rbd=11:RBDVolumeSource! flexVolume=12:FlexVolumeSource! cinder=13:CinderVolumeSource!
  cephfs=14:CephFSVolumeSource! flocker=15:FlockerVolumeSource! downwardAPI=16:DownwardAPIVolumeSource!
  fc=17:FCVolumeSource! azureFile=18:AzureFileVolumeSource! configMap=19:ConfigMapVolumeSource!
  vsphereVolume=20:VsphereVirtualDiskVolumeSource! quobyte=21:QuobyteVolumeSource!
  azureDisk=22:AzureDiskVolumeSource! photonPersistentDisk=23:PhotonPersistentDiskVolumeSource!
  projected=26:ProjectedVolumeSource! portworxVolume=24:PortworxVolumeSource!
  scaleIO=25:ScaleIOVolumeSource! storageos=27:StorageOSVolumeSource! csi=28:CSIVolumeSource!
  ephemeral=29:EphemeralVolumeSource! image=30:ImageVolumeSource!
HostPathVolumeSource: path=1~ type=2!
EmptyDirVolumeSource: medium=1 sizeLimit=2:Quantity! mode=3:int32!
GCEPersistentDiskVolumeSource: pdName=1~ fsType=2 partition=3:int32 readOnly=4:bool
AWSElasticBlockStoreVolumeSource: volumeID=1~ fsType=2 partition=3:int32 readOnly=4:bool
GitRepoVolumeSource: repository=1~ revision=2 directory=3
SecretVolumeSource: secretName=1 items=2:KeyToPath[] defaultMode=3:int32! optional=4:bool!
  defaultUser=5:int64!
KeyToPath: key=1~ path=2~ mode=3:int32! user=4:int64!
NFSVolumeSource: server=1~ path=2~ readOnly=3:bool
ISCSIVolumeSource: targetPortal=1~ iqn=2~ lun=3:int32~ iscsiInterface=4 fsType=5 readOnly=6:bool
  portals=7:string[] chapAuthDiscovery=8:bool chapAuthSession=11:bool secretRef=10:LocalObjectReference!
  initiatorName=12!
GlusterfsVolumeSource: endpoints=1~ path=2~ readOnly=3:bool
PersistentVolumeClaimVolumeSource: claimName=1~ readOnly=2:bool
RBDVolumeSource: monitors=1:string[]~ image=2~ fsType=3 pool=4 user=5 keyring=6
  secretRef=7:LocalObjectReference! readOnly=8:bool
FlexVolumeSource: driver=1~ fsType=2 secretRef=3:LocalObjectReference! readOnly=4:bool options=5:string{}
CinderVolumeSource: volumeID=1~ fsType=2 readOnly=3:bool secretRef=4:LocalObjectReference!
CephFSVolumeSource: monitors=1:string[]~ path=2 user=3 secretFile=4 secretRef=5:LocalObjectReference!
  readOnly=6:bool
FlockerVolumeSource: datasetName=1 datasetUUID=2
DownwardAPIVolumeSource: items=1:DownwardAPIVolumeFile[] defaultMode=2:int32! defaultUser=3:int64!
DownwardAPIVolumeFile: path=1~ fieldRef=2:ObjectFieldSelector! resourceFieldRef=3:ResourceFieldSelector!
  mode=4:int32! user=5:int64!
ObjectFieldSelector: apiVersion=1 fieldPath=2~
ResourceFieldSelector: containerName=1 resource=2~ divisor=3:Quantity
FCVolumeSource: targetWWNs=1:string[] lun=2:int32! fsType=3 readOnly=4:bool wwids=5:string[]
AzureFileVolumeSource: secretName=1~ shareName=2~ readOnly=3:bool
ConfigMapVolumeSource: *=1:LocalObjectReference items=2:KeyToPath[] defaultMode=3:int32! optional=4:bool!
  defaultUser=5:int64!
VsphereVirtualDiskVolumeSource: volumePath=1~ fsType=2 storagePolicyName=3 storagePolicyID=4
QuobyteVolumeSource: registry=1~ volume=2~ readOnly=3:bool user=4 group=5 tenant=6
AzureDiskVolumeSource: diskName=1~ diskURI=2~ cachingMode=3! fsType=4! readOnly=5:bool! kind=6!
PhotonPersistentDiskVolumeSource: pdID=1~ fsType=2
ProjectedVolumeSource: sources=1:VolumeProjection[]~ defaultMode=2:int32! defaultUser=3:int64!
VolumeProjection: secret=1:SecretProjection! downwardAPI=2:DownwardAPIProjection!
  configMap=3:ConfigMapProjection! serviceAccountToken=4:ServiceAccountTokenProjection!
  clusterTrustBundle=5:ClusterTrustBundleProjection! podCertificate=6:PodCertificateProjection!
SecretProjection: *=1:LocalObjectReference items=2:KeyToPath[] optional=4:bool!
DownwardAPIProjection: items=1:DownwardAPIVolumeFile[]
ConfigMapProjection: *=1:LocalObjectReference items=2:KeyToPath[] optional=4:bool!
ServiceAccountTokenProjection: audience=1 expirationSeconds=2:int64! path=3~ user=4:int64!
ClusterTrustBundleProjection: name=1! signerName=2! labelSelector=3:LabelSelector! optional=5:bool! path=4~
  user=6:int64!
PodCertificateProjection: signerName=1 keyType=2 maxExpirationSeconds=3:int32! credentialBundlePath=4
  keyPath=5 certificateChainPath=6 userAnnotations=7:string{} user=8:int64!
PortworxVolumeSource: volumeID=1~ fsType=2 readOnly=3:bool
ScaleIOVolumeSource: gateway=1~ system=2~ secretRef=3:LocalObjectReference! sslEnabled=4:bool
  protectionDomain=5 storagePool=6 storageMode=7 volumeName=8 fsType=9 readOnly=10:bool
StorageOSVolumeSource: volumeName=1 volumeNamespace=2 fsType=3 readOnly=4:bool
  secretRef=5:LocalObjectReference!
CSIVolumeSource: driver=1~ readOnly=2:bool! fsType=3! volumeAttributes=4:string{}
  nodePublishSecretRef=5:LocalObjectReference!
EphemeralVolumeSource: volumeClaimTemplate=1:PersistentVolumeClaimTemplate!
PersistentVolumeClaimTemplate: metadata=1:ObjectMeta spec=2:PersistentVolumeClaimSpec
PersistentVolumeClaimSpec: accessModes=1:string[] selector=4:LabelSelector!
  resources=2:VolumeResourceRequirements volumeName=3 storageClassName=5! volumeMode=6!
  dataSource=7:TypedLocalObjectReference! dataSourceRef=8:TypedObjectReference! volumeAttributesClassName=9!
VolumeResourceRequirements: limits=1:Quantity{} requests=2:Quantity{}
TypedLocalObjectReference: apiGroup=1! kind=2~ name=3~
TypedObjectReference: apiGroup=1! kind=2~ name=3~ namespace=4!
ImageVolumeSource: reference=1 pullPolicy=2
VolumeMount: name=1~ readOnly=2:bool recursiveReadOnly=7! mountPath=3~ subPath=4 mountPropagation=5!
  subPathExpr=6 bindMountOptions=8:string[]
VolumeDevice: name=1~ devicePath=2~
VolumeHealthCondition: status=1~ reason=2~ message=3
PersistentVolume: metadata=1:ObjectMeta spec=2:PersistentVolumeSpec status=3:PersistentVolumeStatus
PersistentVolumeSpec: capacity=1:Quantity{} *=2:PersistentVolumeSource accessModes=3:string[]
  claimRef=4:ObjectReference! persistentVolumeReclaimPolicy=5 storageClassName=6 mountOptions=7:string[]
  volumeMode=8! nodeAffinity=9:VolumeNodeAffinity! volumeAttributesClassName=10!
PersistentVolumeSource: gcePersistentDisk=1:GCEPersistentDiskVolumeSource!
  awsElasticBlockStore=2:AWSElasticBlockStoreVolumeSource! hostPath=3:HostPathVolumeSource!
  glusterfs=4:GlusterfsPersistentVolumeSource! nfs=5:NFSVolumeSource! rbd=6:RBDPersistentVolumeSource!
  iscsi=7:ISCSIPersistentVolumeSource! cinder=8:CinderPersistentVolumeSource!
  cephfs=9:CephFSPersistentVolumeSource! fc=10:FCVolumeSource! flocker=11:FlockerVolumeSource!
  flexVolume=12:FlexPersistentVolumeSource! azureFile=13:AzureFilePersistentVolumeSource!
  vsphereVolume=14:VsphereVirtualDiskVolumeSource! quobyte=15:QuobyteVolumeSource!
  azureDisk=16:AzureDiskVolumeSource! photonPersistentDisk=17:PhotonPersistentDiskVolumeSource!
  portworxVolume=18:PortworxVolumeSource! scaleIO=19:ScaleIOPersistentVolumeSource!
  local=20:LocalVolumeSource! storageos=21:StorageOSPersistentVolumeSource!
  csi=22:CSIPersistentVolumeSource!
GlusterfsPersistentVolumeSource: endpoints=1~ path=2~ readOnly=3:bool endpointsNamespace=4!
RBDPersistentVolumeSource: monitors=1:string[]~ image=2~ fsType=3 pool=4 user=5 keyring=6
  secretRef=7:SecretReference! readOnly=8:bool
SecretReference: name=1 namespace=2
ISCSIPersistentVolumeSource: targetPortal=1~ iqn=2~ lun=3:int32~ iscsiInterface=4 fsType=5 readOnly=6:bool
  portals=7:string[] chapAuthDiscovery=8:bool chapAuthSession=11:bool secretRef=10:SecretReference!
  initiatorName=12!
CinderPersistentVolumeSource: volumeID=1~ fsType=2 readOnly=3:bool secretRef=4:SecretReference!
CephFSPersistentVolumeSource: monitors=1:string[]~ path=2 user=3 secretFile=4 secretRef=5:SecretReference!
  readOnly=6:bool
FlexPersistentVolumeSource: driver=1~ fsType=2 secretRef=3:SecretReference! readOnly=4:bool
  options=5:string{}
AzureFilePersistentVolumeSource: secretName=1~ shareName=2~ readOnly=3:bool secretNamespace=4!
ScaleIOPersistentVolumeSource: gateway=1~ system=2~ secretRef=3:SecretReference! sslEnabled=4:bool
  protectionDomain=5 storagePool=6 storageMode=7 volumeName=8 fsType=9 readOnly=10:bool
LocalVolumeSource: path=1~ fsType=2!
StorageOSPersistentVolumeSource: volumeName=1 volumeNamespace=2 fsType=3 readOnly=4:bool
  secretRef=5:ObjectReference!
CSIPersistentVolumeSource: driver=1~ volumeHandle=2~ readOnly=3:bool fsType=4 volumeAttributes=5:string{}
  controllerPublishSecretRef=6:SecretReference! nodeStageSecretRef=7:SecretReference!
  nodePublishSecretRef=8:SecretReference! controllerExpandSecretRef=9:SecretReference!
  nodeExpandSecretRef=10:SecretReference!
VolumeNodeAffinity: required=1:NodeSelector!
PersistentVolumeStatus: phase=1 message=2 reason=3 lastPhaseTransitionTime=4:Time!
PersistentVolumeClaim: metadata=1:ObjectMeta spec=2:PersistentVolumeClaimSpec
  status=3:PersistentVolumeClaimStatus
PersistentVolumeClaimStatus: phase=1 accessModes=2:string[] capacity=3:Quantity{}
  conditions=4:PersistentVolumeClaimCondition[] allocatedResources=5:Quantity{}
  allocatedResourceStatuses=7:string{} currentVolumeAttributesClassName=8!
  modifyVolumeStatus=9:ModifyVolumeStatus! healthStatus=10:VolumeHealthStatus!
PersistentVolumeClaimCondition: type=1~ status=2~ lastProbeTime=3:Time lastTransitionTime=4:Time reason=5
  message=6
ModifyVolumeStatus: targetVolumeAttributesClassName=1 status=2~
VolumeHealthStatus: healthConditions=1:VolumeHealthCondition[] lastTransitionTime=2:Time
`;

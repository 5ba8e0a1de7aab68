// Field numbers of the messages of `storage.k8s.io/v1`, in the form of core.ts.
export const STORAGE = `
StorageClass: metadata=1:ObjectMeta provisioner=2~ parameters=3:string{} reclaimPolicy=4!
  mountOptions=5:string[] allowVolumeExpansion=6:bool! volumeBindingMode=7!
  allowedTopologies=8:TopologySelectorTerm[]
CSIDriver: metadata=1:ObjectMeta spec=2:CSIDriverSpec
CSIDriverSpec: attachRequired=1:bool! podInfoOnMount=2:bool! volumeLifecycleModes=3:string[]
  storageCapacity=4:bool! fsGroupPolicy=5! tokenRequests=6:TokenRequest[] requiresRepublish=7:bool!
  seLinuxMount=8:bool! nodeAllocatableUpdatePeriodSeconds=9:int64!
TokenRequest: audience=1~ expirationSeconds=2:int64!
CSINode: metadata=1:ObjectMeta spec=2:CSINodeSpec
CSINodeSpec: drivers=1:CSINodeDriver[]~
CSINodeDriver: name=1~ nodeID=2~ topologyKeys=3:string[]~ allocatable=4:VolumeNodeResources!
VolumeNodeResources: count=1:int32!
VolumeAttachment: metadata=1:ObjectMeta spec=2:VolumeAttachmentSpec status=3:VolumeAttachmentStatus
VolumeAttachmentSpec: attacher=1~ source=2:VolumeAttachmentSource nodeName=3~
VolumeAttachmentSource: persistentVolumeName=1! inlineVolumeSpec=2:PersistentVolumeSpec!
VolumeAttachmentStatus: attached=1:bool~ attachmentMetadata=2:string{} attachError=3:VolumeError!
  detachError=4:VolumeError!
VolumeError: time=1:Time message=2 errorCode=3:int32!
CSIStorageCapacity: metadata=1:ObjectMeta nodeTopology=2:LabelSelector! storageClassName=3~
  capacity=4:Quantity! maximumVolumeSize=5:Quantity!
VolumeAttributesClass: metadata=1:ObjectMeta driverName=2~ parameters=3:string{}
`;

// Field numbers of the messages of `storage.k8s.io/v1`, in the form of core.ts.
export const STORAGE = `
StorageClass: metadata=1:ObjectMeta provisioner=2~ parameters=3:string{} reclaimPolicy=4!
  mountOptions=5:string[] allowVolumeExpansion=6:bool! volumeBindingMode=7!
  allowedTopologies=8:TopologySelectorTerm[]
`;

// Field numbers of the messages of `coordination.k8s.io/v1`, in the form of core.ts.
export const COORDINATION = `
Lease: metadata=1:ObjectMeta spec=2:LeaseSpec
LeaseSpec: holderIdentity=1! leaseDurationSeconds=2:int32! acquireTime=3:MicroTime! renewTime=4:MicroTime!
  leaseTransitions=5:int32! strategy=6! preferredHolder=7!
`;

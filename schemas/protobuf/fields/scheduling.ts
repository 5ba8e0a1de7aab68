// Field numbers of the messages of `scheduling.k8s.io/v1`, in the form of core.ts.
export const SCHEDULING = `
PriorityClass: metadata=1:ObjectMeta value=2:int32~ globalDefault=3:bool description=4 preemptionPolicy=5!
`;

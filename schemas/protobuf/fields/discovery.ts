// Field numbers of the messages of `discovery.k8s.io/v1`, in the form of core.ts.
export const DISCOVERY = `
EndpointSlice: metadata=1:ObjectMeta addressType=4~ endpoints=2:Endpoint[]~ ports=3:EndpointPort[]~
Endpoint: addresses=1:string[]~ conditions=2:EndpointConditions hostname=3! targetRef=4:ObjectReference!
  deprecatedTopology=5:string{} nodeName=6! zone=7! hints=8:EndpointHints!
EndpointConditions: ready=1:bool! serving=2:bool! terminating=3:bool!
EndpointHints: forZones=1:ForZone[] forNodes=2:ForNode[]
ForZone: name=1~
ForNode: name=1~
EndpointPort: name=1! protocol=2! port=3:int32! appProtocol=4!
`;

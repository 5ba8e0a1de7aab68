// Field numbers of the messages of `rbac.authorization.k8s.io/v1`, in the form of core.ts.
export const RBAC = `
Role: metadata=1:ObjectMeta rules=2:PolicyRule[]~
PolicyRule: verbs=1:string[]~ apiGroups=2:string[] resources=3:string[] resourceNames=4:string[]
  nonResourceURLs=5:string[]
ClusterRole: metadata=1:ObjectMeta rules=2:PolicyRule[]~ aggregationRule=3:AggregationRule!
AggregationRule: clusterRoleSelectors=1:LabelSelector[]
RoleBinding: metadata=1:ObjectMeta subjects=2:Subject[] roleRef=3:RoleRef
Subject: kind=1~ apiGroup=2 name=3~ namespace=4
RoleRef: apiGroup=1~ kind=2~ name=3~
ClusterRoleBinding: metadata=1:ObjectMeta subjects=2:Subject[] roleRef=3:RoleRef
`;

// Field numbers of the messages of `authentication.k8s.io/v1`, in the form of core.ts.
export const AUTHENTICATION = `
SelfSubjectReview: metadata=1:ObjectMeta status=2:SelfSubjectReviewStatus
SelfSubjectReviewStatus: userInfo=1:UserInfo
UserInfo: username=1 uid=2 groups=3:string[] extra=4:ExtraValue{}
TokenRequest: metadata=1:ObjectMeta spec=2:TokenRequestSpec status=3:TokenRequestStatus
TokenRequestSpec: audiences=1:string[]~ expirationSeconds=4:int64! boundObjectRef=3:BoundObjectReference!
  attestations=5:ExtraValue{}
BoundObjectReference: kind=1 apiVersion=2 name=3 uid=4
TokenRequestStatus: token=1~ expirationTimestamp=2:Time
TokenReview: metadata=1:ObjectMeta spec=2:TokenReviewSpec status=3:TokenReviewStatus
TokenReviewSpec: token=1 audiences=2:string[]
TokenReviewStatus: authenticated=1:bool user=2:UserInfo audiences=4:string[] error=3
`;

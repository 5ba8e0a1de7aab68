// Field numbers of the messages of `admissionregistration.k8s.io/v1`, in the form of core.ts.
export const ADMISSIONREGISTRATION = `
MutatingWebhookConfiguration: metadata=1:ObjectMeta webhooks=2:MutatingWebhook[]
MutatingWebhook: name=1~ clientConfig=2:WebhookClientConfig rules=3:RuleWithOperations[] failurePolicy=4!
  matchPolicy=9! namespaceSelector=5:LabelSelector! objectSelector=11:LabelSelector! sideEffects=6!
  timeoutSeconds=7:int32! admissionReviewVersions=8:string[]~ reinvocationPolicy=10!
  matchConditions=12:MatchCondition[]
WebhookClientConfig: url=3! service=1:ServiceReference! caBundle=2:bytes
ServiceReference: namespace=1~ name=2~ path=3! port=4:int32!
RuleWithOperations: operations=1:string[] *=2:Rule
Rule: apiGroups=1:string[] apiVersions=2:string[] resources=3:string[] scope=4!
MatchCondition: name=1~ expression=2~
ValidatingWebhookConfiguration: metadata=1:ObjectMeta webhooks=2:ValidatingWebhook[]
ValidatingWebhook: name=1~ clientConfig=2:WebhookClientConfig rules=3:RuleWithOperations[] failurePolicy=4!
  matchPolicy=9! namespaceSelector=5:LabelSelector! objectSelector=10:LabelSelector! sideEffects=6!
  timeoutSeconds=7:int32! admissionReviewVersions=8:string[]~ matchConditions=11:MatchCondition[]
`;

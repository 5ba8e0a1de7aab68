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
ValidatingAdmissionPolicy: metadata=1:ObjectMeta spec=2:ValidatingAdmissionPolicySpec
  status=3:ValidatingAdmissionPolicyStatus
ValidatingAdmissionPolicySpec: paramKind=1:ParamKind! matchConstraints=2:MatchResources!
  validations=3:Validation[] failurePolicy=4! auditAnnotations=5:AuditAnnotation[]
  matchConditions=6:MatchCondition[] variables=7:Variable[]
ParamKind: apiVersion=1 kind=2
MatchResources: namespaceSelector=1:LabelSelector! objectSelector=2:LabelSelector!
  resourceRules=3:NamedRuleWithOperations[] excludeResourceRules=4:NamedRuleWithOperations[] matchPolicy=7!
NamedRuleWithOperations: resourceNames=1:string[] *=2:RuleWithOperations
Validation: expression=1~ message=2 reason=3! messageExpression=4
AuditAnnotation: key=1~ valueExpression=2~
Variable: name=1~ expression=2~
ValidatingAdmissionPolicyStatus: observedGeneration=1:int64 typeChecking=2:TypeChecking!
  conditions=3:Condition[]
TypeChecking: expressionWarnings=1:ExpressionWarning[]
ExpressionWarning: fieldRef=2~ warning=3~
ValidatingAdmissionPolicyBinding: metadata=1:ObjectMeta spec=2:ValidatingAdmissionPolicyBindingSpec
ValidatingAdmissionPolicyBindingSpec: policyName=1 paramRef=2:ParamRef! matchResources=3:MatchResources!
  validationActions=4:string[]
ParamRef: name=1 namespace=2 selector=3:LabelSelector! parameterNotFoundAction=4!
`;

// The fields that a codec requires, but that are optional in Kubernetes' schemas. kubectl validates a `List` by the
// published schema, before the server has set any default, so that schema must not be stricter.
// specs/system/differential.spec.ts compares it with kube-apiserver's.

const OF_KINDS = ['apiVersion', 'kind', 'metadata', 'spec'];
const RULE = ['apiGroups', 'apiVersions', 'operations', 'resources'];

/** By the end of the definition's name. */
const OF_TYPES: Readonly<Record<string, readonly string[]>> = {
  'admissionregistration.v1.NamedRuleWithOperations': RULE,
  'admissionregistration.v1.ParamKind': ['apiVersion', 'kind'],
  'admissionregistration.v1.ParamRef': ['parameterNotFoundAction'],
  'admissionregistration.v1.RuleWithOperations': RULE,
  'admissionregistration.v1.ValidatingAdmissionPolicyBindingSpec': ['policyName', 'validationActions'],
  'admissionregistration.v1.ValidatingAdmissionPolicySpec': ['matchConstraints'],
  'apiextensions.v1.CustomResourceDefinitionVersion': ['schema'],
  'apiextensions.v1.CustomResourceValidation': ['openAPIV3Schema'],
  'apiextensions.v1.WebhookConversion': ['clientConfig'],
  'apiregistration.v1.APIServiceSpec': ['group', 'version'],
  'apiregistration.v1.ServiceReference': ['name', 'namespace'],
  'apps.v1.ReplicaSetSpec': ['template'],
  'batch.v1.JobTemplateSpec': ['spec'],
  'certificates.v1.CertificateSigningRequestSpec': ['usages'],
  'core.v1.PodTemplate': ['template'],
  'core.v1.PodTemplateSpec': ['spec'],
  'core.v1.ReplicationControllerSpec': ['template'],
  'events.v1.Event': ['regarding'],
  'flowcontrol.v1.FlowSchemaCondition': ['type'],
  'flowcontrol.v1.FlowSchemaSpec': ['matchingPrecedence'],
  'flowcontrol.v1.LimitedPriorityLevelConfiguration': ['limitResponse'],
  'flowcontrol.v1.PriorityLevelConfigurationCondition': ['type'],
  'flowcontrol.v1.QueuingConfiguration': ['handSize', 'queueLengthLimit', 'queues'],
  'meta.v1.ObjectMeta': ['name'],
  'networking.v1.IngressClassSpec': ['controller'],
  'networking.v1.ServiceCIDRSpec': ['cidrs'],
};

/** Those of the codec's `required` fields that the definition with this name publishes as required. */
export function publishedAsRequired(name: string, required: readonly string[], isKind: boolean): string[] {
  const optional = [...(isKind ? OF_KINDS : []), ...(OF_TYPES[name.split('.').slice(-3).join('.')] ?? [])];
  return required.filter((field) => !optional.includes(field));
}

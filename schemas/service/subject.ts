// The annotation that also exposes a Service as a NATS subject. Its value is the protocol of the pods, `http` or
// `nats`, optionally followed by a colon and one of the Service's ports.
import type { Findings } from '../findings.ts';
import type { Service } from './kind.ts';
import type { ServicePort } from './spec.ts';

export const SUBJECT_ANNOTATION = 'troupe.dev/nats';
const ANNOTATION_SYNTAX = /^(http|nats)(?::(.+))?$/;

export type SubjectProtocol = 'http' | 'nats';

/** Undefined if the Service has no valid annotation. */
export function subjectProtocolOf({ metadata }: Service): SubjectProtocol | undefined {
  return ANNOTATION_SYNTAX.exec(metadata.annotations?.[SUBJECT_ANNOTATION] ?? '')?.[1] as
    | SubjectProtocol
    | undefined;
}

/**
 * The Service port that the subject routes to. Undefined if there is no annotation, or if it names no TCP port of the
 * Service.
 */
export function subjectPort({ metadata, spec }: Service): ServicePort | undefined {
  const [, scheme, portName] = ANNOTATION_SYNTAX.exec(metadata.annotations?.[SUBJECT_ANNOTATION] ?? '') ?? [];
  if (scheme === undefined) return undefined;
  const ports = (spec?.ports ?? []).filter(({ protocol = 'TCP' }) => protocol === 'TCP');
  if (portName === undefined) return ports.find(({ name }) => name === scheme) ?? ports[0];
  return ports.find(({ name, port }) => name === portName || String(port) === portName);
}

export function checkSubject(service: Service, findings: Findings): void {
  const value = service.metadata.annotations?.[SUBJECT_ANNOTATION];
  if (value === undefined) return;
  const path = `metadata.annotations[${SUBJECT_ANNOTATION}]`;
  if (!ANNOTATION_SYNTAX.test(value))
    findings.invalid(
      path,
      value,
      'must be http or nats, or one of them with a colon and a port of the Service',
    );
  else if (service.spec?.type === 'ExternalName')
    findings.forbidden(path, 'may not be set for ExternalName services');
  else if (!subjectPort(service)) findings.invalid(path, value, 'must name a TCP port of the Service');
}

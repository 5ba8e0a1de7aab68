// `troupe why subject/NAME`: names the pods that serve a NATS subject, or says why none does.
import { explainSubject } from '../client/causes.ts';
import type { Client } from '../client/index.ts';
import { GRANT_ANNOTATIONS } from '../schemas/access/nats-grant.ts';
import type { Cause } from '../schemas/diagnosis/diagnose.ts';
import type { SubjectDiagnosis } from '../schemas/diagnosis/subject.ts';
import { quoted } from '../schemas/diagnosis/traffic.ts';
import { hasCode } from '../schemas/errors.ts';
import { UsageError } from './errors.ts';
import { alignRows, oneLine } from './print/table.ts';

export interface SubjectReport extends SubjectDiagnosis {
  readonly subject: string;
  /** Set if only this namespace was searched. */
  readonly namespace?: string;
}

const SUBJECT = /^([^\s.]+\.)*[^\s.]+$/;

/** The subject that the arguments name, as `subject NAME` or `subject/NAME`. A subject can contain slashes. */
export function subjectIn(args: readonly string[]): string | undefined {
  const subject = /^subjects?[/\0](.*)$/s.exec(args.join('\0'))?.[1];
  if (subject === undefined) return undefined;
  if (subject.includes('\0')) throw new UsageError('exactly one subject is required', 'why');
  if (!SUBJECT.test(subject)) throw new UsageError(`${quoted(subject)} is not a NATS subject`, 'why');
  return subject;
}

/** Subjects belong to no namespace, so it searches all of them, unless one is given or the user may not. */
export async function reportSubject(
  client: Client,
  subject: string,
  namespaces: { readonly given: string | undefined; readonly current: string },
): Promise<SubjectReport> {
  const { given, current } = namespaces;
  const inOne = async (namespace: string) => ({
    subject,
    namespace,
    ...(await explainSubject(client, subject, [namespace])),
  });
  if (given) return inOne(given);
  try {
    const all = (await client.list('namespaces')).items.map(({ metadata }) => metadata.name);
    return { subject, ...(await explainSubject(client, subject, all)) };
  } catch (error) {
    if (!hasCode(error, 'FORBIDDEN')) throw error;
    return inOne(current);
  }
}

export function formatSubject(
  { subject, namespace, servers, streams, problems, unread, canListAccounts }: SubjectReport,
  formatCauses: (causes: readonly Cause[]) => string,
): string {
  const count = new Set(servers.map((one) => `${one.namespace}/${one.pod}`)).size;
  const where = namespace === undefined ? '' : ` in namespace ${namespace}`;
  const headline =
    count > 1
      ? `${count} pods${where} serve`
      : `${count === 1 ? '1 pod' : 'No pod'}${where} ${count === 0 && unread ? 'is known to serve' : 'serves'}`;
  const rows = servers.map((one) => [one.namespace, one.pod, one.subject, one.queue ?? '-'].map(oneLine));
  const isUnknown = count + (streams?.length ?? 0) + problems.length === 0 && !unread;
  const accounts = canListAccounts
    ? `No ServiceAccount${where} allows it in the annotation ${GRANT_ANNOTATIONS.subscribe}.\n`
    : 'A ServiceAccount may allow it: you may not list them.\n';
  return [
    `${oneLine(`${headline} ${quoted(subject)}.`)}\n`,
    count > 0 ? alignRows([['NAMESPACE', 'POD', 'SUBSCRIPTION', 'QUEUE'], ...rows]) : '',
    ...(streams?.map((stream) => `NatsStream ${stream} stores it.\n`) ?? [
      'A stream may store it: you may not list NatsStreams.\n',
    ]),
    ...problems.map(formatCauses),
    unread ? `${unread}\n` : '',
    isUnknown ? accounts : '',
  ].join('');
}

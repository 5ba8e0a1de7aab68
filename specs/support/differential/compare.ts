// Compares the outcomes of one sequence of requests on the two servers.
import { isPlainObject } from '../../../schemas/json.ts';
import type { Request, Sequence } from './requests.ts';
import type { Outcome } from './transcript.ts';

export interface Difference {
  readonly kind: string;
  readonly request: Request;
  /** `code`, `message`, `warnings`, or a path that starts with `body` or `stored`. */
  readonly at: string;
  readonly troupe: any;
  readonly kubernetes: any;
  /** The object on Troupe before the request. */
  readonly before?: any;
  readonly outcomes: { readonly troupe: Outcome; readonly kubernetes: Outcome };
}

type Mismatch = Pick<Difference, 'at' | 'troupe' | 'kubernetes'>;

function mismatches(at: string, troupe: any, kubernetes: any): Mismatch[] {
  if (JSON.stringify(troupe) === JSON.stringify(kubernetes)) return [];
  const areLists = [troupe, kubernetes].every(Array.isArray) && troupe.length === kubernetes.length;
  if (!areLists && ![troupe, kubernetes].every(isPlainObject)) return [{ at, troupe, kubernetes }];
  const keys = new Set([...Object.keys(troupe), ...Object.keys(kubernetes)]);
  return [...keys].flatMap((key) => mismatches(`${at}.${key}`, troupe[key], kubernetes[key]));
}

function responseMismatches(troupe: Outcome, kubernetes: Outcome): Mismatch[] {
  if (troupe.code !== kubernetes.code) return mismatches('code', troupe.code, kubernetes.code);
  if (troupe.code < 300)
    return [
      ...mismatches('body', troupe.body, kubernetes.body),
      ...mismatches('warnings', troupe.warnings.toSorted(), kubernetes.warnings.toSorted()),
    ];
  return [
    ...mismatches('reason', troupe.body.reason, kubernetes.body.reason),
    ...mismatches('message', troupe.body.message, kubernetes.body.message),
  ];
}

/**
 * The differences of each request. A difference in the stored object ends the comparison unless `isHarmless`, because
 * later requests would repeat it in other forms.
 */
export function compare(
  { sample, requests }: Sequence,
  onTroupe: readonly Outcome[],
  onKubernetes: readonly Outcome[],
  isHarmless: (difference: Difference) => boolean,
): { compared: number; differences: Difference[] } {
  const differences: Difference[] = [];
  let compared = 0;
  while (compared < Math.min(onTroupe.length, onKubernetes.length)) {
    const [request, troupe, kubernetes] = [requests[compared]!, onTroupe[compared]!, onKubernetes[compared]!];
    const before = onTroupe[compared - 1]?.stored;
    const described = (found: Mismatch[]) =>
      found.map((mismatch) => ({
        ...mismatch,
        kind: sample.kind,
        request,
        before,
        outcomes: { troupe, kubernetes },
      }));
    const stored = described(mismatches('stored', troupe.stored, kubernetes.stored));
    differences.push(
      ...described(responseMismatches(troupe, kubernetes)),
      ...(troupe.code === kubernetes.code ? stored : []),
    );
    compared++;
    if (!stored.every(isHarmless)) break;
  }
  return { compared, differences };
}

export function describeDifference({ kind, request, at, troupe, kubernetes, outcomes }: Difference): string {
  const shown = (value: unknown, { body }: Outcome) =>
    `${JSON.stringify(value)} ${at === 'code' ? (body.message ?? '') : ''}`;
  return [
    `${kind}: ${request.method} ${request.path} (${request.type}) ${request.note}: ${at}`,
    `  Troupe:     ${shown(troupe, outcomes.troupe)}`,
    `  Kubernetes: ${shown(kubernetes, outcomes.kubernetes)}`,
  ].join('\n');
}

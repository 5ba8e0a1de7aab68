// A whole list, joined from its pages. If its snapshot expires between two pages, the list starts again.
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { ActorId } from '../identity.ts';
import type { Options } from '../verb-options.ts';
import { CLIENT_LIMITS } from './limits.ts';
import { ask, type Requester } from './request.ts';
import type { ObjectList } from './types.ts';

export interface Listed {
  readonly list: ObjectList;
  readonly warnings: readonly string[];
}

/** With a `limit`, one page. Errors: `GONE` when a snapshot that the caller named has expired, or every attempt did. */
export async function readList(
  requester: Requester,
  id: ActorId,
  options: Options,
  signal?: AbortSignal,
): Promise<Listed> {
  const { labelSelector, fieldSelector } = options;
  const warnings = new Set<string>();
  const page = async (given: Options): Promise<ObjectList> => {
    if (signal?.aborted) throw new TroupeError('STREAM_BROKEN', 'the list was cancelled');
    const answer = await ask(requester, { verb: 'list', id, options: given });
    for (const warning of answer.warnings) warnings.add(warning);
    return answer.value as ObjectList;
  };
  for (let attempt = 1; ; attempt += 1) {
    const first = await page(options);
    let token = first.metadata?.continue;
    if (!token || Number(options.limit) > 0) return { list: first, warnings: [...warnings] };
    try {
      while (token) {
        const next = await page({ labelSelector, fieldSelector, continue: token });
        first.items.push(...next.items);
        token = next.metadata.continue;
      }
      const { resourceVersion } = first.metadata;
      return { list: { ...first, metadata: { resourceVersion } }, warnings: [...warnings] };
    } catch (error) {
      if (!hasCode(error, 'GONE') || attempt >= CLIENT_LIMITS.listAttempts) throw error;
    }
  }
}

// Reviews: who somebody is, and what they may. Those who are known may ask this of themselves. Nothing is stored.
import { TroupeError } from '../../schemas/errors.ts';
import type { ValueAnswer } from '../answers.ts';
import type { Identity } from '../identity.ts';
import { ADMINISTRATORS, isAdministrator } from '../permission.ts';
import type { Asked } from '../request.ts';

const EVERYTHING = ['*'];
const WHY = `only the group ${ADMINISTRATORS} is allowed`;

/** What each kind of review answers, by the name of its resource. */
const STATUS: Readonly<Record<string, (who: Identity) => object>> = {
  selfsubjectaccessreviews: (who) => {
    return isAdministrator(who) ? { allowed: true } : { allowed: false, reason: WHY };
  },
  selfsubjectrulesreviews: (who) => {
    const may = isAdministrator(who);
    return {
      incomplete: false,
      resourceRules: may ? [{ verbs: EVERYTHING, apiGroups: EVERYTHING, resources: EVERYTHING }] : [],
      nonResourceRules: may ? [{ verbs: EVERYTHING, nonResourceURLs: EVERYTHING }] : [],
    };
  },
  selfsubjectreviews: ({ name, groups }) => ({ userInfo: { username: name, groups } }),
};

export const REVIEWS = Object.keys(STATUS);

export async function answerReview(asked: Asked, resource: string): Promise<ValueAnswer> {
  const given = (await asked.body()) as { kind?: string; metadata?: object; spec?: object } | undefined;
  if (typeof given !== 'object' || given === null || Array.isArray(given)) {
    throw new TroupeError('BAD_REQUEST', 'the body of the request must be a review');
  }
  const value = { ...given, metadata: given.metadata ?? {}, status: STATUS[resource]!(asked.who!) };
  return { status: 201, value };
}

// The review kinds of authentication.k8s.io and authorization.k8s.io. The API evaluates them and never stores them.
import type * as t from 'io-ts';
import { text } from '../scalars.ts';
import { list, map, struct } from '../shape.ts';

/** The API group of each review. */
export const REVIEW_GROUPS = {
  SelfSubjectReview: 'authentication.k8s.io',
  TokenReview: 'authentication.k8s.io',
  LocalSubjectAccessReview: 'authorization.k8s.io',
  SelfSubjectAccessReview: 'authorization.k8s.io',
  SelfSubjectRulesReview: 'authorization.k8s.io',
  SubjectAccessReview: 'authorization.k8s.io',
} as const;

export type ReviewKind = keyof typeof REVIEW_GROUPS;

export const REVIEWS = Object.entries(REVIEW_GROUPS).map(([kind, group]) => ({
  kind: kind as ReviewKind,
  apiVersion: `${group}/v1`,
  resource: `${kind.toLowerCase()}s`,
  namespaced: kind.startsWith('Local'),
}));

/** The fields of all review specs together. */
export const reviewSpec = struct(
  'ReviewSpec',
  {},
  {
    token: text,
    audiences: list(text),
    namespace: text,
    user: text,
    uid: text,
    groups: list(text),
    extra: map(list(text)),
    resourceAttributes: struct(
      'ResourceAttributes',
      {},
      {
        verb: text,
        group: text,
        version: text,
        resource: text,
        subresource: text,
        namespace: text,
        name: text,
      },
    ),
    nonResourceAttributes: struct('NonResourceAttributes', {}, { verb: text, path: text }),
  },
);

export type ReviewSpec = t.TypeOf<typeof reviewSpec>;

import { defineKind, invocationOf } from 'troupe/actors';
import type { ExploredApp } from 'troupe/lab';
import { assign, fromPromise, setup } from 'xstate';

export const APPROVAL_BUGS = [
  'approves-twice',
  'lapse-keeps-approvals',
  'edit-in-publishing',
  'scan-hangs',
] as const;
type Bug = (typeof APPROVAL_BUGS)[number];
type Page = { id: string; revision: number };
type Article = Page & { approvals: { by: string; revision: number }[] };
type Event = { type: 'edit' } | { type: 'submit' } | { type: 'approve'; by: string } | { type: 'reject' };
const WEEK = 604_800_000;

function setupOf(bug: Bug | undefined, site: Map<string, Page>) {
  return setup({
    types: {} as { context: Article; events: Event },
    actors: {
      scan: fromPromise(async () => ({ brokenLinks: 0 })),
      upload: fromPromise<void, Page>(
        async ({ input, self }) => void site.set(invocationOf(self).key, input),
      ),
    },
    guards: {
      isNew: ({ context, event }) =>
        bug === 'approves-twice' || !context.approvals.some(({ by }) => 'by' in event && by === event.by),
    },
    actions: {
      revise: assign({ revision: ({ context }) => context.revision + 1 }),
      forget: assign({ approvals: [] }),
      approve: assign({
        approvals: ({ context: { approvals, revision }, event }) =>
          'by' in event ? [...approvals, { by: event.by, revision }] : approvals,
      }),
    },
  });
}

function kindOf(bug: Bug | undefined, site: Map<string, Page>) {
  const machine = setupOf(bug, site).createMachine({
    context: ({ self }) => ({ id: self.id, revision: 1, approvals: [] }),
    initial: 'draft',
    states: {
      draft: { id: 'draft', on: { edit: { actions: 'revise' }, submit: 'scanning' } },
      scanning: {
        invoke: {
          src: 'scan',
          onDone: 'review',
          onError: bug === 'scan-hangs' ? { actions: 'forget' } : 'draft',
        },
      },
      review: {
        always: { guard: ({ context }) => context.approvals.length >= 2, target: 'publishing' },
        after: { [WEEK]: { target: 'draft', actions: bug === 'lapse-keeps-approvals' ? [] : 'forget' } },
        on: {
          approve: { guard: 'isNew', actions: 'approve' },
          reject: { target: 'draft', actions: 'forget' },
          edit: { target: 'draft', actions: ['revise', 'forget'] },
        },
      },
      publishing: {
        invoke: {
          src: 'upload',
          input: ({ context: { id, revision } }) => ({ id, revision }),
          onDone: 'published',
          onError: { target: 'draft', actions: ['revise', 'forget'] },
        },
        on: bug === 'edit-in-publishing' ? { edit: { actions: 'revise' } } : {},
      },
      published: { on: { edit: { target: 'draft', actions: ['revise', 'forget'] } } },
    },
  });
  return defineKind({ kind: 'Article', machine });
}

/** An article is published when two editors approve it. */
export function approvals(bug?: Bug): ExploredApp {
  const site = new Map<string, Page>();
  return {
    kinds: [kindOf(bug, site)],
    events: {
      Article: [
        { type: 'edit' },
        { type: 'submit' },
        ...['ada', 'bob'].map((by) => ({ type: 'approve', by })),
        { type: 'reject' },
      ],
    },
    safeToRepeat: ['Article.scan'],
    always({ actors }) {
      for (const { id, context } of actors<Article>('Article').filter((one) => one.matches('published'))) {
        const current = context.approvals.filter(({ revision }) => revision === context.revision);
        if (new Set(current.map(({ by }) => by)).size < 2) return 'fewer than two editors have approved it';
        if (![...site.values()].some((page) => page.id === id && page.revision === context.revision))
          return 'the site lacks a published revision';
      }
      return true;
    },
  };
}

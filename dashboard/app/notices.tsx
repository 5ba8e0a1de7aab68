// The notices that replace data: empty, forbidden, missing and disconnected states.
import type { ComponentChildren, VNode } from 'preact';
import type { Health, Problem } from '../model/protocol.ts';
import type { Result } from './query.ts';

interface NoticeProps {
  readonly title: string;
  readonly children?: ComponentChildren;
}

const TITLES: Readonly<Record<string, string>> = {
  NO_TOKEN: 'A token is required',
  UNAUTHORIZED: 'Your credentials are no longer valid',
  FORBIDDEN: 'Your roles do not allow this',
  NOT_FOUND: 'Not found',
  GONE: 'This time is no longer retained',
  DISCONNECTED: 'Disconnected',
  UNAVAILABLE: 'The cluster is not responding',
  TIMEOUT: 'The cluster is not responding',
};

/** A full-width banner. */
export function Notice({ tone, title, children }: NoticeProps & { readonly tone: Health }): VNode {
  return (
    <p class="notice" role={tone === 'bad' ? 'alert' : 'note'} data-health={tone}>
      <strong>{title}</strong> <span>{children}</span>
    </p>
  );
}

export function Empty({ title, children }: NoticeProps): VNode {
  return (
    <div class="empty">
      <h2>{title}</h2>
      <p class="muted">{children}</p>
    </div>
  );
}

export function ProblemNotice({ problem }: { readonly problem: Problem }): VNode {
  return <Empty title={TITLES[problem.code] ?? 'Not available'}>{problem.message}</Empty>;
}

export function Loaded<T>(props: {
  readonly result: Result<T>;
  readonly children: (data: T) => VNode;
}): VNode {
  const { data, problem } = props.result;
  if (data !== undefined) return props.children(data);
  return problem ? <ProblemNotice problem={problem} /> : <p class="empty muted">Loading…</p>;
}

// Secret values are removed from the messages of a run on real machines.
import type { RunResult } from '../../../lab/engine/result.ts';
import { redacted, redactorOf } from '../../../lab/reports/redaction.ts';

const VALUE = 'hunter22\n"s3cret-line"';
const SECRET = { apiVersion: 'v1', kind: 'Secret', metadata: { name: 'key' }, data: { key: btoa(VALUE) } };

test.each([VALUE, btoa(VALUE), JSON.stringify(VALUE), VALUE.replace('\n', ' ')])('removes %j', (spelling) => {
  const message = `got ${spelling}`;
  const result = {
    violation: { message },
    explanation: [message],
    findings: [{ message, details: [message] }],
    gaps: [{ message }],
    warnings: [message],
  } as unknown as RunResult;
  const { violation, explanation, findings, gaps, warnings } = redacted(result, redactorOf([SECRET]));
  const problems = [...findings, ...gaps].flatMap((one) => [one.message, ...(one.details ?? [])]);
  for (const text of [violation!.message, ...explanation, ...problems, ...warnings])
    expect(text).toMatch(/^got "?(<redacted>\s?)+"?$/);
});

test.each([
  ['cannot reach postgres://app:p%40ssword@db/shop', 'cannot reach <redacted>'],
  ['wrong password p@ssword', 'wrong password <redacted>'],
  ['redis://:in-no-secret@127.0.0.1:6379', 'redis://:<redacted>@127.0.0.1:6379'],
  ['http://db:80/users/a@b.example', 'http://db:80/users/a@b.example'],
])('with a connection string in a Secret, %j becomes %j', (message, expected) => {
  const secret = { ...SECRET, data: { url: btoa('postgres://app:p%40ssword@db/shop') } };
  expect(redactorOf([secret])(message)).toBe(expected);
});

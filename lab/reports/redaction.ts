// Removes Secret values from the messages, Events and logs of a run on real machines.
import { unescape as percentDecoded } from 'node:querystring';
import type { KubeObject } from '../../schemas/object.ts';
import type { Secret } from '../../schemas/secret.ts';
import type { RunProblem, RunResult } from '../engine/result.ts';
import { TermIndex } from './term-index.ts';

/** Shorter values occur in ordinary text. */
const MIN_LENGTH = 4;
/** The tokens of ServiceAccounts are in no Secret. */
const JWT = /\beyJ[\w-]+\.[\w-]+\.[\w-]+/g;
/** A driver or a log can quote the password of a connection string without the rest. */
const URL_PASSWORD = /(:\/\/[^\s:/@]*:)([^\s/"]+)@/g;

function passwordsIn(text: string): string[] {
  return [...text.matchAll(URL_PASSWORD)].flatMap(([, , password]) => [password!, percentDecoded(password!)]);
}

export type Redactor = (message: string) => string;

export function redactorOf(secrets: readonly KubeObject[]): Redactor {
  const spellings = (secrets as readonly Secret[])
    .flatMap(({ data = {} }) => Object.values(data))
    .flatMap((encoded) => {
      const text = Buffer.from(encoded, 'base64').toString();
      // Messages are cut to a length and joined into one line, so each line of a value is also removed by itself.
      return [
        encoded,
        ...(encoded.match(/.{16}/g) ?? []),
        JSON.stringify(text).slice(1, -1),
        encodeURIComponent(text),
        ...passwordsIn(text),
        ...text.split(/\s*\n\s*/),
      ];
    })
    .filter(({ length }) => length >= MIN_LENGTH)
    .sort((left, right) => right.length - left.length);
  const index = new TermIndex([...new Set(spellings)]);
  return (message) => {
    const withoutTokens = message.replace(JWT, '<redacted>');
    return index
      .termsIn(withoutTokens)
      .reduce((text, value) => text.replaceAll(value, '<redacted>'), withoutTokens)
      .replace(URL_PASSWORD, '$1<redacted>@');
  };
}

export function redacted(result: RunResult, clean: Redactor): RunResult {
  const { violation, explanation, findings, gaps, warnings, events, logs } = result;
  const cleanProblem = (one: RunProblem): RunProblem => ({
    ...one,
    message: clean(one.message),
    ...(one.details && { details: one.details.map(clean) }),
  });
  return {
    ...result,
    violation: violation && {
      ...violation,
      message: clean(violation.message),
      cause: violation.cause && clean(violation.cause),
    },
    explanation: explanation.map(clean),
    findings: findings.map(cleanProblem),
    gaps: gaps.map(cleanProblem),
    warnings: warnings.map(clean),
    events: events?.map((event) => ({ ...event, message: clean(event.message) })),
    logs: logs?.map((log) => ({ ...log, text: clean(log.text), error: log.error && clean(log.error) })),
  };
}

// The health endpoints, in kube-apiserver's format. `/livez` and `/healthz` report that the process serves HTTPS.
// `/readyz` also reports that it can serve a consistent read.

import type { Client } from '../client/index.ts';
import { ACCESS_VERB, READINESS_MS, type Readiness } from '../messaging/access.ts';
import { decodeReply } from '../messaging/envelope.ts';
import { render } from '../messaging/telemetry/exposition.ts';
import { METRICS_TYPE } from '../messaging/telemetry/metrics.ts';
import { resourceNotFound } from './objects/target.ts';
import type { TextResponse } from './responses.ts';

/** The result of each check, by name. */
export type Checks = Readonly<Record<string, boolean>>;

export const LIVE: Checks = { ping: true };

/** Probes need no credentials, so concurrent ones share one request to a host. */
export function readinessProbe(client: Client): () => Promise<Checks> {
  let running: Promise<Checks> | undefined;
  return () => {
    running ??= probe(client).finally(() => {
      running = undefined;
    });
    return running;
  };
}

async function probe({ raw }: Client): Promise<Checks> {
  const { bus, subjects } = raw.requester;
  const subject = subjects.api(ACCESS_VERB, { plural: 'ready', namespace: '', name: '' });
  let readiness: Readiness | undefined;
  try {
    const reply = await bus.request(subject, new Uint8Array(), { timeoutMs: READINESS_MS + 1_000 });
    readiness = decodeReply(reply) as Readiness;
  } catch {
    // No host has answered, which the check `host` reports.
  }
  const { quorum = false, view = false } = readiness ?? {};
  return { ...LIVE, nats: bus.status === 'connected', host: readiness !== undefined, quorum, view };
}

/** With `only`, responds with the result of that one check. Errors: `NOT_FOUND` if there is no such check. */
export function healthResponse(
  name: string,
  checks: Checks,
  query: URLSearchParams,
  only?: string,
): TextResponse {
  if (only !== undefined) {
    if (!Object.hasOwn(checks, only)) throw resourceNotFound();
    return checks[only] ? { text: 'ok' } : { status: 500, text: `internal server error: ${only} failed\n` };
  }
  const excluded = new Set(query.getAll('exclude').flatMap((names) => names.split(',')));
  const lines = Object.entries(checks).map(([check, isOk]) => {
    if (excluded.delete(check)) return `[+]${check} excluded: ok`;
    return isOk ? `[+]${check} ok` : `[-]${check} failed: reason withheld`;
  });
  const failed = lines.filter((line) => line.startsWith('[-]'));
  const hasFailed = failed.length > 0;
  const isVerbose = query.has('verbose');
  if (!hasFailed && !isVerbose) return { text: 'ok' };
  const unknown = [...excluded].map((check) => JSON.stringify(check)).join(',');
  if (unknown) lines.push(`warn: some health checks cannot be excluded: no matches for ${unknown}`);
  // Scripts look for "ok" in the body, so a plain failure leaves out the checks that passed.
  const text = [...(isVerbose ? lines : failed), `${name} check ${hasFailed ? 'failed' : 'passed'}\n`].join(
    '\n',
  );
  return { status: hasFailed ? 500 : 200, text };
}

/** `/metrics/slis`: the checks of each health endpoint, as Kubernetes' gauge. */
export function healthMetrics(endpoints: Readonly<Record<string, Checks>>): TextResponse {
  const values = Object.entries(endpoints).flatMap(([type, checks]) =>
    Object.entries(checks).map(([name, isOk]) => ({ labels: { name, type }, value: Number(isOk) })),
  );
  const help = 'Whether a health check passes.';
  return {
    text: render([{ name: 'kubernetes_healthcheck', type: 'gauge', help, values }]),
    type: METRICS_TYPE,
  };
}

// Asks a container once, in the way its probe says: a command in it, or a question over the network. Tells what came
// back in kubelet's words; what it adds up to is the probe's machine's business.
import { asTroupeError } from '../../../../messaging/envelope.ts';
import type { Container } from '../../../../schemas/pod/container.ts';
import type { HttpGetAction, Probe } from '../../../../schemas/pod/probe.ts';
import { type HttpQuestion, LONGEST_BODY_BYTES } from '../../ports/prober.ts';
import { runtimeErrorKind } from '../../ports/runtime.ts';
import type { NodeScope } from '../scope.ts';
import type { ProbeEvent } from './machine.ts';

/** Whom to ask. */
export interface Respondent {
  readonly node: NodeScope;
  readonly container: Container;
  readonly containerId: string;
  /** Of the pod; of the node when the pod uses its network. */
  readonly address: string;
}

type Answer = Extract<ProbeEvent, { type: 'probe.answered' | 'probe.failed' }> & { warning?: string };

const well = (output = ''): Answer => ({ type: 'probe.answered', ok: true, output });
const ill = (output: string): Answer => ({ type: 'probe.answered', ok: false, output });

export async function askContainer(whom: Respondent, probe: Probe): Promise<Answer> {
  const { prober } = whom.node;
  const timeoutMs = (probe.timeoutSeconds || 1) * 1_000;
  const { exec, httpGet, tcpSocket, grpc } = probe;
  if (exec) return askCommand(whom, exec.command ?? [], probe.timeoutSeconds || 1);
  if (httpGet) {
    const question = httpQuestion(whom, httpGet, timeoutMs);
    return typeof question === 'string' ? unknown(question) : askHttp(whom, question);
  }
  if (tcpSocket) {
    const port = portOf(whom.container, tcpSocket.port);
    if (typeof port === 'string') return unknown(port);
    const failed = await prober.tcp({ host: tcpSocket.host || whom.address, port, timeoutMs });
    return failed ? ill(failed.failure) : well();
  }
  if (!grpc) return unknown('missing probe handler');
  const { port, service = '' } = grpc;
  const answer = await prober.grpc({ host: whom.address, port, service, timeoutMs });
  if ('failure' in answer) return ill(answer.failure);
  if (answer.serving === 'SERVING') return well();
  return ill(`service unhealthy (responded with "${answer.serving}")`);
}

const unknown = (output: string): Answer => ({ type: 'probe.failed', output });

async function askHttp(whom: Respondent, question: HttpQuestion): Promise<Answer> {
  const answer = await whom.node.prober.http(question);
  if ('failure' in answer) return ill(answer.failure);
  const { status, body } = answer;
  if (status < 200 || status >= 400) return ill(`HTTP probe failed with statuscode: ${status}`);
  if (status < 300) return well(body);
  return { ...well(body), warning: `Probe terminated redirects, Response body: ${body}` };
}

async function askCommand(whom: Respondent, command: readonly string[], seconds: number): Promise<Answer> {
  try {
    const { exitCode, output } = await runCommand(whom, command, seconds);
    return exitCode === 0 ? well(output) : ill(output);
  } catch (error) {
    if (runtimeErrorKind(error) === 'timeout') {
      return ill(`command timed out: "${command.join(' ')}" timed out after ${seconds}s`);
    }
    return unknown(asTroupeError(error).message);
  }
}

/** Runs a command in a container to its end; what it wrote, both ways together, is cut to the longest body. */
export async function runCommand(
  { node, containerId }: Pick<Respondent, 'node' | 'containerId'>,
  command: readonly string[],
  seconds: number,
): Promise<{ exitCode: number; output: string }> {
  const result = await node.runtime.call((runtime) => runtime.execSync(containerId, command, seconds));
  const whole = Buffer.concat([result.stdout, result.stderr]).subarray(0, LONGEST_BODY_BYTES);
  return { exitCode: result.exitCode, output: whole.toString('utf8') };
}

/** The question that an action asks, or why it cannot be asked. */
export function httpQuestion(
  { container, address }: Pick<Respondent, 'container' | 'address'>,
  { host, port: given, path = '/', scheme = 'HTTP', httpHeaders = [] }: HttpGetAction,
  timeoutMs: number,
): HttpQuestion | string {
  const port = portOf(container, given);
  if (typeof port === 'string') return port;
  const whole = path.startsWith('/') ? path : `/${path}`;
  const headers = httpHeaders.map(({ name, value }) => ({ name, value }));
  return { scheme, host: host || address, port, path: whole, headers, timeoutMs };
}

/** A port by number, by a number in text, or by the name of one of the container's own; otherwise why not. */
export function portOf(container: Container, port: number | string): number | string {
  const named = container.ports?.find(({ name }) => name !== undefined && name === port);
  const number = named?.containerPort ?? Number(port);
  if (Number.isInteger(number) && number > 0 && number < 65_536) return number;
  return typeof port === 'number' || /^\d+$/.test(port)
    ? `invalid port number: ${port}`
    : `couldn't find port: "${port}" in container "${container.name}"`;
}

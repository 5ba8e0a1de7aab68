// Runs one probe of a container (exec, HTTP, TCP or gRPC) and returns the result with kubelet's messages. The probe
// machine applies the thresholds.
import { asTroupeError } from '../../../../messaging/envelope.ts';
import type { Container } from '../../../../schemas/pod/container.ts';
import type { HttpGetAction, Probe } from '../../../../schemas/pod/probe.ts';
import { type HttpQuestion, LONGEST_BODY_BYTES } from '../../ports/prober.ts';
import { runtimeErrorKind } from '../../ports/runtime.ts';
import type { NodeScope } from '../scope.ts';
import type { ProbeEvent } from './machine.ts';

/** The container to probe. */
export interface Respondent {
  readonly node: NodeScope;
  readonly container: Container;
  readonly containerId: string;
  /** The pod's IP, or the node's IP if the pod uses the host network. */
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

/**
 * Runs a command in a container until it exits. The combined stdout and stderr is truncated to the maximum body size.
 */
export async function runCommand(
  { node, containerId }: Pick<Respondent, 'node' | 'containerId'>,
  command: readonly string[],
  seconds: number,
): Promise<{ exitCode: number; output: string }> {
  const result = await node.runtime.call((runtime) => runtime.execSync(containerId, command, seconds));
  const whole = Buffer.concat([result.stdout, result.stderr]).subarray(0, LONGEST_BODY_BYTES);
  return { exitCode: result.exitCode, output: whole.toString('utf8') };
}

/** Builds the request for an httpGet action, or returns an error message. */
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

/**
 * Resolves a port given as a number, a numeric string or a container port name. Returns an error message if it is
 * invalid.
 */
export function portOf(container: Container, port: number | string): number | string {
  const named = container.ports?.find(({ name }) => name !== undefined && name === port);
  const number = named?.containerPort ?? Number(port);
  if (Number.isInteger(number) && number > 0 && number < 65_536) return number;
  return typeof port === 'number' || /^\d+$/.test(port)
    ? `invalid port number: ${port}`
    : `couldn't find port: "${port}" in container "${container.name}"`;
}

// Runs one probe of a container (exec, HTTP, TCP or gRPC) and returns the result with kubelet's messages. The probe
// machine applies the thresholds.
import { asTroupeError } from '../../../../messaging/envelope.ts';
import type { Container } from '../../../../schemas/pod/container.ts';
import type { HttpGetAction, Probe } from '../../../../schemas/pod/probe.ts';
import { type HttpProbeRequest, MAX_PROBE_BODY_BYTES } from '../../ports/prober.ts';
import { type ExecResult, type Runtime, runtimeErrorKind } from '../../ports/runtime.ts';
import { answersWithin } from '../runtime/runtime-health.ts';
import type { NodeScope } from '../scope.ts';
import type { ProbeEvent } from './machine.ts';

/** The container to probe. */
export interface ProbeTarget {
  readonly node: NodeScope;
  readonly podUid: string;
  readonly container: Container;
  readonly containerId: string;
  /** The pod's IP, or the node's IP if the pod uses the host network. */
  readonly address: string;
}

export interface CommandTarget {
  readonly node: { readonly runtime: Pick<NodeScope['runtime'], 'call'> };
  readonly containerId: string;
}

type ProbeOutcome = Extract<ProbeEvent, { type: 'probe.answered' | 'probe.failed' }> & { warning?: string };

const success = (output = ''): ProbeOutcome => ({ type: 'probe.answered', ok: true, output });
const unhealthy = (output: string): ProbeOutcome => ({ type: 'probe.answered', ok: false, output });

export async function runProbe(target: ProbeTarget, probe: Probe): Promise<ProbeOutcome> {
  const { prober } = target.node;
  const timeoutMs = (probe.timeoutSeconds || 1) * 1_000;
  const { exec, httpGet, tcpSocket, grpc } = probe;
  if (exec) return runExecProbe(target, exec.command ?? [], probe.timeoutSeconds || 1);
  if (httpGet) {
    const request = buildHttpRequest(target, httpGet, timeoutMs);
    return typeof request === 'string' ? unknown(request) : runHttpProbe(target, request);
  }
  if (tcpSocket) {
    const port = resolveContainerPort(target.container, tcpSocket.port);
    if (typeof port === 'string') return unknown(port);
    const failed = await prober.tcp({ host: tcpSocket.host || target.address, port, timeoutMs });
    return failed ? unhealthy(failed.failure) : success();
  }
  if (!grpc) return unknown('missing probe handler');
  const { port, service = '' } = grpc;
  const response = await prober.grpc({ host: target.address, port, service, timeoutMs });
  if ('failure' in response) return unhealthy(response.failure);
  if (response.serving === 'SERVING') return success();
  return unhealthy(`service unhealthy (responded with "${response.serving}")`);
}

const unknown = (output: string): ProbeOutcome => ({ type: 'probe.failed', output });

async function runHttpProbe(target: ProbeTarget, request: HttpProbeRequest): Promise<ProbeOutcome> {
  const response = await target.node.prober.http(request);
  if ('failure' in response) return unhealthy(response.failure);
  const { status, body } = response;
  if (status < 200 || status >= 400) return unhealthy(`HTTP probe failed with statuscode: ${status}`);
  if (status < 300) return success(body);
  return { ...success(body), warning: `Probe terminated redirects, Response body: ${body}` };
}

/** A timeout counts as a failure only if the runtime answered halfway through it and at its end. */
async function runExecProbe(
  target: ProbeTarget,
  command: readonly string[],
  seconds: number,
): Promise<ProbeOutcome> {
  const { node, containerId } = target;
  let checks: Promise<boolean>[] = [];
  const run = (runtime: Runtime) => {
    checks = [];
    const check = () => checks.push(answersWithin(runtime, node.clock, Math.max(1_000, seconds * 500)));
    const timers = [seconds * 500, seconds * 1_000].map((ms) => node.clock.after(ms, check));
    return runtime.execSync(containerId, command, seconds).finally(() => {
      for (const timer of timers) timer.cancel();
    });
  };
  try {
    const result = await node.runtime.call(run);
    return result.exitCode === 0 ? success(outputOf(result)) : unhealthy(outputOf(result));
  } catch (error) {
    if (runtimeErrorKind(error) !== 'timeout') return unknown(asTroupeError(error).message);
    if ((await Promise.all(checks)).includes(false)) return unknown('the container runtime did not answer');
    return unhealthy(`command timed out: "${command.join(' ')}" timed out after ${seconds}s`);
  }
}

/**
 * Runs a command in a container until it exits. The combined stdout and stderr is truncated to the maximum body size.
 */
export async function runCommand(
  { node, containerId }: CommandTarget,
  command: readonly string[],
  seconds: number,
): Promise<{ exitCode: number; output: string }> {
  const result = await node.runtime.call((runtime) => runtime.execSync(containerId, command, seconds));
  return { exitCode: result.exitCode, output: outputOf(result) };
}

function outputOf({ stdout, stderr }: ExecResult): string {
  return Buffer.concat([stdout, stderr]).subarray(0, MAX_PROBE_BODY_BYTES).toString('utf8');
}

/** Builds the request for an httpGet action, or returns an error message. */
export function buildHttpRequest(
  { container, address }: Pick<ProbeTarget, 'container' | 'address'>,
  { host, port: given, path = '/', scheme = 'HTTP', httpHeaders = [] }: HttpGetAction,
  timeoutMs: number,
): HttpProbeRequest | string {
  const port = resolveContainerPort(container, given);
  if (typeof port === 'string') return port;
  const whole = path.startsWith('/') ? path : `/${path}`;
  const headers = httpHeaders.map(({ name, value }) => ({ name, value }));
  return { scheme, host: host || address, port, path: whole, headers, timeoutMs };
}

/**
 * Resolves a port given as a number, a numeric string or a container port name. Returns an error message if it is
 * invalid.
 */
export function resolveContainerPort(container: Container, port: number | string): number | string {
  const named = container.ports?.find(({ name }) => name !== undefined && name === port);
  const number = named?.containerPort ?? Number(port);
  if (Number.isInteger(number) && number > 0 && number < 65_536) return number;
  return typeof port === 'number' || /^\d+$/.test(port)
    ? `invalid port number: ${port}`
    : `couldn't find port: "${port}" in container "${container.name}"`;
}

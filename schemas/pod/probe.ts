// The probes and lifecycle handlers of a container.
import type * as t from 'io-ts';
import { meta } from '../meta.ts';
import { anyText, choice, int32, int64, intOrString, text } from '../scalars.ts';
import { list, orZero, struct } from '../shape.ts';

export const execAction = struct(
  'ExecAction',
  {},
  {
    command: meta(list(text), {
      description: 'The program and its arguments; no shell.',
      listType: 'atomic',
    }),
  },
);

export const httpHeader = struct(
  'HTTPHeader',
  { name: meta(text, 'Name of the header.'), value: meta(anyText, 'Value of the header.') },
  {},
);

export const httpGetAction = struct(
  'HTTPGetAction',
  { port: meta(intOrString, 'Number or name of a container port.') },
  {
    host: meta(text, 'Host to send the request to; defaults to the pod IP.'),
    httpHeaders: meta(list(httpHeader), {
      description: 'Headers to send with the request.',
      listType: 'atomic',
    }),
    path: meta(text, { description: 'Path to request.', default: '/' }),
    scheme: meta(choice('HTTP', 'HTTPS'), { description: 'Protocol.', default: 'HTTP' }),
  },
);

export const tcpSocketAction = struct(
  'TCPSocketAction',
  { port: meta(intOrString, 'Number or name of a container port.') },
  { host: meta(text, 'Host to connect to; the address of the pod when empty.') },
);

export const grpcAction = struct(
  'GRPCAction',
  { port: meta(int32, 'Port of the gRPC health service.') },
  { service: meta(text, 'Name of the service to check.') },
);

export const sleepAction = struct('SleepAction', { seconds: meta(orZero(int64), 'How long to sleep.') }, {});

const probeTimes = {
  initialDelaySeconds: meta(int32, 'Seconds after the start of the container until the first probe.'),
  periodSeconds: meta(int32, { description: 'Seconds between probes.', default: 10 }),
  timeoutSeconds: meta(int32, { description: 'Seconds after which a probe times out.', default: 1 }),
  successThreshold: meta(int32, {
    description: 'Consecutive successes needed for the probe to pass.',
    default: 1,
  }),
  failureThreshold: meta(int32, {
    description: 'Consecutive failures needed for the probe to fail.',
    default: 3,
  }),
  terminationGracePeriodSeconds: meta(
    int64,
    "Overrides the pod's grace period when this probe terminates the container.",
  ),
};

export const probe = meta(
  struct(
    'Probe',
    {},
    {
      exec: meta(execAction, 'Succeeds when the command exits with 0.'),
      httpGet: meta(httpGetAction, 'Succeeds with a status from 200 to 399.'),
      tcpSocket: meta(tcpSocketAction, 'Succeeds when the port can be connected to.'),
      grpc: meta(grpcAction, 'Succeeds when the health service returns SERVING.'),
      ...probeTimes,
    },
  ),
  'A periodic health check of a container. Exactly one handler must be set.',
);

export const lifecycleHandler = struct(
  'LifecycleHandler',
  {},
  {
    exec: meta(execAction, 'Runs a command in the container.'),
    httpGet: meta(httpGetAction, 'Sends a GET request to the container.'),
    tcpSocket: tcpSocketAction,
    sleep: meta(sleepAction, 'Waits, for example until traffic has moved to other pods.'),
  },
);

export const lifecycle = struct(
  'Lifecycle',
  {},
  {
    postStart: meta(lifecycleHandler, 'Runs right after the container is created.'),
    preStop: meta(lifecycleHandler, 'Runs before the container is terminated.'),
    stopSignal: meta(text, 'Signal that stops the container. Not supported: the container will not start.'),
  },
);

export type Probe = t.TypeOf<typeof probe>;
export type Lifecycle = t.TypeOf<typeof lifecycle>;
export type LifecycleAction = t.TypeOf<typeof lifecycleHandler>;
export type HttpGetAction = t.TypeOf<typeof httpGetAction>;

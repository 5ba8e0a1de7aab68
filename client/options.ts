// Validates the options of `new Client`.
import type { World } from '../messaging/ports.ts';
import {
  atLeast,
  fields,
  hidden,
  mandatory,
  ofType,
  type Rule,
  text,
  withMethods,
} from '../schemas/options.ts';
import type { Requester } from './request.ts';
import type { ClientOptions } from './types.ts';

/** Programs spread a `World`, or another client's `raw.requester`, into the options. */
const SPREAD: Record<Exclude<keyof World | keyof Requester, keyof ClientOptions>, Rule> = {
  store: hidden,
  trace: hidden,
  tracer: hidden,
  onError: hidden,
  audit: hidden,
  connectApplication: hidden,
  worker: hidden,
  isSimulated: hidden,
  simulatedCallError: hidden,
  simulateInvocation: hidden,
  onStreamDelivery: hidden,
  simulateAction: hidden,
  onMutation: hidden,
  subjects: hidden,
  routes: hidden,
  signal: hidden,
};

export const CLIENT_OPTIONS = fields<ClientOptions>({
  bus: mandatory(withMethods('request', 'subscribe')),
  clock: mandatory(withMethods('now', 'monotonic', 'after', 'sleep')),
  random: mandatory(withMethods('next', 'below', 'uuid', 'token', 'fork')),
  cluster: mandatory(text),
  traceparent: ofType('function'),
  requestTimeoutMs: atLeast(0),
  pendingWriteMs: atLeast(0),
  onWarning: ofType('function'),
  onRetry: ofType('function'),
  onBehalfOf: hidden,
  sender: hidden,
  session: hidden,
  ...SPREAD,
});

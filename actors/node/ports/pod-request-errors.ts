// Errors of a request to a pod, shared by the real and the in-memory adapter. Pure.
import { TroupeError } from '../../../schemas/errors.ts';
import type { PodMessage, PodRequest } from './pod-requests.ts';

type Asked = Pick<PodRequest | PodMessage, 'host' | 'port' | 'timeoutMs' | 'mostBytes'>;

const placeOf = ({ host, port }: Asked) => `${host}:${port}`;

export function unreachable(asked: Asked, why: string): TroupeError {
  return new TroupeError('UNAVAILABLE', `the request to the pod at ${placeOf(asked)} failed: ${why}`);
}

export function late(asked: Asked): TroupeError {
  return new TroupeError(
    'TIMEOUT',
    `the pod at ${placeOf(asked)} did not respond within ${asked.timeoutMs} ms`,
  );
}

export function tooLarge(asked: Asked): TroupeError {
  const text = `the response from the pod at ${placeOf(asked)} exceeds ${asked.mostBytes} bytes`;
  return new TroupeError('TOO_LARGE', text);
}

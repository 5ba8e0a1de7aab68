// The input of each service in services.mjs.
import type { NatsTestOptions } from 'troupe/lab';

const orders = [1, 2, 3].map((id) => ({ id, cents: id }));
export const messages = orders.map((data) => ({ publish: 'orders.new', data }));
export const service = (...words: string[]) => [
  process.execPath,
  'specs/support/nats-programs/services.mjs',
  ...words,
];

export const INPUTS: Record<string, Partial<NatsTestOptions<'outage' | 'deploy'>>> = {
  shipper: { messages },
  invoices: { messages },
  fetcher: { messages },
  serial: { messages },
  latest: { messages, instances: 2 },
  charger: {
    messages,
    responders: [{ subject: 'stock.*', data: 'yes' }],
    http: [{ path: '/charges', status: 503, times: 1 }],
  },
  deposits: { messages: orders.map((data) => ({ request: 'deposit', data })) },
  cache: {
    messages: [
      { put: 'state.a', data: '1' },
      { put: 'state.b', data: '2' },
      { delete: 'state.b' },
      { request: 'read' },
    ],
  },
  ordered: { messages: [...messages, { request: 'read' }] },
  relay: {
    messages: orders.map((data) => ({ publish: 'ping.a', data })),
    skip: ['second-instance', 'deploy', 'outage'],
    accept: ['at-most-once'],
  },
  publisher: {},
};

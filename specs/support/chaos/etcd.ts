// A client of one etcd member, through its JSON gateway.
const encode = (text: string) => Buffer.from(text).toString('base64');

interface Status {
  readonly header: { readonly member_id: string };
  readonly leader: string;
  readonly raftTerm: string;
}

export function etcdClient({ host, port }: { host: string; port: number }) {
  async function call<T>(path: string, request: object): Promise<T> {
    const response = await fetch(`http://${host}:${port}/v3/${path}`, {
      method: 'POST',
      body: JSON.stringify(request),
    });
    if (!response.ok) throw new Error(await response.text());
    return (await response.json()) as T;
  }
  return {
    put: (key: string, value: number) => call('kv/put', { key: encode(key), value: encode(String(value)) }),
    async get(key: string, options: { serializable?: boolean } = {}): Promise<number> {
      const { kvs } = await call<{ kvs: [{ value: string }] }>('kv/range', { key: encode(key), ...options });
      return Number(Buffer.from(kvs[0].value, 'base64').toString());
    },
    /** Waits for the lock, and then holds it for ten minutes. */
    async lock(name: string): Promise<void> {
      const { ID } = await call<{ ID: string }>('lease/grant', { TTL: 600 });
      await call('lock/lock', { name: encode(name), lease: ID });
    },
    async status() {
      const { header, leader, raftTerm } = await call<Status>('maintenance/status', {});
      return { isLeader: header.member_id === leader, term: Number(raftTerm) };
    },
  };
}

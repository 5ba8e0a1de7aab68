import fc from 'fast-check';
import protobuf from 'protobufjs/minimal.js';
import { decodeBody, MAX_BODY_BYTES } from '../../../gateway/bodies/decode.ts';
import { REVIEWS } from '../../../schemas/access/reviews.ts';
import { SERVED_KINDS } from '../../../schemas/built-in-kinds.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { type Message, messagesOf, TABLES } from '../../../schemas/protobuf/messages.ts';

const GROUPS = new Map([...TABLES.keys()].map((version) => [version, messagesOf(version)!]));

const PROTOBUF = 'application/vnd.kubernetes.protobuf';
/** Protobuf fields by number: strings, integers, doubles, nested messages or repeated strings. */
interface Fields {
  readonly [number: number]: string | number | { double: number } | Fields | readonly string[];
}

function message(fields: Fields): Uint8Array {
  const writer = protobuf.Writer.create();
  for (const [number, given] of Object.entries(fields)) {
    for (const value of Array.isArray(given) ? given : [given]) {
      const head = Number(number) << 3;
      if (typeof value === 'number') writer.uint32(head).int64(value);
      else if (typeof value === 'string') writer.uint32(head | 2).string(value);
      else if ('double' in value) writer.uint32(head | 1).double(value.double);
      else writer.uint32(head | 2).bytes(message(value));
    }
  }
  return writer.finish();
}

const body = (apiVersion: string, kind: string, fields: Fields) =>
  Buffer.concat([Buffer.from('k8s\0'), message({ 1: { 1: apiVersion, 2: kind }, 2: fields })]);
const decoded = (apiVersion: string, kind: string, fields: Fields) =>
  decodeBody(body(apiVersion, kind, fields), PROTOBUF);
const pod = (spec: Fields) => (decoded('v1', 'Pod', { 2: spec }) as any).spec;

function refusalOf(act: () => unknown): string {
  try {
    act();
  } catch (error) {
    if (error instanceof TroupeError) return `${error.code} ${error.message}`;
    throw error;
  }
  return 'taken';
}

describe('protobuf field tables', () => {
  const typesOf = (fields: Message) =>
    [...fields.values()].map(({ type }) => type).filter((type) => /^[A-Z]/.test(type));

  test('cover every served kind, except those that Kubernetes does not have built in', () => {
    const missing = [...SERVED_KINDS, ...REVIEWS].filter(
      ({ apiVersion, kind }) => !GROUPS.get(apiVersion)?.has(kind),
    );
    expect(missing.map(({ kind }) => kind)).toEqual([
      'VolumeSnapshot',
      'VolumeSnapshotContent',
      'VolumeSnapshotClass',
      'DeadLetter',
      'BulkOperation',
      'NatsStream',
      'NatsConsumer',
      'NatsBucket',
    ]);
  });

  test('reference only defined messages', () => {
    const missing = [...GROUPS.values()].flatMap((messages) =>
      [...messages.values()].flatMap(typesOf).filter((type) => !messages.has(type)),
    );
    expect(missing).toEqual([]);
  });
});

test('a ResourceSlice in Protocol Buffers keeps attributes whose value is zero', () => {
  const device = { 1: 'gpu-0', 2: { 1: 'index', 2: { 2: 0 } }, 3: { 1: 'memory', 2: { 1: { 1: '8Gi' } } } };
  const spec = { 1: 'gpu.example.com', 2: { 1: 'n1', 2: 0, 3: 1 }, 3: 'n1', 6: device };
  expect(decoded('resource.k8s.io/v1', 'ResourceSlice', { 2: spec })).toMatchObject({
    spec: {
      driver: 'gpu.example.com',
      pool: { name: 'n1', generation: 0, resourceSliceCount: 1 },
      nodeName: 'n1',
      devices: [{ name: 'gpu-0', attributes: { index: { int: 0 } }, capacity: { memory: { value: '8Gi' } } }],
    },
  });
});

describe('a CustomResourceDefinition in Protocol Buffers', () => {
  const schemaOf = (schema: Fields) =>
    (
      decoded('apiextensions.k8s.io/v1', 'CustomResourceDefinition', {
        2: { 7: { 4: { 1: schema } } },
      }) as any
    ).spec.versions[0].schema.openAPIV3Schema;

  test('has the JSON form of each schema keyword', () => {
    const size = { 4: '', 8: { 1: '0' }, 9: { double: 1.5 }, 11: { double: 0 }, 20: { 1: 'null' }, 37: 0 };
    expect(schemaOf({ 29: { 1: 'size', 2: size }, 38: 1 })).toEqual({
      properties: { size: { default: 0, maximum: 1.5, minimum: 0, enum: [null] } },
      'x-kubernetes-preserve-unknown-fields': true,
    });
    expect(schemaOf({ 24: { 1: { 5: 'string' } }, 30: { 1: 0 } })).toEqual({
      items: { type: 'string' },
      additionalProperties: false,
    });
    expect(schemaOf({ 30: { 1: 1, 2: { 5: 'string' } } })).toEqual({
      additionalProperties: { type: 'string' },
    });
  });

  test('is refused if it is nested too deeply or has a bound that JSON cannot hold', () => {
    const deep = Array.from({ length: 200 }).reduce<Fields>((inner) => ({ 28: inner }), {});
    expect(refusalOf(() => schemaOf(deep))).toMatch(/BAD_REQUEST .*128 messages deep/);
    expect(refusalOf(() => schemaOf({ 9: { double: NaN } }))).toMatch(/maximum is not a finite number/);
  });
});

describe('Protocol Buffers', () => {
  test('omits zero values like the JSON form, but keeps those that are meaningful', () => {
    const cache = { 1: 'cache', 2: { 2: { 1: '' } } };
    expect(pod({ 1: cache, 3: '', 11: 0, 21: 0 })).toEqual({
      automountServiceAccountToken: false,
      volumes: [{ name: 'cache', emptyDir: {} }],
    });
    expect(decoded('scheduling.k8s.io/v1', 'PriorityClass', { 2: 0 })).toMatchObject({ value: 0 });
  });

  test('converts timestamps to their JSON form', () => {
    const metadata = { 8: {}, 9: { 1: 1_700_000_000 } };
    const event = decoded('v1', 'Event', { 1: metadata, 10: { 1: 1_700_000_000, 2: 12_345_678 } });
    expect(event).toMatchObject({
      metadata: { deletionTimestamp: '2023-11-14T22:13:20Z' },
      eventTime: '2023-11-14T22:13:20.012345Z',
    });
    expect(event).not.toHaveProperty('metadata.creationTimestamp');
  });

  test('converts int-or-string ports, quantities and bytes to their JSON form', () => {
    const service = (target: Fields) => decoded('v1', 'Service', { 2: { 1: { 3: 80, 4: target } } });
    expect(service({ 1: 1, 2: 0, 3: 'http' })).toMatchObject({
      spec: { ports: [{ port: 80, targetPort: 'http' }] },
    });
    expect(service({ 2: 8080 })).toMatchObject({ spec: { ports: [{ targetPort: 8080 }] } });
    expect(pod({ 32: { 1: 'cpu', 2: { 1: '500m' } } })).toEqual({ overhead: { cpu: '500m' } });
    expect(decoded('v1', 'Secret', { 2: { 1: 'a', 2: 'b' } })).toMatchObject({ data: { a: 'Yg==' } });
    expect(decoded('v1', 'Secret', { 2: { 1: 'empty' } })).toMatchObject({ data: { empty: '' } });
  });

  test('a __proto__ key does not change the prototype', () => {
    const object = decoded('v1', 'ConfigMap', { 1: { 11: { 1: '__proto__', 2: 'x' } } }) as any;
    expect(Object.keys(object.metadata.labels)).toEqual(['__proto__']);
  });

  test('skips the retired fields of older clients, and the new fields of newer ones', () => {
    const fields = { 1: { 1: 'a', 15: '' }, 3: '', 98: 7, 99: { 1: 'new' } };
    expect(decoded('networking.k8s.io/v1', 'NetworkPolicy', fields)).toEqual({
      apiVersion: 'networking.k8s.io/v1',
      kind: 'NetworkPolicy',
      metadata: { name: 'a' },
    });
  });

  test.each<[string, () => unknown]>([
    ['BAD_REQUEST .*Pod has a field with the number 0', () => decoded('v1', 'Pod', { 0: 'none' })],
    ['BAD_REQUEST .*PodSpec.hostNetwork is not of type bool', () => pod({ 11: 'yes' })],
    ['BAD_REQUEST .*PodSpec.priority is too large', () => pod({ 25: 2 ** 31 })],
    ['BAD_REQUEST .*PodSpec.nodeName is given twice', () => pod({ 10: ['a', 'b'] })],
    ['BAD_REQUEST .*the years 1 to 9999', () => decoded('v1', 'Pod', { 1: { 8: { 1: 2 ** 52 } } })],
    ['BAD_REQUEST .*begin with "k8s"', () => decodeBody(Buffer.from('{}'), PROTOBUF)],
    ['UNSUPPORTED no matches for kind "Sock" in version "v1"', () => decoded('v1', 'Sock', {})],
    ['UNSUPPORTED no matches for kind "Pod" in version "v2"', () => decoded('v2', 'Pod', {})],
  ])('fails with %s', (expected, act) => {
    expect(refusalOf(act)).toMatch(new RegExp(expected));
  });

  test('rejects corrupted bodies with API errors only', () => {
    const whole = body('v1', 'Pod', { 1: { 1: 'web' }, 2: { 2: { 1: 'c' } } });
    const broken = fc.tuple(fc.nat(whole.length - 1), fc.nat(255), fc.nat(whole.length));
    fc.assert(
      fc.property(broken, ([at, byte, length]) => {
        const bytes = Buffer.from(whole);
        bytes[at] = byte;
        const outcome = refusalOf(() => decodeBody(bytes.subarray(0, length), PROTOBUF));
        expect(outcome).toMatch(/^(taken|BAD_REQUEST|UNSUPPORTED)/);
      }),
      { numRuns: 2_000 },
    );
  });
});

describe('JSON and YAML', () => {
  const read = (text: string, type?: string) => decodeBody(Buffer.from(text), type);

  test.each([
    ['{"a":[1]}', undefined],
    ['{"a":[1]}', 'application/json; charset=utf-8'],
    ['{"a":[1]}', 'application/merge-patch+json'],
    ['{"a":[1]}', 'application/apply-patch+yaml'],
    ['a:\n- 1\n', 'application/yaml'],
  ])('decodes %j as %s', (text, type) => expect(read(text, type)).toEqual({ a: [1] }));

  test.each<[string, () => unknown]>([
    ['BAD_REQUEST .*not JSON$', () => read('{"password": hunter2}')],
    ['BAD_REQUEST .*not UTF-8', () => decodeBody(Buffer.from([0x22, 0xff, 0x22]))],
    ['BAD_REQUEST .*64 levels', () => read(`${'['.repeat(100_000)}${']'.repeat(100_000)}`)],
    ['BAD_REQUEST .*found 2', () => read('a: 1\n---\na: 2\n', 'application/yaml')],
    ['TOO_LARGE', () => decodeBody(Buffer.alloc(MAX_BODY_BYTES + 1))],
    ['UNSUPPORTED_MEDIA .*unknown format', () => read('<a/>', 'text/xml')],
  ])('fails with %s', (expected, act) => {
    expect(refusalOf(act)).toMatch(new RegExp(expected));
  });
});

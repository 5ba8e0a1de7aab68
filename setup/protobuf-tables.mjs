// Prints the tables of schemas/protobuf/fields from checkouts of Kubernetes' public repositories `api` and
// `apimachinery`:
//
//   node setup/protobuf-tables.mjs api apimachinery 'core/v1 Pod Service' 'apps/v1 Deployment'
//
// Run it when adding a kind or updating to a new Kubernetes version. Field numbers and types come from generated.proto.
// JSON names and `omitempty` come from the struct tags in types.go.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

const WIDTH = 108;
const SCALARS = ['string', 'int32', 'int64', 'bool', 'bytes'];
/** Messages that JSON encodes as a scalar or a list. fields/meta.ts defines them. */
const SPECIAL_MESSAGES = [
  'Time',
  'MicroTime',
  'Quantity',
  'IntOrString',
  'FieldsV1',
  'RawExtension',
  'ExtraValue',
];

const [api, machinery, ...wanted] = process.argv.slice(2);
const packages = new Map();
/** The formatted messages, by package and then by message name. */
const tables = new Map();

for (const group of wanted) {
  const [version, ...kinds] = group.split(' ');
  for (const kind of kinds) add(`k8s.io.api.${version.replace('/', '.')}`, kind);
}
for (const [name, messages] of tables) {
  process.stdout.write(`\n# ${name}\n${[...messages.values()].join('\n')}\n`);
}

/** Adds a message, and recursively the messages of its fields. */
function add(packageName, name) {
  if (!tables.has(packageName)) tables.set(packageName, new Map());
  const table = tables.get(packageName);
  if (table.has(name)) return;
  const fields = messagesOf(packageName).get(name);
  table.set(name, wrapped(name, fields.map(fieldText)));
  for (const { type } of fields) {
    const parts = type.replace(/^\./, '').split('.');
    const inner = parts.pop();
    if (![...SCALARS, ...SPECIAL_MESSAGES].includes(inner)) add(parts.join('.') || packageName, inner);
  }
}

function fieldText({ type, label, number, name, isPointer, omitsEmpty }) {
  const short = type.split('.').pop();
  const many = { optional: '', repeated: '[]' }[label] ?? '{}';
  const isAlwaysWritten = !omitsEmpty && (many !== '' || SCALARS.includes(short));
  const shown = `${short}${many}` === 'string' ? '' : `:${short}${many}`;
  return `${name || '*'}=${number}${shown}${isPointer ? '!' : isAlwaysWritten ? '~' : ''}`;
}

function wrapped(name, items) {
  const lines = [`${name}:`];
  for (const item of items) {
    if (lines.at(-1).length + item.length >= WIDTH) lines.push(' ');
    lines.push(`${lines.pop()} ${item}`);
  }
  return lines.join('\n');
}

/** Returns the fields of each message in a package, by message name. */
function messagesOf(packageName) {
  if (packages.has(packageName)) return packages.get(packageName);
  const folder = packageName.startsWith('k8s.io.api.')
    ? join(api, packageName.slice('k8s.io.api.'.length).replaceAll('.', '/'))
    : join(machinery, packageName.slice('k8s.io.apimachinery.'.length).replaceAll('.', '/'));
  const tags = tagsOf(readFileSync(join(folder, 'types.go'), 'utf8'));
  const messages = new Map();
  let current;
  for (const line of readFileSync(join(folder, 'generated.proto'), 'utf8').split('\n')) {
    current = /^message (\w+) \{/.exec(line)?.[1] ?? current;
    if (!messages.has(current)) messages.set(current, []);
    const field = /^ {2}(optional|repeated|map<string,) ([\w.]+)>? \w+ = (\d+);/.exec(line);
    if (!field) continue;
    const [, label, type, number] = field;
    messages.get(current).push({ label, type, number, ...tags.get(`${current} ${number}`) });
  }
  packages.set(packageName, messages);
  return messages;
}

/** Parses Go's struct tags, keyed by message and field number, such as `Pod 1`. An inlined field has an empty name. */
function tagsOf(source) {
  const tags = new Map();
  let current;
  for (const line of source.split('\n')) {
    current = /^type (\w+) struct/.exec(line)?.[1] ?? current;
    const tag = /^\s+(?:\w+\s+)?(\*?)[\w.[\]]+\s+`json:"([^",]*)([^"]*)".* protobuf:"\w+,(\d+)/.exec(line);
    if (!tag) continue;
    const [, pointer, name, options, number] = tag;
    tags.set(`${current} ${number}`, {
      name,
      isPointer: pointer !== '',
      omitsEmpty: options.includes('omitempty'),
    });
  }
  return tags;
}

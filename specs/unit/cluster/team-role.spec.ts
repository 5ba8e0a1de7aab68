// The Role of the guide to access control gives a team the discovery subjects of its own micro service, and no other's.
import { readFileSync } from 'node:fs';
import { parseAllDocuments } from 'yaml';
import { coversSubject, declaredGrant } from '../../../schemas/access/nats-grant.ts';

const objectsOf = (guide: string) =>
  [...readFileSync(`docs/guides/${guide}.md`, 'utf8').matchAll(/```yaml\n(.*?)```/gs)].flatMap(([, text]) =>
    parseAllDocuments(text!).map((one) => one.toJS()),
  );
/** The first clients also have `SCHEMA`. */
const VERBS = ['PING', 'INFO', 'STATS', 'SCHEMA'];
const discoveryOf = (name: string) =>
  VERBS.flatMap((verb) => [`$SRV.${verb}.${name}`, `$SRV.${verb}.${name}.8f3a`]);
const coveredBy = (patterns: readonly string[], subjects: readonly string[]) =>
  subjects.filter((subject) => patterns.some((one) => coversSubject(one, subject)));

const [role] = objectsOf('access-control');
const held = role.rules
  .filter(({ resources }: { resources: string[] }) => resources.includes('subjects'))
  .flatMap(({ resourceNames }: { resourceNames: string[] }) => resourceNames);
const { subscribe } = declaredGrant(objectsOf('nats-service')[0])!;

test("the guide's service has its discovery subjects, and the role may give them", () => {
  const needed = [...VERBS.map((verb) => `$SRV.${verb}`), ...discoveryOf('prices')];
  expect(coveredBy(subscribe, needed)).toEqual(needed);
  expect(coveredBy(held, subscribe)).toEqual(subscribe);
});

test("the role cannot give another service's", () => {
  expect(coveredBy(held, [...discoveryOf('payments'), '$SRV.>'])).toEqual([]);
});

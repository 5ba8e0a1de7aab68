// The description of a kind of object. A kind is data: to add one, write such a value and list it in built-in-kinds.ts.
import type { Column } from './columns/column.ts';
import type { JsonSchema } from './custom/json-schema.ts';
import type { PrinterColumn } from './custom/printer-columns.ts';
import type { Findings } from './findings.ts';
import type { KubeObject } from './object.ts';
import type { Shape } from './shape.ts';

/** `Own` is the type of the objects that the hooks receive. */
// biome-ignore lint/suspicious/noExplicitAny: a program's own `Kind` may read any field in its hooks.
export interface Kind<Plural extends string = string, Own = any> {
  readonly kind: string;
  readonly apiVersion: string;
  /** Names the kind in keys and subjects. For a custom kind it includes the group: `orders_example_dev`. */
  readonly plural: Plural;
  /** The plural in HTTP paths and on the command line, where it differs: `orders`. */
  readonly resource?: string;
  readonly singular: string;
  /** Default: the kind followed by `List`. */
  readonly listKind?: string;
  readonly shortNames: readonly string[];
  readonly namespaced: boolean;
  /** `all` puts the kind into `get all`. */
  readonly categories: readonly string[];
  readonly codec: Shape<Own>;
  /** The columns of `get`. Default: `printerColumns`, or name and age. */
  readonly columns?: readonly Column<Own>[];
  readonly printerColumns?: readonly PrinterColumn[];
  /** Default: a subresource. `inline`: an ordinary field, written with the rest of the object. */
  readonly status?: 'none' | 'inline';
  /** The metadata that a write of the status subresource can change. Default: labels and annotations. */
  readonly statusMetadata?: readonly ('labels' | 'annotations')[];
  /** A create keeps the status that it is given. */
  readonly createsWithStatus?: true;
  /** A deletion waits for `gracePeriodSeconds`, by default `spec.terminationGracePeriodSeconds`. */
  readonly hasGracePeriod?: true;
  /** Validation limits its values to 1 MiB, which JSON escapes can make six times as long, so it may be larger. */
  readonly hasLargeValues?: true;
  /** Its objects are the namespaces of other kinds' objects. */
  readonly isNamespace?: true;
  /** Present when the kind has the scale subresource. */
  readonly scale?: ScalePaths;
  /** The served versions, the preferred one first. Each further version of a built-in kind sets `resource`. */
  readonly versions?: readonly Kind[];
  /** Converts an object of another version to this one. Default: only `apiVersion` changes. */
  readonly convert?: (object: Own) => KubeObject;
  /** Set by a host when a webhook converts the versions. `convert` then returns its object unchanged. */
  readonly convertAll?: ConvertAll;
  /** Applies the current schema of this version to a stored object. Returns the same object if nothing changes. */
  readonly onRead?: (object: KubeObject) => KubeObject;
  /** Maps a field of `selectableFields` to its path in the stored version. */
  readonly storedField?: (field: string) => string;
  /** For a custom kind: its schema, and the revision of its definition. */
  readonly jsonSchema?: JsonSchema;
  readonly revision?: number;
  /** For a custom kind: the `apiVersion` in which its objects are stored. */
  readonly storageVersion?: string;
  /** Returned with every write of a kind that is only stored, and with writes and reads of a deprecated version. */
  readonly warning?: string;
  /** Fields of `--field-selector`, besides metadata.name and metadata.namespace. */
  readonly selectableFields?: readonly string[];
  /** A user's kind, for which the field selector `state` matches the state of the machine. */
  readonly isSelectableByState?: boolean;
  /** Validates names of this kind. Default: a DNS subdomain. */
  readonly nameErrors?: (name: string) => readonly string[];
  /** @internal For a kind from `defineHandlers`: what each type of event calls. */
  readonly functions?: ReadonlyMap<string, 'handler' | 'query'>;
  /** @internal The types of the events that have a reply and no transition. */
  readonly queries?: readonly string[];
  /** Sets defaults in place, in the caller's decoded copy. */
  readonly defaults?: (object: Own) => Own;
  /** Reports values that are not allowed. Runs on decoded objects with defaults. An update passes `stored`. */
  readonly rules?: (object: Own, findings: Findings, stored?: KubeObject) => void;
  /** Paths whose values never appear in errors, dead letters or Events. */
  readonly confidential?: readonly string[];
  /** Returns the object in a form that is safe to log; the input may be unvalidated. For confidential kinds. */
  readonly redact?: (object: KubeObject) => KubeObject;
  /** Carries over or drops fields of the stored object before an update is decoded. `wanted` is unvalidated. */
  readonly prepareUpdate?: (before: Own, wanted: Own) => KubeObject;
  /** Reports changes that are not allowed. */
  readonly updateRules?: (before: Own, after: Own, findings: Findings) => void;
  /** @internal True for a stored default that a create or apply of the same name replaces. */
  readonly isPlaceholder?: (object: KubeObject) => boolean;
}

export type ConvertAll = (objects: readonly KubeObject[]) => Promise<KubeObject[]>;

export interface ScalePaths {
  readonly specReplicasPath: string;
  readonly statusReplicasPath: string;
  readonly labelSelectorPath?: string;
}

export const REPLICAS: ScalePaths = {
  specReplicasPath: '.spec.replicas',
  statusReplicasPath: '.status.replicas',
  labelSelectorPath: '.spec.selector',
};

/** Empty for the core group. */
export function groupOf({ apiVersion }: Pick<Kind, 'apiVersion'>): string {
  return apiVersion.slice(0, Math.max(0, apiVersion.indexOf('/')));
}

export function versionOf({ apiVersion }: Pick<Kind, 'apiVersion'>): string {
  return apiVersion.slice(apiVersion.indexOf('/') + 1);
}

export function resourceOf({ resource, plural }: Kind): string {
  return resource ?? plural;
}

export function listKindOf({ kind, listKind }: Kind): string {
  return listKind ?? `${kind}List`;
}

/** A stored object as clients of this version see it. A conversion webhook, if it is needed, runs afterwards. */
export function asServed(stored: KubeObject, kind: Kind): KubeObject {
  const object = inVersion(stored, kind);
  return kind.onRead && object.apiVersion === kind.apiVersion ? kind.onRead(object) : object;
}

/** Converts the object to the given version of its kind. */
export function inVersion(object: KubeObject, { apiVersion, convert }: Kind): KubeObject {
  return object.apiVersion === apiVersion ? object : (convert?.(object) ?? { ...object, apiVersion });
}

/** Like {@link inVersion}, but calls the kind's conversion webhook if it has one. */
export async function converted(object: KubeObject, kind: Kind): Promise<KubeObject> {
  return kind.convertAll ? (await kind.convertAll([object]))[0]! : inVersion(object, kind);
}

export type { KubeObject };

export function hasStatusSubresource({ status }: Kind): boolean {
  return status !== 'none' && status !== 'inline';
}

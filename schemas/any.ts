// The uses of `any` that recur in the source. Each has a name and a reason; Biome rejects all others.
import type { KubeObject } from './object.ts';

/**
 * A type argument or callback parameter that stands for every type: in a constraint, in a table of values with
 * different types, or as the default of a public type.
 */
// biome-ignore lint/suspicious/noExplicitAny: `unknown` does not match a type that is both read and written.
export type AnyType = any;

/** Data without a static type, whose reader checks the fields it uses: a gRPC message, parsed JSON, a CEL value. */
// biome-ignore lint/suspicious/noExplicitAny: the shape comes from a .proto file or a peer at run time.
export type Untyped = any;

/** An object whose kind is known only at run time. The compiler does not check its spec and status. */
export type UntypedObject = KubeObject<Untyped, Untyped>;

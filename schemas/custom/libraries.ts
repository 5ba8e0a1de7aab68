// The libraries that validate custom resources, loaded on first use.
import type { Ajv, Options } from 'ajv';
import { loadPackage as load } from './load-package.ts';

/** The operation codes of a compiled pattern. */
interface Re2Instructions
  extends Record<'MATCH' | 'ALT' | 'ALT_MATCH' | 'NOP' | 'CAPTURE' | 'EMPTY_WIDTH', number> {
  isRuneOp(op: number): boolean;
}

/** The package has only the picked exports, which `USED_EXPORTS` in setup/bundle-vendor.mjs lists too. */
export interface Libraries {
  readonly cel: typeof import('@bufbuild/cel');
  readonly celExtensions: typeof import('@bufbuild/cel/ext');
  readonly protobuf: Pick<
    typeof import('@bufbuild/protobuf'),
    'create' | 'createFileRegistry' | 'createRegistry'
  >;
  readonly reflection: Pick<typeof import('@bufbuild/protobuf/reflect'), 'reflect'>;
  readonly wellKnown: Pick<
    typeof import('@bufbuild/protobuf/wkt'),
    'FileDescriptorProtoSchema' | 'timestampFromMs'
  >;
  readonly re2: typeof import('@bufbuild/re2');
  /** The number of instructions that a pattern would compile to. Throws for bad syntax. */
  readonly programSize: (pattern: string) => number;
  /** The kinds of instructions, and the test for the assertions that hold between two characters. */
  readonly re2Machine: {
    readonly Inst: Re2Instructions;
    emptyOpContext(before: number, after: number): number;
  };
  readonly newAjv: (matches: (pattern: string, text: string) => boolean) => Ajv;
}

let loaded: Libraries | undefined;

export function libraries(): Libraries {
  if (loaded) return loaded;
  const [{ Ajv }, { default: addFormats }] = [load('ajv'), load('ajv-formats')];
  // The package does not export its parser. Its version is pinned.
  const re2Module = (file: string) => load('@bufbuild/re2', file);
  const [{ Parser }, { PERL }] = [re2Module('./Parser.js'), re2Module('./RE2Flags.js')];
  const options: Options = {
    strict: false,
    logger: false,
    meta: false,
    validateSchema: false,
    ownProperties: true,
    multipleOfPrecision: 9,
  };
  const formats = ['byte', 'date', 'date-time', 'email', 'hostname', 'int32', 'ipv4', 'ipv6', 'uuid'];
  loaded = {
    cel: load('@bufbuild/cel'),
    celExtensions: load('@bufbuild/cel/ext'),
    protobuf: load('@bufbuild/protobuf'),
    reflection: load('@bufbuild/protobuf/reflect'),
    wellKnown: load('@bufbuild/protobuf/wkt'),
    re2: load('@bufbuild/re2'),
    programSize: (pattern) => new Parser(pattern, PERL).calcSize(Parser.parse(pattern, PERL)),
    re2Machine: { Inst: re2Module('./Inst.js').Inst, emptyOpContext: re2Module('./Utils.js').emptyOpContext },
    newAjv(matches) {
      // Ajv distinguishes patterns by `toString`.
      const regExp = (pattern: string) => ({
        test: (text: string) => matches(pattern, text),
        toString: () => pattern,
      });
      const code = { regExp: Object.assign(regExp, { code: 're2' }) };
      return addFormats(new Ajv({ ...options, code }), formats);
    },
  };
  return loaded;
}

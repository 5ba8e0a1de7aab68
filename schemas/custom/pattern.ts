// RE2 patterns, charged to the running budget. RE2 has the syntax that Kubernetes uses and matches in linear time, but
// with a factor of the program's size, and a short pattern can compile to millions of instructions.
import type { RE2JS } from '@bufbuild/re2';
import { charge, currentPass } from './budget.ts';
import { libraries } from './libraries.ts';

type Engine = ReturnType<ReturnType<typeof RE2JS.compile>['re2']>;
type Program = Engine['prog'];
type Matcher = ((text: string) => boolean) & { readonly program: Program };

const INSTRUCTION_COST = 25;
const UNICODE_CLASS_COST = 20_000;
/** The parser folds the case of a range one code point at a time. */
const FOLDED_RANGE_COST = 800_000;
/** The cached programs may have cost this much to compile, which bounds their size at a few megabytes. */
const MAX_CACHED_COST = 1_000_000;

/** A matcher caches its states, which changes what a match costs. So no matcher outlives its pass. */
const matchersByPass = new WeakMap<object, Map<string, Matcher>>();
/** Programs have no state, and each pass is charged as if it had compiled them. */
const programs = new Map<string, { readonly engine: Engine; readonly size: number }>();
let cachedCost = 0;

/** Throws for bad syntax. */
export function matcherFor(pattern: string): Matcher {
  const pass = currentPass() ?? {};
  const matchers = matchersByPass.get(pass) ?? new Map<string, Matcher>();
  if (matchers.size === 0) matchersByPass.set(pass, matchers);
  charge(pattern.length / 16);
  if (!matchers.has(pattern)) matchers.set(pattern, compile(pattern));
  return matchers.get(pattern)!;
}

function compile(pattern: string): Matcher {
  const { engine, size } = chargedProgram(pattern);
  const own: Engine = Object.create(engine);
  own.dfa = new (engine.dfa.constructor as new (program: Program) => Engine['dfa'])(engine.prog);
  const matches = (text: string) => {
    // The text is first searched for each literal of the pattern.
    charge(text.length * (1 + size / 200));
    return own.match(text);
  };
  return Object.assign(matches, { program: engine.prog });
}

function chargedProgram(pattern: string): { engine: Engine; size: number } {
  const { re2, programSize } = libraries();
  const parsing = parsingCost(pattern);
  charge(parsing);
  const known = programs.get(pattern);
  const size = known?.size ?? programSize(pattern);
  charge(size * INSTRUCTION_COST);
  if (known) return known;
  const engine = re2.RE2JS.compile(pattern).re2();
  // Every step of a match that is not cached reads an instruction.
  const read = engine.prog.getInst.bind(engine.prog);
  engine.prog.getInst = (at) => {
    charge(1);
    return read(at);
  };
  const cost = parsing + size * INSTRUCTION_COST;
  if (cost > MAX_CACHED_COST) return { engine, size };
  if (cachedCost + cost > MAX_CACHED_COST) {
    programs.clear();
    cachedCost = 0;
  }
  cachedCost += cost;
  programs.set(pattern, { engine, size });
  return { engine, size };
}

/** The successive matches that do not overlap. A negative `limit` means all. */
export function findAll(pattern: string, text: string, limit: number): string[] {
  const { program } = matcherFor(pattern);
  const found: string[] = [];
  let [from, previousEnd] = [0, -1];
  while (from <= text.length && found.length !== limit) {
    const [start, end] = firstMatch(program, text, from) ?? [];
    if (end === undefined) break;
    // An empty match right after another match does not count.
    if (end !== previousEnd) found.push(text.slice(start, end));
    previousEnd = end;
    from = end > from ? end : from + widthAt(text, from);
  }
  return found;
}

const widthAt = (text: string, at: number) => ((text.codePointAt(at) ?? 0) > 0xffff ? 2 : 1);

/** The library reports only whether a text matches. This runs its program with threads in order of priority. */
function firstMatch(program: Program, text: string, from: number): [start: number, end: number] | undefined {
  const { Inst, emptyOpContext } = libraries().re2Machine;
  let match: [number, number] | undefined;
  let threads: [instruction: number, start: number][] = [];
  for (let at = from; at <= text.length && (!match || threads.length > 0); at += widthAt(text, at)) {
    const character = text.codePointAt(at) ?? -1;
    const context = emptyOpContext(text.codePointAt(at - 1) ?? -1, character);
    if (!match) threads.push([program.start, at]);
    const [stack, visited] = [threads.reverse(), new Set<number>()];
    threads = [];
    while (stack.length > 0) {
      const [index, start] = stack.pop()!;
      charge(3);
      if (visited.has(index)) continue;
      visited.add(index);
      const instruction = program.getInst(index);
      const { op, out, arg } = instruction;
      if (op === Inst.MATCH) {
        match = [start, at];
        break;
      }
      if (op === Inst.ALT || op === Inst.ALT_MATCH) stack.push([arg, start], [out, start]);
      else if (op === Inst.NOP || op === Inst.CAPTURE || (op === Inst.EMPTY_WIDTH && (arg & ~context) === 0))
        stack.push([out, start]);
      else if (Inst.isRuneOp(op) && instruction.matchRune(character)) threads.push([out, start]);
    }
  }
  return match;
}

function parsingCost(pattern: string): number {
  const count = (form: RegExp) => pattern.match(form)?.length ?? 0;
  const foldedRanges = /\(\?[msU]*i/.test(pattern) ? count(/-(\\x\{|[\u0100-\uffff])/g) : 0;
  const plain = 1_000 + pattern.length * (50 + pattern.length / 100);
  return plain + count(/\\p/gi) * UNICODE_CLASS_COST + foldedRanges * FOLDED_RANGE_COST;
}

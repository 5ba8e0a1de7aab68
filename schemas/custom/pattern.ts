// RE2 patterns, charged to the running budget. RE2 has the syntax that Kubernetes uses and matches in linear time, but
// with a factor of the program's size, and a short pattern can compile to millions of instructions.
import { charge, currentPass } from './budget.ts';
import { libraries } from './libraries.ts';

type Matcher = (text: string) => boolean;

const INSTRUCTION_COST = 25;
const UNICODE_CLASS_COST = 20_000;
/** The parser folds the case of a range one code point at a time. */
const FOLDED_RANGE_COST = 800_000;

/** A matcher caches its states, which changes what a match costs. So no matcher outlives its pass. */
const matchersByPass = new WeakMap<object, Map<string, Matcher>>();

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
  const { re2, programSize } = libraries();
  charge(parsingCost(pattern));
  const size = programSize(pattern);
  charge(size * INSTRUCTION_COST);
  const compiled = re2.RE2JS.compile(pattern);
  // Every step of a match that is not cached reads an instruction.
  const { prog } = compiled.re2();
  const read = prog.getInst.bind(prog);
  prog.getInst = (at) => {
    charge(1);
    return read(at);
  };
  return (text) => {
    // The text is first searched for each literal of the pattern.
    charge(text.length * (1 + size / 200));
    return compiled.test(text);
  };
}

function parsingCost(pattern: string): number {
  const count = (form: RegExp) => pattern.match(form)?.length ?? 0;
  const foldedRanges = /\(\?[msU]*i/.test(pattern) ? count(/-(\\x\{|[\u0100-\uffff])/g) : 0;
  const plain = 1_000 + pattern.length * (50 + pattern.length / 100);
  return plain + count(/\\p/gi) * UNICODE_CLASS_COST + foldedRanges * FOLDED_RANGE_COST;
}

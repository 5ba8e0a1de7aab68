// A Buffer is a Uint8Array whose slice() does not copy. Real adapters give Buffers. Simulated ones give plain arrays
// unless they were given a Buffer, and users' tests depend on that, since `toEqual` compares the class.

/** Troupe's own specs turn this on, to find code that fails with the Buffers of a real adapter. */
export const simulatedBytes = { areBuffers: false };

/** Like `slice()`, but it also copies a Buffer. The copy has the same class. */
export function copyBytes(bytes: Uint8Array, start?: number, end?: number): Uint8Array {
  return Uint8Array.prototype.slice.call(bytes, start, end);
}

/** What a simulated adapter gives where the real one gives a Buffer. It shares the memory of `bytes`. */
export function asSimulated(bytes: Uint8Array): Uint8Array {
  return simulatedBytes.areBuffers ? Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length) : bytes;
}

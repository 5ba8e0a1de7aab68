// Simulates a newer Troupe version when it is preloaded into the compiled, unbundled command. It adds one Pod record
// version, whose upgrade and downgrade change nothing.
const { Pod } = await import(new URL('../../dist/actors/pod/actor.js', import.meta.url));
const same = (record) => record;
Object.assign(Pod, { upgrades: [{ name: 'same', up: same, down: same }] });

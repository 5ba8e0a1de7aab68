// The tables of NetworkPolicies in the kernel, in a network namespace of their own.
import { policyScript } from '../../drivers/firewall/table.ts';
import { runProgram } from '../../messaging/system/programs.ts';

const BRIDGE = 'troupe000000000';
/** 0.9.0 has all rules in one table. */
const EARLIER = `table inet ${BRIDGE}-policy {
  chain ingress-10.244.0.9 { drop; }
  chain ingress { ip daddr 10.244.0.9 goto ingress-10.244.0.9; }
  chain postrouting { type filter hook postrouting priority 90; policy accept; jump ingress; }
}`;

/** Loads each script as one transaction, and resolves to the rules. */
async function rulesAfter(...scripts: string[]): Promise<string> {
  const load = 'for script; do printf "%s\\n" "$script" | nft -f -; done; nft list ruleset';
  const { stdout, stderr } = await runProgram('unshare', ['--net', 'sh', '-ec', load, 'sh', ...scripts]);
  expect(stderr).toBe('');
  return stdout;
}

test('one transaction replaces the table of 0.9.0, and leaves none of its rules', async () => {
  const script = policyScript(BRIDGE, { pods: [{ ip: '10.244.0.2', ingress: [] }], addressSets: [] });
  const rules = await rulesAfter(EARLIER, script);
  expect(rules).toBe(await rulesAfter(script));
  expect(rules).toContain('ip daddr 10.244.0.2 goto ingress-10.244.0.2');
  expect(rules).toContain(`meta nfproto ipv6 oifname "${BRIDGE}" drop`);
});

// The unit that starts a lab's member at boot. The machine's init restarts every unit that exits.
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { memberUnit } from '../../../lab/machines/members.ts';
import type { LabPlan } from '../../../lab/machines/plan.ts';

const directory = mkdtempSync(join(tmpdir(), 'troupe-unit-'));
afterAll(() => rmSync(directory, { recursive: true }));

test('it outlives a supervisor that fails, so that none starts while `down` erases a removed member', () => {
  mkdirSync(join(directory, 'n1'));
  writeFileSync(join(directory, 'n1/up.json'), '{}');
  writeFileSync(join(directory, 'sleep'), '#!/bin/sh\necho sleep "$@"', { mode: 0o755 });
  const unit = memberUnit({ directory } as LabPlan, 'n1');
  const boot = unit.slice(unit.indexOf('-c'), unit.indexOf(process.execPath));
  const supervisor = ['/bin/sh', '-c', 'echo removed >&2; exit 1'];
  const { stdout } = spawnSync('/bin/sh', [...boot, ...supervisor], { env: { PATH: directory } });
  expect(readFileSync(join(directory, 'n1/up.log'), 'utf8')).toBe('removed\n');
  expect(String(stdout)).toBe('sleep infinity\n');
});

/**
 * Simulates a user at a command line, with their own folder and configuration, which are removed after the
 * test.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { type CommandOptions, type CommandResult, runCommand } from './command.ts';

export class ShellUser {
  readonly home = mkdtempSync(join(tmpdir(), 'ringkeep-user-'));
  readonly config = join(this.home, '.config/ringkeep/config.json');
  readonly env: NodeJS.ProcessEnv = { PATH: process.env.PATH, HOME: this.home };

  constructor() {
    onTestFinished(() => rmSync(this.home, { recursive: true, force: true }));
  }

  /** Runs `ringkeep CALL`, whose words are parted by spaces. */
  run(call: string, options: CommandOptions = {}): Promise<CommandResult> {
    return runCommand(call.split(' '), { cwd: this.home, ...options, env: { ...this.env, ...options.env } });
  }

  /** Returns the output of a call that must succeed. */
  async ok(call: string, options?: CommandOptions): Promise<string> {
    const { status, stdout, stderr } = await this.run(call, options);
    expect(status, `${call}\n${stderr}`).toBe(0);
    return stdout;
  }

  async json(call: string, options?: CommandOptions) {
    return JSON.parse(await this.ok(`${call} --json`, options));
  }

  /** Returns the error message of a call that must fail. */
  async refused(call: string, options?: CommandOptions): Promise<string> {
    const { status, stderr } = await this.run(call, options);
    expect(status, call).not.toBe(0);
    return stderr;
  }

  /** Writes a file into the folder; returns its path. */
  write(name: string, content: string | Uint8Array): string {
    writeFileSync(join(this.home, name), content);
    return join(this.home, name);
  }
}

/**
 * A setup file of every vitest project. It gives each test file a configuration file of its own, so that its commands
 * do not know of the clusters that other test files run at the same time.
 */
import { randomUUID } from 'node:crypto';
import { dirname, join } from 'node:path';

process.env.RINGKEEP_CONFIG = join(dirname(process.env.RINGKEEP_CONFIG!), `${randomUUID()}.json`);

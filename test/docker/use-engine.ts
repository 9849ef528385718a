/** Points testcontainers and Docker's programs at the engine of the global setup. */
import { inject } from 'vitest';

const engine = inject('engine');
process.env.TESTCONTAINERS_RYUK_DISABLED = 'true';
process.env.DOCKER_HOST = engine.host;
// Its ports are here, also where this is a container itself.
if (engine.host.startsWith('unix:')) process.env.TESTCONTAINERS_HOST_OVERRIDE = '127.0.0.1';

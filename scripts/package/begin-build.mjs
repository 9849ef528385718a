/** The first step of `npm run build`: an interrupted build must not count as current. */
import { beginBuild } from './sources.mjs';

beginBuild();

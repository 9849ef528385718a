/**
 * Runs before a unit test that has to catch a mutant, in its worker: a property meets the same cases every time, so that no catch
 * depends on luck. Nobody reads the counterexample, so it is not shrunk.
 */
import fc from 'fast-check';

fc.configureGlobal({ seed: 1, endOnFailure: true });

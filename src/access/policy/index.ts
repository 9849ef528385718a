/** This module defines a cluster's access policy, how it is changed, and what it allows. It does no I/O. */
export * from './changes.ts';
export * from './managed-rights.ts';
export * from './policy.ts';
export * from './removals.ts';
export * from './requests.ts';
export * from './rights.ts';

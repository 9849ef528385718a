/** Who may do what: the policy of a cluster, how it is changed, and what it allows. Pure. */
export * from './changes.ts';
export * from './policy.ts';
export * from './requests.ts';
export * from './rights.ts';

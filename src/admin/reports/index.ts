/** Builds the reports that operators see from the replies of routers and nodes. This module does no I/O. */
export * from './cluster-status.ts';
export * from './hot-figures.ts';
export * from './hot-totals.ts';
export * from './moves-summary.ts';
export * from './transaction-figures.ts';

/** What the operating system offers to make faults with: mounts, network namespaces, resource limits, strace. */
export { missingPowerDisk, missingTmpfsDisk, PowerDisk, TmpfsDisk } from './mounts.ts';
export { Namespaces, type Rules, type Verdict } from './namespaces.ts';
export { limitOf, setLimit } from './resource-limits.ts';
export { TamperedCalls, type Tampering } from './system-calls.ts';
export { findProgram, missingPrograms, missingTracing, runProgram } from './tools.ts';

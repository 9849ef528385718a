/**
 * The entry point of `'ringkeep/level'`: a database for any code written against abstract-level. This file
 * contains only exports. As in the SDK, the triple-slash reference keeps Node's types in the published
 * declarations.
 */
/// <reference types="node" preserve="true" />
export { LevelError } from './errors.ts';
export { RingkeepLevel, type RingkeepLevelOptions } from './level.ts';

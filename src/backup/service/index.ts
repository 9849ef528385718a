/** The backup service, which `ringkeep backup run` starts. Start reading at service.ts. */
export { runBackupService } from './service.ts';

/** Asks a cluster's processes for their state. */
export { awaitEtcdCheck, nullIfUnanswered, surveyFacts } from './health-survey.ts';

/** Starts the environment that the manual's pages on Kubernetes assume. */
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { onTestFailed, onTestFinished } from 'vitest';
import { ManualReader } from '../support/manual-examples.ts';
import { ControlPlane, ROOT } from './control-plane.ts';
import { Kubelet } from './kubelet.ts';

/** Starts a Kubernetes cluster, and sets up a reader in a checkout as its administrator. */
export async function startKubernetes() {
  const plane = await ControlPlane.start();
  onTestFinished(() => plane.stop());
  const kubelet = new Kubelet(plane, 'ringkeep');
  onTestFinished(() => kubelet.stop());
  onTestFailed(() => console.log(kubelet.describe()));
  const reader = new ManualReader();
  reader.env.KUBECONFIG = plane.env.KUBECONFIG;
  reader.env.PATH = `${join(import.meta.dirname, 'stand-ins')}:${reader.env.PATH}`;
  symlinkSync(join(ROOT, 'deploy'), join(reader.home, 'deploy'));
  return { plane, kubelet, reader };
}

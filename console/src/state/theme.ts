/** Chooses between the light and the dark theme. The system's setting applies until the user picks the other one. */
import { Store } from './store.ts';

const SETTING = 'ringkeep.theme';
const systemIsDark = matchMedia('(prefers-color-scheme: dark)');
const systemTheme = () => (systemIsDark.matches ? 'dark' : 'light');

export const theme = new Store<string>('light');

/** Applies the theme that is saved, or else the system's. */
export function applyTheme(): void {
  document.documentElement.dataset.theme = localStorage.getItem(SETTING) ?? systemTheme();
  theme.set(document.documentElement.dataset.theme);
  systemIsDark.addEventListener('change', applyTheme);
}

/** Switches to the other theme. */
export function toggleTheme(): void {
  const next = theme.value === 'dark' ? 'light' : 'dark';
  if (next === systemTheme()) localStorage.removeItem(SETTING);
  else localStorage.setItem(SETTING, next);
  applyTheme();
}

/** Returns the current color of a CSS variable, for a canvas, which cannot resolve `light-dark()` itself. */
export function resolveColor(name: string): string {
  const probe = document.body.appendChild(document.createElement('span'));
  probe.style.color = `var(--${name})`;
  const { color } = getComputedStyle(probe);
  probe.remove();
  return color;
}

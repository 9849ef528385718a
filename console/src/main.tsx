/** Starts the console. It runs in the browser, and uses only the gateway's public HTTP API. */
import 'uplot/dist/uPlot.min.css';
import './styles/base.css';
import './styles/shell.css';
import './styles/controls.css';
import './styles/panels.css';
import './styles/keys.css';
import './styles/charts.css';
import './styles/cluster.css';
import './styles/queues.css';
import './styles/playground.css';
import { render } from 'preact';
import { App } from './app.tsx';
import { followLocation } from './state/route.ts';
import { acceptLinkToken, startSession } from './state/session.ts';
import { applyTheme } from './state/theme.ts';

applyTheme();
followLocation(acceptLinkToken);
startSession();
render(<App />, document.getElementById('app')!);

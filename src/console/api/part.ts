/** The HTTP API. Each endpoint calls an operation with the caller's own connection, so it enforces no rule itself. */
import { historyOf } from '../history/part.ts';
import { sendJson } from '../http/problems.ts';
import type { Route, StartPart } from '../part.ts';
import { approvalEndpoints } from './approvals.ts';
import { apiRoot } from './endpoint.ts';
import { historyEndpoints } from './history.ts';
import { pageEndpoints } from './pages.ts';
import { planEndpoints } from './plans.ts';
import { runEvents } from './run-events.ts';
import { runLog } from './run-log.ts';
import { runEndpoints } from './runs.ts';
import { siteEndpoints } from './site.ts';

export const startApi: StartPart = async (host) => {
  const history = await historyOf(host);
  const endpoints = [
    ...planEndpoints,
    ...runEndpoints,
    runEvents,
    runLog(history),
    ...approvalEndpoints,
    ...historyEndpoints(history),
    ...siteEndpoints,
    ...pageEndpoints,
  ];
  let document: object | undefined;
  const openApi: Route = {
    method: 'GET',
    path: `${apiRoot}/openapi.json`,
    isPublic: true,
    handle: async ({ response }) => {
      // The document is built on the first request for it.
      if (document === undefined) {
        const { openApiDocument } = await import('./openapi.ts');
        document = openApiDocument(endpoints);
      }
      return sendJson(response, 200, document);
    },
  };
  return { routes: [openApi, ...endpoints.map(({ route }) => route)] };
};

/** The address of an incident's page. It names the cluster, because a link may be opened in another cluster's dashboard. */
import type { Topic } from '../../models/index.ts';
import type { Snapshot } from './snapshot.ts';

export type IncidentAddress = Extract<Topic, { readonly kind: 'incident' }>;

type Cluster = Pick<Snapshot['facts'], 'clusterName' | 'clusterId'>;

const clusterIdPrefix = (clusterId: string): string => clusterId.slice(0, 8);

/** Identifies the cluster in links, as in `web-site.1a2b3c4d`. The name is only for people; the id's prefix survives renaming. */
const clusterLabel = ({ clusterName, clusterId }: Cluster): string => {
  const name = clusterName
    .toLowerCase()
    .replaceAll(/[^a-z0-9]+/g, '-')
    .replaceAll(/^-|-$/g, '');
  return [name, clusterIdPrefix(clusterId)].filter((part) => part !== '').join('.');
};

/** If the incident has occurred several times, `atMs` selects one occurrence by its start. */
export const incidentAddress = (cluster: Cluster, id: string, atMs?: number): IncidentAddress => ({
  kind: 'incident',
  cluster: clusterLabel(cluster),
  id,
  ...(atMs !== undefined && { atMs }),
});

export const isAddressInCluster = (address: IncidentAddress, { clusterId }: Cluster): boolean =>
  address.cluster.endsWith(clusterIdPrefix(clusterId));

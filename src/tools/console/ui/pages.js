// The pages by the last segment of their addresses, and the sections of the sidebar.

import { accessPage } from './pages/access.js';
import { actorsPage } from './pages/actors.js';
import { clientsPage } from './pages/clients.js';
import { connectorsPage } from './pages/connectors.js';
import { groupPage } from './pages/group.js';
import { groupsPage } from './pages/groups.js';
import { overviewPage } from './pages/overview.js';
import { queuePage } from './pages/queue.js';
import { schemasPage, subjectPage } from './pages/schemas.js';
import { settingsPage } from './pages/settings.js';
import { topicPage } from './pages/topic.js';
import { topicsPage } from './pages/topics.js';

/** @type {Map<string, () => Page>} */
export const PAGES = new Map(Object.entries({
  '': overviewPage,
  topics: topicsPage,
  topic: topicPage,
  groups: groupsPage,
  group: groupPage,
  queue: queuePage,
  schemas: schemasPage,
  subject: subjectPage,
  connectors: connectorsPage,
  clients: clientsPage,
  access: accessPage,
  settings: settingsPage,
  actors: actorsPage,
}));

/** Each icon is a path in a square of 16. */
export const SECTIONS = [
  { page: '', label: 'Overview', icon: 'M1.5 8.5h3l2-5.5 3 10 2-4.5h3' },
  { page: 'topics', label: 'Topics', icon: 'M2 4h12M2 8h9M2 12h11' },
  { page: 'groups', label: 'Groups', icon: 'M3.5 5.5a2.5 2.5 0 1 0 5 0a2.5 2.5 0 1 0-5 0M1.5 14c0-5 9-5 9 0M11 3.5c2.5 .5 2.5 4 0 4.5M12.5 10.5c1.5 .8 2 2 2 3.5' },
  { page: 'schemas', label: 'Schemas', icon: 'M6 2.5c-4 0 0 5.5-4 5.5c4 0 0 5.5 4 5.5M10 2.5c4 0 0 5.5 4 5.5c-4 0 0 5.5-4 5.5' },
  { page: 'connectors', label: 'Connectors & queries', icon: 'M2 5h11l-2.5-2.5M14 11H3l2.5 2.5' },
  { page: 'clients', label: 'Clients', icon: 'M2 3h12v8H2zM5.5 14h5M8 11v3' },
  { page: 'access', label: 'Access', icon: 'M3.5 7h9v7h-9zM5.5 7V4.5a2.5 2.5 0 0 1 5 0V7' },
  { page: 'settings', label: 'Broker settings', icon: 'M2 5h12M2 11h12M5.5 3v4M10.5 9v4' },
  { page: 'actors', label: 'Actors', icon: 'M6.5 2h3v3h-3zM2 11h3v3H2zM11 11h3v3h-3zM8 5v3M3.5 11V8h9v3' },
];

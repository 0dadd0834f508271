// What the cluster or a topic has in the bucket, for the overview and the topic's page.

import { watch } from '../api.js';
import { h } from '../dom.js';
import { counted, duration, size } from '../format.js';
import { figures, loaded, panel, sentence, status } from '../widgets.js';

/** Null until it is known that the cluster or this topic uses a bucket. @param {string} [topic] */
export function watchBucket(topic) {
  const bucket = watch('/bucket', topic ? { topic } : {}, 5000);
  return bucket.data && (bucket.data.partitions > 0 || (!topic && bucket.data.is_configured)) ? bucket : null;
}

/** @param {Watched<Schemas['Bucket']> | null} bucket */
export function bucketProblems(bucket) {
  if (!bucket?.data?.problem_count) return null;
  const { problems, problem_count: count } = bucket.data;
  return h('div.callout.warning', null, status('warning', 'At risk'),
    h('div', null,
      h('p', null, h('b', null, `${counted(count, 'problem')} with the bucket.`), ' ', h('span.muted', null, sentence('See `klamm backup status`.'))),
      problems.map((it) => h('p', null, it))));
}

/** @param {Watched<Schemas['Bucket']> | null} bucket */
export function bucketPanel(bucket) {
  return bucket && loaded(bucket, (it) => panel('Bucket', null,
    figures([
      ['Local', size(it.local_bytes)],
      ['Remote', size(it.remote_bytes)],
      ['Backlog', size(it.backlog_bytes)],
      ['Uploads', uploads(it)],
      ['Backup of settings', settingsBackup(it)],
    ]),
    it.unreported_partitions > 0 && h('p.note', null, `This leaves out ${counted(it.unreported_partitions, 'partition')} that no leader reports.`),
    it.restoring_partitions > 0 && h('p.note', null, `The restore of ${counted(it.restoring_partitions, 'partition')} still needs the original’s objects.`)));
}

/** @param {Schemas['Bucket']} bucket */
function uploads({ behind_seconds: behind, unreported_partitions: unreported }) {
  if (behind === null) return unreported > 0 ? 'Unknown' : 'Pending';
  return behind === 0 ? 'Up to date' : `${duration(behind)} behind`;
}

/** @param {Schemas['Bucket']} bucket */
function settingsBackup({ backs_up: backsUp, metadata_age_seconds: age }) {
  if (!backsUp) return 'Backups are off';
  return age === null ? 'Not yet' : `${duration(age)} ago`;
}

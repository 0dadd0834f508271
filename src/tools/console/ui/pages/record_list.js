// The records that a search has found so far, and those that have arrived since.

import { ApiError, asApiError, post } from '../api.js';
import { redraw } from '../dom.js';
import { integer } from '../format.js';
import { isHeld } from '../table.js';

const LIVE_RECORDS_MAX = 200;
const FOLLOW_PAUSE_MS = 100;
/** After an error, and while more records arrive than anyone can read. */
const LONG_PAUSE_MS = 1000;
/** The live view doesn't mention transactions that end sooner. */
const BRIEF_TRANSACTION_MS = 3000;

export class RecordList {
  /** @type {Schemas['Record'][]} */
  records = [];
  /** The answer with the last page. @type {Schemas['FoundOfRecord'] | null} */
  found = null;
  /** @type {ApiError | null} */
  error = null;
  /** Those of all pages. @type {Set<string>} */
  notes = new Set();
  isLoading = false;
  scannedRecords = 0;
  scannedBytes = 0;
  /** Whether more records arrive than are shown. */
  isSkipping = false;
  /** Those of the last update of the live view. @type {string[]} */
  liveNotes = [];
  /** When each place of an open transaction was first seen. @type {Map<string, number>} */
  #openSince = new Map();
  #stop = new AbortController();

  /** @param {Input<'/records/search'>} selection @param {boolean} isLive */
  constructor(selection, isLive) {
    this.selection = selection;
    this.#run(isLive);
  }

  /** @param {boolean} isLive */
  async #run(isLive) {
    await this.loadMore();
    while (this.error && [0, 503].includes(this.error.status) && await this.#pause(LONG_PAUSE_MS)) await this.loadMore();
    if (isLive && this.found) await this.#follow(this.found.newer);
  }

  async loadMore() {
    this.isLoading = true;
    redraw();
    const input = { ...this.selection, cursor: this.found?.cursor };
    const answer = await post('/records/search', input, { signal: this.#stop.signal }).catch(asApiError);
    this.isLoading = false;
    this.error = answer instanceof ApiError ? answer : null;
    if (!(answer instanceof ApiError)) {
      if (!this.found) this.#noteTransactions(answer, 0);
      this.found = answer;
      this.records.push(...answer.records);
      answer.notes.forEach((it) => this.notes.add(it));
      this.scannedRecords += answer.scanned_records;
      this.scannedBytes += answer.scanned_bytes;
    }
    redraw();
  }

  /** @param {Schemas['Cursor']} cursor */
  async #follow(cursor) {
    while (await this.#pause(this.error || this.isSkipping ? LONG_PAUSE_MS : FOLLOW_PAUSE_MS)) {
      if (document.hidden || isHeld('Records')) continue;
      const answer = await post('/records/follow', { ...this.selection, cursor }, { signal: this.#stop.signal }).catch(asApiError);
      if (isHeld('Records')) continue;
      this.error = answer instanceof ApiError ? answer : null;
      if (!(answer instanceof ApiError)) {
        cursor = answer.newer;
        this.liveNotes = answer.notes;
        this.#noteTransactions(answer, Date.now());
        this.isSkipping = answer.cursor !== null;
        // Older records would look as if they came right before these.
        this.records = [...answer.records, ...(this.isSkipping && answer.records.length ? [] : this.records)].slice(0, LIVE_RECORDS_MAX);
      }
      redraw();
    }
  }

  /** The places at which they hold back records. */
  get openTransactions() {
    return [...this.#openSince].filter(([, since]) => Date.now() - since >= BRIEF_TRANSACTION_MS).map(([place]) => place);
  }

  /** @param {Schemas['FoundOfRecord']} answer @param {number} time */
  #noteTransactions(answer, time) {
    this.#openSince = new Map(transactionPlaces(answer).map((place) => [place, this.#openSince.get(place) ?? time]));
  }

  /** Resolves to false once the list isn't shown any more. @param {number} ms @returns {Promise<boolean>} */
  #pause(ms) {
    return new Promise((resolve) => setTimeout(() => resolve(!this.#stop.signal.aborted), ms));
  }

  stop() {
    this.#stop.abort();
  }
}

/** @param {{ open_transactions: Schemas['OpenTransaction'][] }} found */
export function transactionPlaces(found) {
  return found.open_transactions.map((it) => `offset ${integer(it.offset)} of partition ${it.partition}`);
}

/** @type {{ key: string, list: RecordList, isUsed: boolean } | null} */
let current = null;

/** The same list for as long as each redraw asks for it. @param {Input<'/records/search'>} selection @param {boolean} isLive */
export function recordList(selection, isLive) {
  const key = JSON.stringify([selection, isLive]);
  if (current?.key !== key) {
    reloadRecords();
    current = { key, list: new RecordList(selection, isLive), isUsed: true };
  }
  current.isUsed = true;
  return current.list;
}

/** The next redraw starts the search again. */
export function reloadRecords() {
  current?.list.stop();
  current = null;
}

/** Stops the list if nothing has asked for it since the last call. */
export function sweepRecords() {
  if (current?.isUsed) current.isUsed = false;
  else reloadRecords();
}

//! [`Copier`]: carries out the plans, one table and one chunk at a time.

use klamm_connect::{Error, ErrorKind, Result, Text};

use super::super::events::Events;
use super::super::incremental::{Chunk, Request, Selection, Window};
use super::super::server::Server;
use super::super::table::Table;
use super::keys::{self, Candidate, End, Mark, Stretch};
use super::layouts::Difference;
use super::plan::{Plan, Rows};
use super::tracked::{Duty, Phase, Presence, Recopy, Run};
use super::{Stamp, look};
use crate::postgres::markers::ROW_FOLLOWS;

/// Its progress is in the table's offset, so dropping it loses nothing.
#[derive(Default)]
pub struct Copier {
    pub window: Window,
    /// The index and the OID of the table that the rest is for.
    table: Option<(usize, u32)>,
    /// What a sweep has read of the keys, and hasn't dealt with.
    stretch: Option<Stretch>,
}

impl Copier {
    /// Takes a step between two transactions. Returns whether it has something to commit.
    pub async fn step(&mut self, server: &mut Server, events: &mut Events) -> Result<bool> {
        let Some(&index) = events.migrations.queue.front() else {
            return Ok(false);
        };
        if events.position.offset.partial.is_some() {
            return Ok(false);
        }
        let tracked = &events.migrations.tables[index];
        if !tracked.has_work() || tracked.presence != Presence::Present {
            return Ok(self.leave(events));
        }
        let table = Some((index, tracked.fingerprint.oid));
        if self.table != table {
            *self = Copier {
                table,
                ..Copier::default()
            };
        }
        match &tracked.duty {
            Duty::Warn(_) => self.warn(server, events, index).await,
            Duty::Copy(_) => match self.copy(server, events, index).await {
                Err(error) if error.kind() != ErrorKind::Retriable => {
                    self.give_up(server, events, index, error).await
                }
                outcome => outcome,
            },
        }
    }

    /// Lets the next table have its turn.
    fn leave(&mut self, events: &mut Events) -> bool {
        *self = Copier::default();
        let migrations = &mut events.migrations;
        if let Some(index) = migrations.queue.pop_front() {
            if migrations.tables[index].presence == Presence::Present {
                migrations.enqueue(index);
            } else {
                migrations.table_mut(index).interrupt();
            }
        }
        true
    }

    /// Waits until the stream has passed the migration, since that may turn out to be a `TRUNCATE` with an event.
    async fn warn(
        &mut self,
        server: &mut Server,
        events: &mut Events,
        index: usize,
    ) -> Result<bool> {
        if !self.window.has_caught_up(server, events).await? {
            return Ok(false);
        }
        let tracked = events.migrations.table_mut(index);
        if let Some(plan) = tracked.pending.take().filter(|plan| !plan.is_optional()) {
            events.warnings.push(tracked.warning(&plan));
            // Without a key, there is no copy that stays different.
            if let (Duty::Warn(earlier), Some(_), None) = (
                &mut tracked.duty,
                &tracked.fingerprint.key,
                server.options.exact,
            ) {
                *earlier = earlier.take().into_iter().chain([plan]).reduce(Plan::and);
            }
        }
        Ok(self.leave(events))
    }

    /// A table that can't be read may just have been renamed or replaced.
    async fn give_up(
        &mut self,
        server: &mut Server,
        events: &mut Events,
        index: usize,
        error: Error,
    ) -> Result<bool> {
        let earlier = events.migrations.tables[index].fingerprint.clone();
        look::look_at_all(server, events).await?;
        let tracked = events.migrations.table_mut(index);
        if tracked.fingerprint == earlier && tracked.presence == Presence::Present {
            tracked.interrupt();
            let is_promised = tracked
                .layouts()
                .is_some_and(|layouts| layouts.header().is_some());
            match tracked.pending.take().filter(|plan| !plan.is_optional()) {
                // The condition may have the former names of columns.
                Some(plan) if matches!(plan.rows, Rows::Matching(_)) => tracked.request(Plan {
                    rows: Rows::All,
                    ..plan
                }),
                Some(plan) => {
                    let name = tracked.full_name();
                    let problem = format!(
                        "{name} has to be copied again, because {}, but {error}",
                        plan.cause
                    );
                    if is_promised {
                        let remedy = "klamm.exact=false continues without the copy";
                        return Err(Error::fatal(format!("{problem}; {remedy}")));
                    }
                    // Without a key, there is no copy that stays different.
                    if tracked.fingerprint.key.is_some() {
                        (tracked.pending, tracked.presence) = (Some(plan), Presence::Unreadable);
                    }
                    events.differ(problem)?;
                }
                None => {}
            }
        }
        Ok(self.leave(events))
    }

    async fn copy(
        &mut self,
        server: &mut Server,
        events: &mut Events,
        index: usize,
    ) -> Result<bool> {
        if self.window.wants_chunk() && self.read(server, events, index).await? {
            return Ok(true);
        }
        let Some(mut chunk) = self.window.take(events) else {
            return Ok(false);
        };
        if chunk.is_stale {
            return Ok(true);
        }
        let definition = &chunk.table.definition;
        if events.migrations.index_of(definition) != Some(index) {
            return Err(Error::fatal("it has been renamed"));
        }
        if server.options.is_exact() && !chunk.table.has_logged_key() {
            return Err(Error::fatal(
                "the log lacks the old keys of its rows: give it REPLICA IDENTITY FULL, or DEFAULT with a primary key",
            ));
        }
        let difference = events.migrations.adopt_anew(&mut chunk.table)?;
        match &mut run(events, index).phase {
            Phase::Opening => open(events, index, difference),
            Phase::Sweeping { .. } => self.sweep(events, index, *chunk)?,
            Phase::Scanning { request, .. } => {
                let is_last = !request.advance(&mut chunk);
                if run(events, index).plan.rows == Rows::One {
                    chunk.keep_first_row();
                }
                let has_row = chunk.write(events)? > 0;
                if is_last || has_row && run(events, index).plan.rows == Rows::One {
                    return self.finish(server, events, index).await;
                }
            }
        }
        Ok(true)
    }

    /// Reads the next chunk, unless there is another step to take first. Returns whether it has taken such a step.
    async fn read(
        &mut self,
        server: &mut Server,
        events: &mut Events,
        index: usize,
    ) -> Result<bool> {
        let tracked = &mut events.migrations.tables[index];
        let oid = tracked.fingerprint.oid;
        if tracked.recopy().is_some_and(|recopy| recopy.run.is_none()) {
            let tracked = events.migrations.table_mut(index);
            let plan = tracked.pending.take().expect("the table has work");
            if !plan.is_optional() {
                log::info!(
                    "copying {} again, because {}",
                    tracked.full_name(),
                    plan.cause
                );
            }
            let phase = Phase::Opening;
            recopy(events, index).run = Some(Run { plan, phase });
        }
        let selection = match &run(events, index).phase {
            Phase::Opening => Selection::Keys(Vec::new()),
            Phase::Scanning { request, .. } => Selection::Range(request.clone()),
            Phase::Sweeping { .. } => match self.next_keys(server, events, index).await? {
                Some(keys) => Selection::Keys(keys),
                None => return Ok(true),
            },
        };
        if matches!(&selection, Selection::Range(_)) && run(events, index).plan.rows == Rows::None {
            return self.finish(server, events, index).await;
        }
        self.window.read(server, events, oid, &selection).await?;
        Ok(false)
    }

    /// The keys to look up. `None` if the sweep has instead advanced past entries that need no look-up.
    async fn next_keys(
        &mut self,
        server: &mut Server,
        events: &mut Events,
        index: usize,
    ) -> Result<Option<Vec<Vec<Text>>>> {
        let (oid, chunk_rows) = (
            events.migrations.tables[index].fingerprint.oid,
            server.options.chunk_rows,
        );
        let Recopy {
            set,
            start,
            last_mark,
            run: Some(Run { plan, phase }),
            ..
        } = recopy(events, index)
        else {
            return Ok(None);
        };
        let Phase::Sweeping {
            position,
            has_start,
        } = phase
        else {
            return Ok(None);
        };
        let stretch = match &mut self.stretch {
            Some(stretch) => stretch,
            none => {
                let page = server.context.read_set(*set, *position).await?;
                if page.end == *position {
                    // The last mark hasn't been committed yet.
                    self.window.pause();
                }
                none.insert(Stretch::new(
                    page,
                    *position,
                    (!*has_start).then_some(start.number),
                    *last_mark,
                ))
            }
        };
        *has_start = stretch.has_start;
        if !stretch.candidates.is_empty() {
            let candidates = stretch.candidates.iter().take(chunk_rows);
            return Ok(Some(
                candidates.map(|candidate| candidate.key.clone()).collect(),
            ));
        }
        match stretch.end {
            End::Page(next) => *position = next,
            End::Mark(_) if !*has_start => {
                return Err(Error::fatal(
                    "the topic in which the connector records its keys has lost records: reset the connector's offsets, and \
                     remove the rows that are left over with klamm connect verify",
                ));
            }
            End::Mark(position) => {
                *phase = scanning(
                    oid,
                    &plan.rows,
                    Some(Mark {
                        number: *last_mark,
                        position,
                    }),
                )
            }
        }
        self.stretch = None;
        Ok(None)
    }

    /// Deletes the chunk's keys that have no row. A key in an earlier form is deleted too, and its row written in the new form.
    fn sweep(&mut self, events: &mut Events, index: usize, mut chunk: Chunk) -> Result<()> {
        let Some(stretch) = &mut self.stretch else {
            return Ok(());
        };
        let candidates = Vec::from_iter(stretch.candidates.drain(..chunk.lookup.count));
        let run = run(events, index);
        if chunk.lookup.has_failed {
            // The scan restores the rows that are deleted although they exist.
            run.plan.rows = Rows::All;
        }
        if let (Phase::Sweeping { position, .. }, Some(last)) = (&mut run.phase, candidates.last())
        {
            *position = last.next;
        }
        events.position.offset.time_us = events.now_ns / 1000;
        let current_form = chunk.table.stamp.map_or(0, |stamp| stamp.form);
        let (mut retired, mut renewed, found) = (None::<Table>, Vec::new(), chunk.keys());
        for Candidate { form, key, .. } in candidates {
            if form != current_form {
                let table = match retired
                    .take()
                    .filter(|table| table.stamp.is_some_and(|stamp| stamp.form == form))
                {
                    Some(table) => table,
                    None => retired_table(events, index, form)?,
                };
                let is_same_row = found.contains(&key) && table.writes_key_like(&chunk.table, &key);
                let header = is_same_row.then_some(ROW_FOLLOWS);
                events.delete(retired.insert(table), &key, header)?;
                renewed.push(key);
            } else if chunk.lookup.missing.remove(&key) {
                events.delete(&mut chunk.table, &key, None)?;
            }
        }
        chunk.keep_rows_of(renewed);
        chunk.write(events).map(drop)
    }

    async fn finish(
        &mut self,
        server: &mut Server,
        events: &mut Events,
        index: usize,
    ) -> Result<bool> {
        // A migration during the scan may have hidden rows from it, whose keys are then only before the mark.
        look::look_at_all(server, events).await?;
        let migrations = &mut events.migrations;
        let tracked = migrations.table_mut(index);
        let is_settled = tracked.pending.is_none() && tracked.presence == Presence::Present;
        let recopy = tracked.recopy().expect("the table is copied");
        if let Some(Run {
            plan,
            phase:
                Phase::Scanning {
                    swept: Some(mut mark),
                    request,
                },
        }) = recopy.run.take()
        {
            if is_settled && plan.is_full() {
                std::mem::swap(&mut recopy.start, &mut mark);
                // Sinks learn of a rename only from a record.
                recopy
                    .layouts
                    .iter_mut()
                    .filter(|_| request.cursor.is_some())
                    .for_each(|layouts| layouts.forget_renames());
            }
            let removal = keys::mark(recopy.set, mark.number, false);
            migrations.key_changes.push(removal);
        }
        Ok(self.leave(events))
    }
}

/// The stream has passed the migration, so all keys that it may have removed are in the set by now.
fn open(events: &mut Events, index: usize, difference: Difference) {
    let oid = events.migrations.tables[index].fingerprint.oid;
    let recopy = recopy(events, index);
    let run = recopy.run.as_mut().expect("the copy is under way");
    if run.plan.rows == Rows::One && difference == Difference::None {
        // A change has shown the column already.
        run.plan.rows = Rows::None;
    }
    if !run.plan.sweeps {
        run.phase = scanning(oid, &run.plan.rows, None);
        return;
    }
    run.phase = Phase::Sweeping {
        position: recopy.start.position,
        has_start: false,
    };
    recopy.last_mark += 1;
    let mark = keys::mark(recopy.set, recopy.last_mark, true);
    events.migrations.key_changes.push(mark);
}

fn scanning(table: u32, rows: &Rows, swept: Option<Mark>) -> Phase {
    let filter = match rows {
        Rows::Matching(condition) => Some(condition.clone()),
        _ => None,
    };
    let request = Request {
        table,
        filter,
        cursor: None,
        end: None,
    };
    Phase::Scanning { request, swept }
}

fn retired_table(events: &mut Events, index: usize, form: usize) -> Result<Table> {
    let migrations = &events.migrations;
    let layouts = migrations.tables[index]
        .layouts()
        .expect("the chunk's layout has been adopted");
    let mut table = Table::new(
        layouts.definition(form).clone(),
        migrations.options.clone(),
        migrations.schemas.clone(),
    )?;
    table.stamp = Some(Stamp {
        index,
        form,
        version: None,
    });
    Ok(table)
}

fn recopy(events: &mut Events, index: usize) -> &mut Recopy {
    let recopy = events.migrations.table_mut(index).recopy();
    recopy.expect("the table is copied")
}

fn run(events: &mut Events, index: usize) -> &mut Run {
    let run = recopy(events, index).run.as_mut();
    run.expect("the copy is under way")
}

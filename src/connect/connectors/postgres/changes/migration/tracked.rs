//! [`Tracked`]: a table's name, what its topic was last known to equal, and the work that is left.

use klamm_connect::SetPosition;
use serde::{Deserialize, Serialize};

use super::super::catalog::Listed;
use super::super::incremental::Request;
use super::fingerprint::Fingerprint;
use super::keys::Mark;
use super::layouts::Layouts;
use super::plan::Plan;

/// It belongs to a name, as a topic does, so it outlasts a table that is replaced.
#[derive(Default, Serialize, Deserialize)]
pub struct Tracked {
    /// The schema and the name.
    #[serde(skip)]
    pub name: (String, String),
    pub fingerprint: Fingerprint,
    /// What hasn't been begun.
    pub pending: Option<Plan>,
    pub duty: Duty,
    #[serde(skip)]
    pub presence: Presence,
}

/// What the connector does about a migration.
#[derive(Serialize, Deserialize)]
pub enum Duty {
    /// With what it has warned of, and does again at each start.
    Warn(Option<Plan>),
    Copy(Box<Recopy>),
}

/// Whether the publication has a table with the name.
#[derive(Clone, Copy, Default, PartialEq)]
pub enum Presence {
    #[default]
    Present,
    /// It does, but the table can't be copied until the catalog changes.
    Unreadable,
    /// A migration may be halfway.
    JustGone,
    Gone,
    Reported,
}

#[derive(Serialize, Deserialize)]
pub struct Recopy {
    /// The set with the topic's keys.
    pub set: u32,
    /// Where a sweep begins.
    pub start: Mark,
    pub last_mark: u64,
    /// `None` before the first event.
    pub layouts: Option<Layouts>,
    pub run: Option<Run>,
}

/// A plan that is being carried out.
#[derive(Serialize, Deserialize)]
pub struct Run {
    pub plan: Plan,
    pub phase: Phase,
}

#[derive(Serialize, Deserialize)]
pub enum Phase {
    /// Until the stream has passed the migration, and the topic has the table's layout.
    Opening,
    /// Up to the last mark.
    Sweeping {
        position: SetPosition,
        has_start: bool,
    },
    /// `swept` is the mark up to which it has swept.
    Scanning {
        request: Request,
        swept: Option<Mark>,
    },
}

impl Default for Duty {
    fn default() -> Duty {
        Duty::Warn(None)
    }
}

impl Tracked {
    pub fn full_name(&self) -> String {
        format!("{}.{}", self.name.0, self.name.1)
    }

    pub fn is_name_of(&self, table: &Listed) -> bool {
        self.name.0 == table.schema && self.name.1 == table.name
    }

    pub fn recopy(&mut self) -> Option<&mut Recopy> {
        match &mut self.duty {
            Duty::Copy(recopy) => Some(recopy),
            Duty::Warn(_) => None,
        }
    }

    pub fn layouts(&self) -> Option<&Layouts> {
        match &self.duty {
            Duty::Copy(recopy) => recopy.layouts.as_ref(),
            Duty::Warn(_) => None,
        }
    }

    pub fn has_work(&self) -> bool {
        self.pending.is_some() || matches!(&self.duty, Duty::Copy(recopy) if recopy.run.is_some())
    }

    /// A copy that is under way continues, so that frequent migrations can't keep it from ever ending.
    pub fn request(&mut self, plan: Plan) {
        self.pending = self
            .pending
            .take()
            .into_iter()
            .chain([plan])
            .reduce(Plan::and);
    }

    /// A copy that is still opening will begin after the stream's position, so it can take the plan on.
    pub fn request_in_stream(&mut self, plan: Plan) {
        match self.recopy().and_then(|recopy| recopy.run.as_mut()) {
            Some(run) if matches!(run.phase, Phase::Opening) => {
                run.plan = run.plan.clone().and(plan)
            }
            _ => self.request(plan),
        }
    }

    /// Puts the copy that is under way back, to begin again.
    pub fn interrupt(&mut self) {
        if let Some(run) = self.recopy().and_then(|recopy| recopy.run.take()) {
            self.request(run.plan);
        }
    }

    pub fn stop_copying(&mut self) {
        self.interrupt();
        self.duty = Duty::Warn(None);
    }

    /// The warning for an earlier migration that nothing has made up for.
    pub fn staleness(&self) -> Option<String> {
        match &self.duty {
            Duty::Warn(Some(plan)) => Some(self.warning(plan)),
            _ => None,
        }
    }

    pub fn warning(&self, plan: &Plan) -> String {
        format!(
            "copies of {} may differ from it, because {}: set klamm.exact=true to copy it again, and remove the rows that are \
             left over with klamm connect verify; klamm.exact=false accepts the difference",
            self.full_name(),
            plan.cause
        )
    }
}

impl Recopy {
    pub fn new() -> Recopy {
        Recopy {
            set: uuid::Uuid::new_v4().as_fields().0,
            start: Mark::default(),
            last_mark: 0,
            layouts: None,
            run: None,
        }
    }

    /// Whether any record has had a key.
    pub fn has_keys(&self) -> bool {
        let mut forms = self
            .layouts
            .iter()
            .flat_map(|layouts| (0..=layouts.form()).map(|form| layouts.definition(form)));
        forms.any(|definition| !definition.key.is_empty())
    }
}

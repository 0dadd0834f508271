//! Assigns tasks to processes, in proportion to their numbers of threads, and then to those threads. As far as the balance
//! allows, a task stays where it is, or else goes where its state is.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::transient::Plan;
use super::{Progress, Role, StreamsMember, Task, TaskSet};
use crate::group::MemberId;
use crate::group::assignor::GroupAssignment;
use crate::group::consumer::ConsumerState;
use klamm_model::Collect;

/// An instance of the application.
struct Process<'a> {
    threads: Vec<&'a MemberId>,
    /// Its values of the tags by which standby tasks are spread.
    location: Vec<Option<&'a str>>,
}

/// Why a thread would be a good place for a task, best first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Affinity {
    Active,
    Standby,
    /// It has the state on its disk, up to this offset.
    Stored(Reverse<i64>),
}

/// A thread that has a task's state.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Holder {
    affinity: Affinity,
    process: usize,
    thread: usize,
}

/// The holders of each task, best first.
#[derive(Default)]
struct Holders(BTreeMap<Task, BTreeSet<Holder>>);

pub(super) fn assign(
    state: &ConsumerState,
    plan: &Plan,
    progress: &BTreeMap<MemberId, Progress>,
) -> GroupAssignment {
    let processes = processes(state, &plan.config.rack_tags);
    let holders = Holders::new(state, &processes, progress);
    let counts = plan.layout.iter().flat_map(|it| &it.tasks);
    let tasks = counts
        .flat_map(|(id, count)| (0..*count).map(|number| (*id, number)))
        .collect();
    let threads = Vec::from_iter(processes.iter().map(|it| it.threads.len()));
    let active = distribute(tasks, &threads, &holders, |it| Some(it.process));
    let standby = place_standbys(&processes, &active, &holders, plan);

    let mut assignment = GroupAssignment::new();
    for (role, by_process) in [(Role::Active, active), (Role::Standby, standby)] {
        for (index, tasks) in by_process.into_iter().enumerate() {
            let by_thread = distribute(tasks, &vec![1; threads[index]], &holders, |it| {
                // All threads of a process can use the state on its disk.
                (it.process == index && it.affinity <= Affinity::Standby).then_some(it.thread)
            });
            for (id, tasks) in processes[index].threads.iter().zip(by_thread) {
                let target = assignment.entry(MemberId::clone(id)).or_default();
                tasks
                    .into_iter()
                    .for_each(|task| target.insert_task(role, task));
            }
        }
    }
    assignment
}

fn processes<'a>(state: &'a ConsumerState, rack_tags: &[String]) -> Vec<Process<'a>> {
    let mut processes = BTreeMap::new();
    for (id, member) in state.members() {
        let Some(StreamsMember { process, tags, .. }) = &member.metadata.streams else {
            continue;
        };
        let new = || Process {
            threads: Vec::new(),
            location: rack_tags
                .iter()
                .map(|tag| tags.get(&**tag).map(|it| &**it))
                .collect(),
        };
        processes
            .entry(process)
            .or_insert_with(new)
            .threads
            .push(id);
    }
    processes.into_values().collect()
}

impl Holders {
    fn new(
        state: &ConsumerState,
        processes: &[Process<'_>],
        progress: &BTreeMap<MemberId, Progress>,
    ) -> Holders {
        let mut holders = Holders::default();
        for (process, Process { threads, .. }) in processes.iter().enumerate() {
            for (thread, id) in threads.iter().enumerate() {
                let target = state.target(id.as_str());
                let assigned = target.iter().map(|(set, number)| match set.into() {
                    TaskSet(Role::Active, id) => ((id, number), Affinity::Active),
                    TaskSet(Role::Standby, id) => ((id, number), Affinity::Standby),
                });
                let stored = progress.get(*id).into_iter().flat_map(|it| &it.offsets);
                let stored =
                    stored.map(|(task, offset)| (*task, Affinity::Stored(Reverse(*offset))));
                for (task, affinity) in assigned.chain(stored) {
                    holders.0.entry(task).or_default().insert(Holder {
                        affinity,
                        process,
                        thread,
                    });
                }
            }
        }
        holders
    }

    fn of(&self, task: &Task) -> impl Iterator<Item = &Holder> + use<'_> {
        self.0.get(task).into_iter().flatten()
    }
}

/// Processes or threads that are being filled. Each ends with its exact share, rounded down or up.
struct Bins {
    tasks: Vec<Vec<Task>>,
    /// The least and the most that each may have.
    shares: Vec<(usize, usize)>,
    /// How many more may have their share rounded up.
    spare: usize,
}

impl Bins {
    fn new(count: usize, weights: &[usize]) -> Bins {
        let total = weights.iter().sum::<usize>();
        let shares = Vec::from_iter(
            weights
                .iter()
                .map(|weight| (count * weight / total, (count * weight).div_ceil(total))),
        );
        Bins {
            tasks: vec![Vec::new(); weights.len()],
            spare: count - shares.iter().map(|it| it.0).sum::<usize>(),
            shares,
        }
    }

    /// Returns whether there was room.
    fn add(&mut self, bin: usize, task: Task) -> bool {
        let (count, (least, most)) = (self.tasks[bin].len(), self.shares[bin]);
        let has_room = count < least || (count < most && self.spare > 0);
        if has_room {
            self.spare -= usize::from(count == least);
            self.tasks[bin].push(task);
        }
        has_room
    }
}

/// Divides tasks among bins of these weights. `bin_of` finds a holder's bin, if it is among them.
fn distribute(
    mut tasks: Vec<Task>,
    weights: &[usize],
    holders: &Holders,
    bin_of: impl Fn(&Holder) -> Option<usize>,
) -> Vec<Vec<Task>> {
    let mut bins = Bins::new(tasks.len(), weights);
    // Subtopologies differ in cost, so a full bin gives up tasks of each, and the others get them in turn.
    tasks = interleaved(tasks);
    for weakest in [
        Affinity::Active,
        Affinity::Standby,
        Affinity::Stored(Reverse(i64::MIN)),
    ] {
        tasks.retain(|task| {
            let mut preferred = holders
                .of(task)
                .filter(|it| it.affinity <= weakest)
                .filter_map(&bin_of);
            !preferred.any(|bin| bins.add(bin, *task))
        });
    }
    tasks.sort();
    let entry = |bins: &Bins, bin: usize| (load(bins.tasks[bin].len() + 1, weights[bin]), bin);
    let mut emptiest = (0..weights.len())
        .map(|bin| entry(&bins, bin))
        .collect_set();
    for task in tasks {
        let taker =
            std::iter::from_fn(|| emptiest.pop_first()).find(|(_, bin)| bins.add(*bin, task));
        emptiest.extend(taker.map(|(_, bin)| entry(&bins, bin)));
    }
    bins.tasks
}

/// Orders tasks so that each subtopology's are spread evenly over the list.
fn interleaved(mut tasks: Vec<Task>) -> Vec<Task> {
    tasks.sort();
    let positioned = tasks
        .chunk_by(|one, other| one.0 == other.0)
        .flat_map(|same| {
            same.iter()
                .enumerate()
                .map(move |(at, task)| ((at << 16) / same.len(), *task))
        });
    positioned
        .collect_set()
        .into_iter()
        .map(|(_, task)| task)
        .collect()
}

/// Tasks for each thread, in thousandths.
fn load(tasks: usize, threads: usize) -> usize {
    tasks * 1_000 / threads
}

/// The standby tasks of each process. The copies of a task go to different processes, whose locations differ as much as
/// possible.
fn place_standbys(
    processes: &[Process<'_>],
    active: &[Vec<Task>],
    holders: &Holders,
    plan: &Plan,
) -> Vec<Vec<Task>> {
    let stateful = plan
        .topology
        .subtopologies
        .iter()
        .filter(|it| !it.changelogs.is_empty())
        .map(|it| it.id)
        .collect_set();
    let placed = active
        .iter()
        .enumerate()
        .flat_map(|(process, tasks)| tasks.iter().map(move |task| (*task, vec![process])));
    let mut copies = placed
        .filter(|(task, _)| stateful.contains(&task.0))
        .collect_map();
    let replicas = usize::from(plan.config.standby_replicas).min(processes.len().saturating_sub(1));
    let threads = Vec::from_iter(processes.iter().map(|it| it.threads.len()));
    let Bins {
        tasks: mut standby,
        shares,
        ..
    } = Bins::new(copies.len() * replicas, &threads);

    // Copies that can stay are placed first, or new ones would take their room.
    for may_move in [false, true] {
        for (task, places) in &mut copies {
            let with_state = holders.of(task).map(|it| it.process).collect_set();
            while places.len() <= replicas {
                let candidates = (0..processes.len())
                    .filter(|it| !places.contains(it))
                    .map(|it| {
                        let overlap: usize = places
                            .iter()
                            .map(|other| processes[it].overlap(&processes[*other]))
                            .sum();
                        let moves = !with_state.contains(&it) || standby[it].len() >= shares[it].1;
                        (overlap, moves, load(standby[it].len() + 1, threads[it]), it)
                    });
                let Some((.., best)) = candidates.min().filter(|(_, moves, ..)| may_move || !moves)
                else {
                    break;
                };
                places.push(best);
                standby[best].push(*task);
            }
        }
    }
    standby
}

impl Process<'_> {
    /// The number of tags in which two locations aren't known to differ.
    fn overlap(&self, other: &Process<'_>) -> usize {
        self.location
            .iter()
            .zip(&other.location)
            .filter(|(own, other)| own == other || own.is_none() || other.is_none())
            .count()
    }
}

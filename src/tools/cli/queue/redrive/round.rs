//! One pass over a group's dead letters. Each transaction writes some jobs together with the proof that they are redriven.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use super::Progress;
use super::choice::{Choice, Chooser, name};
use crate::error::CliError;
use klamm_client::{
    Client, GroupOffsets, ProduceError, Producer, ProducerConfig, ProducerRecord,
    TransactionConfig, TransactionError,
};
use klamm_inspect::dead_letters::{DeadLetters, RECEIPT_HEADER, redrive_group};
use klamm_model::queue::{ADDRESSEE_HEADER, DEAD_LETTER_HEADER_PREFIX, DEAD_LETTER_TOPIC_CONFIG};
use klamm_model::{ErrorCode, Offset};
use klamm_record::{Codec, Header, RecordView};

/// After SIGKILL, the topic's readers wait this long, or for the next redrive.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(30);
/// Keeps a receipt small.
const LETTERS_PER_TRANSACTION: usize = 1_000;

pub struct Round<'a> {
    group: &'a str,
    dead: DeadLetters,
    producer: Producer,
    codec: Codec,
    progress: &'a Progress,
    /// Why letters can't return.
    problems: Vec<String>,
}

/// Why a round ends early.
pub enum Stop {
    NeedsCompression,
    Failed(CliError),
}

impl<E: Into<CliError>> From<E> for Stop {
    fn from(error: E) -> Stop {
        Stop::Failed(error.into())
    }
}

/// How far a round has come in a partition of the dead-letter topic.
#[derive(Clone, Copy)]
struct Position {
    partition: i32,
    /// The first letter that stays dead. The committed offset can't pass it.
    first_left: Option<Offset>,
}

type Letter<'a> = (RecordView<'a>, Choice<'a>);

impl Round<'_> {
    /// Returns a problem for each letter that was to return and couldn't.
    pub async fn run(
        client: &Client,
        group: &str,
        codec: Codec,
        chooser: &mut Chooser,
        progress: &Progress,
    ) -> Result<Vec<String>, Stop> {
        let defaults = ProducerConfig::default();
        // The topics have accepted these records before.
        let config = ProducerConfig {
            codec,
            record_bytes_max: defaults.buffer_bytes,
            ..defaults
        };
        let transactions = TransactionConfig {
            transactional_id: Some(redrive_group(group)),
            timeout: TRANSACTION_TIMEOUT,
        };
        let producer = client.transactional_producer(config, transactions);
        // This fences earlier redrives, so what is read from here on stays true.
        let fence = async { producer.begin().await?.abort().await };
        fence.await.map_err(|error| explain(group, error))?;
        let Some(dead) = DeadLetters::of(&client.admin(), group).await? else {
            return Err(
                CliError::failed(format!("{group} has no {DEAD_LETTER_TOPIC_CONFIG}")).into(),
            );
        };
        chooser.try_filters(&dead).await?;
        let mut round = Round {
            group,
            dead,
            producer,
            codec,
            progress,
            problems: Vec::new(),
        };
        for (partition, offsets) in round.dead.partitions.clone() {
            round.redrive_partition(partition, offsets, chooser).await?;
        }
        Ok(round.problems)
    }

    async fn redrive_partition(
        &mut self,
        partition: i32,
        mut offsets: Range<Offset>,
        chooser: &mut Chooser,
    ) -> Result<(), Stop> {
        let (mut redriven, mut position) = (
            BTreeSet::new(),
            Position {
                partition,
                first_left: None,
            },
        );
        self.dead
            .survey(partition, offsets.clone(), &mut redriven)
            .await?;
        while !offsets.is_empty() {
            let (page, mut letters) = (
                self.dead.read(partition, offsets.clone()).await?,
                Vec::new(),
            );
            for record in page.records() {
                if self.dead.is_letter(&record) && !redriven.contains(&record.offset) {
                    letters.push((record, chooser.choose(record).await?));
                }
            }
            if !page.offsets.is_empty() {
                self.redrive_page(&mut position, &mut letters, page.offsets.end)
                    .await?;
            }
            offsets.start = page.offsets.end;
        }
        Ok(())
    }

    /// After a refusal it tries half as many letters, until it knows which letter is the cause.
    async fn redrive_page(
        &mut self,
        position: &mut Position,
        mut letters: &mut [Letter<'_>],
        page_end: Offset,
    ) -> Result<(), Stop> {
        let mut count_max = LETTERS_PER_TRANSACTION;
        loop {
            if self.progress.is_interrupted.get() {
                return Err(CliError::Interrupted.into());
            }
            let count = letters.len().min(count_max);
            let end = letters.get(count).map_or(page_end, |(next, _)| next.offset);
            match self.commit(*position, &letters[..count], end).await {
                Ok(next) => {
                    *position = next;
                    self.note_committed(&letters[..count]);
                    count_max = (2 * count_max).min(LETTERS_PER_TRANSACTION);
                    letters = &mut letters[count..];
                    if letters.is_empty() {
                        return Ok(());
                    }
                }
                Err(TransactionError::SendFailed(error)) if self.is_about_a_job(&error) => {
                    match is_too_large(&error) {
                        _ if count > 1 => count_max = count / 2,
                        true if self.codec == Codec::None => return Err(Stop::NeedsCompression),
                        _ => {
                            let remedy = if is_too_large(&error) {
                                "; raise the topic's max.message.bytes"
                            } else {
                                ""
                            };
                            self.problems.push(format!(
                                "{} stays dead: {error}{remedy}",
                                name(&letters[0].0)
                            ));
                            letters[0].1 = Choice::Leave;
                        }
                    }
                }
                Err(error) => return Err(explain(self.group, error).into()),
            }
        }
    }

    /// Carries out the choices for all letters below `end`.
    async fn commit(
        &self,
        mut position: Position,
        letters: &[Letter<'_>],
        end: Offset,
    ) -> Result<Position, TransactionError> {
        let (transaction, mut listed) = (self.producer.begin().await?, Vec::new());
        for (letter, choice) in letters {
            match *choice {
                Choice::Return(topic, partition) => {
                    let own = letter
                        .headers
                        .iter()
                        .filter(|header| !header.key.starts_with(DEAD_LETTER_HEADER_PREFIX));
                    let addressee = format!("{topic}:{}", self.group);
                    let headers = Vec::from_iter(own.chain([header(ADDRESSEE_HEADER, &addressee)]));
                    let job = ProducerRecord {
                        partition: Some(partition),
                        key: letter.key,
                        value: letter.value,
                        headers: &headers,
                        ..ProducerRecord::to(topic)
                    };
                    transaction.send(job).await?;
                }
                Choice::GiveUp => {}
                Choice::Leave | Choice::Refuse(_) => {
                    position.first_left.get_or_insert(letter.offset);
                    continue;
                }
            }
            listed.extend(position.first_left.map(|_| letter.offset.to_string()));
        }
        if !listed.is_empty() {
            // A share group that works on the dead letters must not take it for a job.
            let (listed, nobody) = (listed.join(","), format!("{}:", self.dead.topic));
            let headers = [
                header(RECEIPT_HEADER, self.group),
                header(ADDRESSEE_HEADER, &nobody),
            ];
            let receipt = ProducerRecord {
                partition: Some(position.partition),
                value: Some(listed.as_bytes()),
                headers: &headers,
                ..ProducerRecord::to(&self.dead.topic)
            };
            transaction.send(receipt).await?;
        }
        let next = (
            (self.dead.topic.clone(), position.partition),
            position.first_left.unwrap_or(end),
        );
        // If the offset expired, old letters would be redriven once more.
        transaction.keep_offsets();
        transaction
            .send_group_offsets(&redrive_group(self.group), &GroupOffsets::from([next]))
            .await?;
        transaction.commit().await?;
        Ok(position)
    }

    fn note_committed(&mut self, letters: &[Letter<'_>]) {
        for (letter, choice) in letters {
            match choice {
                Choice::Return(..) => self.progress.redriven.set(self.progress.redriven.get() + 1),
                Choice::Refuse(reason) => self
                    .problems
                    .push(format!("{} stays dead: {reason}", name(letter))),
                Choice::Leave | Choice::GiveUp => {}
            }
        }
    }

    /// Whether other jobs may pass. A lack of rights, or a refused receipt, ends the redrive.
    fn is_about_a_job(&self, error: &ProduceError) -> bool {
        match error {
            ProduceError::Refused { topic, code, .. } => {
                *topic != self.dead.topic
                    && (is_too_large(error) || *code == ErrorCode::InvalidRecord)
            }
            other => is_too_large(other),
        }
    }
}

fn header<'a>(key: &'a str, value: &'a str) -> Header<'a> {
    Header {
        key,
        value: Some(value.as_bytes()),
    }
}

fn is_too_large(error: &ProduceError) -> bool {
    use ErrorCode::{MessageTooLarge, RecordListTooLarge};
    matches!(
        error,
        ProduceError::RecordTooLarge { .. }
            | ProduceError::Refused {
                code: MessageTooLarge | RecordListTooLarge,
                ..
            }
    )
}

fn explain(group: &str, error: TransactionError) -> CliError {
    CliError::failed(match error {
        TransactionError::Fenced { .. } => format!("another redrive of {group} has taken over"),
        TransactionError::NotBegun(error)
            if error.code() == Some(ErrorCode::TransactionalIdAuthorizationFailed) =>
        {
            format!(
                "a redrive needs Write on the transactional id {0}; an administrator can run `klamm acl add --user NAME write transactional-id {0}`",
                redrive_group(group)
            )
        }
        error => error.to_string(),
    })
}

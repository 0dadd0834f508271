//! `klamm produce --transaction`: all lines, or none.

use std::cell::Cell;
use std::io::Read;
use std::time::{Duration, Instant};

use indicatif::ProgressBar;

use super::{Args, Encoding, Limits, Placement, answered_of, read_entries, send_all, watched};
use crate::error::CliError;
use crate::output::{counted, inform, per_second, thousands, warn};
use crate::suggest;
use klamm_admin::acls::TEMPORARY_ID_PREFIX;
use klamm_client::{Client, ProducerRecord, TransactionConfig, TransactionError};
use klamm_model::{Operation, Resource};

/// Ctrl-C also ends the program that writes the input, which then looks complete. The signal may be noticed this much later.
const SIGNAL_DELAY: Duration = Duration::from_millis(50);

pub async fn produce(
    args: &Args,
    encoding: &Encoding,
    source: Box<dyn Read + Send>,
    progress: ProgressBar,
) -> Result<(), CliError> {
    let client = args.bootstrap.connect().await?;
    suggest::topic(&client.admin(), client.topic(&args.topic)).await?;
    let limit = Limits::of_topic(args, &client).await;
    let placement = Placement::new(args, encoding, &client).await?;
    let config = TransactionConfig {
        transactional_id: None,
        timeout: args.transaction_timeout,
    };
    let producer = client.transactional_producer(args.producer_config(&limit), config);
    let transaction = match watched(args, &client, || Some(0), producer.begin()).await {
        Ok(transaction) => transaction,
        Err(error) => {
            return Err(missing_right(args, &client)
                .await
                .unwrap_or_else(|| failed(error)));
        }
    };
    let start = Instant::now();
    let mut chunks = read_entries(args, encoding, source)?;
    let queued = Cell::new(0);
    let send = async |record: ProducerRecord<'_>| {
        queued.set(queued.get() + 1);
        transaction.send(record).await.map(drop).map_err(failed)
    };
    let sent = async {
        send_all(
            (args, encoding, &placement),
            send,
            &limit,
            &mut chunks,
            &progress,
        )
        .await?;
        tokio::time::sleep(SIGNAL_DELAY).await;
        Ok(())
    };
    let sent = tokio::select! {
        biased;
        _ = tokio::signal::ctrl_c() => Err(CliError::Interrupted),
        sent = watched(args, &client, || answered_of(&producer, queued.get()), sent) => sent,
    };
    progress.finish_and_clear();
    if let Err(error) = sent {
        // Without an answer the end of this process aborts it too.
        tokio::select! {
            _ = transaction.abort() => {}
            _ = tokio::signal::ctrl_c() => {}
        }
        inform("0 records committed");
        return Err(error);
    }
    let hint = format!(
        "`klamm txn describe {}` shows the outcome",
        transaction.transactional_id()
    );
    let acknowledged = || Some(producer.stats().acknowledged);
    tokio::select! {
        committed = watched(args, &client, acknowledged, transaction.commit()) => committed.map_err(|error| match error {
            TransactionError::OutcomeUnknown(_) => CliError::failed(format!("{error}; {hint}")),
            error => failed(error),
        })?,
        _ = tokio::signal::ctrl_c() => {
            warn(&format!("it is unknown whether the transaction is committed; {hint}"));
            return Err(CliError::Interrupted);
        }
    }
    let (records, seconds) = (producer.stats().acknowledged, start.elapsed().as_secs_f64());
    inform(&format!(
        "{} committed, {seconds:.2} s, {} records/s",
        counted(records, "record"),
        thousands(per_second(records, seconds)),
    ));
    Ok(())
}

/// The broker's refusal names an id that is used only once, but the ACL has to be for all of them.
async fn missing_right(args: &Args, client: &Client) -> Option<CliError> {
    let ids = Resource::transactional_id(TEMPORARY_ID_PREFIX);
    args.bootstrap
        .is_denied(&client.admin(), Operation::Write, ids)
        .await
        .then(|| {
            CliError::failed(format!(
                "this user may not use transactions; to allow it: \
                 klamm acl add --user NAME write transactional-id '{TEMPORARY_ID_PREFIX}*'"
            ))
        })
}

fn failed(error: TransactionError) -> CliError {
    match error {
        TransactionError::TimedOut { .. } => {
            CliError::failed(format!("{error}; see --transaction-timeout"))
        }
        error => CliError::failed(error.to_string()),
    }
}

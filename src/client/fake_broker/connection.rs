//! One client's connection.

use std::sync::{Arc, Mutex};

use bytes::BytesMut;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedWriteHalf;
use tokio::sync::Notify;

use super::fetch::fetch;
use super::log::produce;
use super::metadata::metadata;
use super::{State, transactions};
use klamm_model::{ErrorCode, LeaderEpoch, Offset, Timestamp};
use klamm_protocol::*;

/// The fake broker's reaction to a request.
#[expect(
    clippy::large_enum_variant,
    reason = "nearly all replies are responses"
)]
pub(super) enum Reply {
    Response(Response),
    Nothing,
    /// A frame that isn't a response.
    Garbage,
    /// The end of the connection.
    HangUp,
}

/// Handles the requests one after the other, except for fetches, which may wait.
pub(super) async fn serve(stream: TcpStream, state: Arc<Mutex<State>>, released: Arc<Notify>) {
    let (mut stream, writer) = stream.into_split();
    let writer = Arc::new(tokio::sync::Mutex::new(writer));
    let mut buffer = BytesMut::new();
    loop {
        while let Some(frame) = split_frame(&mut buffer, FRAME_BYTES_MAX).unwrap() {
            let (header, request) = decode_request(&frame).unwrap();
            let id = header.correlation_id;
            if let Request::Fetch(request) = request {
                state.lock().unwrap().fetches.push(request.clone());
                let (state, writer) = (state.clone(), writer.clone());
                tokio::spawn(async move {
                    let response = Response::Fetch(fetch(&state, request).await);
                    let _ = respond(&writer, id, &response).await;
                });
                continue;
            }
            let written = match handle(request, &state, &released).await {
                Reply::Response(response) => respond(&writer, id, &response).await,
                Reply::Nothing => Ok(()),
                Reply::Garbage => writer.lock().await.write_all(b"\0\0\0\x05hello").await,
                Reply::HangUp => return,
            };
            if written.is_err() {
                return;
            }
        }
        match stream.read_buf(&mut buffer).await {
            Ok(read) if read > 0 => {}
            _ => return,
        }
    }
}

async fn respond(
    writer: &tokio::sync::Mutex<OwnedWriteHalf>,
    correlation_id: i32,
    response: &Response,
) -> std::io::Result<()> {
    let segments = encode_response(correlation_id, response).unwrap();
    writer.lock().await.write_all(&segments.to_bytes()).await
}

async fn handle(request: Request, state: &Mutex<State>, released: &Notify) -> Reply {
    match request {
        Request::Produce(request) => {
            wait_while_held(state, released).await;
            produce(&mut state.lock().unwrap(), request)
        }
        Request::CreateTopics(request) => {
            let delay = state.lock().unwrap().create_delay;
            tokio::time::sleep(delay).await;
            let response = create_topics(&mut state.lock().unwrap(), request);
            Reply::Response(response.into())
        }
        request => handle_now(&mut state.lock().unwrap(), request),
    }
}

async fn wait_while_held(state: &Mutex<State>, released: &Notify) {
    let mut is_first_look = true;
    loop {
        let released = released.notified();
        {
            let mut state = state.lock().unwrap();
            if !state.held {
                return;
            }
            state.held_requests += usize::from(is_first_look);
        }
        is_first_look = false;
        released.await;
    }
}

fn handle_now(state: &mut State, request: Request) -> Reply {
    let response = match request {
        Request::ApiVersions(_) if !state.completes_handshake => return Reply::Nothing,
        Request::ApiVersions(_) => {
            api_versions::Response::of_message_pack(state.cluster_id.into(), ErrorCode::None).into()
        }
        Request::Metadata(request) => {
            let names_topics = request.topics.as_ref().is_none_or(|it| !it.is_empty());
            if state.metadata_held && names_topics {
                return Reply::Nothing;
            }
            state.metadata_requests += 1;
            metadata(state, request).into()
        }
        Request::FindCoordinator(request) => transactions::find(request).into(),
        Request::EndTxn(request) => return transactions::end(state, &request),
        Request::InitProducerId(request) => {
            if request.transactional_id.is_some() {
                state.coordinator.registrations.push(request);
                state.coordinator.outcomes.clear();
            }
            state.next_producer_id += 1;
            init_producer_id::Response {
                error_code: ErrorCode::None,
                producer_id: state.next_producer_id,
                producer_epoch: 0,
                ..Default::default()
            }
            .into()
        }
        Request::ListOffsets(request) => list_offsets(state, &request).into(),
        other => panic!("the fake broker has no {}", other.key().name()),
    };
    Reply::Response(response)
}

fn create_topics(state: &mut State, request: create_topics::Request) -> create_topics::Response {
    let created = request.topics.into_iter().map(|topic| {
        state.created.push(topic.name.clone());
        create_topics::CreatableTopicResult {
            name: topic.name,
            ..Default::default()
        }
    });
    create_topics::Response {
        topics: created.collect(),
        ..Default::default()
    }
}

fn list_offsets(state: &mut State, request: &list_offsets::Request) -> list_offsets::Response {
    let is_refused = state.refused_list_offsets > 0;
    state.refused_list_offsets = state.refused_list_offsets.saturating_sub(1);
    let error_code = match state.deleted {
        true => ErrorCode::UnknownTopicOrPartition,
        false if is_refused => ErrorCode::NotLeaderOrFollower,
        false => ErrorCode::None,
    };
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|wanted| {
            let log = &state.logs[wanted.partition_index as usize];
            let offset = state.listed_offset.unwrap_or(match wanted.timestamp {
                list_offsets::LATEST_TIMESTAMP => log.end,
                list_offsets::EARLIEST_TIMESTAMP => log.start,
                _ => -1,
            });
            list_offsets::ListOffsetsPartitionResponse {
                partition_index: wanted.partition_index,
                error_code,
                timestamp: Timestamp::NONE,
                offset: Offset(offset),
                leader_epoch: LeaderEpoch(0),
            }
        });
        list_offsets::ListOffsetsTopicResponse {
            name: topic.name.clone(),
            partitions: partitions.collect(),
        }
    });
    list_offsets::Response {
        topics: topics.collect(),
        ..Default::default()
    }
}

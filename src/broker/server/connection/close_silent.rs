//! Closes a connection on which the client hasn't sent anything, to make room for a new one.

use actix::fut::wrap_future;
use actix::prelude::*;
use tokio::sync::oneshot;

use super::Connection;
use crate::silent::CloseRequest;

/// Closes a silent connection when the listener asks for it.
pub(super) fn close_on_request(
    close_request: oneshot::Receiver<CloseRequest>,
) -> impl ActorFuture<Connection, Output = ()> {
    let close_request = wrap_future::<_, Connection>(close_request);
    close_request.map(|request, connection: &mut Connection, actor| {
        let Ok(request) = request else {
            return;
        };
        if connection.controls.silent.take().is_none() || connection.socket.has_unread_bytes() {
            // Data has just arrived. An error means that the new connection has ended.
            let _ = request.send(());
        } else {
            actor.stop();
        }
    })
}

//! ActAs: a node continues on its connection as one of its users. The connection's actor calls it, since it changes the session.

use crate::{Session, invalid, with_error};
use klamm_model::{ErrorCode, Principal, Refusal};
use klamm_protocol::act_as::{Request, Response};
use klamm_security::authentication::Identity;

/// Requests that have started keep their caller.
pub fn answer(request: &Request, session: &mut Session) -> Response {
    with_error!(change_caller(request, session).err(), Response)
}

fn change_caller(request: &Request, session: &mut Session) -> Result<(), Refusal> {
    if !session.caller().principal.is_node() {
        let reason = "only a node of the cluster may act as a user";
        return Err(Refusal::new(ErrorCode::ClusterAuthorizationFailed, reason));
    }
    let principal = |text: &String| text.parse::<Principal>().map_err(invalid);
    let mut identity = Identity::from(principal(&request.principal)?);
    identity.roles = request
        .roles
        .iter()
        .map(principal)
        .collect::<Result<_, _>>()?;
    let address = request
        .address
        .parse()
        .map_err(|_| invalid("the address is no IP address"))?;
    session.set_caller(identity, address);
    Ok(())
}

//! The four APIs of delegation tokens get the answers of a Kafka that has them turned off. CreateToken is Klamm's alternative.

use crate::Session;
use klamm_model::{ErrorCode, Principal};

macro_rules! refuse {
    ($($api:ident)*) => {$(
        pub mod $api {
            use crate::{ApiContext, Session};
            use klamm_protocol::$api::{Request, Response};

            pub async fn answer(_: &ApiContext, _: Request, session: &Session) -> Response {
                Response { error_code: super::reason(session), ..Default::default() }
            }
        }
    )*};
}

refuse! { create_delegation_token describe_delegation_token expire_delegation_token renew_delegation_token }

fn reason(session: &Session) -> ErrorCode {
    match session.caller().principal == Principal::anonymous() {
        true => ErrorCode::DelegationTokenRequestNotAllowed,
        false => ErrorCode::DelegationTokenAuthDisabled,
    }
}

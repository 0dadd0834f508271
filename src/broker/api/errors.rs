//! Errors in responses.

use klamm_model::{ErrorCode, Refusal};

/// A response, or a part of one, with the `error_code` and `error_message` of a [`Refusal`] or of an optional one. It
/// has the listed fields, and defaults for the others.
macro_rules! with_error {
    ($refusal:expr, $type:ty $(, $field:ident: $value:expr)*) => {{
        let mut value = <$type>::default();
        (value.error_code, value.error_message) = $crate::errors::code_and_message($refusal);
        $(value.$field = $value;)*
        value
    }};
}
pub(crate) use with_error;

pub fn code_and_message(refusal: impl Into<Option<Refusal>>) -> (ErrorCode, Option<String>) {
    let refusal = refusal.into();
    refusal.map_or((ErrorCode::None, None), |it| (it.code, it.into_message()))
}

/// INVALID_REQUEST with this message.
pub fn invalid(message: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, message)
}

//! `listeners.http.console`: whether a node serves the console.

use serde::{Deserialize, Serialize};

use super::{Authorization, Config};

/// It applies to the console's API too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ConsoleMode {
    /// On, unless that would show records to somebody who has no other way to them.
    Auto,
    /// Everybody whom the listener admits may use it, within the ACLs.
    On,
    /// Likewise, but it changes nothing.
    ReadOnly,
    /// It isn't served.
    Off,
}

impl Config {
    /// Whether the HTTP listener serves the console. A port that was opened only for metrics must not begin to serve records.
    pub fn has_console(&self) -> bool {
        match self.listeners.http.console {
            ConsoleMode::On | ConsoleMode::ReadOnly => true,
            ConsoleMode::Off => false,
            ConsoleMode::Auto => self.is_open_to_this_machine() || self.holds_http_users_to_acls(),
        }
    }

    /// Whether the HTTP listener requires a login, and ACLs then decide what the user may do.
    pub fn holds_http_users_to_acls(&self) -> bool {
        let needs_login = self
            .listeners
            .http
            .authentication
            .is_some_and(|methods| !methods.none);
        needs_login && self.security.authorization == Authorization::Acls
    }

    /// Whether only this machine reaches the HTTP listener, and anybody on it can use the broker without a login anyway.
    pub(super) fn is_open_to_this_machine(&self) -> bool {
        let mut for_clients = self.listeners.for_clients();
        let is_open =
            for_clients.any(|(_, it)| it.authentication.is_none_or(|methods| methods.none));
        is_open && self.listeners.http.bind.is_loopback()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn by_default_it_gives_nobody_a_new_way_to_records() {
        let everywhere = "listeners.http.bind = '0.0.0.0:8081'\n";
        let anonymous = "listeners.http.authentication = 'none'\n";
        let passwords =
            "listeners.http.authentication = 'plain'\nlisteners.http.plain_without_tls = true\n";
        let closed =
            "listeners.native.authentication = 'scram'\nlisteners.kafka.authentication = 'scram'\n";
        let acls = "security.authorization = 'acls'\nsecurity.super_users = 'User:admin'\n";
        let on = "listeners.http.console = 'on'\n";
        for (lines, has_console) in [
            (&[][..], true),
            (&[passwords], true),
            (&[everywhere, passwords, acls], true),
            (&[everywhere, anonymous, on], true),
            (&[everywhere, anonymous], false),
            (&[everywhere, anonymous, acls], false),
            (&[everywhere, passwords], false),
            (&[closed], false),
            (&["listeners.http.console = 'off'"], false),
        ] {
            let config = Config::parse(Some(&lines.concat()), []).unwrap();
            assert_eq!(config.has_console(), has_console, "{lines:?}");
        }
    }
}

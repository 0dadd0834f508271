//! `klamm token`: creates short-lived tokens, and revokes them.

use std::path::{Path, PathBuf};
use std::time::Duration;

use klamm_client::NewToken;
use klamm_protocol::create_token::{LIFETIME_MS_MAX, LIFETIME_MS_MIN};

use super::acl::bare_name;
use super::choices::{duration, duration_ms};
use super::client_files::{self, TOKEN_FILE};
use super::connection::Bootstrap;
use super::error::CliError;
use super::output::{print, warn};
use super::profile::{Profile, needs_tls};
use super::role::role_name;
use super::secret_file;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Print a token that lets any client log in for a limited time, with OAUTHBEARER or as an HTTP bearer token
    Create(Create),
    /// Revoke all tokens that the cluster has issued, and close the connections that use them
    RevokeAll(Bootstrap),
}

#[derive(Debug, clap::Args)]
pub struct Create {
    /// How long the token is valid, from 1s to 24h
    #[arg(long, default_value = "1h", value_name = "DURATION", value_parser = lifetime)]
    ttl: Duration,
    /// The token's user, who needs no password. Requires alter on the cluster [default: the caller]
    #[arg(long, value_name = "NAME", value_parser = bare_name)]
    user: Option<String>,
    /// A role that the token has in addition to its user's; may be repeated. Requires alter on the cluster
    #[arg(long, value_name = "NAME", value_parser = role_name)]
    role: Vec<String>,
    /// Write the token and client files to this directory instead of printing it. An earlier token there is replaced
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

fn lifetime(text: &str) -> Result<Duration, String> {
    match (LIFETIME_MS_MIN..=LIFETIME_MS_MAX).contains(&duration_ms(text)?) {
        true => duration(text),
        false => Err("a token is valid for 1s to 24h".into()),
    }
}

pub async fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::Create(args) => create(args).await,
        Command::RevokeAll(bootstrap) => {
            bootstrap.admin().await?.revoke_tokens().await?;
            print("revoked all tokens of the cluster")
        }
    }
}

async fn create(args: Create) -> Result<(), CliError> {
    let files = match &args.out {
        Some(dir) => Some((dir, profile_in(dir, &args.bootstrap)?)),
        None => None,
    };
    let new = NewToken {
        user: args.user,
        roles: args.role,
        lifetime: Some(args.ttl),
    };
    let admin = args.bootstrap.admin().await?;
    let token = admin.create_token(&new).await?;
    match files {
        Some((dir, profile)) => {
            let file = dir.join(TOKEN_FILE);
            secret_file::write(&file, &token.secret)?;
            print(&format!("{}: the token", file.display()))?;
            client_files::write(dir, &profile)?;
        }
        None => print(&token.secret)?,
    }
    if let Ok(time) = jiff::Timestamp::from_millisecond(token.expires.0) {
        warn(&format!("the token expires at {time:.0}"));
    }
    Ok(())
}

/// The profile of a client with the token in this directory. Fails if the directory has files of another kind of client.
fn profile_in(dir: &Path, bootstrap: &Bootstrap) -> Result<Profile, CliError> {
    let own = bootstrap.profile()?;
    if !own.tls {
        return Err(needs_tls());
    }
    if !Profile::read(dir).is_ok_and(|it| it.has_token()) {
        client_files::check_free(dir)?;
    }
    Ok(Profile {
        bootstrap: Some(bootstrap.addresses()?.to_owned()),
        token_file: Some(dir.join(TOKEN_FILE)),
        sasl_mechanism: None,
        ..own.without_identity()
    })
}
